// The nodes of a ring in one process, with the types that its requests need.
#pragma once

#include <kvilt/detail/ring/control/ring_core.hpp>
#include <kvilt/detail/ring/member/replica_prefetch.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Whether shards can be split while the ring is in use.
template <class Ring>
inline constexpr bool shards_can_split = Ring::Coordinator::shards_can_split;
template <class Ring>
inline constexpr bool members_can_change = Ring::Coordinator::members_can_change;

template <class Ring>
class RingNodes final : public RingCore {
    static constexpr bool uses_gate = Ring::Threads::many && (!Ring::has_leader || members_can_change<Ring>);

public:
    using Placement = typename Ring::Placement;
    using Gate = std::conditional_t<uses_gate, RequestGate, OpenGate<typename Ring::Threads>>;

    RingNodes(const RingTraits& traits, const Environment& environment, Placement& placement)
        : RingCore(traits, environment, placement,
                   [](const Clock& clock, auto& count) -> ReplicaSlot* { return new NodeSlot<Ring>(clock, count); }) {}

    const Placement& placement() const noexcept { return static_cast<Placement&>(RingCore::placement()); }
    NodeSlot<Ring>& slot(NodeId node) const noexcept { return static_cast<NodeSlot<Ring>&>(RingCore::slot(node)); }
    Gate& gate() const noexcept {
        if constexpr (uses_gate)
            return RingCore::gate();
        else
            return open_gate_;
    }

    // Decides whether to repeat a request that has missed its quorum. Replicas may have been receiving its shard, or
    // under repair. It may also have relied on a node that then stopped, or have given up on one that is back.
    class Attempts {
    public:
        explicit Attempts(const RingNodes& nodes) : nodes_(nodes), upkeep_(nodes.upkeep()), moves_(nodes.gate()) {}
        // May wait, so the caller must not hold a gate pass. If it returns false, `error` is the one to report.
        bool again(Error& error) {
            if (awaits_clock(error)) {
                const Result<void> persisted = persist_clock(ExpiryTime::nodes_of(error));
                if (persisted) return true;
                error = persisted.error();
            }
            if (error != Errc::unavailable) return false;
            give_up_us_ = 0; // the waits below do not count
            if (moves_.again()) return true;
            if (!Ring::Threads::many || ++repeats_ > 3) return false;
            upkeep_.repair_outage.wait();
            const std::uint32_t now = upkeep_.restarts.load();
            return std::exchange(restarts_, now) != now || now % 2 != 0;
        }

    private:
        // Slow nodes may never catch up with the time by which faster requests remove values.
        Result<void> persist_clock(std::size_t nodes) {
            if (nodes > 1 && nodes_.supervisor() != nullptr) {
                if (give_up_us_ == 0) give_up_us_ = steady_us() + nodes_.supervisor()->timers().timeout_us();
                if (steady_us() > give_up_us_) return RingCore::unrecorded_clock_error();
            }
            return nodes_.persist_clock(nodes_.ttl_state().clock->ring_time(), nodes);
        }
        // See rule 5 of ClockKeeper. A write with a timestamp reads no value, and gets this code only for its drift.
        static bool awaits_clock(const Error& error) {
            using C = typename Ring::Conflict;
            if (error != Errc::clock_ahead) return false;
            return Ring::has_leader ||
                   (HasDeadlines<C> && (C::needs_current_value || Bytes(error.operation) == "read"));
        }

        const RingNodes& nodes_;
        const RingUpkeep& upkeep_;
        typename Gate::Attempts moves_;
        std::uint32_t restarts_ = Ring::Threads::many ? upkeep_.restarts.load() : 0;
        int repeats_ = 0;
        std::uint64_t give_up_us_ = 0;
    };

    // Call before a read, with a gate pass.
    [[KVILT_ALWAYS_INLINE]] Result<void> check_readable(ShardId shard, ConsistencyLevel level) const {
        constexpr bool may_be_sloppy =
            !Ring::has_leader && !Ring::Replication::provides.has(Capability::reads_see_writes);
        return may_be_sloppy && level == ConsistencyLevel::all ? check_none_only_in_hints(shard) : Result<void>();
    }

    // Joins the holder's hints for the key into `cells`, unless its link to `via` is cut. Returns false if it fails.
    bool read_hints(NodeId via, NodeId holder, ShardId shard, Bytes key,
                    JoinedCell<typename Ring::Conflict>& cells) const {
        if (!network().connected(via, holder)) return true;
        bool is_read = true;
        const bool is_up = slot(holder).with([&](Member<Ring>& member) {
            for (const NodeId replica : placement().replicas(shard))
                is_read &= member.hints().read(replica, shard, key, [&](const Cell& cell) { cells.add(cell); }).ok();
        });
        return is_up && is_read;
    }

    // Runs the operation behind a client's call. The caller must hold a gate pass.
    template <class Op>
    [[KVILT_ALWAYS_INLINE]] const Result<void>& run(Op& operation, [[maybe_unused]] ClientRequest::Kind kind) const {
        if constexpr (isolates_disks<Ring>)
            if (supervisor() != nullptr) {
                ClientRequest request(operation, kind, supervisor()->timers());
                operation.start();
                if (!operation.done()) request.wait();
                return operation.result();
            }
        return operation.run();
    }

    // Prefetches the key in the replicas that a request will probably ask.
    template <std::size_t replicas>
    void prefetch(ShardId shard, Bytes key, engine::LookupPurpose purpose) const {
        if constexpr (SteppedLookupIndex<typename Ring::P::Index> && replicas > 1) {
            if (Ring::commits_any_keys && key.empty()) return; // a commit, whose key only selects the shard
            const StoredKey stored = StoredKey::data(placement().stored_number(shard), key);
            prefetch_replicas<Ring, replicas>(*this, placement().replicas(shard).first(replicas), stored, purpose);
        }
    }

private:
    mutable OpenGate<typename Ring::Threads> open_gate_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
