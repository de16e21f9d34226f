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
    engine::BackendOwner owner(NodeId node) const { return {*files_, store_, ring_, of(node)}; }
    const std::vector<std::string>& all() const noexcept { return paths_; }
    // In the table of members, "./" is the store's directory.
    std::string path_of(NodeId node, const NodeSpec& spec) const {
        if (spec.directory.empty()) return store_ + "/node-" + std::to_string(node.number);
        return spec.directory.starts_with("./") ? store_ + spec.directory.substr(1) : spec.directory;
    }
    // The path that the table keeps for a directory that the user has named. So a ring finds its nodes from any working
    // directory, and takes those below its own directory with it if that is moved or copied.
    std::string kept_path(const std::string& of_user) const {
        std::string path = files_->absolute(of_user);
        const bool below = is_within(path, store_) && path.size() > store_.size() + 1;
        return below ? "." + path.substr(store_.size()) : path;
    }
    NodeList with_kept_paths(const NodeList& of_user) const {
        std::vector<NodeSpec> nodes(of_user.begin(), of_user.end());
        for (NodeSpec& node : nodes)
            if (!node.directory.empty()) node.directory = kept_path(node.directory);
        return NodeList(std::move(nodes));
    }

    template <class Placement>
    void follow(const Placement& placement) {
        paths_.clear();
        for (const MemberTable::Member& member : placement.members().members)
            paths_.push_back(path_of(NodeId{static_cast<std::uint32_t>(paths_.size())}, member.spec));
    }
    void set(NodeId node, const NodeSpec& spec) {
        paths_.resize(std::max<std::size_t>(paths_.size(), node.number + 1));
        paths_[node.number] = path_of(node, spec);
    }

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
    void prefer_nodes_below(MemberTable& table) const {
        for (std::uint32_t number = 0; number < table.members.size(); ++number) {
            std::string& directory = table.members[number].spec.directory;
            if (!directory.empty() && has_manifest(path_of(NodeId{number}, {}))) directory.clear();
        }
    }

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

    bool has_manifest(const std::string& directory) const {
        return engine::Manifest::exists(*files_, directory).value_or(false);
    }

    // Whether a new node can have the directory, because it is empty, or has only what a former node has left there.
    Result<bool> is_free(NodeId node) const {
        KVILT_TRY_ASSIGN(there, files_->exists(of(node)));
        if (!there) return true;
        KVILT_TRY_ASSIGN(names, files_->list(of(node)));
        return std::all_of(names.begin(), names.end(), [](const std::string& name) {
            return MembersFile::is_its_name(name) || name.starts_with(engine::BackendOwner::file_name) ||
                   name == "LOCK" ||     // which opening leaves in an empty directory
                   name == "lost+found"; // at the root of a disk
        });
    }
    // Call it before a node of a ring that is not new creates its directory. Errc::not_found: its disk may not be
    // mounted.
    Result<void> check_parent(NodeId node) const {
        std::string path = of(node);
        while (path.size() > 1 && path.back() == '/') path.pop_back();
        const std::string parent = path.substr(0, path.find_last_of('/') + 1);
        if (parent.size() <= 1) return {};
        KVILT_TRY_ASSIGN(there, files_->exists(parent.substr(0, parent.size() - 1)));
        if (there) return {};
        return failure(Errc::not_found, "prepare node",
                       parent + " does not exist: mount the disk, or create this directory first");
    }

    // Other files and directories stay: a node may be at the root of a disk.
    Result<void> remove_files(NodeId node) const {
        KVILT_TRY_ASSIGN(there, files_->exists(of(node)));
        if (!there) return {};
        KVILT_TRY(owner(node).check());
        KVILT_TRY_ASSIGN(names, files_->list(of(node)));
        for (const std::string& name : names)
            if (is_file_of_node(name)) KVILT_TRY(files_->remove(of(node) + "/" + name));
        return {};
    }
    // The same for a node that has left. It leaves a file that names the present members.
    Result<void> remove_files(NodeId node, const MemberTable& table) const {
        KVILT_TRY(remove_files(node));
        if (table.members[node.number].spec.directory.empty()) return {};
        return MembersFile::of_former_node(*files_, of(node), store_).write(table);
    }

private:
    // All names that an engine gives to its files. Some have a suffix for a moment.
    static bool is_file_of_node(const std::string& name) noexcept {
        for (const char* begin :
             {"log-", "table-", "manifest-", "history-", "HISTORY", "CURRENT", "LOCK", "CLOCK", "LINEAGE", "ballast"})
            if (name.starts_with(begin)) return true;
        return MembersFile::is_its_name(name) || name.starts_with(engine::BackendOwner::file_name);
    }

    FileSystem* files_ = nullptr;
    std::string store_{}; // the store's own directory
    std::uint64_t ring_ = 0;
    std::vector<std::string> paths_{};
};

} // namespace kvilt::cluster
