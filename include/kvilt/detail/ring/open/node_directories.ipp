// Definitions for node_directories.hpp.
#pragma once

#include <kvilt/detail/engine/directory_move.hpp>
#include <kvilt/detail/ring/open/node_directories.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL std::string NodeDirectories::path_of(NodeId node, const NodeSpec& spec) const {
    if (spec.directory.empty()) return detail::join_path(store_, "node-" + std::to_string(node.number));
    return detail::load_path(store_, spec.directory);
}

KVILT_DECL NodeList NodeDirectories::with_stored_paths(const NodeList& given) const {
    std::vector<NodeSpec> nodes(given.begin(), given.end());
    for (NodeSpec& node : nodes)
        if (!node.directory.empty()) node.directory = root_->is_restored() ? "" : root_->stored_path(node.directory);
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
    if (const std::string inside = path_of(node, {}); of(node) != inside)
        KVILT_TRY((engine::DirectoryMove{*files, root_->failure() ? "" : inside, of(node)}.finish()));
    return root_->owner_of(*files, of(node)).claim();
}

KVILT_DECL Result<void> NodeDirectories::settle(MemberTable& table, const MemberTable& original,
                                                std::uint64_t next_version, detail::FunctionRef<void()> close) {
    using History = engine::DirectoryHistory;
    const History history = root_->remember(table, original);
    opened_in_ = paths_;
    misplacements_.assign(paths_.size(), "");
    std::vector<std::string> listed(paths_.size()), joined(paths_.size()); // the targets of restored nodes
    for (std::uint32_t node = 0; node < paths_.size(); ++node) {
        if (!table.is_member(NodeId{node})) continue;
        const std::string named = root_->named(node), path = detail::load_path(store_, named);
        if (root_->is_restored() && table.members[node].spec.directory.empty()) {
            if (named.empty() && node < history.original.size() &&
                detail::load_path(store_, history.original[node]) != paths_[node])
                joined[node] = history.original[node];
            listed[node] = named;
        } else if (!named.empty() && !history.stores.empty() && !History::has(history.used, named) &&
                   !History::has(history.declined, named) && check_distinct({path, paths_[node]})) {
            misplacements_[node] =
                path +
                ", because options cannot move a node once the membership has changed: list its actual directory";
        }
    }
    Result<void> copied;
    bool has_moved = false;
    for (const auto& targets : {listed, joined}) {
        if (copied) copied = copy_nodes(targets, close);
        for (std::size_t node = 0; node < targets.size(); ++node) {
            if (targets[node].empty()) continue;
            const std::string path = detail::load_path(store_, targets[node]);
            if (copied) {
                table.members[node].spec.directory = targets[node];
                paths_[node] = path;
                has_moved = true;
            } else {
                misplacements_[node] = path + ", because the restored ring cannot move it (" + copied.error().reason() +
                                       "): provide an empty directory for each such node, and reopen the store";
            }
        }
    }
    if (!has_moved) return {};
    if (table.version != 0) {
        table.version = next_version;
        KVILT_TRY(root_->save_members(table));
    }
    for (std::uint32_t node = 0; node < root_->listed().size(); ++node) // so that the options lead to the ring
        if (const std::string& path = root_->listed()[node]; !table.is_member(NodeId{node}))
            if (const auto files = root_->files_at(path);
                files && engine::DirectoryMove{**files, "", path}.check(root_->owner_of(**files, path)))
                (void)MembersFile::for_departed_node(**files, path, store_).write(table);
    return copied ? root_->end_restore() : Result<void>();
}

KVILT_DECL Result<void> NodeDirectories::copy_nodes(const std::vector<std::string>& targets,
                                                    detail::FunctionRef<void()> close) const {
    using Move = engine::DirectoryMove;
    std::vector<std::string> after = paths_;
    for (std::size_t node = 0; node < targets.size(); ++node) {
        if (targets[node].empty()) continue;
        if (root_->failure()) return std::unexpected(*root_->failure());
        const std::string& to = after[node] = detail::load_path(store_, targets[node]);
        KVILT_TRY_ASSIGN(files, root_->files_at(to));
        if (is_within(lexically_normal(to), store_)) KVILT_TRY(files->create_directory(to));
        KVILT_TRY((Move{*files, paths_[node], to}.check(root_->owner_of(*files, to))));
    }
    if (after == paths_) return {};
    KVILT_TRY(check_distinct(after));
    close();
    // Not with files_at(), whose DiskWatch would take the one busy disk for a slow one.
    const auto run = [&](std::size_t node, decltype(&Move::copy) step) {
        const auto act = [&](const Environment& limited) {
            return (Move{*limited.files, paths_[node], after[node]}.*
                    step)(root_->owner_of(*limited.files, after[node]));
        };
        return targets[node].empty() ? Result<void>() : root_->with_time_limit(act, after[node]);
    };
    Result<void> copied;
    for (std::size_t node = 0; copied && node < targets.size(); ++node) copied = run(node, &Move::copy);
    for (std::size_t node = 0; !copied && node < targets.size(); ++node) (void)run(node, &Move::discard);
    return copied;
}

KVILT_DECL std::string NodeDirectories::misplacement(NodeId node, const std::string& directory) const {
    if (node.number >= opened_in_.size() || opened_in_[node.number] != directory || misplacements_[node.number].empty())
        return {};
    return "is in " + directory + " instead of " + misplacements_[node.number];
}

KVILT_DECL Result<void> NodeDirectories::check_distinct(const std::vector<std::string>& paths) const {
    std::map<std::string, std::string> seen;
    for (const std::string& path : paths) {
        const auto files = root_->files_at(path);
        const FileId id = files ? (*files)->identify(path).value_or(FileId()) : FileId();
        const std::string key =
            id == FileId() ? lexically_normal(path) : std::to_string(id.device) + ":" + std::to_string(id.inode);
        if (const auto [other, is_new] = seen.emplace(key, path); !is_new)
            return failure(Errc::invalid_option, "open store",
                           other->second + " and " + path + " are one directory, but each node needs its own");
    }
    return {};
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
