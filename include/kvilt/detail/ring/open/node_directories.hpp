// Locates the directories of a ring's nodes: below the store's directory, or where the options or the member table put
// them.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>
#include <kvilt/detail/ring/placement/shard_placement.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Holds one absolute path per node. The RingDirectory must outlive this object.
class NodeDirectories {
public:
    NodeDirectories() = default; // for in-memory rings
    explicit NodeDirectories(RingDirectory& root) : root_(&root), store_(root.path()) {}

    const std::string& of(NodeId node) const noexcept { return paths_[node.number]; }
    // See engine::NodeOwner.
    KVILT_DECL Result<void> check_owner(NodeId node) const;
    KVILT_DECL Result<void> claim(NodeId node) const;
    // For a restored ring. Keeps the original's nodes from standing in for it if its directory goes missing.
    KVILT_DECL void disown_original_nodes() const;
    const std::vector<std::string>& all() const noexcept { return paths_; }
    // In the member table, "./" stands for the store's directory.
    KVILT_DECL std::string path_of(NodeId node, const NodeSpec& spec) const;
    // See RingDirectory::stored_path(). In a restored ring, drops the directories, which may be the original's.
    KVILT_DECL NodeList with_stored_paths(const NodeList& given) const;

    void follow(const PlacementBase& placement) {
        paths_.clear();
        for (const MemberTable::Member& member : placement.members().members)
            paths_.push_back(path_of(NodeId{static_cast<std::uint32_t>(paths_.size())}, member.spec));
    }
    KVILT_DECL void set(NodeId node, const NodeSpec& spec);

    // Recovers the membership after the store's directory was lost. The initial nodes, and later ones too, may have
    // left the ring, so the placement adopts the latest table that departed nodes left behind. Returns the path of that
    // table's file, or an empty string.
    std::string follow_departed_nodes(PlacementBase& placement) {
        std::string found;
        for (bool again = true; std::exchange(again, false);) {
            follow(placement);
            for (const std::string& directory : paths_) {
                const auto table = table_left_in(directory);
                if (!table || !placement.accepts(*table)) continue;
                if (table->version <= placement.members_version()) continue;
                placement.adopt(*table);
                found = detail::join_path(directory, MembersFile::name_of(*table));
                again = true;
            }
        }
        return found;
    }

    // Returns the member table that a departed node has left in `directory`.
    KVILT_DECL std::optional<MemberTable> table_left_in(const std::string& directory) const;

    // A restored backup has all nodes below the store's directory and no members file. Its table still names the
    // original directories, which may be in use, so the restored ones take precedence.
    KVILT_DECL void prefer_nodes_below(MemberTable& table) const;

    // Call while the ring opens. Finds the nodes that are not in the directories that the user named. A restored ring
    // moves them there if it can: it then calls close(), and updates `table`, which gets `next_version` if it has one.
    // `original` is as for RingDirectory::remember().
    KVILT_DECL Result<void> settle(MemberTable& table, const MemberTable& original, std::uint64_t next_version,
                                   detail::FunctionRef<void()> close);
    // Returns what is wrong with a node's being in `directory`, and the remedy, or "". Thread-safe after settle().
    KVILT_DECL std::string misplacement(NodeId node, const std::string& directory) const;
    // See RingDirectory::leads_to(). `running` is null for a node in memory.
    bool is_displaced(const engine::StoreDirectory* running) const { return running && !root_->leads_to(*running); }
    // Returns Errc::invalid_option if two of the paths lead to one directory.
    KVILT_DECL Result<void> check_distinct(const std::vector<std::string>& paths) const;

    // Returns another member whose directory equals, contains or lies inside the directory of `node`, or no_node. This
    // is possible because users can choose any directory.
    NodeId neighbour(NodeId node, const PlacementBase& placement) const {
        for (std::uint32_t other = 0; other < std::min(paths_.size(), placement.nodes()); ++other)
            if (NodeId{other} != node && placement.is_member(NodeId{other}) &&
                (is_within(of(node), paths_[other]) || is_within(paths_[other], of(node))))
                return {other};
        return no_node;
    }

    KVILT_DECL bool has_manifest(const std::string& directory) const;

    // Returns whether a new node may use the directory: it is empty, or holds only what a departed node leaves behind.
    KVILT_DECL Result<bool> is_free(NodeId node) const;
    // Call before a node of an existing ring creates its directory. Returns Errc::not_found if the parent directory is
    // missing, which may mean that the disk is not mounted.
    KVILT_DECL Result<void> check_parent(NodeId node) const;
    // Creates the directory of a node that is added to an existing ring, with the ring's owner and mode.
    KVILT_DECL Result<void> create(NodeId node) const;
    // Returns whether the node's directory holds a store that is not a node of any ring.
    KVILT_DECL bool holds_other_store(NodeId node) const;

    // Removes only the node's own files, because its directory may be the root of a disk. Returns Errc::locked, and
    // removes nothing, if another store has the directory open.
    KVILT_DECL Result<void> remove_files(NodeId node) const;
    // Overload for a node that has left the ring. Leaves behind a file that lists the current members.
    KVILT_DECL Result<void> remove_files(NodeId node, const MemberTable& table) const;

private:
    // Copies all nodes with a non-empty target, or none, so that the options never lead to a mixture of two rings.
    KVILT_DECL Result<void> copy_nodes(const std::vector<std::string>& targets,
                                       detail::FunctionRef<void()> close) const;

    std::vector<std::string> opened_in_{}, misplacements_{}; // by node number
    RingDirectory* root_ = nullptr;
    std::string store_{}; // the store's own directory
    std::vector<std::string> paths_{};
};

// Writes, syncs and removes a small file. Errc::not_found: `directory` holds no engine, and nothing was written.
KVILT_DECL Result<void> probe_directory(FileSystem& files, const std::string& directory);

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/open/node_directories.ipp>
#endif
