// Definitions for destroy.hpp.
#pragma once

#include <kvilt/destroy.hpp>
#include <kvilt/detail/engine/directory_history.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/ring/open/replica_source.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>
#include <kvilt/detail/ring/open/staged_files.hpp>

namespace kvilt::inline KVILT_ABI::detail::removal {

using detail::is_numbered;

inline bool is_node(Bytes name) noexcept { return is_numbered(name, "shard-", 1) || is_numbered(name, "node-", 1); }
inline bool has_records(Bytes name) noexcept { return is_numbered(name, "log-", 6) || is_numbered(name, "table-", 6); }

// Whether these are the formats of a store with shards or nodes, or of one of those shards or nodes.
inline bool is_distributed(const engine::Formats& formats) noexcept {
    for (const auto& [slot, format] : formats)
        if ((slot == "partition" && format != "single") || slot == "replication") return true;
    return false;
}

KVILT_DECL std::size_t initial_node_count(const engine::Formats& formats) {
    std::size_t count = 1;
    for (const auto& [slot, format] : formats) {
        if (slot != "partition layout" && slot != engine::node_format) continue;
        const std::size_t nodes = format.rfind("nodes/");
        const char* const end = format.data() + format.size();
        std::size_t stated = 0;
        if (nodes != std::string::npos)
            std::from_chars(format.data() + nodes + Bytes("nodes/").size(), end, stated);
        else if (format.starts_with("hash_mod/"))
            std::from_chars(format.data() + Bytes("hash_mod/").size(), end, stated);
        else if (format.starts_with("range/") && format != "range/")
            stated = 2 + static_cast<std::size_t>(std::count(format.begin(), format.end(), ','));
        count = std::max(count, stated);
    }
    return count;
}

// Deletes a store in steps that a crash may interrupt.
//
// 1. Every directory is found, checked and locked before anything is changed.
// 2. The store stays intact until its CURRENT is atomically replaced by an empty file, which no release can open.
// 3. A marker file is durable before that. It proves to a later call that the remaining files belong to a store, and
//    its name tells whether the subdirectories do. Both files are empty, so that they fit on a full disk.
// 4. A file that is needed to find or recognize others is deleted only after their deletion is durable.
class Destroyer {
public:
    Destroyer(const std::string& directory, const DestroyOptions& options)
        : options_(options), files_(*options.environment.files), directory_(files_.absolute(directory)) {}

    Result<void> run() {
        KVILT_TRY_ASSIGN(there, files_.exists(directory_));
        if (!there) return check_no_orphans();
        KVILT_TRY(inspect()); // first without the lock, which would create a file in someone else's directory
        if (!is_store_) KVILT_TRY(check_no_orphans());
        if (!is_store_ && !names_.empty() && names_ != Names{"LOCK"}) return {};
        if (auto locked = lock(directory_); !locked)
            return !files_.exists(directory_).value_or(true) ? Result<void>()
                                                             : locked; // another call may have been faster
        KVILT_TRY(inspect());
        if (is_store_) {
            if (has_nodes_) KVILT_TRY(find_nodes());
            KVILT_TRY_ASSIGN(own, engine::list_store_files(files_, directory_));
            if (has_nodes_) std::erase_if(own, has_records);
            KVILT_TRY(mark());
            for (const Node& node : departed_) (void)remove(node.path, node.files); // they hold no data
            for (const Node& node : nodes_) KVILT_TRY(remove_node(node.path, node.files));
            KVILT_TRY(remove_data(directory_, std::move(own)));
            KVILT_TRY(detail::remove_own(files_, detail::join_path(directory_, "OWNER")));
            KVILT_TRY(remove(directory_, {"CURRENT"}));
            KVILT_TRY(remove(directory_, {Manifest::destroying_name, Manifest::destroying_shards_name}));
        }
        KVILT_TRY(remove_own(directory_, "LOCK"));
        unlock(directory_);
        remove_if_empty(directory_);
        return {};
    }

private:
    using History = engine::DirectoryHistory;
    using Manifest = engine::Manifest;
    using Names = std::vector<std::string>;
    struct Node {
        std::string path;
        Names files;
    };

    bool has(Bytes name) const { return std::find(names_.begin(), names_.end(), name) != names_.end(); }
    bool has(bool (*matches)(Bytes)) const { return std::any_of(names_.begin(), names_.end(), matches); }

    bool has_own_records() const {
        return std::any_of(names_.begin(), names_.end(),
                           [&](const std::string& name) { return detail::may_hold_records(files_, directory_, name); });
    }

    // A node's directory outlives its store if it is a mount point or a symbolic link, or holds the user's files.
    bool has_node_with_data() const {
        for (const std::string& name : names_) {
            if (!is_node(name)) continue;
            const auto inner = files_.list(detail::join_path(directory_, name));
            if (!inner && inner.error() != Errc::not_found && inner.error().os_code != detail::os::not_directory)
                return true;
            for (const std::string& file : inner.value_or(Names()))
                if (file == "CURRENT" || detail::may_hold_records(files_, detail::join_path(directory_, name), file))
                    return true;
        }
        return false;
    }

    Result<std::string> head_of(const std::string& name) const {
        return detail::read_head(files_, detail::join_path(directory_, name), FileHeader::bytes + 64);
    }

    // Decides whether the directory holds a store, and whether that store has shards or nodes.
    Result<void> inspect() {
        KVILT_TRY(Manifest::check_not_foreign(files_, directory_));
        KVILT_TRY_ASSIGN(names, files_.list(directory_));
        names_ = std::move(names);
        KVILT_TRY_ASSIGN(current, has("CURRENT") ? head_of("CURRENT") : std::string());
        has_nodes_ = has(Manifest::destroying_shards_name);
        is_store_ = current.empty() && (has_nodes_ || has(Manifest::destroying_name));
        is_resumed_ = is_store_;
        if (is_resumed_) return {};
        const auto manifest = Manifest::read(options_.environment, directory_);
        if (manifest) {
            identity_ = manifest->identity();
            ring_id_ = ring::RingDirectory::restored_ring_id(files_, directory_);
            if (ring_id_ == 0) ring_id_ = ring::RingDirectory::ring_id_in(manifest->state());
            nodes_expected_ = initial_node_count(manifest->state().formats);
            is_store_ = true;
            const bool is_one_node =
                !has(is_node) &&
                (has_own_records() || detail::yields(detail::origin_of(files_, detail::join_path(directory_, "OWNER")),
                                                     detail::Origin::store));
            has_nodes_ = is_distributed(manifest->state().formats) && !is_one_node;
            return {};
        }
        if (manifest.error() != Errc::corruption && manifest.error() != Errc::not_found)
            return std::unexpected(manifest.error());
        has_nodes_ = !has_own_records();
        is_store_ = engine::parse_current(current) || Manifest::is_marked(current);
        for (const std::string& name : names_)
            if (!is_store_ && is_numbered(name, "manifest-", 6) &&
                !detail::yields(detail::origin_of(files_, detail::join_path(directory_, name)),
                                detail::Origin::other)) {
                KVILT_TRY_ASSIGN(header, head_of(name));
                is_store_ = FileHeader::read(header, "man").has_value();
            }
        if (is_store_ || (!has("CURRENT") && !has_own_records() && !has_node_with_data())) return {};
        return failure(Errc::corruption, "destroy store",
                       directory_ + " has no manifest, so its contents may not belong to a store: delete them by hand");
    }

    // A ring outlives its own directory, so its data would be back at the next open().
    Result<void> check_no_orphans() const {
        for (const std::string& node : options_.node_directories) {
            const auto owner = engine::NodeOwner(files_, directory_, 0, node).recorded_store();
            if (owner && History::has({*owner}, directory_) && Manifest::exists(files_, node).value_or(true))
                return failure(Errc::invalid_argument, "destroy store",
                               directory_ + " holds no store, but " + node +
                                   " still holds a part of it: mount the "
                                   "store's disk or, if it is lost, destroy() each node's directory separately");
        }
        return {};
    }

    Result<void> lock(const std::string& directory) {
        KVILT_TRY_ASSIGN(id, files_.identify(directory));
        if (std::find(locked_.begin(), locked_.end(), id) != locked_.end()) return {}; // listed under two paths
        KVILT_TRY_ASSIGN(held, files_.open_directory(directory));
        const engine::StoreDirectory disk{
            .files = std::move(held), .environment = options_.environment, .directory = directory};
        auto taken = engine::lock_directory(disk, LockMode::exclusive, to_us(options_.lock_timeout));
        if (disk.was_replaced(files_)) // files are deleted by path, so the lock would protect the wrong directory
            return failure(Errc::locked, "destroy store",
                           directory + " was replaced during the wait for its lock: check what it holds now");
        if (!taken) return std::unexpected(std::move(taken).error());
        locks_.push_back(std::move(*taken));
        locked_.push_back(id);
        return {};
    }

    // Windows cannot remove a directory in which a file is open. A store that is created from now on makes it
    // non-empty.
    void unlock(const std::string& directory) {
        const auto id = files_.identify(directory);
        for (std::size_t n = 0; n < locked_.size(); ++n)
            if (detail::yields(id, locked_[n])) locks_[n].reset();
    }

    // A ring runs on if its directory cannot record a membership change, so its nodes may have a newer table. Adds the
    // directories that have led to that table to `former`.
    void follow_newer_tables(std::optional<ring::MemberTable>& table, Names& former) const {
        if (ring_id_ == 0) return;
        Names nodes;
        for (const std::string& path : options_.node_directories) History::add(nodes, files_.absolute(path));
        for (const std::string& name : names_)
            if (is_node(name)) History::add(nodes, detail::join_path(directory_, name));
        for (std::size_t next = 0;; ++next) {
            for (std::size_t node = 0; table && node < table->members.size(); ++node)
                if (const std::string& path = table->members[node].spec.directory; !path.empty())
                    History::add(nodes, detail::load_path(directory_, path));
            if (next == nodes.size()) return;
            const std::string& node = nodes[next];
            ring::ReplicaSource source(no_node,
                                       {.open_files = [&] { return files_.open_directory(node); }, .directory = node});
            source.salvage_metadata();
            const auto own = ring::MemberTable::decode(source.metadata("members").value_or(""));
            if (!own || (table ? own->version <= table->version : has(detail::restored_name))) continue;
            if (ring::RingDirectory::ring_id_of_node(files_, node) != ring_id_) continue;
            table = own;
            former = nodes;
        }
    }

    // Finds, checks and locks the directories of the shards or nodes.
    Result<void> find_nodes() {
        Names chosen;
        KVILT_TRY_ASSIGN(table, ring::MembersFile(files_, directory_).read());
        Names former;
        follow_newer_tables(table, former);
        std::size_t members = 0;
        if (table)
            for (const ring::MemberTable::Member& member : table->members) {
                if (member.state == ring::MemberState::present || member.state == ring::MemberState::leaving) ++members;
                const std::string& path = member.spec.directory;
                if (path.empty() || member.state == ring::MemberState::gone) continue;
                chosen.push_back(detail::load_path(directory_, path));
            }
        KVILT_TRY_ASSIGN(history, History::read(files_, directory_));
        for (std::string& path : history.used) path = detail::load_path(directory_, path);
        for (const std::string& path : former) History::add(history.used, path);
        History::add(history.stores, directory_);
        for (const std::string& path : options_.node_directories)
            if (!table || !History::has(history.used, files_.absolute(path))) chosen.push_back(files_.absolute(path));
        for (const std::string& name : names_)
            if (is_node(name)) KVILT_TRY(add_node(detail::join_path(directory_, name), true));
        for (const std::string& path : chosen) KVILT_TRY(add_node(path, is_within(lexically_normal(path), directory_)));
        const std::size_t found = nodes_found_; // a former directory does not make up for a missing node
        for (const std::string& path : history.used)
            if (!History::has(chosen, path)) (void)add_former_node(path, history.stores); // its disk may have failed
        if (table) nodes_expected_ = members;
        // A node that is left behind would bring its data back when a ring is created in the same place.
        if (found >= nodes_expected_ || is_resumed_ || options_.ignore_missing_nodes) {
            if (!former.empty()) (void)ring::MembersFile(files_, directory_).write(*table); // for a resumed call
            return {};
        }
        return failure(Errc::invalid_argument, "destroy store",
                       "found only " + std::to_string(found) + " of the " + std::to_string(nodes_expected_) +
                           " shards or nodes of " + directory_ +
                           ": mount their disks and list them in "
                           ".node_directories, or set .ignore_missing_nodes if they are lost");
    }

    // The ring has given this directory up, so anything may be there now. `stores` are the paths that the ring has had.
    Result<void> add_former_node(const std::string& node, const Names& stores) {
        KVILT_TRY_ASSIGN(owner, engine::NodeOwner(files_, directory_, identity_, node).recorded_store());
        const bool is_inside = is_within(lexically_normal(node), directory_);
        if (const auto manifest = Manifest::read(options_.environment, node))
            if (const auto& formats = manifest->state().formats;
                !engine::has_format(formats, "replication") || engine::has_format(formats, engine::node_format))
                return {}; // a store of its own
        if (owner.empty() ? is_inside : History::has(stores, owner)) return add_node(node, is_inside);
        const auto table = ring::MembersFile::for_departed_node(files_, node, directory_).read();
        if (table.ok() && *table) departed_.push_back({node, {ring::MembersFile::name_of(**table)}});
        return {};
    }

    // NodeOwner::check() is not enough, because it accepts any copy of a node.
    bool names_this_owner(const std::string& node) const {
        const engine::NodeOwner owner(files_, directory_, identity_, lexically_normal(node));
        const std::string store = owner.recorded_store().value_or("");
        if (store.empty()) return false;
        if (owner.vote() == engine::NodeOwner::Vote::is_owner) return true;
        if (detail::yields(files_.identify(store), locked_.front()))
            return identity_ % 2 == 0; // only a ring's substitute directory is known by its path alone
        const auto original = Manifest::read(options_.environment, store); // the whole store may have been copied
        return original && (identity_ == 0 || original->identity() == identity_);
    }

    // Paths and inodes are reused, so a node must also have the ring's id, which in turn makes up for a damaged OWNER.
    // If the manifest does not name the ring, its nodes must agree with each other.
    Result<void> check_belongs(const std::string& node, const Result<Manifest>& manifest, bool needs_owner) {
        const bool is_replica = manifest ? engine::has_format(manifest->state().formats, "replication") : ring_id_ != 0;
        const std::uint64_t ring = is_replica ? ring::RingDirectory::ring_id_of_node(files_, node) : 0;
        if (ring != 0 && ring_id_ != 0 && ring != ring_id_)
            return failure(Errc::incompatible, "destroy store",
                           node + " and the rest of " + directory_ +
                               " belong to different rings: unmount the wrong disk, or destroy() it separately");
        const bool is_confirmed =
            ring != 0 && ring == ring_id_ &&
            files_.exists(detail::join_path(node, engine::NodeOwner::file_name)).value_or(false) &&
            detail::yields(engine::NodeOwner(files_, directory_, 0, node).recorded_store(), "");
        if (needs_owner && !is_confirmed && !names_this_owner(node))
            return failure(Errc::incompatible, "destroy store",
                           node + " does not name " + directory_ + " as its owner: destroy() it separately");
        if (ring != 0) ring_id_ = ring;
        return {};
    }

    Result<void> add_node(const std::string& node, bool is_inside) {
        const auto names = files_.list(node);
        if (!names && (names.error() == Errc::not_found || names.error().os_code == detail::os::not_directory))
            return {};
        KVILT_TRY(names);
        KVILT_TRY(Manifest::check_not_foreign(files_, node));
        const auto manifest = Manifest::read(options_.environment, node);
        if (auto belongs = check_belongs(node, manifest, !is_inside); !belongs)
            return History::has(*names, "CURRENT") ? belongs : Result<void>();
        if (manifest) {
            if (!is_distributed(manifest->state().formats)) return {}; // a separate store that is named like a shard
            nodes_expected_ = std::max(nodes_expected_, initial_node_count(manifest->state().formats));
        }
        // An identity of 0 would skip some of the checks. If the real one is lost, 1 matches no other manifest.
        KVILT_TRY(engine::NodeOwner(files_, directory_, identity_ | 1, node).check());
        const std::size_t locked_before = locked_.size();
        KVILT_TRY(lock(node));
        KVILT_TRY_ASSIGN(own, engine::list_store_files(files_, node));
        const auto is_data = [](Bytes name) { return has_records(name) || name.starts_with("manifest-"); };
        const bool is_being_restored =
            History::has(*names, detail::rebuilding_name) || History::has(*names, ring::StagedFiles::subdirectory);
        if (locked_.size() > locked_before && (is_being_restored || std::any_of(own.begin(), own.end(), is_data)))
            ++nodes_found_;
        nodes_.push_back({node, std::move(own)});
        return {};
    }

    Result<void> create_empty(const std::string& path) {
        const auto file = files_.open(path, OpenMode::create);
        if (file) return (*file)->sync();
        return file.error() == Errc::exists ? Result<void>() : std::unexpected(file.error());
    }

    Result<void> mark() {
        KVILT_TRY(create_empty(
            detail::join_path(directory_, has_nodes_ ? Manifest::destroying_shards_name : Manifest::destroying_name)));
        std::string temporary = detail::join_path(directory_, "CURRENT.new");
        KVILT_TRY_ASSIGN(file, detail::create_temporary(files_, temporary));
        KVILT_TRY(file->sync());
        KVILT_TRY(files_.sync_directory(directory_));
        KVILT_TRY(files_.rename(temporary, Manifest::current_path(directory_)));
        return files_.sync_directory(directory_);
    }

    // Durably removes those of the files that exist.
    Result<void> remove(const std::string& directory, const Names& names) {
        for (const std::string& name : names)
            if (auto removed = files_.remove(detail::join_path(directory, name));
                !removed && removed.error() != Errc::not_found)
                return removed;
        return files_.sync_directory(directory);
    }

    Result<void> remove_own(const std::string& directory, const char* name) {
        KVILT_TRY(detail::remove_own(files_, detail::join_path(directory, name)));
        return files_.sync_directory(directory);
    }

    Result<void> remove_data(const std::string& directory, Names names) {
        std::erase_if(names, [](Bytes name) { return name == "CURRENT" || name == "OWNER" || name == "LOCK"; });
        return remove(directory, names);
    }

    Result<void> remove_node(const std::string& node, const Names& own) {
        KVILT_TRY_ASSIGN(there, files_.exists(node));
        if (!there) return {}; // listed twice
        KVILT_TRY(ring::StagedFiles(files_, node).discard());
        KVILT_TRY(remove_data(node, own));
        // A damaged CURRENT is the node's only if there was a manifest for it to name.
        if (std::any_of(own.begin(), own.end(), [](Bytes name) { return name.starts_with("manifest-"); }))
            KVILT_TRY(remove(node, {"CURRENT"}));
        for (const char* name : {"CURRENT", "LOCK", "OWNER"}) KVILT_TRY(remove_own(node, name));
        if (!is_within(node, directory_)) return {}; // the user has created that directory, or mounted a disk there
        unlock(node);
        remove_if_empty(node);
        return files_.sync_directory(directory_);
    }

    // The trailing slash keeps a symbolic link to the directory from being removed instead.
    void remove_if_empty(const std::string& directory) { remove_if_possible(files_, detail::join_path(directory, "")); }

    const DestroyOptions& options_;
    FileSystem& files_;
    std::string directory_;
    Names names_{}; // the entries of directory_
    bool is_store_ = false;
    bool is_resumed_ = false; // an interrupted call may have deleted some nodes already
    bool has_nodes_ = false;
    std::size_t nodes_expected_ = 0;
    std::size_t nodes_found_ = 0; // distinct directories that hold data
    std::uint64_t identity_ = 0;  // 0 unless the manifest is readable
    std::uint64_t ring_id_ = 0;   // 0 until the manifest or a node has named the ring
    std::vector<Node> nodes_{};
    std::vector<Node> departed_{}; // the member tables that departed nodes have left behind
    std::vector<FileId> locked_{};
    std::vector<std::unique_ptr<DirectoryLock>> locks_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::removal

namespace kvilt::inline KVILT_ABI {

KVILT_DECL Result<void> destroy(const Path& directory, const DestroyOptions& options) {
    auto done = detail::removal::Destroyer(directory, options).run();
    if (!done && Bytes(done.error().operation).starts_with("open ")) done.error().operation = "destroy store";
    return done;
}

} // namespace kvilt::inline KVILT_ABI
