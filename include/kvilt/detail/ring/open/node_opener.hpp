// Opens the engines of all nodes, below the store's directory or in user-supplied directories.
#pragma once

#include <kvilt/detail/ring/control/in_parallel.hpp>
#include <kvilt/detail/ring/control/ring_protocol.hpp>
#include <kvilt/detail/ring/node/node_members.hpp>
#include <kvilt/detail/ring/open/engine_factory.hpp>
#include <kvilt/detail/ring/open/node_directories.hpp>
#include <kvilt/detail/ring/open/replica_source.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/detail/ring/open/staged_files.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

inline std::vector<NodeId> nodes_where(std::vector<NodeId> nodes, detail::FunctionRef<bool(NodeId)> is_kept) {
    std::erase_if(nodes, [&](NodeId node) { return !is_kept(node); });
    return nodes;
}

// The store's directory holds a lock file and a manifest with the file formats and the partition layout. The manifest
// is written only after all nodes exist, so a node that is missing later is marked down and never replaced by an empty
// one. If the store's directory itself is lost, nodes in other directories show that the ring already exists.
//
// Recovery writes to a directory, so each engine is first opened read-only, until its records show that it belongs
// here.
class NodeOpener {
public:
    NodeOpener(const RingTraits& traits, std::unique_ptr<EngineFactory> factory, const std::string& directory,
               const Environment& environment)
        : traits_(traits), factory_(std::move(factory)), environment_(environment) {
        if (!traits.is_on_disk) return;
        directories_ = NodeDirectories(root_.emplace(directory, environment));
        if (!traits.has_threads || !environment.executor->dedicates_threads()) return;
        const std::size_t others = std::min(traits.copies - 1, traits.copies / 2 + 1);
        disks_ = root_->isolate(traits.slow_disks);
        watch_.emplace(disks_, *environment.executor, others == 0 ? DiskWatch::indispensable : others,
                       traits.slow_disks.disk_timeout);
    }

    // ---- Opening the ring, in this order

    // May set `listed`, the nodes in the options, to the ring's initial nodes: see compare_formats().
    Result<void> open_directory(NodeList& listed) {
        if (!root_) return {};
        engine::Formats& formats = factory_->formats();
        formats.emplace_back(engine::expiry_format, "1"); // accepted here, but recorded only on first use
        KVILT_TRY(root_->open(factory_->options(), formats, listed));
        if (root_->manifest()) KVILT_TRY(compare_formats(listed));
        formats.pop_back();
        listed = directories_.with_stored_paths(listed);
        ring_exists_ = root_->manifest() || root_->failure();
        return {};
    }

    // Opens the nodes. If the membership has changed, the placement adopts the latest member table found, which also
    // names the directories. The placement's replication factor may differ from this program's.
    Result<void> begin(PlacementBase& placement, RingProtocol& protocol) {
        placement_ = &placement;
        ring_identity_.emplace(placement.nodes(), traits_.copies, traits_.nodes_of != nullptr, traits_.has_leader);
        if (!root_) return open_all();
        ring_identity_->set_ring_id(root_->ring_id());
        if (traits_.members_can_change && root_->members()) KVILT_TRY(adopt(*root_->members()));
        if (traits_.members_can_change && !root_->members() && !root_->manifest())
            departed_members_file_ = directories_.follow_departed_nodes(placement);
        directories_.follow(placement);
        ring_exists_ = ring_exists_ || !departed_members_file_.empty() || any_node_has_data();
        if (ring_exists_ && factory_->options().error_if_exists) return engine::store_exists(root_->path());
        if (ring_exists_ && !root_->manifest()) root_->set_substitute();
        if (!ring_exists_ && watch_) watch_->wait_for_all();
        // A new ring creates none of its nodes if one of their directories belongs to another store.
        for (NodeId node{0}; !ring_exists_ && node.number < placement.nodes(); ++node.number)
            KVILT_TRY(directories_.check_owner(node));
        if (!ring_exists_) KVILT_TRY(directories_.check_distinct(directories_.all()));
        KVILT_TRY(open_all());
        if (traits_.members_can_change) KVILT_TRY(find_latest_members());
        ring_identity_->grow(engines_.size());
        if (ring_exists_) KVILT_TRY(admit_nodes());
        KVILT_TRY(check_enough_open());
        KVILT_TRY(settle_directories());
        KVILT_TRY(check_identities(protocol));
        return check_any_open();
    }

    // Returns whether the ring can open with a node marked down after this error. A new ring needs all of its nodes.
    bool can_go_on_without(const Error& why) const noexcept { return ring_exists_ && why != Errc::invalid_argument; }

    std::vector<std::unique_ptr<NodeEngine>> take_engines() noexcept { return std::move(engines_); }
    const std::optional<Error>& down_reason(NodeId node) const noexcept { return down_reason_[node.number]; }

    // The number of nodes that corruption has kept from opening. Valid until take_engines().
    std::size_t damaged_nodes() const { return down_with(Errc::corruption).size(); }

    // Call once the nodes have started. Writes whatever the store's directory lacks.
    Result<void> update_root() {
        if (!root_) return {};
        engine::Formats formats = factory_->formats();
        // destroy() needs the number of nodes, which not every partition layout states.
        formats.emplace_back(engine::node_format, std::to_string(ring_identity_->ring_id()) + "/nodes/" +
                                                      std::to_string(directories_.all().size()));
        KVILT_TRY(root_->create_manifest(std::move(formats), ring_identity_->ring_id(), all_nodes_opened_));
        // If this fails, the next open finds the table in the nodes again.
        if (placement_->members_version() > (root_->members() ? root_->members()->version : 0))
            (void)root_->save_members(placement_->members());
        if (root_->is_restored()) directories_.disown_original_nodes();
        ring_exists_ = true;
        return {};
    }

    // From now on, the supervisor alone watches the disks.
    void end_watch() noexcept { watch_.reset(); }

    // ---- The open ring

    RingDirectory* root() noexcept { return root_ ? &*root_ : nullptr; } // null in memory
    const std::shared_ptr<NodeDisks>& isolated_disks() const noexcept { return disks_; }
    RingIdentity& ring_identity() noexcept { return *ring_identity_; }
    const NodeDirectories& directories() const noexcept { return directories_; }
    std::string directory_of(NodeId node) const { return root_ ? directories_.of(node) : std::string(); }

    // Fails while a stuck call may still change the node's files.
    Result<void> check_not_hung(NodeId node) const {
        return disks_ ? disks_->check_not_hung(root_->disk().environment.files->absolute(directory_of(node)))
                      : Result<void>();
    }

    // With OpenMode::create, the engine must not exist yet.
    Result<std::unique_ptr<NodeEngine>> open_engine(NodeId node, OpenMode mode) const {
        if (!root_) return factory_->open({}, environment_, mode);
        const bool fresh = mode == OpenMode::create;
        KVILT_TRY(check_not_hung(node));
        if (fresh && ring_exists_) KVILT_TRY(directories_.create(node));
        KVILT_TRY(directories_.check_owner(node));
        KVILT_TRY_ASSIGN(files, root_->files_at(directory_of(node)));
        if (mode == OpenMode::read) KVILT_TRY(root_->owner_of(*files, directory_of(node)).check_claimable());
        Environment environment = environment_;
        environment.files = files.get(); // the engine opens a file system of its own
        auto engine = factory_->open(directory_of(node), environment, mode);
        if (!engine && !fresh && (engine.error() == Errc::not_found || engine.error() == Errc::corruption) &&
            directories_.is_marked_rebuilding(node, *files))
            return std::unexpected(incomplete_error(node));
        if (!engine && !fresh && engine.error() == Errc::not_found) return std::unexpected(no_data_error(node, *files));
        if (engine && mode != OpenMode::read) KVILT_TRY(directories_.unmark_rebuilding(node, *files));
        if (engine) KVILT_TRY(fresh ? directories_.claim(node) : NodeMetadata(**engine).check_readable());
        if (engine && mode == OpenMode::write && awaits_ring_id(node)) {
            KVILT_TRY_ASSIGN(record, with_ring_id(node, RingRecord::read(**engine)));
            if (record.ring != 0) KVILT_TRY(record.write(**engine));
            KVILT_TRY((*engine)->make_durable());
            KVILT_TRY(files->remove(detail::join_path(directory_of(node), detail::restored_name)));
        }
        return engine;
    }

    // Opens and validates the engine of a node that is down. See files_after() for the errors.
    Result<std::unique_ptr<NodeEngine>> reopen_engine(NodeId node) {
        if (!root_) return failure(Errc::not_found, "start node", "its data was only in memory: use rebuild()");
        KVILT_TRY(identify(node));
        KVILT_TRY_ASSIGN(engine, open_engine(node, OpenMode::write));
        KVILT_TRY_ASSIGN(is_complete, NodeMetadata(*engine).is_complete());
        if (!is_complete) return std::unexpected(incomplete_error(node));
        KVILT_TRY(load_identity(node, record_in(node, *engine)));
        KVILT_TRY(ring_identity_->check_current(node));
        KVILT_TRY(directories_.claim(node));
        return engine;
    }

    Result<void> load_identity(NodeId node, const Result<RingRecord>& record) {
        KVILT_TRY(record ? check_identity(node, *record) : std::unexpected(record.error()));
        return ring_identity_->load(node, *record, directory_of(node));
    }
    Result<RingRecord> record_in(const ReplicaSource& source) const {
        Result<RingRecord> record = RingRecord::parse(source.identity(), source.metadata("peers").value_or(""));
        if (record) record->histories = {source.all_metadata(), environment_.clock->boot_id()};
        return with_ring_id(source.node, std::move(record));
    }

    // Set once nodes may be running. Returns whether any but the given one has diverged from these histories.
    std::function<bool(NodeId, const GroupHistories&)> has_running_rival{};

    // Classifies the error with which a node has failed to open.
    NodeFiles files_after(NodeId node, const Error& why) const {
        if (why == Errc::corruption) return NodeFiles::damaged;
        if (why == Errc::incompatible) return NodeFiles::foreign;
        if (why == Errc::conflict) return NodeFiles::diverged;
        if (why == Errc::locked || why == Errc::full) return NodeFiles::intact;
        if (why != Errc::not_found) return NodeFiles::inaccessible;
        const bool has_data = root_ && !is_half_rebuilt(node, why) && directories_.has_manifest(directory_of(node));
        return has_data ? NodeFiles::outdated : NodeFiles::missing;
    }
    static bool is_half_rebuilt(NodeId node, const Error& why) { return why.subject == incomplete_error(node).subject; }

    // A file system for the node's directory, whose calls time out if the ring isolates its disks.
    Result<std::unique_ptr<FileSystem>> files_of(NodeId node) const { return files_in(directory_of(node)); }
    // Reads the node through `storage`, if that is given and works, and otherwise from its files.
    ReplicaSource source_of(NodeId node, NodeEngine* storage, bool accepts_stale = false) const {
        const std::string directory = storage != nullptr && root_ ? storage->disk()->directory : directory_of(node);
        const auto open = [=, this] { return files_in(directory); };
        return {node, {open, directory, factory_->decompressor(), traits_.has_tables, accepts_stale, storage}};
    }
    Result<std::unique_ptr<NodeEngine>> create_engine_below(NodeId node, const char* subdirectory) const {
        KVILT_TRY_ASSIGN(disk, files_of(node));
        const std::string path = detail::join_path(directory_of(node), subdirectory);
        if (disk->status(directory_of(node)) && !disk->status(path))
            KVILT_TRY(engine::StorePermissions(*disk, directory_of(node)).create_directory(*disk, path));
        Environment environment = root_->disk().environment;
        environment.files = disk.get();
        return factory_->open(path, environment, OpenMode::create);
    }
    // Checks that the node's disk accepts writes: writes, syncs and removes a small file. Errc::not_found: the node's
    // files are not there, and nothing was written.
    Result<void> probe_disk(NodeId node) const {
        if (!root_) return {};
        KVILT_TRY_ASSIGN(disk, files_of(node));
        const std::string directory = directory_of(node);
        KVILT_TRY_ASSIGN(there, engine::Manifest::exists(*disk, directory));
        if (!there) return failure(Errc::not_found, "probe disk", directory + " no longer holds the node's files");
        const std::string path = detail::join_path(directory, "latency-probe.new");
        KVILT_TRY_ASSIGN(file, detail::recreate(*disk, path));
        Result<void> written = file->write_at(0, std::string(64_KiB, '\0'));
        if (written) written = file->sync();
        file.reset();
        (void)disk->remove(path);
        return written;
    }
    // Whether the disk of a running node has been swapped, or its files have been deleted.
    bool has_lost_files(NodeId node) const {
        const Result<void> probed = probe_disk(node);
        return !probed && probed.error() == Errc::not_found;
    }

    // ---- Nodes that join, leave or get another directory

    // Call for each user-supplied directory. See RingDirectory::stored_path().
    void keep_path(NodeSpec& spec) const {
        if (root_ && !spec.directory.empty()) spec.directory = root_->stored_path(spec.directory);
    }
    // Returns whether `spec` names the node's current directory.
    bool is_in(NodeId node, const NodeSpec& spec) const {
        return root_ && directories_.path_of(node, spec) == directory_of(node);
    }
    // Returns whether the default directory for this node number overlaps another member's directory.
    bool is_taken(NodeId node) {
        directories_.set(node, {});
        return root_ && directories_.neighbour(node, *placement_) != no_node;
    }

    // Prepares the directory of a node that is joining or getting a new disk. Removes leftover files of a departed node
    // of this ring, but no others.
    Result<void> prepare_directory(NodeId node, const NodeSpec& spec) {
        KVILT_TRY(check_directory(node, spec));
        directories_.set(node, spec);
        if (root_) KVILT_TRY(directories_.remove_files(node));
        return root_ ? directories_.create(node) : Result<void>();
    }
    // Checks whether prepare_directory() would be allowed. Changes nothing.
    Result<void> check_directory(NodeId node, const NodeSpec& spec) {
        if (!root_) return {};
        directories_.set(node, spec);
        const Result<void> free = check_free(node, spec);
        find_directory(node);
        return free;
    }
    // Sets the node's directory to the one in the member table, and returns whether that has changed it.
    bool find_directory(NodeId node) {
        ring_identity_->grow(node.number + 1);
        return placement_->is_member(node) && directories_.set(node, placement_->members().members[node.number].spec);
    }

    // Removes all files of a node, which must be down.
    Result<void> remove_files(NodeId node, Removal removal) const {
        if (!root_) return {};
        // The disk may have been swapped while the node was running.
        if (const auto own = identify(node); !own && own.error() == Errc::incompatible) return own;
        if (removal == Removal::after_leaving) return directories_.remove_files(node, placement_->members());
        KVILT_TRY(directories_.remove_files(node, removal));
        discard_unfinished_repair(node);
        return {};
    }

private:
    // Only for a node that has opened or has given up its files. An error merely wastes space.
    void discard_unfinished_repair(NodeId node) const {
        if (const auto files = root_->files_at(directory_of(node)))
            (void)StagedFiles(**files, directory_of(node)).discard();
    }

    Result<std::unique_ptr<FileSystem>> files_in(const std::string& directory) const {
        if (!root_) return failure(Errc::not_found, "read node", "it has no files");
        KVILT_TRY_ASSIGN(files, root_->files_at(directory));
        return files->open_directory(directory);
    }

    // Like engine::compare_formats(), but accepts a ring that was created with another replication factor. If the user
    // lists no nodes, takes the ring's initial ones, because the default list depends on that factor.
    Result<void> compare_formats(NodeList& listed) {
        for (auto& [slot, format] : factory_->formats())
            for (const auto& [stored_slot, stored] : root_->manifest()->formats) {
                if (slot != "partition layout" || stored_slot != slot || stored == format) continue;
                const auto nodes = traits_.nodes_of ? traits_.nodes_of(stored) : std::nullopt;
                if (nodes && listed.empty()) listed = *nodes, format = stored;
                if (!nodes || nodes->size() == listed.size()) continue;
                return failure(Errc::incompatible, "open store",
                               root_->path() + " was created with " + std::to_string(nodes->size()) +
                                   " nodes, but the options list " + std::to_string(listed.size()) +
                                   ": restore the original .nodes, and add nodes with join() while the store is open");
            }
        return engine::compare_formats(root_->path(), root_->manifest()->formats, factory_->formats());
    }

    Result<void> check_free(NodeId node, const NodeSpec& spec) const {
        if (const NodeId other = directories_.neighbour(node, *placement_); other != no_node)
            return failure(Errc::exists, "prepare node",
                           directory_of(node) + " and the directory of " + name_of(other) +
                               " overlap: choose another directory");
        KVILT_TRY(directories_.check_parent(node));
        KVILT_TRY_ASSIGN(free, directories_.is_free(node));
        if (free) return directories_.check_owner(node);
        if (spec.directory.empty() && !placement_->is_member(node)) return {}; // no one else uses this name
        if (const auto left = read_record(node); left && is_leftover(node, *left)) return {};
        return failure(Errc::exists, "prepare node",
                       directory_of(node) + " is not empty: choose another directory for the node, or empty this one "
                                            "unless it is a disk of the ring that has moved");
    }

    // Whether files in the new directory of `node` may go. Those of a failed join hold nothing. Those of a former disk
    // may hold the only copy of a write if W is 1, or if their history has diverged.
    bool is_leftover(NodeId node, const RingRecord& left) const {
        const NodeId owner{left.node};
        if (left.ring != ring_identity_->ring_id() || (owner != node && placement_->is_member(owner))) return false;
        return owner.number >= placement_->nodes() || (ring_identity_->written() > 1 && check_identity(owner, left));
    }

    // Returns whether any directory holds a node that has run before. The nodes of a new ring first run only after all
    // engines have been created.
    bool any_node_has_data() const {
        for (std::uint32_t node = 0; node < directories_.all().size(); ++node)
            if (const auto engine = open_engine(NodeId{node}, OpenMode::read))
                if (NodeMetadata(**engine).read("incarnation").value_or(0) != 0) return true;
        return false;
    }

    // If no engine is open, returns the error of the first member.
    Result<void> check_any_open() const {
        if (!opened().empty() || damaged_nodes() > 1) return {}; // damaged nodes may be able to repair each other
        Error why = *down_reason(member_nodes().front());
        if (const std::string& file = departed_members_file_; !file.empty())
            why.subject += "; " + file + " lists the nodes of this ring: remove it to create a new ring";
        return std::unexpected(std::move(why));
    }

    // Without the store's directory, a minority of the nodes may be disks that were replaced long ago. And only the
    // locks of a majority show that a locked node is not held by another instance of this ring.
    Result<void> check_enough_open() {
        const std::size_t members = member_nodes().size(), open = opened().size();
        all_nodes_opened_ = open == members;
        const auto locked = nodes_where(down_with(Errc::locked), [&](NodeId at) { return placement_->is_member(at); });
        if (!locked.empty() && 2 * open <= members) return std::unexpected(*down_reason(locked.back()));
        KVILT_TRY(check_any_open());
        if (root_->manifest() || 2 * (open + damaged_nodes()) >= members) return {};
        if (!root_->failure() && (!root_->is_dispensable() || root_->take_confirmation())) return {};
        const std::string& path = root_->path();
        Error why = root_->failure().value_or(Error{Errc::not_found, 0, "open store", path + " holds no store"});
        why.subject += ", and only " + std::to_string(open) + " of the ring's " + std::to_string(members) +
                       " nodes can be opened, so their data may be stale: mount the other disks or, if they are lost, ";
        why.subject += "create " + path + " as a directory that holds only an empty file named " +
                       RingDirectory::confirmation_name;
        return std::unexpected(std::move(why));
    }

    // Keeps the node down, or returns `why` if the ring cannot open without it.
    Result<void> go_on_without(NodeId node, Error why) {
        if (!can_go_on_without(why)) return std::unexpected(std::move(why));
        down_reason_[node.number] = std::move(why);
        engines_[node.number].reset();
        if (watch_) watch_->discount(directory_of(node));
        return {};
    }

    Result<void> open_all() {
        engines_.resize(placement_->nodes());
        factory_->share_among(member_nodes().size());
        return open_nodes(all_nodes(), ring_exists_ ? OpenMode::read : OpenMode::create);
    }

    // Opens the nodes, or reopens them in new directories.
    Result<void> open_nodes(const std::vector<NodeId>& nodes, OpenMode mode) {
        engines_.resize(std::max<std::size_t>(engines_.size(), placement_->nodes()));
        down_reason_.resize(engines_.size());
        records_.resize(engines_.size());
        for (const NodeId node : nodes) engines_[node.number].reset(); // two nodes may swap directories
        const auto open_one = [&](std::size_t number) {
            return keep_if({nodes[number]}, [&](NodeId node) { return open_node(node, mode); });
        };
        for (Result<void>& begun : in_parallel(environment_.executor, nodes.size(), open_one))
            KVILT_TRY(std::move(begun));
        // Unless the store's directory names the ring, the nodes vote. The member table of a loser must not be read.
        for (const NodeId node : by_support([](const RingRecord& a, const RingRecord& b) { return a.ring == b.ring; }))
            if (ring_identity_->ring_id() == 0) ring_identity_->set_ring_id(records_[node.number].ring);
        return keep_if(opened(), [&](NodeId node) {
            return ring_identity_->check_ring(records_[node.number], directory_of(node));
        });
    }

    std::vector<NodeId> all_nodes() const {
        std::vector<NodeId> nodes;
        for (NodeId node{0}; node.number < engines_.size(); ++node.number) nodes.push_back(node);
        return nodes;
    }
    std::vector<NodeId> member_nodes() const {
        return nodes_where(all_nodes(), [&](NodeId node) { return placement_->is_member(node); });
    }
    std::vector<NodeId> opened() const {
        return nodes_where(all_nodes(), [&](NodeId node) { return engines_[node.number] != nullptr; });
    }
    std::vector<NodeId> down_with(Errc why) const {
        return nodes_where(all_nodes(), [&](NodeId at) { return !engines_[at.number] && *down_reason(at) == why; });
    }
    // Returns the open nodes, starting with those whose records agree with the most others.
    std::vector<NodeId> by_support(bool (*agree)(const RingRecord&, const RingRecord&)) const {
        std::vector<NodeId> nodes = opened();
        std::vector<std::size_t> dissent(engines_.size());
        for (const NodeId a : nodes)
            for (const NodeId b : nodes) dissent[a.number] += !agree(records_[a.number], records_[b.number]);
        std::ranges::sort(nodes, {}, [&](NodeId node) { return std::pair(dissent[node.number], node); });
        return nodes;
    }
    Result<void> keep_if(const std::vector<NodeId>& nodes, detail::FunctionRef<Result<void>(NodeId)> check) {
        for (const NodeId node : nodes)
            if (const Result<void> passed = check(node); !passed) KVILT_TRY(go_on_without(node, passed.error()));
        return {};
    }

    // Reopens those nodes for writing that are in their places and share the history of the majority.
    Result<void> admit_nodes() {
        RingIdentity trial = *ring_identity_; // a record is not known to be durable until its engine has recovered
        std::vector<NodeId> admitted;
        const auto load = [&](NodeId node) -> Result<void> {
            const RingRecord& record = records_[node.number];
            KVILT_TRY(trial.check(node, record, directory_of(node)));
            for (const NodeId other : admitted)
                if (record.histories.has_diverged_from(records_[other.number].histories))
                    return RingIdentity::refuse_fork(directory_of(node));
            admitted.push_back(node);
            return trial.load(node, record, directory_of(node));
        };
        KVILT_TRY(keep_if(by_support([](const RingRecord& a, const RingRecord& b) { return !a.has_diverged_from(b); }),
                          load));
        KVILT_TRY(check_foreign_outvoted());
        KVILT_TRY(open_nodes(opened(), OpenMode::write));
        return check_foreign_outvoted(); // a newer format may forbid only writing
    }

    // Unless the nodes that fit outnumber the foreign directories, the options are more likely wrong than the disks.
    // A node of this ring that names another owner shows that the store's directory is a copy, and the nodes that were
    // copied with it cannot deny that.
    Result<void> check_foreign_outvoted() const {
        const std::vector<NodeId> foreign = down_with(Errc::incompatible);
        std::size_t external = 0;
        for (const NodeId node : opened()) external += !is_within(directory_of(node), root_->path());
        const bool root_votes = foreign.size() == 1 && root_->ring_id() != 0;
        const std::size_t votes = opened().size() + (root_votes ? 1 + damaged_nodes() : 0);
        for (const NodeId node : foreign) {
            // If a newer release has begun to upgrade this ring, this one must not write to the other nodes either.
            if (votes <= foreign.size() || directories_.needs_newer_release(node))
                return std::unexpected(*down_reason(node));
            if ((root_->manifest() && external > foreign.size()) || directories_.holds_other_store(node)) continue;
            const Result<void> owned = directories_.check_owner(node);
            if (!owned && ring_identity_->check_ring(salvage_record(node), {})) return owned;
        }
        return {};
    }

    // Whether the node was restored as part of this ring, and its record may still have the id of the original.
    bool awaits_ring_id(NodeId node) const {
        const auto files = root_->files_at(directory_of(node));
        const std::uint64_t ring = files ? RingDirectory::restored_ring_id(**files, directory_of(node)) : 0;
        return ring != 0 && ring == ring_identity_->ring_id();
    }
    Result<RingRecord> with_ring_id(NodeId node, Result<RingRecord> record) const {
        if (!record || record->ring == 0 || record->ring == ring_identity_->ring_id() || !awaits_ring_id(node))
            return record;
        record->ring = ring_identity_->ring_id();
        KVILT_TRY_ASSIGN(files, root_->files_at(directory_of(node)));
        KVILT_TRY_ASSIGN(marker, detail::read_head(*files, join_path(directory_of(node), detail::restored_name), 64));
        if (marker.ends_with(detail::restored_as(node.number))) record->node = node.number;
        return record;
    }

    Result<RingRecord> record_in(NodeId node, NodeEngine& engine) const {
        KVILT_TRY_ASSIGN(record, RingRecord::read(engine));
        KVILT_TRY_ASSIGN(histories, GroupHistories::read(engine, environment_.clock->boot_id()));
        record.histories = std::move(histories);
        return with_ring_id(node, std::move(record));
    }
    Result<void> check_identity(NodeId node, const RingRecord& record) const {
        KVILT_TRY(ring_identity_->check(node, record, directory_of(node)));
        const bool is_fork = traits_.has_leader && has_running_rival && has_running_rival(node, record.histories);
        return is_fork ? RingIdentity::refuse_fork(directory_of(node)) : Result<void>();
    }

    // These three change nothing in the node's directory.
    Result<RingRecord> read_record(NodeId node) const {
        KVILT_TRY_ASSIGN(engine, open_engine(node, OpenMode::read));
        return record_in(node, *engine);
    }
    RingRecord salvage_record(NodeId node) const {
        ReplicaSource source = source_of(node, nullptr);
        source.salvage_metadata();
        return record_in(source).value_or(RingRecord());
    }
    Result<void> identify(NodeId node) const {
        const Result<RingRecord> record = read_record(node);
        if (record) return check_identity(node, *record);
        if (record.error() == Errc::corruption) KVILT_TRY(check_identity(node, salvage_record(node)));
        return std::unexpected(record.error());
    }

    // Damaged nodes may be the only ones to know that another node is outdated.
    Result<void> load_identities() {
        KVILT_TRY(keep_if(opened(), [&](NodeId node) { return load_identity(node, records_[node.number]); }));
        records_.clear();
        if (damaged_nodes() < 2) return {}; // open() does not wait for a single node to be read or repaired
        const auto load_salvaged = [&](NodeId node) { return load_identity(node, salvage_record(node)); };
        KVILT_TRY(keep_if(down_with(Errc::corruption), load_salvaged));
        return check_foreign_outvoted();
    }

    Result<void> adopt(const MemberTable& table) const {
        if (!traits_.nodes_of && table.copies != placement_->copies())
            return RingIdentity::refuse_copies(root_->path(), table.copies, placement_->copies());
        if (!placement_->accepts(table))
            return failure(Errc::incompatible, "open store",
                           "the stored membership history does not match this ring's configuration: open the store "
                           "with the options it was created with");
        placement_->adopt(table);
        return {};
    }

    // Returns the table that the node has stored or, if it turns out to have left the ring, has left behind.
    Result<std::optional<MemberTable>> table_at(NodeId node) {
        if (engines_[node.number] != nullptr) {
            auto table = read_member_table(NodeMetadata(*engines_[node.number]));
            if (table.ok()) return table;
            KVILT_TRY(go_on_without(node, std::move(table).error()));
        } else if (placement_->is_member(node) && *down_reason(node) == Errc::not_found) {
            auto table = directories_.table_left_in(directory_of(node));
            if (table && placement_->accepts(*table)) return table;
        }
        return std::nullopt;
    }

    // See NodeDirectories::settle(). The nodes adopt a new table when they start.
    Result<void> settle_directories() {
        MemberTable table = placement_->members(), original;
        std::uint64_t epoch = table.version;
        for (const NodeId node : root_->is_restored() ? opened() : std::vector<NodeId>()) {
            const NodeMetadata metadata(*engines_[node.number]);
            epoch = std::max(epoch, metadata.read("era").value_or(0));
            if (const auto own = read_member_table(metadata); own.ok() && *own && (*own)->version > original.version)
                original = **own;
        }
        const std::vector<NodeId> admitted = opened();
        std::string listed;
        for (const NodeId node : admitted)
            listed += NodeMetadata(*engines_[node.number]).read_text("listed").value_or("");
        const auto close = [&] { engines_.clear(); };
        KVILT_TRY(directories_.settle(table, original, listed, ring_identity_->ring_id(), epoch + 1, close));
        if (!engines_.empty()) return {};
        table.version != 0 ? placement_->adopt(table) : placement_->set_initial_members(table);
        return open_nodes(admitted, OpenMode::write);
    }

    // The members file may be missing, or older than the tables that the nodes have recorded.
    Result<void> find_latest_members() {
        for (std::uint32_t checked = 0; checked < engines_.size();) {
            KVILT_TRY_ASSIGN(table, table_at(NodeId{checked++}));
            if (!table || table->version <= placement_->members_version()) continue;
            if (!root_->members() && root_->is_restored()) directories_.prefer_nodes_below(*table);
            KVILT_TRY(adopt(*table));
            const std::vector<std::string> before = directories_.all();
            directories_.follow(*placement_);
            std::vector<NodeId> changed;
            for (std::uint32_t number = 0; number < placement_->nodes(); ++number)
                if (number >= before.size() || before[number] != directory_of(NodeId{number}) ||
                    (engines_[number] != nullptr && !placement_->is_member(NodeId{number})))
                    changed.push_back(NodeId{number});
            KVILT_TRY(open_nodes(changed, ring_exists_ ? OpenMode::read : OpenMode::create));
            checked = 0; // another node may have a newer table
        }
        return {};
    }

    // Cross-checks the ring identity records of the nodes. A node whose generation is older than the others have
    // recorded stays down. The rest start a new generation, which becomes durable when they start.
    Result<void> check_identities(RingProtocol& protocol) {
        KVILT_TRY(load_identities());
        if (traits_.nodes_of && placement_->members_version() == 0 && placement_->copies() != ring_identity_->copies())
            protocol.place_initial_shards(ring_identity_->copies()); // as when the ring was created
        if (traits_.nodes_of) ring_identity_->set_copies(placement_->copies());
        // A leader knows which replicas have a write, so they all count.
        const std::size_t written = traits_.has_leader ? traits_.copies : traits_.write.needed;
        if (!traits_.nodes_of || placement_->copies() == traits_.copies) // otherwise it cannot write yet
            ring_identity_->set_written(std::min(ring_identity_->written(), written));
        KVILT_TRY(keep_if(opened(), [&](NodeId node) { return ring_identity_->check_current(node); }));
        return keep_if(opened(), [&](NodeId node) -> Result<void> {
            ring_identity_->assign_ring_id(*environment_.random); // if no node is open, a damaged one may yet have it
            KVILT_TRY(directories_.claim(node));
            discard_unfinished_repair(node);
            KVILT_TRY(ring_identity_->record_missed_peers(node, *engines_[node.number]));
            return ring_identity_->write_generation(node, *engines_[node.number], opened());
        });
    }

    Error no_data_error(NodeId node, FileSystem& files) const {
        const std::string directory = directory_of(node);
        if (!is_within(root_->path(), directory) && detail::holds_only_other_files(files, directory))
            return {Errc::incompatible, 0, "open node", directory + " holds other files, and none of " + name_of(node)};
        std::string text = directory + " contains no data for " + name_of(node) + ": ";
        // Until the membership changes, only the options say where the nodes are.
        if (!root_->members() && !root_->is_restored() && is_in(node, {}))
            text += "if the ring was created with directories in partition.nodes, list them again; otherwise ";
        return {Errc::not_found, 0, "open node", text + "mount its disk there"};
    }

    static Error incomplete_error(NodeId node) {
        return {Errc::not_found, 0, "open node",
                name_of(node) + " is missing data because its rebuild did not finish: rebuild it again"};
    }

    Result<void> open_node(NodeId node, OpenMode mode) {
        if (!placement_->is_member(node)) {
            down_reason_[node.number] = Error{Errc::not_found, 0, "open node", "the node has left the ring"};
            return {};
        }
        KVILT_TRY_ASSIGN(engine, open_engine(node, mode));
        NodeMetadata metadata(*engine);
        if (!ring_exists_) KVILT_TRY(metadata.set_complete()); // a new ring has no data to miss
        KVILT_TRY_ASSIGN(is_complete, metadata.is_complete());
        if (mode != OpenMode::read) factory_->flush_short_runs(*engine);
        if (!is_complete) return std::unexpected(incomplete_error(node));
        KVILT_TRY_ASSIGN(record, record_in(node, *engine));
        records_[node.number] = std::move(record);
        engines_[node.number] = std::move(engine);
        return {};
    }

    RingTraits traits_;
    std::unique_ptr<EngineFactory> factory_;
    Environment environment_;
    PlacementBase* placement_ = nullptr;  // set by begin()
    std::optional<RingDirectory> root_{}; // only for rings on disk
    NodeDirectories directories_{};
    std::shared_ptr<NodeDisks> disks_{}; // null unless the ring isolates its disks
    std::optional<DiskWatch> watch_{};   // set while such a ring opens
    bool all_nodes_opened_ = false;
    std::string departed_members_file_{};         // see NodeDirectories::follow_departed_nodes
    bool ring_exists_ = false;                    // the ring is not new
    std::optional<RingIdentity> ring_identity_{}; // set by begin()
    std::vector<std::unique_ptr<NodeEngine>> engines_{};
    std::vector<RingRecord> records_{}; // of the open engines
    std::vector<std::optional<Error>> down_reason_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
