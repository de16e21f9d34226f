// Definitions for node_directories.hpp.
#pragma once

#include <kvilt/detail/ring/open/node_directories.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL std::string NodeDirectories::path_of(NodeId node, const NodeSpec& spec) const {
    if (spec.directory.empty()) return detail::join_path(store_, "node-" + std::to_string(node.number));
    return detail::load_path(store_, spec.directory);
}

KVILT_DECL std::string NodeDirectories::stored_path(const std::string& given) const {
    std::string path = root_->disk().environment.files->absolute(given);
    return is_within(path, store_) ? detail::store_path(store_, path) : path;
}

KVILT_DECL NodeList NodeDirectories::with_stored_paths(const NodeList& given) const {
    std::vector<NodeSpec> nodes(given.begin(), given.end());
    for (NodeSpec& node : nodes)
        if (!node.directory.empty()) node.directory = root_->is_restored() ? "" : stored_path(node.directory);
    return NodeList(std::move(nodes));
}

KVILT_DECL void NodeDirectories::set(NodeId node, const NodeSpec& spec) {
    paths_.resize(std::max<std::size_t>(paths_.size(), node.number + 1));
    paths_[node.number] = path_of(node, spec);
}

KVILT_DECL void NodeDirectories::prefer_nodes_below(MemberTable& table) const {
    for (std::uint32_t number = 0; number < table.members.size(); ++number) {
        std::string& directory = table.members[number].spec.directory;
        if (!directory.empty() && has_manifest(path_of(NodeId{number}, {}))) directory.clear();
    }
}

KVILT_DECL Result<void> NodeDirectories::check_owner(NodeId node) const {
    KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
    return root_->owner_of(*files, of(node)).check();
}

KVILT_DECL Result<void> NodeDirectories::claim(NodeId node) const {
    KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
    return root_->owner_of(*files, of(node)).claim();
}

KVILT_DECL void NodeDirectories::disown_original_nodes() const {
    KVILT_ASSERT(root_->is_restored());
    std::vector<std::string> found = root_->listed();
    for (std::size_t next = 0; next < found.size(); ++next) {
        const std::string directory = found[next];
        if (!is_within(directory, store_) && std::find(paths_.begin(), paths_.end(), directory) == paths_.end()) {
            if (const auto files = root_->files_at(directory))
                (void)root_->owner_of(**files, directory).disown(); // one node is enough, and each open() tries again
            if (const auto table = table_left_in(directory))
                for (const MemberTable::Member& member : table->members)
                    if (std::string path = path_of(NodeId{0}, member.spec);
                        std::find(found.begin(), found.end(), path) == found.end())
                        found.push_back(std::move(path));
        }
    }
}

KVILT_DECL std::optional<MemberTable> NodeDirectories::table_left_in(const std::string& directory) const {
    const auto files = root_->files_at(directory);
    if (!files) return std::nullopt;
    return MembersFile::for_departed_node(**files, directory, store_).read().value_or(std::nullopt);
}

KVILT_DECL bool NodeDirectories::has_manifest(const std::string& directory) const {
    const auto files = root_->files_at(directory);
    return files && engine::Manifest::exists(**files, directory).value_or(false);
}

KVILT_DECL Result<bool> NodeDirectories::is_free(NodeId node) const {
    KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
    KVILT_TRY_ASSIGN(there, files->exists(of(node)));
    if (!there) return true;
    KVILT_TRY_ASSIGN(names, files->list(of(node)));
    return std::all_of(names.begin(), names.end(), [](const std::string& name) {
        return MembersFile::matches_file_name(name) || name.starts_with(engine::NodeOwner::file_name) ||
               detail::is_made_by_system(name) || name == "LOCK"; // left in an empty directory by a failed open
    });
}

KVILT_DECL Result<void> NodeDirectories::check_parent(NodeId node) const {
    // A lost store directory is created again together with its first node.
    const std::string path = root_->failure() && of(node) == path_of(node, {}) ? store_ : of(node);
    const std::string parent(detail::directory_of(detail::without_final_separators(path)));
    if (parent.size() <= detail::root_of(parent).size()) return {};
    KVILT_TRY_ASSIGN(files, root_->files_at(parent));
    KVILT_TRY_ASSIGN(there, files->exists(parent));
    if (there) return {};
    return failure(Errc::not_found, "prepare node",
                   detail::join_path(parent, "") + " does not exist: mount the disk or create the directory first");
}

KVILT_DECL Result<void> NodeDirectories::create(NodeId node) const {
    KVILT_TRY(check_parent(node));
    KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
    auto permissions = root_->permissions();
    if (!permissions || files->status(of(node))) return {}; // the engine needs no help
    return permissions->create_directory(*files, of(node));
}

KVILT_DECL bool NodeDirectories::holds_other_store(NodeId node) const {
    const auto files = root_->files_at(of(node));
    if (!files) return false;
    const auto manifest = engine::Manifest::read({.files = files->get()}, of(node));
    return manifest && engine::has_format(manifest->state().formats, "partition") &&
           !engine::has_format(manifest->state().formats, "replication");
}

KVILT_DECL Result<void> NodeDirectories::remove_files(NodeId node) const {
    KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
    KVILT_TRY_ASSIGN(there, files->exists(of(node)));
    if (!there) return {};
    KVILT_TRY(check_owner(node));
    KVILT_TRY(engine::Manifest::check_not_foreign(*files, of(node)));
    if (holds_other_store(node))
        return failure(Errc::exists, "prepare node", of(node) + " holds another store: move it elsewhere");
    // Other failures to lock are ignored: on a full disk, the lock file may not fit until these files are gone.
    const auto lock = files->lock(of(node), LockMode::exclusive);
    if (!lock && lock.error() == Errc::locked) return std::unexpected(lock.error());
    KVILT_TRY_ASSIGN(names, engine::list_store_files(*files, of(node)));
    for (const std::string& name : names) KVILT_TRY(files->remove(detail::join_path(of(node), name)));
    return {};
}

KVILT_DECL Result<void> NodeDirectories::remove_files(NodeId node, const MemberTable& table) const {
    KVILT_TRY(remove_files(node));
    if (table.members[node.number].spec.directory.empty()) return {};
    KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
    return MembersFile::for_departed_node(*files, of(node), store_).write(table);
}

KVILT_DECL Result<void> probe_directory(FileSystem& files, const std::string& directory) {
    KVILT_TRY_ASSIGN(there, engine::Manifest::exists(files, directory));
    if (!there) return failure(Errc::not_found, "probe disk", directory + " no longer holds the node's files");
    const std::string path = detail::join_path(directory, "latency-probe.new");
    KVILT_TRY_ASSIGN(file, detail::recreate(files, path));
    Result<void> written = file->write_at(0, std::string(64_KiB, '\0'));
    if (written) written = file->sync();
    file.reset();
    (void)files.remove(path);
    return written;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
