// A replicated cluster in one process. Each node has its own engine and directory.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/ring/client/bulk_requests.hpp>
#include <kvilt/detail/ring/client/cluster_scan.hpp>
#include <kvilt/detail/ring/client/load_meter.hpp>
#include <kvilt/detail/ring/commit/ring_committer.hpp>
#include <kvilt/detail/ring/maintenance/control_plane.hpp>
#include <kvilt/detail/ring/member/cluster_options.hpp>
#include <kvilt/detail/ring/member/replica_copy.hpp>
#include <kvilt/detail/ring/node/long_stamps.hpp>
#include <kvilt/detail/ring/operations/room_check.hpp>
#include <kvilt/detail/ring/protocol/key_context.hpp>
#include <kvilt/detail/ring/protocol/metadata_levels.hpp>
#include <kvilt/detail/ring/repair/engine_calls.hpp>
#include <kvilt/ring/request_options.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A Backend: see docs/design/backend.md.
//
// Thread-safe under threads::Many: each thread coordinates its own requests, and nodes serve requests in parallel.
template <class Ring_>
class Cluster final : RingProtocol {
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
    static Result<std::unique_ptr<Cluster>> open(Options options, const std::string& directory,
                                                 const Environment& environment) {
        static_assert(Backend<Cluster>);
        if constexpr (Ring::has_leader)
            options.engine.expiry.clock = std::make_shared<engine::ReplicaClock>(*environment.clock);
        std::unique_ptr<EngineFactory> engines(new EngineFactoryOf<typename P::Storage>(options.engine));
        auto control = std::make_unique<ControlPlane>(options.traits(), std::move(engines), directory, environment);
        KVILT_TRY(with_ring_advice(control->open_directory(options.partition.nodes), ""));
        auto cluster = std::unique_ptr<Cluster>(new Cluster(options, environment, std::move(control)));
        KVILT_TRY(with_ring_advice(cluster->control_->open(cluster->nodes_, *cluster), ""));
        cluster->note_earlier_writes();
        return cluster;
    }
    static Result<std::unique_ptr<Cluster>> open(const Options& options) {
        Environment environment = Environment::system();
        environment.executor = nullptr; // in-memory nodes never block on I/O: see in_parallel()
        return open(options, {}, environment);
    }

    // ---- The Backend interface. The store's own coordinator, called the front, runs these requests.

    using ReadPoint = typename ClusterScan<Ring>::ReadPoint;
    using PutOptions = RingPutOptions<C>;
    using EraseOptions = RingWriteOptions;
    using WriteResult = Result<WriteSummary>;
    using ScanCursor = ClusterScan<Ring>;
    using ShardCursor = ScanCursor;
    using Transaction = detail::TransactionBackend<Cluster>;
    using Committer = RingCommitter<Ring>;
    // Only a ring with one group has a global commit order. Others have no snapshots, even though their memtables do.
    static constexpr Capabilities provides =
        (provided_by<typename P::MemTable>() - Capabilities{Capability::snapshots}) | P::LogKind::provides |
        P::Table::provides | Ring::Partition::provides | provided_by<typename Ring::Replication>() | provided_by<C>() |
        Capabilities{Trait::consistency_levels, Trait::embedded} | Capabilities{Capability::scans}.when(P::ordered) |
        Capabilities{Trait::files}.when(P::on_disk) |
        Capabilities{Capability::conditional_writes, Trait::schema_checks, Capability::batches,
                     Trait::conditional_batches,     Trait::deadlines,     Capability::transactions}
            .when(Ring::has_commits) |
        Capabilities{Capability::snapshots, Capability::range_erase}.when(Ring::commits_any_keys) |
        Capabilities{Trait::partition_commits}.when(Ring::has_commits && !Ring::commits_any_keys);

    static constexpr bool offers(ConsistencyLevel level) noexcept {
        using enum ConsistencyLevel;
        using R = typename Ring::Replication;
        constexpr bool offered[] = {R::template offers<standard>, R::template offers<one>,
                                    R::template offers<two>,      R::template offers<quorum>,
                                    R::template offers<all>,      R::template offers<linearizable>};
        return offered[static_cast<std::size_t>(level)];
    }

    template <class Options = PutOptions>
    [[KVILT_ALWAYS_INLINE]] WriteResult write(Bytes key, std::optional<Bytes> value, Always, const Options& options) {
        if (value) return put(key, *value, detail::as_ring_options<PutOptions>(options), front());
        return erase(key, detail::as_ring_options<EraseOptions>(options), front());
    }

    template <class Options = PutOptions>
        requires Ring::has_commits
    WriteResult write(Bytes key, std::optional<Bytes> value, Always, const Options& options,
                      const detail::SchemaCheck& schema_check) {
        const auto& all = detail::as_ring_options<PutOptions>(options);
        const std::span schema_checks(&schema_check.self, 1);
        if (value) return put(key, *value, all, front(), IgnoredCell(), schema_checks);
        WriteRequest request{key, RecordKind::tombstone, {}, all.context, all.level, all.sync};
        request.schema_checks = schema_checks;
        return write(std::move(request), front());
    }

    template <class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
        requires Ring::has_commits
    Result<bool> write(Bytes key, std::optional<Bytes> value, const Equals& expected, const Options& options,
                       const SchemaChecks&... schema_checks) {
        const auto& all = detail::as_ring_options<PutOptions>(options);
        Batch checked;
        (checked.require(schema_checks), ...);
        return commits().compare_and_set(key, value, expected,
                                         all.has_deadline() ? std::optional(choose_deadline(all)) : std::nullopt,
                                         detail::as_ring_options<EraseOptions>(options), std::move(checked));
    }

    template <class Options = WriteOptions>
        requires Ring::has_commits
    Result<void> commit(const Batch& batch, Always, const Options& options) {
        KVILT_TRY(commits().commit(batch, nullptr, detail::as_ring_options<EraseOptions>(options)));
        return {};
    }

    template <class Options = WriteOptions>
        requires Ring::has_commits
    Result<bool> commit(const Batch& batch, const AllEqual& condition, const Options& options) {
        return commits().commit(batch, &condition, detail::as_ring_options<EraseOptions>(options));
    }

    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options)
        requires Ring::commits_any_keys
    {
        return commit(ranges, Always(), options);
    }

    // On a partitioned ring, this is for queries and transactions only: see RingSnapshot.
    ReadPoint take_snapshot() const
        requires Ring::has_commits
    {
        return {std::make_shared<RingSnapshot<Ring>>(*this)};
    }
    void release_snapshot(const ReadPoint&) const noexcept {} // its last copy does

    // This is 0 until the first deadline.
    Deadline now() const { return ttl_state().clock->ring_time(); }
    // See detail::clock_shift(). Reading the time notices a step of the system clock.
    std::int64_t clock_shift() const {
        return now() == 0 ? 0 : static_cast<std::int64_t>(ttl_state().clock->source().shift());
    }
    std::chrono::microseconds time_until(Deadline deadline) const { return ttl_until(deadline, now()); }
    template <class Options = PutOptions>
    Result<Deadline> deadline_of(const Options& options) const {
        return options.has_deadline() ? choose_deadline(options) : no_deadline;
    }

    // The least that a successful write at this level has achieved, for callers that have made it as a commit.
    WriteSummary summary_of(ConsistencyLevel level) const {
        return {.replicas = Ring::Replication::write_plan(level, options_.replication).value_or(WritePlan()).needed};
    }

    // Errc::siblings: the key has concurrent values, and the conflict policy cannot merge them.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const
        requires Ring::has_leader
    {
        CellBuffer found;
        KVILT_TRY(read_cell(key, at, found));
        if (!found.cell() || C::values(*found.cell()) == 0) return false;
        const DeadlineStamp stamp(C::deadline(*found.cell()));
        use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = found.cell()->value}});
        return true;
    }
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const
        requires(!Ring::has_leader)
    {
        const auto use_cell = [key, &use](const std::optional<Cell>& cell, const ReadSummary&) -> Result<bool> {
            if (!cell) return false;
            return ring::use_value_of<C>(key, *cell,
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
            ring::for_each_sibling<C>(*cell, use);
        }));
        return context;
    }
    // Reads the catalogue, whose siblings must not be passed to the user's merge function. Returns the causal context
    // if the conflict policy needs one for writing.
    Result<std::string> read_unmerged(Bytes key, std::vector<std::string>& values) const {
        std::string context;
        const auto use = [&](const std::optional<Cell>& cell, const auto&) {
            if (!cell) return;
            if constexpr (C::needs_current_value) context = context_of<C>(key, *cell);
            C::for_each_value(*cell, [&](Bytes value) { values.emplace_back(value); });
        };
        const MetadataLevels levels = metadata_levels(key);
        if (!levels.reads_try_all || !read(key, ConsistencyLevel::all, front(), use))
            KVILT_TRY(read(key, levels.read, front(), use));
        return context;
    }
    // Call before reading a catalogue key in order to replace it. Fails if the write could be lost, or could contradict
    // a version that the read does not see. The error is Errc::read_only, so existing collections still open.
    Result<MetadataLevels> prepare_metadata_write(Bytes key) {
        if constexpr (!Ring::Replication::provides.has(Capability::reads_see_writes)) {
            if constexpr (!Ring::has_leader) {
                const MetadataLevels weakest = MetadataLevels::of<Ring>(false, options_.replication);
                if (const auto seen = ReadBarrier(*this, weakest.write, weakest.read, key).run(""); !seen)
                    return failure(Errc::read_only, confirming_catalogue, seen.error().subject);
            }
            if constexpr (MetadataLevels::needs_both_replicas<Ring>)
                if (const auto written = rewrite_on_all_replicas(key); !written)
                    return failure(Errc::read_only, "change collection",
                                   written.error().subject + MetadataLevels::both_replicas_advice);
        }
        return metadata_levels(key);
    }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires HasDeadlines<C>
    {
        if constexpr (Ring::has_commits)
            if (at.snapshot != nullptr) {
                CellBuffer found;
                KVILT_TRY_ASSIGN(then, at.snapshot->snapshot->read(key, found));
                return remaining_ttl<C>(found.cell(), then);
            }
        RemainingTtl left;
        KVILT_TRY(
            read(key, at.level, front(), [&](const auto& cell, const auto&) { left = remaining_ttl<C>(cell, now()); }));
        return left;
    }

    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return with_snapshot(ScanCursor(*front_, nodes_, std::move(range), at.level, keys), at);
    }
    // Shards that are in key order can split at any time, so they appear as a single one.
    std::size_t shard_count() const {
        if constexpr (Ring::Partition::Map::ordered) return 1;
        const typename Gate::Pass pass(nodes_.gate());
        return placement().shards();
    }
    std::size_t shard_index([[maybe_unused]] Bytes key) const {
        if constexpr (Ring::Partition::Map::ordered) return 0;
        const typename Gate::Pass pass(nodes_.gate());
        return placement().shard_of(key);
    }
    ShardCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const {
        return with_snapshot(
            ShardCursor(*front_, nodes_, std::move(range), at.level, KeySpace::all, static_cast<ShardId>(shard)), at);
    }

    std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
    const std::shared_ptr<engine::WorkMemory>& work_memory() const noexcept { return work_memory_; }
    Result<void> check_may_close() const { return {}; } // callbacks never run inside an engine

    // ---- Requests, coordinated by the front or by the node `via`

    template <class See = IgnoredCell> // called with the written cell
    Result<WriteSummary> put(Bytes key, Bytes value, const PutOptions& options, NodeId via, See see = {},
                             std::span<const std::weak_ptr<const detail::SchemaCheck>> schema_checks = {}) {
        Deadline deadline = no_deadline;
        if constexpr (HasDeadlines<C>)
            if (options.has_deadline()) deadline = choose_deadline(options);
        return write({key, RecordKind::put, value, options.context, options.level, options.sync, deadline, nullptr,
                      nullptr, schema_checks},
                     via, see);
    }
    // Every write of a client enters here. Errc::invalid_argument: its context was not read from its key.
    template <class See = IgnoredCell> // called with the written cell
    [[KVILT_ALWAYS_INLINE]] Result<WriteSummary> write(WriteRequest&& request, NodeId via, See see = {}) {
        if (!request.context.empty()) {
            if constexpr (!has_contexts<C>) return unchecked_context();
            KVILT_TRY_ASSIGN(context, unbind_context(request.key, request.context));
            request.context = context;
        }
        return replicate(request, via, see);
    }
    // Like write(), but takes the conflict policy's raw context, which is not bound to a key.
    template <class See = IgnoredCell>
    Result<WriteSummary> replicate(WriteRequest request, NodeId via, See see = {}) {
        KVILT_TRY(check_sizes(request.key.size(), request.value.size()));
        KVILT_TRY(Engine::check_sync({.sync = request.sync}));
        if constexpr (marks_first_ttl<C>)
            if (request.deadline != no_deadline && !ttl_state().in_use()) control_->enable_ttls();
        if (HasDeadlines<C> && ttl_state().in_use()) control_->before_write(request.deadline);
        if (request.level != ConsistencyLevel::standard) note_write_level(request.level, P::durable && !request.sync);
        StoreCall call = request.kind == RecordKind::put ? StoreCall::put : StoreCall::erase;
        std::size_t bytes = request.value.size();
        if constexpr (Ring::has_commits)
            if (request.commit != nullptr) call = request.commit->call, bytes = request.commit->records.size();
        [[maybe_unused]] const auto admitted = pass_writer_gate();
        const RoomNeed need(request);
        request.uses_reserve = need.uses_reserve();
        bool must_prune = false;
        const auto write_once = [&](Coordinator& coordinator) -> Result<WriteSummary> {
            const typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = placement().shard_of(request.key);
            if (RoomCheck<Coordinator>::is_needed(coordinator, shard, need)) [[unlikely]]
                KVILT_TRY(check_room(coordinator, shard, request.level, need));
            nodes_.template prefetch<Ring::Replication::replication_factor>(shard, request.key,
                                                                            engine::LookupPurpose::write);
            typename Ring::Write operation(coordinator, request, shard);
            if (const auto& done = nodes_.run(operation, ClientRequest::Kind::write); !done)
                return nodes_.note_failed_write(shard, done.error());
            load_meter_.count(operation.number(), shard, request.key, bytes);
            if constexpr (Prunes<C>) must_prune = operation.cell() && has_long_stamp<C>(*operation.cell());
            see(operation.cell());
            return operation.written();
        };
        auto written = request_through(via, call, write_once);
        if constexpr (ReplicaStore<P>::logs_changes)
            for (bool may_help = request.kind != RecordKind::put;
                 may_help && !written && written.error() == Errc::full;) {
                may_help = control_->purge_for_room();
                written = request_through(via, call, write_once);
            }
        if constexpr (Prunes<C>) {
            if (must_prune)
                (void)control_->prune();
            else if (!written && written.error() == Errc::full && must_prune_at(request.key) && control_->prune())
                return request_through(via, call, write_once);
        }
        return written;
    }

    void note_erase() {
        upkeep().has_tombstones.store(true, std::memory_order_relaxed);
        if constexpr (!Ring::has_leader) upkeep().erases.fetch_add(1, std::memory_order_relaxed);
    }

    // If the policy keeps siblings, an erase without a context first reads the key, and erases the siblings that it
    // saw.
    Result<WriteSummary> erase(Bytes key, const RingWriteOptions& options, NodeId via) {
        note_erase();
        if constexpr (!C::total_order) {
            for (bool is_retry = false; options.context.empty(); is_retry = true) {
                std::string context;
                const auto use = [&](const std::optional<Cell>& cell, const ReadSummary&) {
                    if (cell) context = C::context(*cell);
                };
                KVILT_TRY(read<ReadFor::removal>(key, options.level, via, use));
                auto erased = replicate({key, RecordKind::tombstone, {}, context, options.level, options.sync}, via);
                // A conflict means that the key was created after the read.
                if (erased || erased.error() != Errc::conflict || is_retry) return erased;
            }
        }
        return write({key, RecordKind::tombstone, {}, options.context, options.level, options.sync}, via);
    }

    // Calls use(const std::optional<Cell>&, const ReadSummary&) once a quorum has replied. If `use` returns a Result,
    // that becomes the result of the read. It must not be Errc::unavailable, which would cause a retry.
    template <ReadFor purpose = ReadFor::value, class Use,
              class Used = std::invoke_result_t<Use&, const std::optional<Cell>&, const ReadSummary&>,
              class Returned = std::conditional_t<std::is_void_v<Used>, Result<void>, Used>>
    Returned read(Bytes key, ConsistencyLevel level, NodeId via, Use use) const {
        return request_through(via, StoreCall::get, [&](Coordinator& coordinator) -> Returned {
            typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = placement().shard_of(key);
            if constexpr (!Ring::has_leader && sites_of<typename Ring::Replication> == 1)
                nodes_.template prefetch<declared_reads<typename Ring::Replication>>(shard, key,
                                                                                     engine::LookupPurpose::read);
            KVILT_TRY(nodes_.check_readable(shard, level));
            [[maybe_unused]] std::size_t witnesses = 0;
            constexpr bool reads_hints = purpose == ReadFor::removal && !Ring::has_leader &&
                                         !Ring::Replication::provides.has(Capability::reads_see_writes);
            [[maybe_unused]] std::conditional_t<reads_hints, JoinedCell<C>, Unused> hinted;
            if constexpr (reads_hints) {
                const auto add_hints = [&](NodeId node) { return nodes_.read_hints(via, node, shard, key, hinted); };
                KVILT_TRY_ASSIGN(needed, nodes_.prepare_removal(shard, level, add_hints));
                witnesses = needed;
            }
            typename Ring::Read operation(coordinator, key, level, shard);
            if constexpr (purpose == ReadFor::removal && !Ring::has_leader) operation.require_witnesses(witnesses);
            if constexpr (reads_hints) operation.include(hinted.cell());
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

    // ---- Calls on the engines of all running nodes. Each continues after an error.

    Result<void> sync() {
        const std::uint64_t begin_ns = nodes_.monitor().begin();
        std::vector<std::pair<GroupId, typename LeaderLeases<typename P::Threads>::Mark>> committed;
        if constexpr (Ring::has_leader) {
            const typename Gate::Pass pass(nodes_.gate());
            for (GroupId group = placement().begin_group(); group < placement().end_group(); ++group)
                committed.emplace_back(group, leases_->committed(group));
        }
        Result<void> synced = EngineCalls(nodes_).sync();
        if constexpr (Ring::has_leader)
            for (const auto& [group, write] : committed)
                if (synced) leases_->note_synced(group, write);
        nodes_.monitor().end(StoreCall::sync, begin_ns, synced);
        return synced;
    }
    Result<void> flush() {
        let_engines_expire();
        return EngineCalls(nodes_).run("flush", [](NodeEngine& engine) { return engine.flush(); });
    }
    Result<void> compact() {
        let_engines_expire();
        return EngineCalls(nodes_).run("compact", [](NodeEngine& engine) { return engine.compact(); });
    }
    Result<void> compact_range(const Range& range) {
        let_engines_expire();
        if constexpr (P::tables)
            return EngineCalls(nodes_).run("compact", in_each_shard(range, [](Engine& engine, const Range& keys) {
                                               return engine.compact_range(keys);
                                           }));
        else
            return compact();
    }
    // A node whose disk fails is left out like one that is down, unless no node answers.
    Result<std::uint64_t> approximate_size(const Range& range) const {
        std::optional<std::uint64_t> bytes;
        std::uint64_t on_node = 0;
        const auto measure = in_each_shard(range, [&](Engine& engine, const Range& keys) -> Result<void> {
            KVILT_TRY_ASSIGN(in_shard, engine.approximate_size(keys));
            on_node += in_shard;
            return {};
        });
        const Result<void> measured = control_->each_engine([&](NodeEngine& engine) -> Result<void> {
            on_node = 0;
            KVILT_TRY(measure(engine));
            bytes = bytes.value_or(0) + on_node;
            return {};
        });
        if (!bytes) KVILT_TRY(measured);
        return bytes.value_or(0);
    }
    Result<void> resume() { return with_ring_advice(control_->resume()); }
    Result<std::uint64_t> verify() const { return control_->verify(); }
    Stats stats() const { return nodes_.stats(); }

    // For a Database. The ring measures requests, so the engines' waits and tasks stay empty.
    template <class Metrics>
    Result<void> read_metrics(Metrics& metrics) const {
        if (!options_.monitored)
            return failure(
                Errc::invalid_argument, "read metrics",
                "the database wraps a ring without a monitor: open it as kvilt::Monitored<S>, or call stats()");
        nodes_.monitor().read_into(metrics);
        metrics.stats = stats();
        return {};
    }

    Result<void> close() { return with_ring_advice(control_->close(), ""); }

    // ---- The parts of the ring, for administration and repair

    RingNodes<Ring>& nodes() noexcept { return nodes_; }
    const typename Ring::Placement& placement() const noexcept { return placement_; }
    NodeId front() const noexcept { return nodes_.front(); }
    bool known(NodeId node) const noexcept { return nodes_.known(node); }
    NodeSlot<Ring>& node_slot(NodeId node) const noexcept { return nodes_.slot(node); }
    Coordinator& front_coordinator() noexcept { return *front_; }
    detail::InProcessNetwork& network() noexcept { return nodes_.network(); }
    BulkRequests<Cluster> bulk() noexcept { return BulkRequests<Cluster>(*this); }
    auto& writer_gate() noexcept { return writer_gate_; }
    auto& copy_counter() noexcept { return copy_counter_; } // see BulkRequests
    RingUpkeep& upkeep() const noexcept { return nodes_.upkeep(); }
    TtlState& ttl_state() const noexcept { return nodes_.ttl_state(); }
    const auto& disk() const noexcept { return control_->root().disk(); }
    auto& load_meter() const noexcept { return load_meter_; }
    RingLoad load() const {
        const typename Gate::Pass pass(nodes_.gate());
        RingLoad load = load_meter_.load(placement().shards());
        load.time = environment().clock->monotonic_time();
        return load;
    }

    ControlPlane& control() const noexcept { return *control_; }
    const Options& options() const noexcept { return options_; }
    const Environment& environment() const noexcept { return nodes_.environment(); }

private:
    friend LeaderReads<Ring>;
    friend RingSnapshot<Ring>;

    struct Unused {};

    Cluster(const Options& options, const Environment& given, std::unique_ptr<ControlPlane> control)
        : options_(options), placement_(initial_placement(Ring::Replication::replication_factor)),
          nodes_(options_.traits(), given, placement_), control_(std::move(control)) {
        // Without leaders, an expired cell must still overrule older ones, so the engines do not get the clock.
        ttl_state().clock =
            Ring::has_leader ? options_.engine.expiry.clock : std::make_shared<engine::ReplicaClock>(*given.clock);
        if (options_.monitored) nodes_.monitor().enable();
        if constexpr (Ring::has_leader) leases_.emplace(placement().groups_max());
        engine::OptionsOf<P> whole = options_.engine;
        if constexpr (P::tables) engine::fit_defaults_to_memory(whole, environment().files->memory_limit_bytes());
        work_memory_ = engine::make_work_memory(whole);
    }

    // An earlier process may have acknowledged whatever either of two replicas has; see LeaderLeases::acknowledged().
    void note_earlier_writes() {
        if constexpr (Ring::has_leader && Ring::Replication::replication_factor == 2) {
            const typename Gate::Pass pass(nodes_.gate());
            for (GroupId group = placement().begin_group(); group < placement().end_group(); ++group) {
                Position latest;
                int replies = 0;
                const auto ask = [&](Member<Ring>& member) {
                    const auto* const replica = member.serving_group(placement().first_shard(group));
                    if (replica == nullptr) return;
                    const Result<Position> last = replica->last_write();
                    if (!last.ok()) return;
                    latest = std::max(latest, *last);
                    ++replies;
                };
                for (const NodeId node : placement().replicas_of(group)) nodes_.slot(node).with(ask);
                if (replies == 2) leases_->acknowledge(group, {latest.term, latest.sequence});
            }
        }
    }

    RingCommits<Ring> commits() noexcept { return RingCommits<Ring>(*this); }

    auto pass_writer_gate() {
        if constexpr (Ring::has_commits)
            return typename WriterGate<typename P::Threads>::Pass(writer_gate_);
        else
            return Unused();
    }

    // Without a snapshot, `found` may be a tombstone.
    Result<void> read_cell(Bytes key, ReadAt<ReadPoint> at, CellBuffer& found) const {
        const std::uint64_t begin_ns = nodes_.monitor().begin();
        Result<void> done;
        if (at.snapshot != nullptr) {
            if constexpr (Ring::has_commits)
                if (auto then = at.snapshot->snapshot->read(key, found); !then.ok())
                    done = std::unexpected(then.error());
        } else if (at.level != ConsistencyLevel::standard || !LeaderReads<Ring>(*this).read_leased(key, found)) {
            return read_copy(key, at.level, found);
        }
        nodes_.monitor().end(StoreCall::get, begin_ns, done);
        return done;
    }

    // As in an unreplicated store, a scan has a snapshot of its own if the ring has snapshots.
    ScanCursor with_snapshot(ScanCursor scan, [[maybe_unused]] ReadAt<ReadPoint> at) const {
        if constexpr (Ring::has_commits) {
            if (at.snapshot != nullptr)
                scan.read_at(*at.snapshot);
            else if (Ring::commits_any_keys && at.level != ConsistencyLevel::one && at.level != ConsistencyLevel::all)
                scan.read_at(take_snapshot());
        }
        return scan;
    }

    CoordinatorLinks<typename P::Threads> links() noexcept {
        LeaderLeases<typename P::Threads>* leases = nullptr;
        if constexpr (Ring::has_leader) leases = &*leases_;
        return {&nodes_, &election_locks_, nodes_.lag_observer(), leases, &ttl_state()};
    }

    typename Ring::Placement initial_placement(std::size_t copies) const {
        return {typename Ring::Partition::Map(options_.partition, copies), copies};
    }

    // ---- RingProtocol

    void place_initial_shards([[maybe_unused]] std::size_t copies) override {
        if constexpr (Ring::Placement::replication_factor_can_change) {
            options_.partition.nodes = placement_.map().nodes();
            const MemberTable members = placement_.members();
            placement_ = initial_placement(copies);
            placement_.set_initial_members(members);
        }
    }
    void start_front(std::uint64_t time, std::uint64_t epoch) override {
        stamp_clock_ = std::make_unique<typename Ring::StampClock>(ClockOf<C>::options(options_.conflict), time);
        const auto incarnation = static_cast<std::uint32_t>(environment().random->next() >> 33);
        front_.emplace(front(), incarnation, nodes_.placement(), nodes_.network(), *environment().clock, *stamp_clock_,
                       options_.replication);
        front_->learn_fence_epoch(epoch);
        front_->set_links(links());
    }
    Result<std::unique_ptr<Replica>> make_replica(NodeId node, std::unique_ptr<NodeEngine> storage) override {
        return Node::prepare(node, std::move(storage),
                             {placement_, network(), environment(), options_.replication, options_.conflict,
                              stamp_clock_.get(), links()});
    }
    std::unique_ptr<ReplicaCopy> make_copy(NodeEngine& storage, NodeMetadata& metadata) override {
        return std::unique_ptr<ReplicaCopy>(new ReplicaCopyOf<P>(storage, metadata, placement_));
    }
    std::uint64_t fence_epoch(std::uint64_t seen) noexcept override {
        front_->learn_fence_epoch(seen);
        return front_->fence_epoch();
    }
    Result<void> fence(const std::vector<NodeId>& lost) override {
        FenceOperation<typename Ring::CoordinatorBase> operation(*front_, lost);
        Result<void> fenced = operation.run();
        front_->learn_fence_epoch(operation.new_fence_epoch()); // even a failed fence may have reached some nodes
        return fenced;
    }
    AnyOperation purge(ShardId begin, ShardId end, std::function<void(bool)> hold, std::uint64_t entered,
                       std::uint32_t batch_bytes) override {
        if constexpr (!Ring::has_leader)
            return AnyOperation(new typename Ring::Purge(*front_, begin, end, std::move(hold), entered, batch_bytes));
        return nullptr;
    }
    AnyOperation repair_followers(NodeId node, bool only_node) override {
        return ring::repair_followers<Ring>(*front_, node, only_node);
    }
    Result<ChangedMembers> change_members([[maybe_unused]] const MemberChange& change,
                                          [[maybe_unused]] std::size_t moves_max,
                                          [[maybe_unused]] const std::vector<NodeId>& lost) override {
        if constexpr (members_can_change<Ring>) {
            typename Ring::ChangeMembers operation(*front_, change, moves_max, lost);
            KVILT_TRY(operation.run());
            return ChangedMembers{operation.table(), operation.applied(), operation.settled()};
        }
        return failure(Errc::invalid_argument, "change members", "this ring has fixed membership");
    }

    // ---- Helpers of the requests

    Deadline choose_deadline(const auto& options) const {
        auto& clock = ttl_state().clock->source();
        clock.start();
        return clock.deadline_of(options, clock.now());
    }

    // If this fails, the engines keep the cells that have expired since the last success.
    void let_engines_expire() const {
        if (Ring::has_leader && ttl_state().in_use()) (void)nodes_.persist_clock(now());
    }

    // Like read(), for callers outside the hot paths, which share one instantiation.
    Result<void> read_copy(Bytes key, ConsistencyLevel level, CellBuffer& found) const {
        return read(key, level, front(), [&](const std::optional<Cell>& cell, const ReadSummary&) {
            cell ? found.assign(*cell) : found.clear();
        });
    }

    MetadataLevels metadata_levels(Bytes key) const {
        const typename Gate::Pass pass(nodes_.gate());
        bool all_are_alive = true;
        for (const NodeId node : placement().replicas(placement().shard_of(key)))
            all_are_alive = all_are_alive && front_->liveness(node) == Liveness::alive;
        return MetadataLevels::of<Ring>(all_are_alive, options_.replication);
    }

    // Reveals a failing replica without changing the value. A change that failed on it would be visible on the others.
    Result<void> rewrite_on_all_replicas(Bytes key) {
        std::string value, context;
        RecordKind kind = RecordKind::tombstone;
        KVILT_TRY(read(key, ConsistencyLevel::all, front(), [&](const std::optional<Cell>& cell, const ReadSummary&) {
            if (!cell) return;
            if constexpr (C::needs_current_value) context = context_of<C>(key, *cell);
            C::for_each_value(*cell, [&](Bytes stored) {
                kind = RecordKind::put;
                value = stored;
            });
        }));
        KVILT_TRY(write({key, kind, value, context, ConsistencyLevel::all, P::durable}, front()));
        return {};
    }

    [[KVILT_NOINLINE]] Result<void> check_room(Coordinator& coordinator, ShardId shard, ConsistencyLevel level,
                                               const RoomNeed& need) const {
        const auto check = [&]() -> Result<void> {
            RoomCheck<Coordinator> operation(coordinator, shard, level, need);
            return nodes_.run(operation, ClientRequest::Kind::write);
        };
        Result<void> checked = check();
        if constexpr (Ring::has_leader) {
            // The quorum may need a full follower that lags. A read lets it catch up with the help of its reserve.
            const auto is_out = [&](NodeId node) { return coordinator.is_out(node); };
            if (!checked && checked.error() == Errc::full && std::ranges::any_of(placement().replicas(shard), is_out)) {
                LeaderBarrier<Coordinator> barrier(coordinator, shard);
                if (nodes_.run(barrier, ClientRequest::Kind::read)) return check();
            }
        }
        return checked;
    }

    [[KVILT_NOINLINE]] bool must_prune_at(Bytes key) const {
        CellBuffer found;
        return read_copy(key, ConsistencyLevel::one, found) && found.cell() && has_long_stamp<C>(*found.cell());
    }

    // Calls act(Coordinator&) with the coordinator of `via`, and returns its Result.
    template <class Act>
    std::invoke_result_t<Act&, Coordinator&> coordinate(NodeId via, Act act) const {
        if (via == front()) return act(*front_);
        if (const ReplicaSlot* const slot = nodes_.find_slot(via))
            if (const auto replica = slot->enter()) return act(static_cast<Node&>(*replica).coordinator());
        return failure(Errc::unavailable, "coordinate", name_of(via) + " is down");
    }
    // Like coordinate(), but retries if the quorum has failed for a transient reason.
    template <class Act>
    [[KVILT_ALWAYS_INLINE]] std::invoke_result_t<Act&, Coordinator&> retry_through(NodeId via, Act&& act) const {
        for (typename RingNodes<Ring>::Attempts attempts(nodes_);;) {
            auto result = coordinate(via, act);
            if (result.ok() || !attempts.again(result.error())) return result;
        }
    }

    // Like retry_through(), and counts the request in the ring's metrics.
    template <class Act>
    std::invoke_result_t<Act&, Coordinator&> request_through(NodeId via, StoreCall call, Act act) const {
        const std::uint64_t begin_ns = nodes_.monitor().begin();
        auto result = retry_through(via, act);
        nodes_.monitor().end(call, begin_ns, result);
        return result;
    }

    // Returns a function of an engine that calls act(engine, keys) with the stored keys that `range` has in each shard.
    template <class Act>
    auto in_each_shard(const Range& range, Act act) const {
        const typename Gate::Pass pass(nodes_.gate());
        return [&range, act, shards = placement().shards()](NodeEngine& erased) -> Result<void> {
            Engine& engine = NodeEngineOf<typename P::Storage>::unwrap(erased);
            for (ShardId shard = 0; shard < shards; ++shard) {
                const StoredKey end = range.to ? StoredKey::data(shard, *range.to) : StoredKey::shard(shard + 1);
                KVILT_TRY(act(engine, kvilt::range(Bytes(StoredKey::data(shard, range.from)), Bytes(end))));
            }
            return {};
        };
    }

    [[KVILT_NOINLINE]] void note_write_level(ConsistencyLevel level, bool is_unsynced) {
        const auto plan = Ring::Replication::write_plan(level, options_.replication);
        if (!plan || plan->needed >= nodes_.traits().write.needed || upkeep().has_weak_writes.load()) return;
        if (is_unsynced || plan->uses_fallback_nodes) upkeep().has_weak_writes.store(true);
    }

    Options options_;
    typename Ring::Placement placement_;
    ElectionLocks<typename P::Threads> election_locks_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<Ring::has_leader, std::optional<LeaderLeases<typename P::Threads>>,
                                                   Unused> leases_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<Ring::has_commits, WriterGate<typename P::Threads>, Unused>
        writer_gate_{};
    RingNodes<Ring> nodes_;
    // Shared by all coordinators. They also share a wall clock, so none rejects another's timestamps as being in the
    // future.
    std::unique_ptr<typename Ring::StampClock> stamp_clock_{};
    mutable std::optional<Coordinator> front_{};
    typename P::Threads::template Atomic<std::uint64_t> copy_counter_{0};
    mutable LoadMeter<typename P::Threads> load_meter_{};
    std::shared_ptr<void> collections_in_use_{};
    std::shared_ptr<engine::WorkMemory> work_memory_{};
    std::unique_ptr<ControlPlane> control_; // declared last, because its destructor stops the nodes
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
