// The services that a coordinating node provides to operations: placement, clocks, network and failure detector.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/hybrid_clock.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/ring/gossip/failure_detector.hpp>
#include <kvilt/detail/ring/placement/grouped_shard_placement.hpp>
#include <kvilt/detail/ring/protocol/election_locks.hpp>
#include <kvilt/detail/ring/protocol/leader_cache.hpp>
#include <kvilt/detail/ring/protocol/leader_leases.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/detail/ring/protocol/ttl_state.hpp>
#include <kvilt/env/environment.hpp>
#include <kvilt/env/network.hpp>
#include <kvilt/replication/concept.hpp>

#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Ignores every reply.
class IgnoredReplies final : public ReplySink {
public:
    void reply(const Message&) override {}
};

// Receives reports of lagging followers, and schedules their catch-up.
class LagObserver {
public:
    virtual void note_lagging(NodeId follower) = 0;

protected:
    ~LagObserver() = default;
};

template <class C>
struct NamedClock : std::type_identity<clocks::Hybrid> {};
template <class C>
    requires requires { typename C::Clock; }
struct NamedClock<C> : std::type_identity<typename C::Clock> {};

// Selects the clock for a conflict policy's stamps.
template <ConflictPolicy C>
struct ClockOf {
    using type = typename NamedClock<C>::type;

    static clocks::Options options(const typename C::Options& options) {
        if constexpr (std::is_convertible_v<const typename C::Options&, clocks::Options>) return options;
        return {};
    }
};

// Selects a ring's placement type. <kvilt/ring/multi_leader.hpp> specializes it for rings with several sites.
template <PartitionPolicy Partition, ReplicationPolicy Replication>
struct PlacementOf {
    static_assert(
        sites_of<Replication> == 1,
        "kvilt: a store with several sites needs an additional header: #include <kvilt/ring/multi_leader.hpp>");
    using type = std::conditional_t<Replication::kind == ReplicationKind::leader, GroupedShardPlacement<Partition>,
                                    ShardPlacement<Partition>>;
};

// The optional services of a coordinator. Its accessors say when each is null.
template <ThreadsTag Threads>
struct CoordinatorLinks {
    const FailureDetector* failure_detector = nullptr;
    ElectionLocks<Threads>* election_locks = nullptr;
    LagObserver* lag_observer = nullptr;
    LeaderLeases<Threads>* leases = nullptr;
    const TtlState* ttl_state = nullptr; // null if no value ever has a TTL
};

// The part of a Coordinator that does not depend on the partition and replication policies. Request handlers and repair
// operations need no more, so they are compiled once for all of these policies.
//
// Thread-safe under threads::Many. `self` is a node number, or the number after the last node, which denotes the
// store's own front end. No network partition separates the front end from the nodes.
template <ThreadsTag Threads, class ClockPolicy>
class CoordinatorBase {
public:
    using StampClock = typename ClockPolicy::template Source<Threads>;

    NodeId self() const noexcept { return self_; }
    const PlacementBase& placement() const noexcept { return placement_; }
    std::size_t replication_factor() const noexcept { return replication_factor_; }

    void set_links(const CoordinatorLinks<Threads>& links) noexcept { links_ = links; }

    // Null if no other thread runs operations on the ring, as in simulations.
    ElectionLocks<Threads>* election_locks() const noexcept { return links_.election_locks; }

    // False as long as no cell in the ring has ever had a deadline.
    bool uses_ttls() const noexcept { return links_.ttl_state != nullptr && links_.ttl_state->in_use(); }
    // These two require uses_ttls(). See ClockCopies for `nodes`.
    bool may_have_expired_early(std::size_t nodes) const { return links_.ttl_state->clock_copies.is_ahead_of(nodes); }
    ExpiryTime expiry_time(std::size_t nodes = 1) {
        engine::ReplicaClock* const clock = links_.ttl_state->clock.get();
        const Deadline now = clock != nullptr ? clock->ring_time() : wall_us();
        const Deadline durable = clock == nullptr || clock->source().is_durable(now) ? now : clock->now();
        const ClockCopies& copies = links_.ttl_state->clock_copies;
        return {std::min(durable, copies.time_on(nodes)), now, nodes, &copies};
    }

    // Null unless the ring has leaders and all its nodes share memory, which they do not in simulations.
    LeaderLeases<Threads>* leases() const noexcept { return links_.leases; }

    [[KVILT_ALWAYS_INLINE]] Liveness liveness(NodeId node) const {
        if (node != self_ && !network_.connected(self_, node)) return Liveness::dead;
        const Liveness believed = links_.failure_detector ? links_.failure_detector->liveness(node) : Liveness::alive;
        return node == self_ && believed == Liveness::dead ? Liveness::alive : believed;
    }
    bool is_cut_off_from(NodeId node) const { return node != self_ && !network_.connected(self_, node); }
    bool alive(NodeId node) const { return liveness(node) != Liveness::dead; } // includes suspects
    bool suspects(NodeId node) const { return liveness(node) == Liveness::suspect; }
    bool may_be_full(NodeId node) const {
        return links_.failure_detector && links_.failure_detector->may_be_full(node);
    }
    bool has_missed(NodeId node, NodeId peer) const {
        return links_.failure_detector && links_.failure_detector->has_missed(node, peer);
    }
    // Whether the node is down, or suspect for another reason than a full disk.
    bool is_out(NodeId node) const {
        return !alive(node) || (suspects(node) && (!may_be_full(node) || links_.failure_detector->is_slow(node)));
    }
    void note_storage_failure() const {
        if (links_.failure_detector != nullptr) links_.failure_detector->note_storage_failure(self_);
    }

    // See Network::is_concurrent().
    bool is_concurrent() const { return network_.is_concurrent(); }

    // Null unless the ring catches up lagging followers in the background.
    LagObserver* lag_observer() const noexcept { return links_.lag_observer; }

    WriteStamp stamp() { return {self_, incarnation_, clock_.now(wall_us())}; } // never returns the same stamp twice

    // Makes all later stamps greater than `time`, which comes from a cell that another node has just created. Returns
    // Errc::clock_ahead if that node's clock is too far ahead.
    [[KVILT_ALWAYS_INLINE]] Result<void> observe(std::uint64_t time) {
        if (time <= clock_.last()) return {};
        // The wall clock can only have advanced since it was last read.
        if (clock_.observe(time, wall_seen_us_.load(std::memory_order_relaxed))) return {};
        return clock_.observe(time, wall_us());
    }

    // Like observe(), for timestamps of cells that some node has already stored. These are never rejected.
    void adopt(std::uint64_t time) noexcept { clock_.adopt(time); }

    std::uint64_t wall_us() {
        const std::uint64_t now_us = to_us(wall_.wall_time());
        wall_seen_us_.store(now_us, std::memory_order_relaxed);
        return now_us;
    }
    // A restarted node does not reuse the numbers of its earlier operations, whose replies may still arrive.
    std::uint64_t next_operation() noexcept { return operations_.fetch_add(1, std::memory_order_relaxed); }

    std::uint64_t fence_epoch() const noexcept { return fence_epoch_.load(std::memory_order_acquire); }
    void learn_fence_epoch(std::uint64_t fence_epoch) noexcept {
        if (fence_epoch > fence_epoch_.load(std::memory_order_acquire))
            fence_epoch_.store(fence_epoch, std::memory_order_release);
    }

    // A rejection may carry a fence epoch that this coordinator has not seen yet, together with a timestamp later than
    // everything purged before that fence. Adopts both.
    void learn_from(const Message& reply) {
        if (reply.error) learn_from_refusal(reply);
    }

    // Encodes a timestamp later than any that this coordinator has issued or observed, for use in rejections and fence
    // replies. Empty if stamps have no timestamps.
    std::string encode_latest_time() {
        if (!stamps_have_times_) return {};
        return payload::encode_numbers(std::vector<std::uint64_t>{stamp().time});
    }
    void adopt_times(Bytes times) {
        for (const std::uint64_t time : payload::decode_numbers<std::uint64_t>(times)) adopt(time);
    }

    // Returns false if no reply will come. The message must carry the placement version with which its operation chose
    // the recipients, since this node may have adopted a newer one in the meantime.
    bool send(Message& message, NodeId to, ReplySink& sink) {
        message.from = self_;
        message.to = to;
        return network_.send(message, sink);
    }

protected:
    CoordinatorBase(NodeId self, std::uint32_t incarnation, const PlacementBase& placement, Network& network,
                    Clock& wall, StampClock& clock, std::size_t replication_factor, bool stamps_have_times)
        : self_(self), incarnation_(incarnation), placement_(placement), network_(network), wall_(wall), clock_(clock),
          replication_factor_(replication_factor), stamps_have_times_(stamps_have_times),
          operations_(mix(self.number + 1, incarnation) >> 20) {}

private:
    void learn_from_refusal(const Message& reply) {
        if (*reply.error != Errc::unavailable || reply.fence_epoch <= fence_epoch()) return;
        adopt_times(reply.context);
        learn_fence_epoch(reply.fence_epoch);
    }

    NodeId self_;
    std::uint32_t incarnation_;
    const PlacementBase& placement_;
    Network& network_;
    Clock& wall_;
    StampClock& clock_;
    std::size_t replication_factor_;
    bool stamps_have_times_;
    CoordinatorLinks<Threads> links_{};
    typename Threads::template Atomic<std::uint64_t> wall_seen_us_{0};
    typename Threads::template Atomic<std::uint64_t> fence_epoch_{0};
    typename Threads::template Atomic<std::uint64_t> operations_; // below 2^48: see Operation::phases
};

template <ThreadsTag Threads, ConflictPolicy Conflict>
using CoordinatorBaseOf = CoordinatorBase<Threads, typename ClockOf<Conflict>::type>;

// Thread-safe under threads::Many.
template <ThreadsTag Threads, PartitionPolicy Partition_, ReplicationPolicy Replication_, ConflictPolicy Conflict_>
class Coordinator : public CoordinatorBaseOf<Threads, Conflict_> {
public:
    using Base = CoordinatorBaseOf<Threads, Conflict_>;
    using Partition = Partition_;
    using Replication = Replication_;
    using Conflict = Conflict_;
    using Mutex = TurnMutex<Threads>;
    static constexpr bool has_leader = Replication::kind == ReplicationKind::leader;
    using Placement = typename PlacementOf<Partition, Replication>::type;

    // Whether all current replicas can be replaced one by one. This is not possible with Ack::async, where only the
    // leader may have a write; when all nodes vote, since a new node would change the majority; or with several sites,
    // which shard moves do not take into account.
    static constexpr bool replicas_can_move = [] {
        if constexpr (has_leader)
            return !Replication::all_nodes_vote && Replication::provides.has(Capability::reads_see_writes);
        else
            return sites_of<Replication> == 1;
    }();
    // Whether shards can be split while the ring is in use.
    static constexpr bool shards_can_split = replicas_can_move && SplittingMap<typename Partition::Map>;
    // Whether nodes can join and leave.
    static constexpr bool members_can_change = replicas_can_move && MovableMap<typename Partition::Map>;
    // Whether the nodes keep a member table.
    static constexpr bool has_member_table = !has_leader || members_can_change;

    using typename Base::StampClock;

    Coordinator(NodeId self, std::uint32_t incarnation, const Placement& placement, Network& network, Clock& wall,
                StampClock& clock, const typename Replication::Options& replication)
        : Base(self, incarnation, placement, network, wall, clock, Replication::replication_factor, stamps_have_times),
          replication_(replication), leader_cache_(placement) {}

    const Placement& placement() const noexcept { return static_cast<const Placement&>(Base::placement()); }
    const typename Replication::Options& replication() const noexcept { return replication_; }

    using Base::adopt;
    using Base::observe;
    [[KVILT_ALWAYS_INLINE]] Result<void> observe(const Cell& cell) { return observe(Conflict::time(cell)); }
    void adopt(const Cell& cell) noexcept { adopt(Conflict::time(cell)); }

    // The last known leader of each group.
    LeaderCache<Threads>& leader_cache() noexcept
        requires has_leader
    {
        return leader_cache_;
    }
    // Serializes operations that catch up followers page by page.
    Mutex& catch_up_mutex() noexcept
        requires has_leader
    {
        return catch_up_mutex_;
    }

private:
    static constexpr bool stamps_have_times = !has_leader && !Conflict::needs_current_value;

    struct NoLeaderCache {
        explicit NoLeaderCache(const Placement&) noexcept {}
    };
    struct GroupLeaderCache : LeaderCache<Threads> {
        explicit GroupLeaderCache(const Placement& placement) : LeaderCache<Threads>(placement.groups_max()) {}
    };

    typename Replication::Options replication_;
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<has_leader, GroupLeaderCache, NoLeaderCache> leader_cache_;
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<has_leader, Mutex, threads::One::Mutex> catch_up_mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
