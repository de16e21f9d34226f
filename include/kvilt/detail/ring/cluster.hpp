// A ring in one process: several nodes, each with an engine and a directory of its own, that replicate each other's
// keys.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/ring/cluster_scan.hpp>
#include <kvilt/detail/ring/load_meter.hpp>
#include <kvilt/detail/ring/maintenance/engine_maintenance.hpp>
#include <kvilt/detail/ring/maintenance/ring_maintenance.hpp>
#include <kvilt/detail/ring/open/all_nodes.hpp>
#include <kvilt/detail/ring/open/node_opener.hpp>
#include <kvilt/detail/ring/ring_nodes.hpp>
#include <kvilt/ring/request_options.hpp>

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

// A Backend: see docs/backend.md.
//
// Thread-safe under threads::Many: each thread coordinates its own requests, and nodes serve requests in parallel.
template <class Ring_>
class Cluster final : public EngineMaintenance<Cluster<Ring_>, typename Ring_::P> {
public:
    using Ring = Ring_;
    using P = typename Ring::P;
    using Policies = P;
    using C = typename Ring::Conflict;
    using Engine = engine::Engine<P>;
    using Coordinator = typename Ring::Coordinator;
    using Node = Member<Ring>;
    using Options = ClusterOptions<Ring>;
    using Gate = typename RingNodes<Ring>::Gate;

    // A node whose engine cannot be opened is down and gives the reason; the others start. Fails if an engine is locked
    // or belongs to another composition, or if no node can be opened.
    template <class... Where>
    static Result<std::unique_ptr<Cluster>> open(Options options, const Where&... where) {
        static_assert(Backend<Cluster>);
        NodeOpener<Ring> opening(options, where...);
        const auto reserve = opening.use_reserve();
        KVILT_TRY(opening.open_directory(options.partition));
        auto cluster = std::unique_ptr<Cluster>(new Cluster(std::move(options), opening.environment()));
        KVILT_TRY(opening.begin(cluster->nodes_.placement()));
        cluster->nodes_.grow(cluster->placement().nodes());
        KVILT_TRY(cluster->begin(opening));
        KVILT_TRY(opening.create_manifest());
        cluster->opening_ = std::make_unique<NodeOpener<Ring>>(std::move(opening));
        (void)cluster->share_generations(); // a node that misses them learns them later
        deliver_hints_after_opening(*cluster);
        if constexpr (members_can_change<Ring>) // if a source is down, they receive them when the change goes on
            (void)complete_moves(*cluster, [](const auto&, std::size_t) {});
        if constexpr (copies_can_change<Ring>) KVILT_TRY(MemberChanges<Ring>(*cluster).change_copies());
        if constexpr (!Ring::has_leader)
            if (cluster->opening_->reads_may_miss()) {
                KVILT_TRY(repair_all_pairs(*cluster));
                cluster->opening_->set_all_written();
                KVILT_TRY(cluster->begin_generation());
            }
        return cluster;
    }

    ~Cluster() {
        upkeep_.end();
        end_nodes(nodes_, *environment_.clock);
    }

    // ---- the Backend, whose requests the store's front coordinates

    using ReadPoint = NoReadPoint;
    using PutOptions = RingPutOptions<C>;
    using EraseOptions = RingWriteOptions;
    using WriteResult = Result<WriteSummary>;
    using ScanCursor = ClusterScan<Ring>;
    using ShardCursor = ScanCursor;
    // The nodes share no order of commits, so the ring has no snapshots although its memtables do.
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
        if (value) return put(key, *value, converted<PutOptions>(options), front());
        return erase(key, converted<EraseOptions>(options), front());
    }

    // Errc::siblings: the key has concurrent values, and the conflict policy cannot merge them.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        Result<bool> used = false;
        KVILT_TRY(read(key, at.level, front(), [&](const std::optional<Cell>& cell, const ReadSummary&) {
            if (cell)
                used = use_value<C>(*cell, [&](Bytes value) { use(Record{.key = key, .cell = {.value = value}}); });
        }));
        return used;
    }
    template <class Use>
    Result<std::string> read_siblings(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        std::string context;
        KVILT_TRY(read(key, at.level, front(), [&](const std::optional<Cell>& cell, const ReadSummary&) {
            if (!cell) return;
            context = C::context(*cell);
            for_each_sibling<C>(*cell, use);
        }));
        return context;
    }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires has_deadlines<C>
    {
        RemainingTtl left;
        KVILT_TRY(read(key, at.level, front(), [&](const auto& cell, const auto&) {
            if (cell && C::values(*cell) != 0) left = C::ttl(C::deadline(*cell), front_->wall_us());
        }));
        return left;
    }

    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return ScanCursor(*front_, nodes_, std::move(range), at.level, keys);
    }
    // Shards may split at any time, so a scan of all keys needs cursor().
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
    Result<void> check_may_close() const { return {}; } // a ring calls back after it has left its engines

    // ---- requests that the front or a node coordinates

    Result<WriteSummary> put(Bytes key, Bytes value, const PutOptions& options, NodeId via) {
        if constexpr (has_deadlines<C>) {
            const DeadlineStamp deadline(options.has_deadline() ? options.deadline(front_->wall_us()) : no_deadline);
            return write({key, Kind::put, value, deadline.bytes(), options.level, options.sync}, via);
        } else {
            return write({key, Kind::put, value, options.context, options.level, options.sync}, via);
        }
    }
    template <class See = IgnoredCell> // called with the written cell
    Result<WriteSummary> write(const WriteRequest& request, NodeId via, See see = {}) {
        KVILT_TRY(check_sizes(request.key.size(), request.value.size()));
        KVILT_TRY(Engine::check_sync({.sync = request.sync}));
        bool must_prune = false;
        const auto write_once = [&](Coordinator& coordinator) -> Result<WriteSummary> {
            const typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = placement().shard_of(request.key);
            nodes_.template prefetch<Ring::Replication::replication_factor>(shard, request.key,
                                                                            engine::LookupPurpose::write);
            typename Ring::Write operation(coordinator, request, shard);
            if (const auto& done = operation.run(); !done) return std::unexpected(done.error());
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

    // If the policy keeps siblings, an erase without a context first reads the key and erases what it finds.
    Result<WriteSummary> erase(Bytes key, const RingWriteOptions& options, NodeId via) {
        upkeep_.has_tombstones.store(true, std::memory_order_relaxed);
        if constexpr (!C::total_order) {
            if (options.context.empty()) {
                std::string context;
                KVILT_TRY(read(key, options.level, via, [&](const std::optional<Cell>& cell, const ReadSummary&) {
                    if (cell) context = C::context(*cell);
                }));
                return write({key, Kind::tombstone, {}, context, options.level, options.sync}, via);
            }
        }
        return write({key, Kind::tombstone, {}, options.context, options.level, options.sync}, via);
    }

    // Calls use(const std::optional<Cell>&, const ReadSummary&) when enough replicas have answered.
    template <class Use>
    Result<void> read(Bytes key, ConsistencyLevel level, NodeId via, Use use) const {
        return request_through(via, [&](Coordinator& coordinator) -> Result<void> {
            typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = placement().shard_of(key);
            if constexpr (!Ring::has_leader && sites_of<typename Ring::Replication> == 1)
                nodes_.template prefetch<Ring::Replication::reads>(shard, key, engine::LookupPurpose::read);
            typename Ring::Read operation(coordinator, key, level, shard);
            if (const auto& done = operation.run(); !done) return std::unexpected(done.error());
            load_meter_.count(operation.number(), shard, key, operation.cell() ? operation.cell()->value.size() : 0);
            pass.end(); // `use` may call the store
            use(operation.cell(), operation.summary());
            return {};
        });
    }

    Result<void> close() {
        upkeep_.end();
        const auto reserve = opening_->use_reserve();
        (void)begin_generation(); // if it fails on a node, closing that node reports the error
        return close_nodes(nodes_, environment_.executor);
    }

    // ---- for the operator: see ClusterAdmin

    RingNodes<Ring>& nodes() noexcept { return nodes_; }
    const typename Ring::Placement& placement() const noexcept { return nodes_.placement(); }
    NodeId front() const noexcept { return nodes_.front(); }
    bool known(NodeId node) const noexcept { return nodes_.known(node); }
    NodeSlot<Ring>& node_slot(NodeId node) const noexcept { return nodes_.slot(node); }
    Coordinator& front_coordinator() noexcept { return *front_; }
    InProcessNetwork& network() noexcept { return nodes_.network(); }
    auto& operator_mutex() noexcept { return operator_mutex_; } // held while nodes start, stop or are repaired
    auto& upkeep() noexcept { return upkeep_; }
    const auto& disk() const noexcept { return opening_->disk(); }
    auto& load_meter() const noexcept { return load_meter_; }
    RingLoad load() const {
        const typename Gate::Pass pass(nodes_.gate());
        RingLoad load = load_meter_.load(placement().shards());
        load.time = environment_.clock->monotonic_time();
        return load;
    }

    // Whether a node that is down could be started.
    Result<void> check_startable(NodeId node) const {
        if constexpr (P::on_disk) {
            KVILT_TRY_ASSIGN(engine, opening_->open_engine(node, false));
            return opening_->admit(node, *engine);
        }
        return failure(Errc::not_found, "open node", "its data was only in memory");
    }
    // Opens a node with the data on its disk. Errc::not_found or corruption: it must be rebuilt.
    Result<std::unique_ptr<Node>> open_existing(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opening_->open_engine(node, false));
        if constexpr (P::on_disk) {
            KVILT_TRY(opening_->admit(node, *engine));
            KVILT_TRY(opening_->ring_identity().advance_generation(node, *engine));
        }
        if constexpr (members_can_change<Ring>) KVILT_TRY(follow_members_of(*this, *engine));
        return open_member(node, std::move(engine));
    }
    // Opens a node with a new, empty engine, where there must be no old one.
    Result<std::unique_ptr<Node>> create_empty(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opening_->open_engine(node, true));
        return open_member(node, std::move(engine));
    }
    Result<void> mark_complete(NodeId node, Node& member) {
        if constexpr (P::on_disk) KVILT_TRY(opening_->ring_identity().replace_node(node, member.engine()));
        return member.metadata().set_complete();
    }

    // Begins a generation of every running node, or of `one`, and tells all nodes: see RingIdentity.
    Result<void> begin_generation(NodeId one = no_node) {
        if constexpr (P::on_disk)
            return cluster::begin_generation(nodes_, opening_->ring_identity(), environment_.executor, one);
        return {};
    }
    Result<void> share_generations() {
        if constexpr (P::on_disk) return cluster::share_generations(nodes_, opening_->ring_identity());
        return {};
    }

    NodeOpener<Ring>& opener() noexcept { return *opening_; }
    // Removes all files of a node, which must be down.
    Result<void> remove_files(NodeId node) { return opening_->remove_files(node); }

private:
    friend class EngineMaintenance<Cluster, P>;

    Cluster(Options options, const Environment& environment)
        : options_(std::move(options)), environment_(environment), nodes_(options_.partition, *environment_.clock) {}

    // The two option types differ only if values can expire. Then a put has no context, and an erase has no TTL.
    template <class Wanted, class Given>
    static decltype(auto) converted(const Given& options) {
        if constexpr (std::same_as<Wanted, Given>)
            return (options);
        else
            return Wanted{.level = options.level, .sync = options.sync};
    }

    RingContext<Ring> context() {
        return {nodes_.placement(), nodes_.network(), environment_,      options_.replication,
                options_.conflict,  &nodes_,          stamp_clock_.get()};
    }

    Result<void> begin(NodeOpener<Ring>& opening) {
        std::uint64_t time = 0;
        std::uint64_t fence_epoch = placement().members_version();
        std::vector<std::unique_ptr<Engine>> engines = opening.take_engines();
        for (std::uint32_t node = 0; node < engines.size(); ++node) {
            if constexpr (P::on_disk) node_slot(NodeId{node}).set_directory(opening.directory_of(NodeId{node}));
            if (engines[node] == nullptr) {
                node_slot(NodeId{node}).set_down_reason(*opening.down_reason(NodeId{node}));
                continue;
            }
            NodeMetadata<P> metadata(*engines[node]);
            KVILT_TRY_ASSIGN(last_time, metadata.read("time"));
            KVILT_TRY_ASSIGN(fenced, metadata.read("era"));
            time = std::max(time, last_time);
            fence_epoch = std::max(fence_epoch, fenced);
        }
        stamp_clock_ = std::make_unique<typename Ring::StampClock>(ClockOf<C>::options(options_.conflict), time);
        const auto life = static_cast<std::uint32_t>(environment_.random->next() >> 33);
        front_.emplace(front(), life, nodes_.placement(), nodes_.network(), *environment_.clock, *stamp_clock_,
                       options_.replication);
        front_->learn_fence_epoch(fence_epoch);
        front_->set_failure_detector(&nodes_);
        return start_all(opening, std::move(engines));
    }

    // Starts the nodes whose engines are open. Whatever they write about their new run becomes durable with one sync
    // for each node.
    Result<void> start_all(NodeOpener<Ring>& opening, std::vector<std::unique_ptr<Engine>> engines) {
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
        const auto make_durable = [&](std::size_t node) {
            return members[node] == nullptr ? std::move(started[node]) : members[node]->metadata().make_durable();
        };
        started = in_parallel(environment_.executor, members.size(), make_durable);
        bool any = false;
        Result<void> first;
        for (std::uint32_t node = 0; node < members.size(); ++node) {
            if (!started[node]) {
                if (!opening.can_go_on_without(started[node].error())) return started[node];
                node_slot(NodeId{node}).set_down_reason(started[node].error());
                if (first) first = std::move(started[node]);
            } else if (members[node] != nullptr) {
                if constexpr (P::on_disk) opening.ring_identity().publish_generation(NodeId{node});
                node_slot(NodeId{node}).attach(std::move(members[node]));
                any = true;
            }
        }
        return any ? Result<void>{} : first;
    }

    // The node may have missed a fence while it was down.
    Result<std::unique_ptr<Node>> open_member(NodeId node, std::unique_ptr<Engine> engine) {
        KVILT_TRY_ASSIGN(member, prepare_member(node, std::move(engine)));
        KVILT_TRY(member->metadata().make_durable());
        return member;
    }
    Result<std::unique_ptr<Node>> prepare_member(NodeId node, std::unique_ptr<Engine> engine) {
        KVILT_TRY_ASSIGN(member, Node::prepare(node, std::move(engine), context()));
        if (member->metadata().fence_epoch() < front_->fence_epoch())
            KVILT_TRY(member->enter_fence_epoch(front_->fence_epoch()));
        return member;
    }

    // For writes that have met a long stamp. Only one in 1,024 prunes, because the stamp may have to stay long.
    [[gnu::noinline]] bool prune() {
        if (prunings_.fetch_add(1) % 1'024 != 0) return false;
        const std::unique_lock lock(operator_mutex_, std::try_to_lock);
        if (!lock) return false; // the operator may wait until this thread has left a node
        std::uint64_t bytes = 0;
        return purge(*this, bytes).has_value();
    }
    [[gnu::noinline]] bool must_prune_at(Bytes key) const {
        bool must_prune = false;
        (void)read(key, ConsistencyLevel::one, front(), [&](const std::optional<Cell>& cell, const ReadSummary&) {
            must_prune = cell && has_long_stamp<C>(*cell);
        });
        return must_prune;
    }

    // act(Coordinator&) -> Result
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
    // The same for requests of clients. If too few nodes answer because some still receive the shard, it waits for
    // them.
    template <class Act>
    std::invoke_result_t<Act&, Coordinator&> request_through(NodeId via, Act act) const {
        for (typename Gate::Attempts attempts(nodes_.gate());;) {
            auto result = coordinate(via, act);
            if (result || result.error() != Errc::unavailable || !attempts.again()) return result;
        }
    }

    // Calls act(NodeId, Engine&) -> Result<void> for each running node, and returns the first error.
    template <class Act>
    Result<void> each_node(Act act) const {
        return nodes_.each([&](NodeId node, Node& member) { return act(node, member.engine()); });
    }
    template <class Act>
    Result<void> each(Act act) const {
        return each_node([&](NodeId, Engine& engine) { return act(engine); });
    }

    Options options_;
    Environment environment_;
    RingNodes<Ring> nodes_;
    // One clock for all coordinators. They share a wall clock, so none of them refuses another's stamps for being
    // ahead.
    std::unique_ptr<typename Ring::StampClock> stamp_clock_{};
    mutable std::optional<Coordinator> front_{};
    std::unique_ptr<NodeOpener<Ring>> opening_{}; // holds the lock of the store's directory
    [[no_unique_address]] typename P::Threads::Mutex operator_mutex_{};
    typename P::Threads::template Atomic<std::uint32_t> prunings_{0};
    RingUpkeep<typename P::Threads> upkeep_{environment_};
    mutable LoadMeter<typename P::Threads> load_meter_{};
    std::shared_ptr<void> collections_in_use_{};
};

} // namespace kvilt::cluster
