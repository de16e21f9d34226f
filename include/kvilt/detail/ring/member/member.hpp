// One node of a ring: its engine, its request handler, and the coordinator for its own operations.
#pragma once

#include <kvilt/detail/ring/control/replica.hpp>
#include <kvilt/detail/ring/leader/follower_repair.hpp>
#include <kvilt/detail/ring/leader/leader_read.hpp>
#include <kvilt/detail/ring/leader/leader_request_handler.hpp>
#include <kvilt/detail/ring/leader/leader_write.hpp>
#include <kvilt/detail/ring/node/request_handler.hpp>
#include <kvilt/detail/ring/operations/fence_operation.hpp>
#include <kvilt/detail/ring/operations/hint_delivery.hpp>
#include <kvilt/detail/ring/operations/member_table_operation.hpp>
#include <kvilt/detail/ring/operations/purge_operation.hpp>
#include <kvilt/detail/ring/operations/repair_operation.hpp>
#include <kvilt/detail/ring/quorum/read_operation.hpp>
#include <kvilt/detail/ring/quorum/write_operation.hpp>

#include <map>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The component types of a ring, selected by its policies.
template <class P_, PartitionPolicy Partition_, ReplicationPolicy Replication_>
struct RingParts {
    using P = P_;
    using Partition = Partition_;
    using Replication = Replication_;
    using Conflict = typename P::Conflict;
    using Threads = typename P::Threads;
    using Coordinator = ring::Coordinator<Threads, Partition, Replication, Conflict>;
    using CoordinatorBase = typename Coordinator::Base;
    using Placement = typename Coordinator::Placement;
    static constexpr bool has_leader = Coordinator::has_leader;
    // Whether the leaders accept multi-key commits. They would bypass the version check of conflict::Version.
    static constexpr bool has_commits =
        has_leader && !Conflict::needs_current_value && P::MemTable::provides.has(Capability::snapshots);
    // Whether a commit can cover all keys, because they form a single shard.
    static constexpr bool commits_any_keys = has_commits && !Partition::provides.has(Capability::sharded);
    using StampClock = typename Coordinator::StampClock;
    template <class WithLeaders, class Without>
    using Choose = std::conditional_t<has_leader, WithLeaders, Without>;
    using RequestHandler =
        Choose<LeaderRequestHandler<P, Coordinator>, ring::RequestHandler<P, MembersOf<P, Coordinator>>>;
    using Write = Choose<LeaderWrite<Coordinator>, WriteOperation<Coordinator>>;
    using Read = Choose<LeaderKeyRead<Coordinator>, ReadOperation<Coordinator>>;
    using Pages = Choose<LeaderPage<Coordinator>, PageOperation<Coordinator>>;
    using RepairFollowers = FollowerRepair<Coordinator>; // only in rings with leaders
    using Repair = RepairOperation<P, CoordinatorBase>;
    using DeliverHints = HintDelivery<P, CoordinatorBase>;
    using Purge = PurgeOperation<CoordinatorBase>;
    using ChangeMembers = MemberTableOperation<Coordinator>;
    static constexpr bool has_member_table = Coordinator::has_member_table;
};

// The dependencies of a node, which must all outlive it. The node modifies the placement when the membership changes;
// nodes in one process may share it if they handle no requests during the change.
template <class Ring>
struct RingContext {
    typename Ring::Placement& placement;
    Network& network;
    Environment environment;
    typename Ring::Replication::Options replication{};
    typename Ring::Conflict::Options conflict{};
    typename Ring::StampClock* shared_clock = nullptr; // shared by all nodes of a process; null if each has its own
    CoordinatorLinks<typename Ring::Threads> links{};
};

// Returns null in a ring without leaders. See FollowerRepair.
template <class Ring>
AnyOperation repair_followers([[maybe_unused]] typename Ring::Coordinator& coordinator, [[maybe_unused]] NodeId node,
                              [[maybe_unused]] bool only_node) {
    if constexpr (Ring::has_leader) {
        auto* const operation = new typename Ring::RepairFollowers(coordinator, node);
        operation->limit(only_node);
        return AnyOperation(operation);
    }
    return nullptr;
}

// A running node, from the opening of its engine until it stops. Stores and simulations use the same type. Thread-safe
// under threads::Many.
template <class Ring>
class Member final : public Replica {
public:
    using P = typename Ring::P;
    using Engine = engine::EngineOf<P>;
    using Coordinator = typename Ring::Coordinator;
    using ReceiveShards = typename Ring::template Choose<typename Ring::RepairFollowers, typename Ring::Repair>;

    static Result<std::unique_ptr<Member>> open(NodeId self, std::unique_ptr<Engine> engine,
                                                const RingContext<Ring>& context) {
        std::unique_ptr<Member> member(new Member(self, std::make_unique<Storage>(std::move(engine)), context));
        KVILT_TRY(member->begin(context));
        KVILT_TRY(member->metadata_.make_durable());
        return member;
    }
    // Like open(), but the caller must call metadata().make_durable() before other nodes can reach this one.
    static Result<std::unique_ptr<Replica>> prepare(NodeId self, std::unique_ptr<NodeEngine> storage,
                                                    const RingContext<Ring>& context) {
        std::unique_ptr<Replica> member(new Member(self, std::move(storage), context));
        KVILT_TRY(static_cast<Member&>(*member).begin(context));
        return member;
    }

    void receive(const Message& request, ReplySink& sink) {
        std::optional<engine::ReserveScope> reserve;
        if (request.uses_reserve) [[unlikely]]
            reserve.emplace();
        request_handler_.handle(request, sink);
    }

    // A node that has lost its disk must reject requests that predate the fences it knows of, and must not issue stamps
    // older than purged tombstones: see FenceOperation.
    Result<void> enter_fence_epoch(std::uint64_t fence_epoch) override {
        KVILT_TRY(metadata_.reserve_time(coordinator_.stamp().time, 0));
        KVILT_TRY(metadata_.set_fence_epoch(fence_epoch));
        coordinator_.learn_fence_epoch(fence_epoch);
        return {};
    }

    // If there is no space to record the clean close, the next run gets a new incarnation and recomputes its digests,
    // but no data is lost.
    Result<void> close() override {
        if (!P::on_disk || Ring::has_leader ||
            (!engine_->device_full() && metadata_.write_text("digests", replica_store_.tree().encode())))
            (void)metadata_.mark_closed();
        return engine_->close();
    }

    Coordinator& coordinator() noexcept { return coordinator_; }
    Engine& engine() noexcept { return *engine_; }
    const Engine& engine() const noexcept { return *engine_; }
    ReplicaStore<P>& replica_store() noexcept { return replica_store_; }
    Hints<P>& hints() noexcept { return hints_; }
    NodeCounters counters() const noexcept override {
        std::uint64_t forced_tears = 0, undone_files = 0;
        if constexpr (Ring::has_leader) {
            forced_tears = request_handler_.forced_tears();
            undone_files = request_handler_.undone_files();
        }
        return {request_handler_.failed_writes(),
                request_handler_.corruption_errors(),
                request_handler_.superseded_writes(),
                hints_.count(),
                hints_.bytes(),
                hints_.dropped(),
                request_handler_.device_errors(),
                forced_tears,
                undone_files};
    }
    bool can_write() const noexcept override { return request_handler_.can_write(); }
    bool has_long_stamps() const noexcept override { return hints_.has_long_stamps(); }
    std::vector<GroupId> groups_behind() const override {
        if constexpr (Ring::has_leader) return request_handler_.groups_behind();
        return {};
    }
    Result<bool> drop_old_tombstones() override {
        if constexpr (Ring::has_leader) return replica_store_.drop_old_tombstones();
        return false;
    }
    bool is_torn() const override {
        if constexpr (Ring::has_leader) return request_handler_.is_torn();
        return false;
    }
    // Returns the term in which this node leads the shard's group, or 0.
    std::uint64_t leading_term(ShardId shard)
        requires(Ring::has_leader)
    {
        return request_handler_.leading_term(shard);
    }

    // See LeaderRequestHandler::serving_group(). The caller must hold a gate pass.
    auto* serving_group(ShardId shard) noexcept
        requires(Ring::has_leader)
    {
        return request_handler_.serving_group(shard);
    }

    std::uint64_t fence_epoch() const noexcept override { return coordinator_.fence_epoch(); }
    AnyOperation fence(const std::vector<NodeId>& lost) override {
        return AnyOperation(new FenceOperation<typename Ring::CoordinatorBase>(coordinator_, lost));
    }
    AnyOperation compare_with(NodeId peer, Exchange exchange, std::optional<ShardId> only = {}) override {
        using Repair = typename Ring::Repair;
        if (!only && exchange != Exchange::receive_only)
            return AnyOperation(
                new Repair(coordinator_, replica_store_, comparer_, peer, exchange == Exchange::compare_only));
        const RepairLeg leg{peer,
                            only ? std::vector{*only} : coordinator_.placement().common(coordinator_.self(), peer),
                            exchange == Exchange::receive_only};
        return AnyOperation(new Repair(coordinator_, replica_store_, comparer_, std::vector{leg}, 0));
    }
    AnyOperation exchange_with(NodeId peer, std::vector<RepairKey> sent, std::vector<RepairKey> requested) override {
        return AnyOperation(new typename Ring::Repair(coordinator_, replica_store_, comparer_, peer, std::move(sent),
                                                      std::move(requested)));
    }
    AnyOperation fill_from(NodeId peer, ShardId shard) override {
        const RepairLeg leg{.peer = peer, .shards = {shard}, .only_receives = true, .is_empty = true};
        return AnyOperation(new typename Ring::Repair(coordinator_, replica_store_, comparer_, std::vector{leg}, 0));
    }
    ChangeLog& change_log() noexcept override { return replica_store_.change_log(); }
    AnyOperation deliver_hints_to(NodeId peer) override {
        return AnyOperation(new typename Ring::DeliverHints(coordinator_, hints_, peer));
    }
    Result<void> give_up_hints([[maybe_unused]] NodeId peer,
                               [[maybe_unused]] detail::FunctionRef<Result<void>(Bytes)> store) override {
        if constexpr (!Ring::has_leader) return hints_.give_up(peer, store);
        return {};
    }
    AnyOperation fetch_from_leaders([[maybe_unused]] const std::vector<NodeId>& lost) override {
        if constexpr (Ring::has_leader) return AnyOperation(new ReceiveShards(gather(lost, 0)));
        return nullptr;
    }
    Result<bool> merge(ShardId shard, Bytes key, const Cell& cell, NodeId hint_for) override {
        KVILT_TRY(check_stamp<typename Ring::Conflict>(cell));
        coordinator_.adopt(cell);
        const std::uint64_t epoch = metadata_.fence_epoch();
        if (hint_for == no_node) return replica_store_.write_cold(shard, key, cell, epoch, engine::SyncBy::caller);
        KVILT_TRY(hints_.store_moved({hint_for, shard, key, epoch}, cell, coordinator_.wall_us()));
        return false;
    }

    Result<void> merge_all([[maybe_unused]] Bytes cells) override {
        if constexpr (!Ring::has_leader)
            return request_handler_.repairs().store_cells(cells, false, metadata_.fence_epoch());
        return {};
    }
    Result<bool> take_expired([[maybe_unused]] Deadline now,
                              [[maybe_unused]] detail::FunctionRef<Result<void>(Bytes)> store) override {
        if constexpr (!Ring::has_leader && ExpiresWithoutLeader<typename Ring::Conflict>)
            return request_handler_.repairs().take_expired(now, store);
        return false;
    }

    // ---- shard moves: see MemberTableOperation

    std::span<const ShardMove> incoming_moves() const noexcept override {
        if constexpr (Ring::has_member_table)
            if (members_.receives()) return members_.received_moves();
        return {};
    }
    bool receives_shards() const noexcept { return !incoming_moves().empty(); }
    Result<void> copy_incoming_shards([[maybe_unused]] RepairTotals& totals,
                                      [[maybe_unused]] bool replicas_agree) override {
        if constexpr (Coordinator::members_can_change) {
            auto operation = receive_shards(replicas_agree);
            const Result<void>& done = operation.run();
            totals = operation.totals();
            if constexpr (!Ring::has_leader)
                if (!done) copy_working_sources();
            return done ? finish_receiving(operation) : done;
        }
        return {};
    }
    // Fetches each incoming shard from the source of its move. Fetches from all replicas if the source is dead, and
    // also if the conflict policy needs the current cell: this node may have held the shard before, and would otherwise
    // replace its own earlier writes that the source lacks. Neither is necessary if the replicas agree.
    ReceiveShards receive_shards(bool replicas_agree = false)
        requires(!Ring::has_leader)
    {
        const auto& placement = coordinator_.placement();
        std::map<std::pair<bool, NodeId>, std::vector<ShardId>> shards; // the copies sort last, and so run first
        for (const ShardMove& move : members_.received_moves()) {
            bool is_copied = placement.is_member(move.from);
            if (is_copied) shards[{true, move.from}].push_back(move.shard);
            if (is_copied && !Ring::Conflict::needs_current_value) continue;
            for (const NodeId replica : placement.replicas(move.shard)) {
                if (replica == coordinator_.self() || !placement.is_member(replica)) continue;
                if (replicas_agree && (placement.may_lack(move.shard, replica) || std::exchange(is_copied, true)))
                    continue;
                shards[{replicas_agree, replica}].push_back(move.shard);
            }
        }
        std::vector<RepairLeg> legs;
        for (auto& [peer, of_peer] : shards) legs.push_back({peer.second, std::move(of_peer), peer.first});
        return {coordinator_, replica_store_, comparer_, std::move(legs), members_.moves_version()};
    }
    // With leaders, fetches the shards from a leader confirmed by a majority that excludes this node. A smaller quorum
    // suffices only if too few replicas are left.
    ReceiveShards receive_shards(bool /*replicas_agree*/ = false)
        requires(Ring::has_leader && Ring::has_member_table)
    {
        return gather({}, members_.moves_version());
    }
    // Call after receive_shards() has succeeded. Does nothing if other moves have started since.
    Result<void> finish_receiving(const ReceiveShards& received)
        requires Ring::has_member_table
    {
        return members_.finish_receiving(received.moves_version());
    }
    bool knows_members() const noexcept override {
        return members_.version() == coordinator_.placement().placement_version();
    }
    Result<void> catch_up_with_members() override {
        if constexpr (Ring::has_member_table) KVILT_TRY(members_.catch_up(coordinator_.wall_us()));
        if constexpr (Ring::has_member_table && Ring::has_leader) request_handler_.follow_members();
        coordinator_.learn_fence_epoch(metadata_.fence_epoch());
        return {};
    }
    Result<void> erase_given_up() override {
        if constexpr (Ring::has_member_table) return members_.erase_given_up();
        return {};
    }

private:
    using Storage = NodeEngineOf<typename P::Storage>;
    using Members = typename Ring::RequestHandler::Members;

    // The members declared after `records_read_` take the incarnation and the time from those records. Their
    // constructors have no side effects, so a failure to read the records is harmless here; begin() reports it.
    Member(NodeId self, std::unique_ptr<NodeEngine> storage, const RingContext<Ring>& context)
        : Replica(std::move(storage)), engine_(&Storage::unwrap(*storage_)),
          hints_(*engine_, metadata_, hint_bytes_max(context.replication)),
          records_read_(read_records(context.environment)),
          own_clock_(ClockOf<typename Ring::Conflict>::options(context.conflict)),
          coordinator_(self, metadata_.incarnation(), context.placement, context.network, *context.environment.clock,
                       context.shared_clock != nullptr ? *context.shared_clock : own_clock_, context.replication),
          replica_store_(*engine_, metadata_, context.placement.initial_shards()), comparer_(replica_store_),
          members_(make_members(self, context.placement)),
          request_handler_(metadata_, replica_store_, comparer_, hints_, coordinator_, members_) {}

    // With `moves_version`, fetches only the shards that are moving to this node.
    ReceiveShards gather(std::vector<NodeId> lost, std::uint64_t moves_version) {
        for (NodeId node{0}; node.number < coordinator_.placement().nodes(); ++node.number)
            if (!coordinator_.placement().is_member(node)) lost.push_back(node); // dead
        const auto handle = [this](const Message& request, ReplySink& sink) {
            request_handler_.handle_own(request, sink);
        };
        return ReceiveShards(coordinator_, coordinator_.self(), handle, std::move(lost), moves_version);
    }

    // Call after receive_shards() has failed. Copies each source that still works, and starts to serve reads of its
    // shards.
    void copy_working_sources() {
        for (NodeId source{0}; source.number < coordinator_.placement().nodes(); ++source.number) {
            RepairLeg leg{source, {}, true};
            for (const ShardMove& move : members_.received_moves())
                if (move.from == source) leg.shards.push_back(move.shard);
            if (leg.shards.empty() || !coordinator_.placement().is_member(source)) continue;
            ReceiveShards copy(coordinator_, replica_store_, comparer_, std::vector{leg}, members_.moves_version());
            if (copy.run() && replica_store_.sync_if_needed(true)) members_.note_copied_source(source);
        }
    }

    Result<void> read_records(const Environment& environment) {
        KVILT_TRY(metadata_.open(environment));
        return hints_.open();
    }

    Members make_members([[maybe_unused]] NodeId self, typename Ring::Placement& placement) {
        if constexpr (Ring::has_member_table)
            return Members(self, placement, metadata_, replica_store_, hints_);
        else
            return Members(placement);
    }

    Result<void> begin(const RingContext<Ring>& context) {
        KVILT_TRY(records_read_);
        coordinator_.adopt(metadata_.time());
        coordinator_.set_links(context.links);
        coordinator_.learn_fence_epoch(metadata_.fence_epoch());
        replica_store_.follow(context.placement.splits());
        if constexpr (ReplicaStore<P>::logs_changes) KVILT_TRY(change_log().open());
        if (!Ring::has_leader && metadata_.closed_cleanly()) {
            const auto digests = metadata_.read_text("digests"); // g++ 12 would take a moved string for uninitialized
            KVILT_TRY(digests);
            (void)replica_store_.tree().decode(*digests); // on failure, the digests are recomputed
        }
        if constexpr (Ring::has_member_table) {
            KVILT_TRY(members_.open(coordinator_.wall_us()));
            coordinator_.learn_fence_epoch(metadata_.fence_epoch());
        }
        if constexpr (Ring::has_leader) KVILT_TRY(request_handler_.open());
        return {};
    }

    static std::size_t hint_bytes_max(const typename Ring::Replication::Options& options) {
        if constexpr (requires { options.hint_bytes_max; }) return options.hint_bytes_max;
        return Ring::has_leader ? 0 : 64_MiB; // as in replication::Quorum
    }

    Engine* engine_;
    Hints<P> hints_;
    Result<void> records_read_;
    typename Ring::StampClock own_clock_; // unused if the nodes share a clock
    Coordinator coordinator_;
    ReplicaStore<P> replica_store_;
    ReplicaComparer<P> comparer_;
    Members members_;
    typename Ring::RequestHandler request_handler_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
