// Locates the directories of a ring's nodes: below the store's directory, or where the options or the member table put
// them.
#pragma once

#include <kvilt/detail/ring/node/node_engine.hpp>
#include <kvilt/detail/ring/open/directory_move.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>
#include <kvilt/detail/ring/placement/shard_placement.hpp>
#include <kvilt/detail/salvage/shard_reader.hpp>

#include <algorithm>
#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Why a node's files are removed. A rebuild leaves a marker behind, and a departed node leaves the member table.
enum class Removal : std::uint8_t { plain, for_rebuild, after_leaving };

// Holds one absolute path per node. The RingDirectory must outlive this object.
class NodeDirectories {
public:
    NodeDirectories() = default; // for in-memory rings
    explicit NodeDirectories(RingDirectory& root) : root_(&root), store_(root.path()) {}

    const std::string& of(NodeId node) const { return paths_.at(node.number); }
    // See engine::NodeOwner.
    Result<void> check_owner(NodeId node) const {
        KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
        return root_->owner_of(*files, of(node)).check();
    }

    Result<void> claim(NodeId node) const {
        KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
        if (const std::string inside = path_of(node, {}); of(node) != inside)
            KVILT_TRY((DirectoryMove{*files, root_->failure() ? "" : inside, of(node)}.finish()));
        return root_->owner_of(*files, of(node)).claim();
    }

    // For a restored ring. Keeps the original's nodes from standing in for it if its directory goes missing.
    void disown_original_nodes() const {
        KVILT_ASSERT(root_->is_restored());
        std::vector<std::string> found = root_->listed();
        for (std::size_t next = 0; next < found.size(); ++next) {
            const std::string directory = found[next];
            if (is_within(directory, store_) || std::ranges::count(paths_, directory) != 0) continue;
            // One node is enough, and each open() tries again.
            if (const auto files = root_->files_at(directory)) (void)root_->owner_of(**files, directory).disown();
            if (const auto table = table_left_in(directory))
                for (const auto& member : table->members) History::add(found, path_of(NodeId{0}, member.spec));
        }
    }

    const std::vector<std::string>& all() const noexcept { return paths_; }
    // In the member table, "./" stands for the store's directory.
    std::string path_of(NodeId node, const NodeSpec& spec) const {
        if (spec.directory.empty()) return detail::join_path(store_, "node-" + std::to_string(node.number));
        return detail::load_path(store_, spec.directory);
    }

    // See RingDirectory::stored_path(). In a restored ring, drops the directories, which may be the original's.
    NodeList with_stored_paths(const NodeList& given) const {
        std::vector<NodeSpec> nodes(given.begin(), given.end());
        for (NodeSpec& node : nodes)
            if (!node.directory.empty())
                node.directory = root_->is_restored() ? "" : root_->stored_path(node.directory);
        return NodeList(std::move(nodes));
    }

    void follow(const PlacementBase& placement) {
        paths_.clear();
        for (const MemberTable::Member& member : placement.members().members)
            paths_.push_back(path_of(NodeId{static_cast<std::uint32_t>(paths_.size())}, member.spec));
    }
    // Returns whether the path has changed.
    bool set(NodeId node, const NodeSpec& spec) {
        paths_.resize(std::max<std::size_t>(paths_.size(), node.number + 1));
        return std::exchange(paths_[node.number], path_of(node, spec)) != path_of(node, spec);
    }

    // Recovers the membership after the store's directory was lost. The initial nodes, and later ones too, may have
    // left the ring, so the placement adopts the latest table that departed nodes left behind. Returns the path of that
    // table's file, or an empty string.
    std::string follow_departed_nodes(PlacementBase& placement) {
        std::string found;
        for (bool again = true; std::exchange(again, false);) {
            follow(placement);
            for (const std::string& directory : paths_) {
                const auto table = table_left_in(directory);
                if (!table || !placement.accepts(*table) || table->version <= placement.members_version()) continue;
                placement.adopt(*table);
                found = detail::join_path(directory, MembersFile::name_of(*table));
                again = true;
            }
        }
        return found;
    }

    // Returns the member table that a departed node has left in `directory`.
    std::optional<MemberTable> table_left_in(const std::string& directory) const {
        const auto files = root_->files_at(directory);
        if (!files) return std::nullopt;
        return MembersFile::for_departed_node(**files, directory, store_).read().value_or(std::nullopt);
    }

    // For a restored ring without a members file. The table in its nodes may still name the original's directories,
    // which may be in use. The restored nodes take precedence, unless this ring has moved them itself.
    void prefer_nodes_below(MemberTable& table) const {
        const History::Paths used = History::read(*root_->disk().environment.files, store_).value_or(History()).used;
        for (std::uint32_t number = 0; number < table.members.size(); ++number) {
            std::string& directory = table.members[number].spec.directory;
            if (!History::has(used, directory) && has_manifest(path_of(NodeId{number}, {}))) directory.clear();
        }
    }

    // A directory that should hold a node, but did not when the ring opened.
    struct Misplacement {
        NodeId node; // no_node if the options list the directories of all members
        std::string wanted, reason;
        std::string actual{}; // set for a restored node, which is misplaced for as long as it stays there
    };
    // Thread-safe after settle().
    const std::vector<Misplacement>& misplacements() const noexcept { return misplacements_; }

    // The record `listed` for a new node of `ring`. Unlike the history, it survives the loss of the store's directory.
    std::string listed_record(std::uint64_t ring) const {
        std::string record;
        for (const std::string& named : root_->accepted()) record += fingerprint(named, ring);
        return record;
    }

    // Call while the ring opens. Finds the directories in the options that hold no node. A restored ring moves its
    // nodes there if it can: it then calls close(), and updates `table`, which gets `next_version` if it has one.
    // `original` is as for RingDirectory::remember(), and `records` is the concatenation of the nodes' listed_record().
    Result<void> settle(MemberTable& table, const MemberTable& original, Bytes records, std::uint64_t ring,
                        std::uint64_t next_version, detail::FunctionRef<void()> close) {
        History history = root_->remember(table, original);
        history.original.resize(paths_.size());
        std::vector<std::string> listed(paths_.size()), joined(paths_.size()); // the targets of restored nodes
        const auto is_recorded = [&](const std::string& named) { return records.contains(fingerprint(named, ring)); };
        match_options(table, history, is_recorded, listed);
        for (std::uint32_t node = 0; node < paths_.size(); ++node)
            if (awaits_move(table, NodeId{node}) && listed[node].empty() &&
                detail::load_path(store_, history.original[node]) != paths_[node])
                joined[node] = history.original[node];
        Result<void> copied;
        bool has_moved = false;
        for (const auto& targets : {listed, joined}) {
            if (copied) copied = copy_nodes(targets, close);
            for (std::uint32_t node = 0; node < targets.size(); ++node) {
                if (targets[node].empty()) continue;
                const std::string path = detail::load_path(store_, targets[node]);
                if (copied) {
                    table.members[node].spec.directory = targets[node];
                    paths_[node] = path;
                    root_->accept(targets[node]);
                    has_moved = true;
                } else {
                    const std::string reason = "the restored ring cannot move it (" + copied.error().reason() +
                                               "): provide an empty directory for each such node, and reopen the store";
                    misplacements_.push_back({NodeId{node}, path, reason, paths_[node]});
                }
            }
        }
        if (has_moved && table.version != 0) {
            table.version = next_version;
            KVILT_TRY(root_->save_members(table));
        }
        point_to_members(table, root_->remember(table), has_moved);
        return has_moved && copied ? root_->end_restore() : Result<void>();
    }

    // See RingDirectory::leads_to(). `running` is null for a node in memory.
    bool is_displaced(const engine::StoreDirectory* running) const { return running && !root_->leads_to(*running); }
    // Returns Errc::invalid_option if two of the paths lead to one directory.
    Result<void> check_distinct(const std::vector<std::string>& paths) const {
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

    // Returns another member whose directory equals, contains or lies inside the directory of `node`, or no_node. This
    // is possible because users can choose any directory.
    NodeId neighbour(NodeId node, const PlacementBase& placement) const {
        for (NodeId other{0}; other.number < paths_.size(); ++other.number)
            if (other != node && placement.is_member(other))
                if (is_within(of(node), of(other)) || is_within(of(other), of(node))) return other;
        return no_node;
    }

    bool has_manifest(const std::string& directory) const {
        const auto files = root_->files_at(directory);
        return files && engine::Manifest::exists(**files, directory).value_or(false);
    }

    // Returns whether a new node may use the directory: it is empty, or holds only what a departed node leaves behind.
    Result<bool> is_free(NodeId node) const {
        KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
        KVILT_TRY_ASSIGN(there, files->exists(of(node)));
        if (!there) return true;
        KVILT_TRY_ASSIGN(names, files->list(of(node)));
        return std::all_of(names.begin(), names.end(), [](const std::string& name) {
            return MembersFile::matches_file_name(name) || name.starts_with(engine::NodeOwner::file_name) ||
                   name == detail::rebuilding_name || detail::is_made_by_system(name) || detail::is_undone_file(name) ||
                   name == "LOCK"; // left in an empty directory by a failed open
        });
    }

    // Call before a node of an existing ring creates its directory. Returns Errc::not_found if the parent directory is
    // missing, which may mean that the disk is not mounted.
    Result<void> check_parent(NodeId node) const {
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

    // Creates the directory of a node that is added to an existing ring, with the ring's owner and mode, and checks
    // that it is writable. Without permissions, the engine creates it.
    Result<void> create(NodeId node) const {
        KVILT_TRY(check_parent(node));
        KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
        auto permissions = root_->permissions();
        if (permissions && !files->status(of(node))) KVILT_TRY(permissions->create_directory(*files, of(node)));
        const auto lock = files->lock(of(node), LockMode::exclusive);
        return lock || lock.error() == Errc::not_found ? Result<void>() : std::unexpected(lock.error());
    }

    // Returns whether the node's directory holds a store that is not a node of any ring.
    bool holds_other_store(NodeId node) const {
        const auto files = root_->files_at(of(node));
        if (!files) return false;
        const auto manifest = engine::Manifest::read({.files = files->get()}, of(node));
        return manifest && engine::has_format(manifest->state().formats, "partition") &&
               !engine::has_format(manifest->state().formats, "replication");
    }

    // Returns whether this store's node has a manifest that only a newer release may write.
    bool needs_newer_release(NodeId node) const {
        const auto files = root_->files_at(of(node));
        if (!files || holds_other_store(node)) return false;
        const bool is_ours = root_->owner_of(**files, of(node)).vote() == engine::NodeOwner::Vote::is_owner;
        return (is_ours || is_within(of(node), store_)) && engine::Manifest::is_too_new(**files, of(node));
    }

    // Removes only the node's own files, because its directory may be the root of a disk. Returns Errc::locked, and
    // removes nothing, if another store has the directory open.
    Result<void> remove_files(NodeId node, Removal removal = Removal::plain) const {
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
        std::erase_if(names, detail::is_undone_file); // no other node has these writes
        if (removal == Removal::for_rebuild) {
            KVILT_TRY(mark_rebuilding(node, *files));
            std::erase_if(names, [](Bytes name) { return name == "CURRENT" || name == detail::rebuilding_name; });
            // This record keeps other rings from acting on the marker.
            if (root_->owner_of(*files, of(node)).was_claimed_here()) std::erase(names, engine::NodeOwner::file_name);
        }
        for (const std::string& name : names) KVILT_TRY(files->remove(detail::join_path(of(node), name)));
        if (removal == Removal::for_rebuild) (void)files->open(marker_of(node), OpenMode::create); // if still missing
        return {};
    }

    // Tells a new, empty directory from a bare mount point, so that maintenance fills it after a crash.
    Result<void> mark_empty(NodeId node) const {
        KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
        KVILT_TRY(files->create_directory(of(node)));
        KVILT_TRY(files->open(marker_of(node), OpenMode::create));
        return files->sync_directory(of(node));
    }
    // A marker beside CURRENT is stale: an earlier release may have rebuilt the node since.
    bool is_marked_rebuilding(NodeId node, FileSystem& files) const {
        return files.exists(marker_of(node)).value_or(false) &&
               !engine::Manifest::exists(files, of(node)).value_or(true);
    }
    // Call once the node has a writable engine, whose own records say whether it is complete.
    Result<void> unmark_rebuilding(NodeId node, FileSystem& files) const {
        KVILT_TRY_ASSIGN(is_marked, files.exists(marker_of(node)));
        if (!is_marked) return {};
        KVILT_TRY(files.remove(marker_of(node)));
        return files.sync_directory(of(node));
    }

    // Overload for a node that has left the ring. Leaves behind a file that lists the current members.
    Result<void> remove_files(NodeId node, const MemberTable& table) const {
        KVILT_TRY(remove_files(node));
        if (table.members[node.number].spec.directory.empty()) return {};
        KVILT_TRY_ASSIGN(files, root_->files_at(of(node)));
        return MembersFile::for_departed_node(*files, of(node), store_).write(table);
    }

private:
    using History = engine::DirectoryHistory;

    static constexpr const char* cannot_move =
        "options cannot move a node once the membership has changed: give that entry of .nodes a directory from "
        "nodes(), or none";

    static std::string fingerprint(const std::string& named, std::uint64_t ring) {
        return "(" + std::to_string(checksum64(lexically_normal(named), ring)) + ")";
    }

    std::string marker_of(NodeId node) const { return detail::join_path(of(node), detail::rebuilding_name); }

    // Gives up all of the node's files in one step. Otherwise, a crash could leave a part of them that passes for the
    // node, or an empty directory that looks like a bare mount point.
    Result<void> mark_rebuilding(NodeId node, FileSystem& files) const {
        const std::string current = engine::Manifest::current_path(of(node));
        Result<void> done = files.rename(current, marker_of(node));
        if (!done && done.error() == Errc::full) done = files.remove(current);
        if (!done && done.error() != Errc::not_found) return done;
        done = files.sync_directory(of(node));
        return !done && done.error() == Errc::full ? Result<void>() : done;
    }

    bool awaits_move(const MemberTable& table, NodeId node) const {
        return root_->is_restored() && table.is_member(node) && table.members[node.number].spec.directory.empty();
    }
    bool can_move_to(const std::string& path) const {
        const auto files = root_->files_at(path);
        return files && DirectoryMove{**files, "", path}.check(root_->owner_of(**files, path));
    }

    // Whether there is proof that the directory at this position in the options was once a node's.
    bool has_held_node(std::uint32_t position, const MemberTable& table, const History& history) const {
        const std::string named = root_->named(position), path = root_->listed()[position];
        if (History::has(history.used, named)) return true;
        if (root_->is_restored()) // any OWNER file there comes from the original ring or an unfinished move
            return position < paths_.size() && !table.is_member(NodeId{position}) &&
                   history.original[position] == named;
        const auto files = root_->files_at(path);
        return files && root_->owner_of(**files, path).was_claimed_here();
    }

    // Pairs the listed directories that hold no member with the members that are in no listed directory. Positions
    // only break ties, because they mean little once nodes have joined and left. Every such directory ends up as the
    // target of a restored node, as the former directory of a node, or as a misplacement.
    void match_options(const MemberTable& table, const History& history,
                       detail::FunctionRef<bool(const std::string&)> is_recorded, std::vector<std::string>& targets) {
        const std::vector<std::string>& given = root_->listed();
        std::vector<NodeId> unlisted;
        std::vector<std::uint32_t> vacant;
        for (NodeId node{0}; node.number < paths_.size(); ++node.number)
            if (table.is_member(node) && !History::has(given, of(node))) unlisted.push_back(node);
        for (std::uint32_t at = 0; at < given.size(); ++at) {
            const auto is_alias = [&](NodeId node) { return !check_distinct({given[at], of(node)}); };
            if (root_->named(at).empty()) continue;
            if (table.version == 0 && awaits_move(table, NodeId{at})) // only positions will find the nodes again
                targets[at] = root_->named(at);
            else if (History::has(paths_, given[at]))
                root_->accept(root_->named(at));
            else if (std::erase_if(unlisted, is_alias) == 0)
                vacant.push_back(at);
        }
        const auto is_own = [&](std::uint32_t at) { return std::ranges::count(unlisted, NodeId{at}) != 0; };
        std::ranges::sort(vacant, {}, [&](std::uint32_t at) { return std::pair(!is_own(at), at); });
        std::ranges::sort(unlisted, {}, [&](NodeId node) { return std::pair(!awaits_move(table, node), node); });
        for (const std::uint32_t at : vacant) {
            const std::string named = root_->named(at);
            const NodeId node = is_own(at) ? NodeId{at} : unlisted.empty() ? no_node : unlisted.front();
            const bool is_former = is_recorded(named) || has_held_node(at, table, history);
            if (awaits_move(table, node) &&
                (!is_former || !root_->named(node.number).empty() || can_move_to(given[at]))) {
                targets[node.number] = named;
            } else if (is_former) {
                root_->accept(named);
                if (!is_own(at)) continue;
            } else {
                misplacements_.push_back({node, given[at], cannot_move});
            }
            std::erase(unlisted, node);
        }
    }

    // The options must lead to the ring even without the store's directory, or else they would create a new one.
    void point_to_members(const MemberTable& table, const History& history, bool has_moved) {
        const auto& given = root_->listed();
        const bool leads = std::ranges::any_of(given, [&](const std::string& path) { return has_manifest(path); });
        for (const std::string& path : given)
            if (History::has(history.used, path) && (has_moved ? !History::has(paths_, path) : !leads))
                if (const auto files = root_->files_at(path); files && can_move_to(path))
                    (void)MembersFile::for_departed_node(**files, path, store_).write(table);
        const auto points = [&](const std::string& path) { return is_within(path, store_) || table_left_in(path); };
        if (!leads && misplacements_.empty() && std::ranges::none_of(given, points))
            misplacements_.push_back({no_node, given.front(), cannot_move});
    }

    // Copies all nodes with a non-empty target, or none, so that the options never lead to a mixture of two rings.
    Result<void> copy_nodes(const std::vector<std::string>& targets, detail::FunctionRef<void()> close) const {
        std::vector<std::string> after = paths_;
        for (std::size_t node = 0; node < targets.size(); ++node) {
            if (targets[node].empty()) continue;
            if (root_->failure()) return std::unexpected(*root_->failure());
            const std::string& to = after[node] = detail::load_path(store_, targets[node]);
            KVILT_TRY_ASSIGN(files, root_->files_at(to));
            if (is_within(lexically_normal(to), store_)) KVILT_TRY(files->create_directory(to));
            KVILT_TRY((DirectoryMove{*files, paths_[node], to}.check(root_->owner_of(*files, to))));
        }
        if (after == paths_) return {};
        KVILT_TRY(check_distinct(after));
        close();
        // Not with files_at(), whose DiskWatch would take the one busy disk for a slow one.
        const auto run = [&](std::size_t node, decltype(&DirectoryMove::copy) step) {
            const auto act = [&](const Environment& limited) {
                return (DirectoryMove{*limited.files, paths_[node], after[node]}.*
                        step)(root_->owner_of(*limited.files, after[node]));
            };
            return targets[node].empty() ? Result<void>() : root_->with_time_limit(act, after[node]);
        };
        Result<void> copied;
        for (std::size_t node = 0; copied && node < targets.size(); ++node) copied = run(node, &DirectoryMove::copy);
        for (std::size_t node = 0; !copied && node < targets.size(); ++node) (void)run(node, &DirectoryMove::discard);
        return copied;
    }

    std::vector<Misplacement> misplacements_{};
    RingDirectory* root_ = nullptr;
    std::string store_{}; // the store's own directory
    std::vector<std::string> paths_{};
};

// A running engine keeps reading an SSTable that has been deleted. The manifest is read twice, because a compaction may
// remove a file at any time. Other errors are left to the engine.
inline Result<void> check_tables_present(const engine::StoreDirectory* disk) {
    if (disk == nullptr) return {};
    const auto tables = [disk] {
        const auto manifest = engine::Manifest::read(disk->environment, disk->directory);
        return manifest ? manifest->state().tables : std::vector<TableFile>();
    };
    const auto is_absent = [disk](const std::string& path) { return !disk->files->exists(path).value_or(true); };
    for (const TableFile& table : tables())
        if (const std::string path = detail::join_path(disk->directory, sstable::table_name(table.number));
            is_absent(path + sstable::new_table_suffix) && is_absent(path)) // in the order of its rename
            for (const TableFile& still : tables())
                if (still.number == table.number)
                    return failure(Errc::corruption, "verify", path + " has been deleted");
    return {};
}

// Like NodeEngine::verify(), but also finds deleted SSTables.
inline Result<std::uint64_t> verify_files(const NodeEngine& engine) {
    Result<std::uint64_t> bytes = engine.verify();
    if (bytes.ok() || bytes.error() == Errc::not_found) KVILT_TRY(check_tables_present(engine.disk()));
    return bytes;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
