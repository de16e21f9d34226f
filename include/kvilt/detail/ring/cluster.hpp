// A replicated cluster in one process. Each node has its own engine and directory.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/cluster_scan.hpp>
#include <kvilt/detail/ring/in_parallel.hpp>
#include <kvilt/detail/ring/key_context.hpp>
#include <kvilt/detail/ring/load_meter.hpp>
#include <kvilt/detail/ring/membership/member_plan.hpp>
#include <kvilt/detail/ring/membership/node_members.hpp>
#include <kvilt/detail/ring/node/long_stamps.hpp>
#include <kvilt/detail/ring/open/node_opener.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/detail/ring/ring_nodes.hpp>
#include <kvilt/ring/reports.hpp>
#include <kvilt/ring/request_options.hpp>

#include <algorithm>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::cluster {

template <class Ring>
class MemberChanges;
template <class Ring>
class RepairScheduler;

// The result of Cluster::change_members().
struct ChangedMembers {
    MemberTable table{};
    bool applied = false; // the table includes the requested change
    bool settled = false; // no shards remain to be moved
};

// A Backend: see docs/design/backend.md.
//
// Thread-safe under threads::Many: each thread coordinates its own requests, and nodes serve requests in parallel.
template <class Ring_>
class Cluster final {
public:
    using Ring = Ring_;
    using P = typename Ring::P;
    using Policies = P;
    using C = typename Ring::Conflict;
    using Engine = engine::EngineOf<P>;
    using Coordinator = typename Ring::Coordinator;
    using Node = Member<Ring>;
    using Options = ClusterOptions<Ring>;
    using Gate = typename RingNodes<Ring>::Gate;

    // A node whose engine cannot be opened stays down and records the reason, while the others start. Fails if an
    // engine is locked or was written by a different composition, or if no node can be opened.
    template <class... Where>
    static Result<std::unique_ptr<Cluster>> open(Options options, const Where&... where) {
        static_assert(Backend<Cluster>);
        NodeOpener<Ring> opening(options, where...);
        const auto reserve = opening.use_reserve();
        KVILT_TRY(opening.open_directory(options.partition));
        auto cluster = std::unique_ptr<Cluster>(new Cluster(std::move(options), std::move(opening)));
        KVILT_TRY(cluster->isolate_disks());
        KVILT_TRY(cluster->opening_.begin(cluster->nodes_.placement()));
        cluster->nodes_.grow(cluster->placement().nodes());
        KVILT_TRY(cluster->start_nodes());
        KVILT_TRY(cluster->opening_.create_manifest());
        if (marks_first_ttl<C> && cluster->ttl_state_.in_use()) KVILT_TRY(cluster->opening_.add_ttl_marker());
        (void)cluster->share_generations(); // a node that misses them learns them later
        cluster->deliver_hints_after_opening();
        if constexpr (members_can_change<Ring>) // if a source is down, the moves complete when the change is resumed
            (void)cluster->complete_moves([](const auto&, std::size_t) {});
        if constexpr (copies_can_change<Ring>) KVILT_TRY(MemberChanges<Ring>(*cluster).change_replication_factor());
        if constexpr (!Ring::has_leader)
            if (cluster->opening_.reads_may_miss()) {
                KVILT_TRY(cluster->reconcile_for_read_quorum());
                cluster->opening_.set_all_written();
                KVILT_TRY(cluster->begin_generation());
            }
        if constexpr (isolates_disks<Ring>)
            if (cluster->nodes_.supervisor() != nullptr) KVILT_TRY(cluster->scheduler().start_healing());
        return cluster;
    }

    // Without close(), this does at most one write per node, to record the shutdown. A node that cannot record it is
    // reconciled with the others after the next open.
    ~Cluster() {
        std::list<Supervisor::Impatience> impatience;
        KVILT_TRY_BLOCK {
            impatience = before_stopping_all();
            nodes_.drain();
        }
        KVILT_CATCH(...) {}
        scheduler_->stop();
        for (std::uint32_t node = 0; node < nodes_.slot_count(); ++node) {
            const std::unique_ptr<Node> member = node_slot(NodeId{node}).detach();
            if (member == nullptr || node_slot(NodeId{node}).lacks_dropped_writes()) continue;
            KVILT_TRY_BLOCK { (void)member->metadata().mark_ended(*environment_.clock); }
            KVILT_CATCH(...) {}
        }
    }

    // ---- The Backend interface. The store's own coordinator, called the front, runs these requests.

    using ReadPoint = NoReadPoint;
    using PutOptions = RingPutOptions<C>;
    using EraseOptions = RingWriteOptions;
    using WriteResult = Result<WriteSummary>;
    using ScanCursor = ClusterScan<Ring>;
    using ShardCursor = ScanCursor;
    // There is no global commit order, so the ring has no snapshots even though its memtables do.
    static constexpr Capabilities provides = (P::MemTable::provides - Capabilities{Capability::snapshots}) |
                                             P::LogKind::provides | P::Table::provides | Ring::Partition::provides |
                                             Ring::Replication::provides | C::provides |
                                             Capabilities{Capability::consistency_levels, Capability::embedded} |
                                             Capabilities{Capability::files}.when(P::on_disk);

    static constexpr bool offers(ConsistencyLevel level) noexcept {
        using enum ConsistencyLevel;
        using R = typename Ring::Replication;
        constexpr bool offered[] = {R::template offers<standard>, R::template offers<one>,
                                    R::template offers<two>,      R::template offers<quorum>,
                                    R::template offers<all>,      R::template offers<linearizable>};
        return offered[static_cast<std::size_t>(level)];
    }

    template <class Options = PutOptions>
    [[gnu::always_inline]] WriteResult write(Bytes key, std::optional<Bytes> value, Always, const Options& options) {
        if (value) return put(key, *value, kvilt::detail::as_ring_options<PutOptions>(options), front());
        return erase(key, kvilt::detail::as_ring_options<EraseOptions>(options), front());
    }

    // Errc::siblings: the key has concurrent values, and the conflict policy cannot merge them.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        const auto use_cell = [key, &use](const std::optional<Cell>& cell, const ReadSummary&) -> Result<bool> {
            if (!cell) return false;
            return cluster::use_value_of<C>(key, *cell,
                                            [&](Bytes value) { use(Record{.key = key, .cell = {.value = value}}); });
        };
        return read(key, at.level, front(), use_cell);
    }
    template <class Use>
    Result<std::string> read_siblings(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        return read_siblings(key, at, use, [](const ReadSummary&) {});
    }
    // Also reports the read's summary by calling see(const ReadSummary&).
    template <class Use, class See>
    Result<std::string> read_siblings(Bytes key, ReadAt<ReadPoint> at, Use&& use, See see) const {
        std::string context;
        KVILT_TRY(read(key, at.level, front(), [&](const std::optional<Cell>& cell, const ReadSummary& summary) {
            see(summary);
            if (!cell) return;
            context = context_of<C>(key, *cell);
            cluster::for_each_sibling<C>(*cell, use);
        }));
        return context;
    }
    // Reads the catalogue, whose siblings must not be passed to the user's merge function. Returns the causal context
    // if the conflict policy needs one for writing.
    Result<std::string> read_unmerged(Bytes key, std::vector<std::string>& values) const {
        std::string context;
        KVILT_TRY(read(key, ConsistencyLevel::standard, front(), [&](const std::optional<Cell>& cell, const auto&) {
            if (!cell) return;
            if constexpr (C::needs_current_value) context = context_of<C>(key, *cell);
            C::for_each_value(*cell, [&](Bytes value) { values.emplace_back(value); });
        }));
        return context;
    }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires has_deadlines<C>
    {
        RemainingTtl left;
        KVILT_TRY(read(key, at.level, front(),
                       [&](const auto& cell, const auto&) { left = remaining_ttl<C>(cell, front_->wall_us()); }));
        return left;
    }

    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return ScanCursor(*front_, nodes_, std::move(range), at.level, keys);
    }
    // Shards can split at any time, so use cursor() rather than shard cursors to scan all keys.
    std::size_t shard_count() const {
        const typename Gate::Pass pass(nodes_.gate());
        return placement().shards();
    }
    std::size_t shard_index(Bytes key) const {
        const typename Gate::Pass pass(nodes_.gate());
        return placement().shard_of(key);
    }
    ShardCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const {
        return ShardCursor(*front_, nodes_, std::move(range), at.level, KeySpace::all, static_cast<ShardId>(shard));
    }

    std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
    Result<void> check_may_close() const { return {}; } // callbacks never run inside an engine

    // ---- Requests, coordinated by the front or by the node `via`

    template <class See = IgnoredCell> // called with the written cell
    Result<WriteSummary> put(Bytes key, Bytes value, const PutOptions& options, NodeId via, See see = {}) {
        Deadline deadline = no_deadline;
        if constexpr (has_deadlines<C>)
            if (options.has_deadline()) deadline = options.deadline(front_->wall_us());
        auto written = write({key, Kind::put, value, options.context, options.level, options.sync, deadline}, via, see);
        if (deadline != no_deadline) ttl_state_.note_deadline(deadline); // a failed write may have taken effect, too
        return written;
    }
    // Every write of a client enters here. Errc::invalid_argument: its context was not read from its key.
    template <class See = IgnoredCell> // called with the written cell
    [[gnu::always_inline]] Result<WriteSummary> write(WriteRequest&& request, NodeId via, See see = {}) {
        if (!request.context.empty()) {
            if constexpr (!has_contexts<C>) return unchecked_context();
            KVILT_TRY_ASSIGN(context, unbind_context(request.key, request.context));
            request.context = context;
        }
        return replicate(request, via, see);
    }
    // Like write(), but takes the conflict policy's raw context, which is not bound to a key.
    template <class See = IgnoredCell>
    Result<WriteSummary> replicate(const WriteRequest& request, NodeId via, See see = {}) {
        KVILT_TRY(check_sizes(request.key.size(), request.value.size()));
        KVILT_TRY(Engine::check_sync({.sync = request.sync}));
        if constexpr (marks_first_ttl<C>)
            if (request.deadline != no_deadline && !ttl_state_.in_use()) {
                KVILT_TRY(ttl_state_.enable(opening_));
                if (nodes_.supervisor() == nullptr) share_ttl_marker(); // otherwise the scheduler waits for the disks
            }
        bool must_prune = false;
        const auto write_once = [&](Coordinator& coordinator) -> Result<WriteSummary> {
            const typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = placement().shard_of(request.key);
            nodes_.template prefetch<Ring::Replication::replication_factor>(shard, request.key,
                                                                            engine::LookupPurpose::write);
            typename Ring::Write operation(coordinator, request, shard);
            if (const auto& done = nodes_.run(operation, ClientRequest::Kind::write); !done)
                return std::unexpected(done.error());
            load_meter_.count(operation.number(), shard, request.key, request.value.size());
            if constexpr (prunes<C>) must_prune = operation.cell() && has_long_stamp<C>(*operation.cell());
            see(operation.cell());
            return operation.written();
        };
        auto written = request_through(via, write_once);
        if constexpr (prunes<C>) {
            if (must_prune)
                (void)prune();
            else if (!written && written.error() == Errc::full && must_prune_at(request.key) && prune())
                return request_through(via, write_once);
        }
        return written;
    }

    // If the policy keeps siblings, an erase without a context first reads the key, and erases the siblings that it
    // saw.
    Result<WriteSummary> erase(Bytes key, const RingWriteOptions& options, NodeId via) {
        upkeep_.has_tombstones.store(true, std::memory_order_relaxed);
        if constexpr (!C::total_order) {
            if (options.context.empty()) {
                std::string context;
                KVILT_TRY(read(key, options.level, via, [&](const std::optional<Cell>& cell, const ReadSummary&) {
                    if (cell) context = C::context(*cell);
                }));
                return replicate({key, Kind::tombstone, {}, context, options.level, options.sync}, via);
            }
        }
        return write({key, Kind::tombstone, {}, options.context, options.level, options.sync}, via);
    }

    // Calls use(const std::optional<Cell>&, const ReadSummary&) once a quorum has replied. If `use` returns a Result,
    // that becomes the result of the read. It must not be Errc::unavailable, which would cause a retry.
    template <class Use, class Used = std::invoke_result_t<Use&, const std::optional<Cell>&, const ReadSummary&>,
              class Returned = std::conditional_t<std::is_void_v<Used>, Result<void>, Used>>
    Returned read(Bytes key, ConsistencyLevel level, NodeId via, Use use) const {
        return request_through(via, [&](Coordinator& coordinator) -> Returned {
            typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = placement().shard_of(key);
            if constexpr (!Ring::has_leader && sites_of<typename Ring::Replication> == 1)
                nodes_.template prefetch<Ring::Replication::reads>(shard, key, engine::LookupPurpose::read);
            typename Ring::Read operation(coordinator, key, level, shard);
            if (const auto& done = nodes_.run(operation, ClientRequest::Kind::read); !done)
                return std::unexpected(done.error());
            load_meter_.count(operation.number(), shard, key, operation.cell() ? operation.cell()->value.size() : 0);
            pass.end(); // `use` may call the store
            if constexpr (std::is_void_v<Used>) {
                use(operation.cell(), operation.summary());
                return {};
            } else {
                return use(operation.cell(), operation.summary());
            }
        });
    }

    // ---- Calls on the engines of all running nodes. Each continues after an error and returns the first one.

    Result<void> sync() {
        return each_engine([](auto& engine) -> Result<void> {
            if constexpr (P::durable)
                return engine.sync();
            else
                return {};
        });
    }
    Result<void> flush() {
        return each_engine([](auto& engine) -> Result<void> {
            if constexpr (P::tables)
                return engine.flush();
            else
                return {};
        });
    }
    Result<void> compact() {
        return each_engine([](auto& engine) { return engine.compact(); });
    }
    Result<void> compact_range(const Range& range) {
        if constexpr (P::tables)
            return each_stored_range(range,
                                     [](Engine& engine, const Range& keys) { return engine.compact_range(keys); });
        else
            return compact();
    }
    Result<std::uint64_t> approximate_size(const Range& range) const {
        std::uint64_t bytes = 0;
        KVILT_TRY(each_stored_range(range, [&](Engine& engine, const Range& keys) -> Result<void> {
            KVILT_TRY_ASSIGN(in_shard, engine.approximate_size(keys));
            bytes += in_shard;
            return {};
        }));
        return bytes;
    }
    // Also brings back nodes that missed a membership change because they could not write.
    Result<void> resume() {
        KVILT_TRY(each_engine([](auto& engine) -> Result<void> {
            if constexpr (P::on_disk)
                return engine.resume();
            else
                return {};
        }));
        if constexpr (members_can_change<Ring>) return catch_up_if_behind();
        return {};
    }
    Result<std::uint64_t> verify() const {
        std::uint64_t bytes = 0;
        KVILT_TRY(each_engine([&](auto& engine) -> Result<void> {
            if constexpr (P::on_disk) {
                KVILT_TRY_ASSIGN(checked, engine.verify());
                bytes += checked;
            }
            return {};
        }));
        return bytes;
    }
    Stats stats() const {
        Stats sum;
        bool any = false;
        const Supervisor::Impatience impatience(nodes_.supervisor());
        (void)nodes_.each([&](NodeId node, Node& member) -> Result<void> {
            if (is_congested(node)) return {};
            if (std::exchange(any, true))
                sum.add(member.engine().stats());
            else
                sum = member.engine().stats();
            return {};
        });
        return sum;
    }

    Result<void> close() {
        const auto impatience = before_stopping_all();
        nodes_.drain();
        scheduler_->stop();
        const auto reserve = opening_.use_reserve();
        (void)begin_generation(); // on failure, closing the affected node reports the error
        std::vector<std::unique_ptr<Node>> members;
        std::vector<std::shared_ptr<NodeDisk>> disks;
        for (std::uint32_t node = 0; node < nodes_.slot_count(); ++node) {
            if (const IsolatedNode* const isolated = node_slot(NodeId{node}).isolated())
                disks.push_back(isolated->current_run().disk);
            members.push_back(node_slot(NodeId{node}).detach());
        }
        const auto close_one = [&](std::size_t number) -> Result<void> {
            if (members[number] == nullptr) return {};
            return close_detached(NodeId{static_cast<std::uint32_t>(number)}, *members[number]);
        };
        auto results = in_parallel(environment_.executor, members.size(), close_one);
        for (const auto& disk : disks)
            if (disk != nullptr && disk->is_fenced()) return disk->fenced_error();
        for (Result<void>& closed : results) KVILT_TRY(std::move(closed));
        return {};
    }

    // ---- Access for ClusterAdmin and RepairScheduler

    // Records a clean close only if the node has all writes. Otherwise, its next run is compared with the others.
    Result<void> close_detached(NodeId node, Node& member) const {
        return node_slot(node).lacks_dropped_writes() ? member.engine().close() : member.close();
    }

    RingNodes<Ring>& nodes() noexcept { return nodes_; }
    const typename Ring::Placement& placement() const noexcept { return nodes_.placement(); }
    NodeId front() const noexcept { return nodes_.front(); }
    bool known(NodeId node) const noexcept { return nodes_.known(node); }
    NodeSlot<Ring>& node_slot(NodeId node) const noexcept { return nodes_.slot(node); }
    Coordinator& front_coordinator() noexcept { return *front_; }
    kvilt::detail::InProcessNetwork& network() noexcept { return nodes_.network(); }
    auto& operator_mutex() noexcept { return operator_mutex_; } // held while nodes start, stop or are repaired
    auto& upkeep() noexcept { return upkeep_; }
    auto& ttl_state() const noexcept { return ttl_state_; }
    const auto& disk() const noexcept { return opening_.disk(); }
    auto& load_meter() const noexcept { return load_meter_; }
    RingLoad load() const {
        const typename Gate::Pass pass(nodes_.gate());
        RingLoad load = load_meter_.load(placement().shards());
        load.time = environment_.clock->monotonic_time();
        return load;
    }

    RepairScheduler<Ring>& scheduler() noexcept { return *scheduler_; }

    // ---- Slow and hung disks

    // A node that is skipped or fails to store the marker gets it at its next start.
    void share_ttl_marker() {
        (void)nodes_.each([this](NodeId, Node& member) -> Result<void> {
            if constexpr (isolates_disks<Ring>)
                if (nodes_.supervisor() != nullptr && isolated_disk_of(member.engine()).measure().stalled_us > 100'000)
                    return {};
            return ttl_state_.share_marker(member.metadata());
        });
    }

    bool is_congested(NodeId node) const {
        if (nodes_.supervisor() == nullptr) return false;
        const NodeSlot<Ring>* const slot = find_slot(node);
        return slot != nullptr && slot->is_congested();
    }

    // Work that makes clients wait while it calls every node must pass this check first. The caller must hold
    // operator_mutex() or members_mutex.
    Result<void> check_none_congested(NodeId except = no_node) const {
        for (std::uint32_t number = 0; number < placement().nodes(); ++number)
            if (NodeId{number} != except && node_slot(NodeId{number}).is_congested())
                return failure(
                    Errc::unavailable, "wait for all nodes",
                    "node " + std::to_string(number) +
                        " has a slow or hung disk: wait until it recovers, or replace() or remove() it first");
        return {};
    }

    // Bounds the time for which stopping `node` waits for its disk, and for work that holds the operator's lock. If the
    // node's files are still needed and its disk is not known to be slow, that disk gets the full timeout. Keep the
    // result until the node has stopped.
    enum class Files : bool { abandoned, needed };
    std::list<Supervisor::Impatience> before_stopping(NodeId node, Files files) const {
        std::list<Supervisor::Impatience> impatience;
        if constexpr (isolates_disks<Ring>) {
            if (nodes_.supervisor() == nullptr) return impatience;
            if (files == Files::abandoned) impatience.emplace_back(nodes_.supervisor());
            const NodeSlot<Ring>* const slot = find_slot(node);
            const auto disk = slot != nullptr ? slot->isolated()->current_run().disk : nullptr;
            if (disk == nullptr) {
                // A restart on a disk that is still slow would hold the operator's lock for many calls.
                if (const NodeRecord record = slot != nullptr ? slot->record() : NodeRecord(); record.stalled)
                    nodes_.disks().fence(record.directory);
                return impatience;
            }
            std::uint64_t timeout_us = to_us(nodes_.slow_disk_options().disk_timeout);
            if (files == Files::abandoned || slot->is_congested())
                timeout_us = std::min(timeout_us, Supervisor::impatient_timeout_us);
            impatience.emplace_back(nodes_.supervisor(), disk->directory(), timeout_us);
        }
        return impatience;
    }

    // A node cannot be stopped while a client's thread is stuck inside it, which only an unsynced write can be.
    Result<void> check_stoppable([[maybe_unused]] NodeId node) const {
        if constexpr (isolates_disks<Ring>)
            if (node_slot(node).is_congested())
                if (const auto disk = node_slot(node).isolated()->current_run().disk; disk && disk->has_inline_call())
                    return failure(Errc::unavailable, "stop node",
                                   "an unsynced write to node " + std::to_string(node.number) +
                                       " is stuck in the kernel: try again when it has returned");
        return {};
    }

    // Checks whether a node that is down could be started, without starting it.
    Result<void> check_startable(NodeId node) const {
        if constexpr (P::on_disk) {
            KVILT_TRY_ASSIGN(engine, opening_.open_engine(node, false));
            return opening_.admit(node, *engine);
        }
        return failure(Errc::not_found, "open node", "the node kept its data only in memory");
    }
    // Opens a node from its files. Errc::not_found or Errc::corruption: the node must be rebuilt.
    Result<std::unique_ptr<Node>> open_existing(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opening_.open_engine(node, false));
        if constexpr (P::on_disk) {
            KVILT_TRY(opening_.admit(node, *engine));
            KVILT_TRY(opening_.ring_identity().advance_generation(node, *engine));
        }
        if constexpr (members_can_change<Ring>) KVILT_TRY(adopt_newer_members(*engine));
        return open_member(node, std::move(engine));
    }
    // Opens a node with a new, empty engine. Its directory must not contain an engine.
    Result<std::unique_ptr<Node>> create_empty(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opening_.open_engine(node, true));
        return open_member(node, std::move(engine));
    }
    Result<void> mark_complete(NodeId node, Node& member) {
        if constexpr (P::on_disk) KVILT_TRY(opening_.ring_identity().replace_node(node, member.engine()));
        return member.metadata().set_complete();
    }

    // Starts a new generation on every running node, or only on `one`, and announces it; see RingIdentity. Continues
    // after an error and returns the first one.
    Result<void> begin_generation(NodeId one = no_node) {
        if constexpr (P::on_disk) {
            RingIdentity& identity = opening_.ring_identity();
            std::vector<NodeId> begun;
            Result<void> first = nodes_.each([&](NodeId node, Node& member) -> Result<void> {
                if (one != no_node && one != node) return {};
                KVILT_TRY(identity.write_generation(node, member.engine()));
                begun.push_back(node);
                return {};
            });
            const auto make_durable = [&](std::size_t number) {
                Result<void> done = failure(Errc::unavailable, "begin generation", "the node is down");
                node_slot(begun[number]).with([&](Node& member) { done = member.metadata().make_durable(); });
                return done;
            };
            std::vector<Result<void>> durable = in_parallel(environment_.executor, begun.size(), make_durable);
            for (std::size_t number = 0; number < begun.size(); ++number)
                if (durable[number])
                    identity.publish_generation(begun[number]);
                else if (first)
                    first = std::move(durable[number]);
            KVILT_TRY(first);
        }
        return share_generations();
    }
    // Stores the current generations on every running node.
    Result<void> share_generations() {
        if constexpr (P::on_disk)
            return nodes_.each(
                [&](NodeId node, Node& member) { return opening_.ring_identity().save(node, member.engine()); });
        return {};
    }

    NodeOpener<Ring>& opener() noexcept { return opening_; }
    // Removes all files of a node, which must be down.
    Result<void> remove_files(NodeId node) { return opening_.remove_files(node); }

    // ---- Tombstone purge

    // Removes tombstones and prunes vector clocks that are identical on all replicas, and returns the number of keys
    // affected. Adds its network traffic to `bytes`. Errc::unavailable: a node is down or has undelivered hints.
    // Requires operator_mutex().
    Result<std::uint64_t> purge(std::uint64_t& bytes, ShardId begin = 0, ShardId end = ~ShardId{0}) {
        KVILT_TRY(check_none_congested());
        std::uint64_t lowest_epoch = front_->fence_epoch(); // the lowest fence epoch of any node
        for (std::uint32_t node = 0; node < placement().nodes(); ++node) {
            bool ready = !known(NodeId{node});
            node_slot(NodeId{node}).with([&](auto& member) {
                ready = member.hints().count() == 0;
                lowest_epoch = std::min(lowest_epoch, member.metadata().fence_epoch());
                front_->learn_fence_epoch(member.metadata().fence_epoch()); // so that the purge picks an unused epoch
            });
            if (!ready) return failure(Errc::unavailable, "purge", "a node is down or has undelivered hints");
        }
        KVILT_TRY(begin_generation()); // an older backup would resurrect purged keys, so it must be detectable
        std::optional<typename Gate::Closed> closed; // the fence would fail requests in flight
        const auto hold_requests = [&](bool hold) { hold ? void(closed.emplace(nodes_.gate())) : closed.reset(); };
        typename Ring::Purge operation(*front_, begin, end, hold_requests, lowest_epoch);
        upkeep_.has_tombstones.store(false);
        const Result<void> purged = operation.run();
        closed.reset();
        bytes += operation.bytes();
        if (!purged) upkeep_.has_tombstones.store(true);
        KVILT_TRY(purged);
        return operation.purged_keys();
    }

    // ---- Membership changes

    // Returns true while a membership change is unfinished. With leaders, no shard is marked as moving between batches,
    // so the remaining moves must be counted.
    bool members_are_changing() const {
        if constexpr (Ring::has_leader && Ring::has_member_table)
            if (placement().members_version() != 0 && !placement().is_moving())
                return remaining_moves(placement()) != 0;
        return placement().is_moving();
    }

    // Replaces the member table; see MemberTableOperation.
    Result<ChangedMembers> change_members(const MemberChange& change, std::size_t moves_max,
                                          const std::vector<NodeId>& lost = {}) {
        ChangedMembers changed;
        {
            const typename Gate::Closed closed(nodes_.gate());
            const Result<void> done = scheduler_->repairer().retry_after_fence([&]() -> Result<void> {
                typename Ring::ChangeMembers operation(*front_, change, moves_max, lost);
                KVILT_TRY(operation.run());
                changed = {operation.table(), operation.applied(), operation.settled()};
                return {};
            });
            if (!done) (void)catch_up_with_members(); // so that the other nodes continue without the failed one
            KVILT_TRY(done);
        }
        if (changed.table.version != 0) KVILT_TRY(opening_.save_members(changed.table));
        return changed;
    }

    // Has each node in turn copy the shards that are moving to it. Calls see(const Operation&, moves) after each node.
    template <class See>
    Result<void> receive_shards(See see) {
        return nodes_.each([&](NodeId, auto& member) -> Result<void> {
            if (!member.receives_shards()) return {};
            const std::size_t moves = member.received_moves();
            auto operation = member.receive_shards();
            const Result<void>& done = operation.run();
            see(operation, done ? moves : 0);
            KVILT_TRY(done);
            return member.finish_receiving(operation);
        });
    }

    // Like receive_shards(), but in a ring with leaders it also commits the moves. A new replica votes only after that.
    template <class See>
    Result<void> complete_moves(See see) {
        KVILT_TRY(receive_shards(see));
        if constexpr (Ring::has_leader)
            if (placement().is_moving()) KVILT_TRY(change_members({}, 0));
        return {};
    }

    // Stores the current member table on all running nodes other than `except`. A node that has missed a change rejects
    // all requests until then, because they carry the new version. The gate must be closed.
    Result<void> catch_up_with_members(NodeId except = no_node) {
        Result<void> first;
        for (std::uint32_t node = 0; node < placement().nodes(); ++node)
            if (NodeId{node} != except && known(NodeId{node}))
                node_slot(NodeId{node}).with([&](auto& member) {
                    if (auto done = member.catch_up_with_members(); !done && first) first = std::move(done);
                });
        return first;
    }

    // Like catch_up_with_members(), but takes the lock and closes the gate, and only if a node is behind.
    Result<void> catch_up_if_behind() {
        const std::lock_guard lock(operator_mutex_);
        bool behind = false;
        (void)nodes_.each([&](NodeId, auto& member) -> Result<void> {
            behind = behind || !member.knows_members();
            return {};
        });
        if (!behind) return {};
        const typename Gate::Closed closed(nodes_.gate());
        return catch_up_with_members();
    }

private:
    Cluster(Options options, NodeOpener<Ring>&& opening)
        : options_(std::move(options)), environment_(opening.environment()),
          nodes_(options_.partition, *environment_.clock), opening_(std::move(opening)),
          scheduler_(std::make_unique<RepairScheduler<Ring>>(*this)) {}

    RingContext<Ring> context() {
        return {nodes_.placement(),    nodes_.network(), environment_,       options_.replication,
                options_.conflict,     &nodes_,          stamp_clock_.get(), &nodes_.election_locks(),
                nodes_.lag_observer(), &ttl_state_};
    }

    Result<void> isolate_disks() {
        if constexpr (isolates_disks<Ring>) {
            if (!environment_.executor->dedicates_threads()) return {};
            replication::SlowDiskOptions options;
            if constexpr (requires { options_.replication.slow_disks; }) options = options_.replication.slow_disks;
            KVILT_TRY_ASSIGN(disks, opening_.isolate_disks(options));
            KVILT_TRY(nodes_.isolate(std::move(disks), *environment_.executor, options));
        }
        return {};
    }

    std::list<Supervisor::Impatience> before_stopping_all() const {
        std::list<Supervisor::Impatience> all;
        if (nodes_.supervisor() == nullptr) return all;
        const typename Gate::Pass pass(nodes_.gate());
        for (std::uint32_t node = 0; node < nodes_.slot_count(); ++node)
            all.splice(all.end(), before_stopping(NodeId{node}, Files::needed));
        return all;
    }

    Result<void> start_nodes() {
        std::uint64_t time = 0;
        std::uint64_t fence_epoch = placement().members_version();
        std::vector<std::unique_ptr<Engine>> engines = opening_.take_engines();
        for (std::uint32_t node = 0; node < engines.size(); ++node) {
            if constexpr (P::on_disk) node_slot(NodeId{node}).set_directory(opening_.directory_of(NodeId{node}));
            if (engines[node] == nullptr) {
                node_slot(NodeId{node}).set_down_reason(*opening_.down_reason(NodeId{node}));
                continue;
            }
            NodeMetadata<P> metadata(*engines[node]);
            KVILT_TRY_ASSIGN(last_time, metadata.read("time"));
            KVILT_TRY_ASSIGN(fenced, metadata.read("era"));
            time = std::max(time, last_time);
            fence_epoch = std::max(fence_epoch, fenced);
        }
        stamp_clock_ = std::make_unique<typename Ring::StampClock>(ClockOf<C>::options(options_.conflict), time);
        const auto incarnation = static_cast<std::uint32_t>(environment_.random->next() >> 33);
        front_.emplace(front(), incarnation, nodes_.placement(), nodes_.network(), *environment_.clock, *stamp_clock_,
                       options_.replication);
        front_->learn_fence_epoch(fence_epoch);
        front_->set_failure_detector(&nodes_);
        front_->set_election_locks(&nodes_.election_locks());
        front_->set_lag_observer(nodes_.lag_observer());
        front_->set_ttl_state(&ttl_state_);
        if (marks_first_ttl<C> ? opening_.has_ttl_marker() : has_deadlines<C>) ttl_state_.set_in_use();
        return start_all(std::move(engines));
    }

    // Starts the nodes whose engines are open, with a single sync per node for all startup metadata.
    Result<void> start_all(std::vector<std::unique_ptr<Engine>> engines) {
        std::vector<std::unique_ptr<Node>> members(engines.size());
        std::vector<Result<void>> started(engines.size());
        for (std::uint32_t node = 0; node < engines.size(); ++node) {
            if (engines[node] == nullptr) continue;
            auto member = prepare_member(NodeId{node}, std::move(engines[node]));
            if (member)
                members[node] = std::move(*member);
            else
                started[node] = std::unexpected(std::move(member).error());
        }
        const auto make_durable = [&](std::size_t node) -> Result<void> {
            if (members[node] == nullptr) return std::move(started[node]);
            return members[node]->metadata().make_durable();
        };
        started = in_parallel(environment_.executor, members.size(), make_durable);
        bool any = false;
        Result<void> first;
        for (std::uint32_t node = 0; node < members.size(); ++node) {
            if (!started[node]) {
                if (!opening_.can_go_on_without(started[node].error())) return started[node];
                node_slot(NodeId{node}).set_down_reason(started[node].error());
                if (first) first = std::move(started[node]);
            } else if (members[node] != nullptr) {
                if constexpr (P::on_disk) opening_.ring_identity().publish_generation(NodeId{node});
                node_slot(NodeId{node}).attach(std::move(members[node]));
                any = true;
            }
        }
        return any ? Result<void>{} : first;
    }

    // Also moves the node to the current fence epoch, in case it missed a fence while it was down.
    Result<std::unique_ptr<Node>> open_member(NodeId node, std::unique_ptr<Engine> engine) {
        KVILT_TRY_ASSIGN(member, prepare_member(node, std::move(engine)));
        KVILT_TRY(member->metadata().make_durable());
        return member;
    }
    Result<std::unique_ptr<Node>> prepare_member(NodeId node, std::unique_ptr<Engine> engine) {
        KVILT_TRY_ASSIGN(member, Node::prepare(node, std::move(engine), context()));
        if constexpr (marks_first_ttl<C>) KVILT_TRY(ttl_state_.share_marker(member->metadata()));
        if (member->metadata().fence_epoch() < front_->fence_epoch())
            KVILT_TRY(member->enter_fence_epoch(front_->fence_epoch()));
        return member;
    }

    // Runs during open() if existing data was written to fewer replicas than the current read quorum relies on.
    Result<void> reconcile_for_read_quorum() {
        const Result<void> repaired = scheduler_->repairer().reconcile_members();
        if (repaired) return {};
        return failure(Errc::unavailable, "open store",
                       "existing data is on fewer replicas than the new read quorum requires, and repairing it needs "
                       "all nodes to be running (" +
                           repaired.error().message() +
                           "): open the store with its previous policies and repair or rebuild the nodes first");
    }

    // Delivers the hints left by the previous run, and prunes long vector clocks. Failures are left to the next repair.
    void deliver_hints_after_opening() {
        bool must_prune = false;
        for (std::uint32_t node = 0; node < placement().nodes(); ++node)
            node_slot(NodeId{node}).with([&](Node& member) { must_prune |= member.hints().has_long_stamps(); });
        scheduler_->deliver_hints_to(no_node);
        std::uint64_t bytes = 0;
        if (must_prune && placement().copies() == Ring::Replication::replication_factor) (void)purge(bytes);
    }

    // Call this before starting a node with `engine`. If an interrupted change reached only that node, the other nodes
    // adopt its newer member table, unless they cannot write. A table from another ring is ignored here, and makes the
    // node refuse to start.
    Result<void> adopt_newer_members(Engine& engine) {
        KVILT_TRY_ASSIGN(table, read_member_table(NodeMetadata<P>(engine)));
        if (!table || table->version <= placement().members_version() || !placement().accepts(*table)) return {};
        const typename Gate::Closed closed(nodes_.gate());
        nodes_.grow(table->members.size());
        nodes_.placement().adopt(*table);
        front_->learn_fence_epoch(table->version);
        (void)catch_up_with_members();
        return {};
    }

    // Called by writes that produce a long vector clock. Only one call in 1,024 runs a purge, because the clock may be
    // impossible to shorten.
    [[gnu::noinline]] bool prune() {
        if (prunings_.fetch_add(1) % 1'024 != 0) return false;
        const std::unique_lock lock(operator_mutex_, std::try_to_lock);
        if (!lock) return false; // the lock's holder may be waiting for this thread to leave a node
        std::uint64_t bytes = 0;
        return purge(bytes).has_value();
    }
    [[gnu::noinline]] bool must_prune_at(Bytes key) const {
        bool must_prune = false;
        (void)read(key, ConsistencyLevel::one, front(), [&](const std::optional<Cell>& cell, const ReadSummary&) {
            must_prune = cell && has_long_stamp<C>(*cell);
        });
        return must_prune;
    }

    // Calls act(Coordinator&) with the coordinator of `via`, and returns its Result.
    template <class Act>
    std::invoke_result_t<Act&, Coordinator&> coordinate(NodeId via, Act act) const {
        if (via == front()) return act(*front_);
        std::optional<std::invoke_result_t<Act&, Coordinator&>> result;
        if (NodeSlot<Ring>* const slot = find_slot(via))
            slot->with([&](Node& member) { result.emplace(act(member.coordinator())); });
        if (result) return std::move(*result);
        return failure(Errc::unavailable, "coordinate", "node " + std::to_string(via.number) + " is down");
    }
    NodeSlot<Ring>* find_slot(NodeId node) const {
        const typename Gate::Pass pass(nodes_.gate());
        return known(node) ? &node_slot(node) : nullptr;
    }
    // Like coordinate(), but if the quorum fails because replicas are still receiving the shard, waits and retries.
    template <class Act>
    std::invoke_result_t<Act&, Coordinator&> request_through(NodeId via, Act act) const {
        for (typename Gate::Attempts attempts(nodes_.gate());;) {
            auto result = coordinate(via, act);
            if (result || result.error() != Errc::unavailable || !attempts.again()) return result;
        }
    }

    // Calls act() for the engine of each running node, and returns the first error.
    Result<void> each_engine(kvilt::detail::FunctionRef<Result<void>(Engine&)> act) const {
        nodes_.drain();
        return nodes_.each([&](NodeId, Node& member) {
            Result<void> result = act(member.engine());
            if constexpr (isolates_disks<Ring>) // a node with a fenced disk counts as down
                if (nodes_.supervisor() != nullptr && isolated_disk_of(member.engine()).is_fenced())
                    return Result<void>();
            return result;
        });
    }

    // Calls act(engine, keys) for each running node and each shard, with the stored keys that `range` has in the shard.
    template <class Act>
    Result<void> each_stored_range(const Range& range, Act act) const {
        std::size_t shards = 0;
        {
            const typename Gate::Pass pass(nodes_.gate());
            shards = placement().shards();
        }
        return each_engine([&](Engine& engine) -> Result<void> {
            for (ShardId shard = 0; shard < shards; ++shard) {
                const StoredKey end = range.to ? StoredKey::data(shard, *range.to) : StoredKey::shard(shard + 1);
                KVILT_TRY(act(engine, kvilt::range(Bytes(StoredKey::data(shard, range.from)), Bytes(end))));
            }
            return {};
        });
    }

    Options options_;
    Environment environment_;
    mutable TtlState<typename P::Threads> ttl_state_{};
    RingNodes<Ring> nodes_;
    // Shared by all coordinators. They also share a wall clock, so none rejects another's timestamps as being in the
    // future.
    std::unique_ptr<typename Ring::StampClock> stamp_clock_{};
    mutable std::optional<Coordinator> front_{};
    mutable NodeOpener<Ring> opening_; // holds the lock of the store's directory
    [[no_unique_address]] typename P::Threads::Mutex operator_mutex_{};
    typename P::Threads::template Atomic<std::uint32_t> prunings_{0};
    RingUpkeep<typename P::Threads> upkeep_{environment_};
    mutable LoadMeter<typename P::Threads> load_meter_{};
    std::shared_ptr<void> collections_in_use_{};
    std::unique_ptr<RepairScheduler<Ring>> scheduler_;
};

} // namespace kvilt::cluster
