// Where the nodes of a ring are: below the store's directory, or where the user or the table of members says.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// Absolute paths, one for each node. The file system must outlive them.
class NodeDirectories {
public:
    NodeDirectories() = default; // for rings in memory
    // `ring` is the identity in the manifest of the store's directory, or 0 if that has none.
    NodeDirectories(FileSystem& files, std::string store, std::uint64_t ring)
        : files_(&files), store_(std::move(store)), ring_(ring) {}

    const std::string& of(NodeId node) const noexcept { return paths_[node.number]; }
    engine::NodeOwner owner(NodeId node) const { return {*files_, store_, ring_, of(node)}; }
    const std::vector<std::string>& all() const noexcept { return paths_; }
    // In the table of members, "./" is the store's directory.
    KVILT_DECL std::string path_of(NodeId node, const NodeSpec& spec) const;
    // The path that the table keeps for a directory that the user has named. So a ring finds its nodes from any working
    // directory, and takes those below its own directory with it if that is moved or copied.
    KVILT_DECL std::string kept_path(const std::string& of_user) const;
    KVILT_DECL NodeList with_kept_paths(const NodeList& of_user) const;

    template <class Placement>
    void follow(const Placement& placement) {
        paths_.clear();
        for (const MemberTable::Member& member : placement.members().members)
            paths_.push_back(path_of(NodeId{static_cast<std::uint32_t>(paths_.size())}, member.spec));
    }
    KVILT_DECL void set(NodeId node, const NodeSpec& spec);

    // If the store's directory is lost, the nodes that it was made with may have left since, and so may later ones. The
    // placement adopts the latest table that they have left behind. Returns the file with that table, or an empty path.
    template <class Placement>
    std::string follow_former_nodes(Placement& placement) {
        std::string found;
        for (bool again = true; std::exchange(again, false);) {
            follow(placement);
            for (const std::string& directory : paths_) {
                const auto table = MembersFile::of_former_node(*files_, directory, store_).read();
                if (!table || !*table || !placement.accepts(**table)) continue;
                if ((*table)->version <= placement.members_version()) continue;
                placement.adopt(**table);
                found = directory + "/" + MembersFile::name_of(**table);
                again = true;
            }
        }
        return found;
    }

    // A restored backup has all nodes below the store's directory, and no file of members. The table still names the
    // directories that they came from, which may be in use.
    KVILT_DECL void prefer_nodes_below(MemberTable& table) const;

    // Another member whose directory is the same as that of `node`, or inside it, or around it; else no_node. The user
    // may have named any directory for it.
    template <class Placement>
    NodeId neighbour(NodeId node, const Placement& placement) const {
        for (std::uint32_t other = 0; other < std::min(paths_.size(), placement.nodes()); ++other)
            if (NodeId{other} != node && placement.is_member(NodeId{other}) &&
                (is_within(of(node), paths_[other]) || is_within(paths_[other], of(node))))
                return {other};
        return no_node;
    }

    KVILT_DECL bool has_manifest(const std::string& directory) const;

    // Whether a new node can have the directory, because it is empty, or has only what a former node has left there.
    KVILT_DECL Result<bool> is_free(NodeId node) const;
    // Call it before a node of a ring that is not new creates its directory. Errc::not_found: its disk may not be
    // mounted.
    KVILT_DECL Result<void> check_parent(NodeId node) const;

    // Other files and directories stay: a node may be at the root of a disk. Returns Errc::locked, and removes nothing,
    // if another store has the directory open.
    KVILT_DECL Result<void> remove_files(NodeId node) const;
    // The same for a node that has left. It leaves a file that names the present members.
    KVILT_DECL Result<void> remove_files(NodeId node, const MemberTable& table) const;

private:
    // All names that an engine gives to its files. Some have a suffix for a moment.
    KVILT_DECL static bool is_file_of_node(const std::string& name) noexcept;

    FileSystem* files_ = nullptr;
    std::string store_{}; // the store's own directory
    std::uint64_t ring_ = 0;
    std::vector<std::string> paths_{};
};

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/open/node_directories.ipp>
#endif
