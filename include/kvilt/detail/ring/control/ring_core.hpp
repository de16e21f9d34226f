// State shared by a ring's requests and its control plane: the slots, the network, the gate and the locks.
#pragma once

#include <kvilt/detail/env/in_process_network.hpp>
#include <kvilt/detail/ring/control/repair_outage.hpp>
#include <kvilt/detail/ring/control/replica_slot.hpp>
#include <kvilt/detail/ring/control/request_gate.hpp>
#include <kvilt/detail/ring/control/ring_monitor.hpp>
#include <kvilt/detail/ring/control/ring_protocol.hpp>
#include <kvilt/detail/ring/isolation/supervisor.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Does nothing in a ring with threads::One.
class RingMutex {
public:
    explicit RingMutex(bool is_shared) noexcept : is_shared_(is_shared) {}
    void lock() { is_shared_ ? mutex_.lock() : void(); }
    void unlock() { is_shared_ ? mutex_.unlock() : void(); }
    bool try_lock() { return !is_shared_ || mutex_.try_lock(); }

private:
    bool is_shared_;
    std::mutex mutex_{};
};

// Signals between requests and maintenance.
struct RingUpkeep {
    std::atomic<bool> has_tombstones{false};          // a key was erased since the last purge
    std::atomic<std::uint64_t> skipped_tombstones{0}; // by scans, since the last purge
    std::atomic<std::uint64_t> erases{0};             // since they last caused a purge
    std::atomic<bool> has_weak_writes{false};         // below the standard level, and unsynced or sloppy
    std::atomic<bool> closing{false};                 // cancels long-running work
    ReplicaSlot::Restarts restarts{0};
    RepairOutage repair_outage{};
};

// Thread-safe. A thread that uses the placement or looks up a slot must hold a gate pass or one of the two mutexes.
class RingCore : public FailureDetector, LagObserver, GateObserver {
public:
    using MakeSlot = ReplicaSlot* (*)(const Clock&, ReplicaSlot::Restarts&);

    RingCore(const RingTraits& traits, const Environment& environment, PlacementBase& placement, MakeSlot make_slot)
        : traits_(traits), environment_(environment), placement_(placement), make_slot_(make_slot),
          front_{static_cast<std::uint32_t>(placement.nodes())}, network_(placement.nodes() + 1) {
        grow(placement.nodes());
    }

    const RingTraits& traits() const noexcept { return traits_; }
    const Environment& environment() const noexcept { return environment_; }
    Clock& clock() const noexcept { return *environment_.clock; }
    std::uint64_t now_us() const { return to_us(clock().monotonic_time()); }
    std::uint64_t wall_us() const { return to_us(clock().wall_time()); }
    // The store's own coordinator takes the number after the initial nodes. It is never given to a node, because it
    // appears in stamps.
    NodeId front() const noexcept { return front_; }
    PlacementBase& placement() const noexcept { return placement_; }
    detail::InProcessNetwork& network() noexcept { return network_; }
    const detail::InProcessNetwork& network() const noexcept { return network_; }
    RequestGate& gate() const noexcept { return gate_; }
    RingMonitor& monitor() const noexcept { return monitor_; }
    RingUpkeep& upkeep() const noexcept { return upkeep_; }
    TtlState& ttl_state() const noexcept { return ttl_state_; }
    // Held by maintenance and membership changes for one unit of work. Locked before operator_mutex().
    RingMutex& members_mutex() noexcept { return members_mutex_; }
    RingMutex& operator_mutex() noexcept { return operator_mutex_; } // held while nodes start, stop or are repaired

    // The number of nodes that had each write when the ring promised to keep it. With Ack::async, a failover may lose
    // any write that no follower has.
    std::size_t promised_copies() const noexcept {
        const std::size_t needed = std::max<std::size_t>(traits_.write.needed, traits_.has_leader ? 2 : 1);
        return std::min({placement_.copies(), needed, written_copies_});
    }
    // While the ring opens: an earlier program may have had a smaller write quorum.
    void set_written_copies(std::size_t copies) noexcept { written_copies_ = copies; }

    // Makes the TTL clock durable up to `time`, which it must have reached. See ClockCopies for `nodes`. Not for use
    // inside a request.
    Result<void> persist_clock(Deadline time, std::size_t nodes = 1) const {
        auto& source = ttl_state_.clock->source();
        const ClockCopies& copies = ttl_state_.clock_copies;
        const auto is_copied = [&] { return time <= copies.time_on(nodes) && !copies.is_ahead_of(nodes); };
        if (source.is_durable(time) && is_copied()) return {};
        const RequestGate::Pass pass(gate_);
        source.persist(time);
        if (source.is_durable(time) && (is_copied() || copies.writer->copy_to(nodes))) return {};
        return unrecorded_clock_error();
    }
    static std::unexpected<Error> unrecorded_clock_error() {
        return failure(Errc::unavailable, "expire",
                       "too few nodes can record that a TTL has run out: see the ring's health()");
    }

    // ---- The nodes

    // Whether the node belongs to the ring, running or not.
    bool known(NodeId node) const noexcept { return node.number < slots_.size() && placement_.is_member(node); }
    std::vector<NodeId> members(NodeId except = no_node) const {
        std::vector<NodeId> nodes;
        for (NodeId node{0}; node.number < slots_.size(); ++node.number)
            if (known(node) && node != except) nodes.push_back(node);
        return nodes;
    }
    std::vector<NodeId> down_nodes() const {
        std::vector<NodeId> nodes = members();
        std::erase_if(nodes, [this](NodeId node) { return is_running(node); });
        return nodes;
    }
    ReplicaSlot& slot(NodeId node) const noexcept { return *slots_[node.number]; }
    std::size_t slot_count() const noexcept { return slots_.size(); }
    bool is_running(NodeId node) const noexcept { return slot(node).is_running(); }
    bool can_communicate(NodeId a, NodeId b) const {
        return is_running(a) && is_running(b) && network_.connected(a, b);
    }
    bool is_cut_off(NodeId node) const {
        for (NodeId other{0}; network_.any_cut() && other.number < slots_.size(); ++other.number)
            if (other != node && known(other) && !network_.connected(node, other)) return true;
        return false;
    }
    bool is_lagging(NodeId node) const {
        return traits_.has_leader && supervisor() != nullptr && slot(node).isolated()->is_lagging();
    }
    // Whether the node is known to have every write that the ring has promised to keep, apart from those in flight.
    bool is_current(NodeId node, Writes of = Writes::promised) const {
        return slot(node).read_state().has_all(of) && !is_lagging(node) &&
               !(traits_.has_leader && slot(node).liveness() == Liveness::suspect); // leaders skip a suspect
    }

    // Fails if a write to the shard that `acks` nodes have acknowledged may be on none of the present nodes.
    Result<void> check_writes_present(const char* operation, ShardId shard, std::size_t acks,
                                      detail::FunctionRef<bool(NodeId)> is_present,
                                      Writes of = Writes::promised) const {
        for (const NodeId replica : placement_.replicas(shard))
            if (is_present(replica) && !placement_.may_lack(shard, replica) && is_current(replica, of)) return {};
        for (const NodeId node : members())
            if (!is_present(node) && may_have_writes(node, shard) && --acks == 0)
                return failure(Errc::unavailable, operation,
                               name_of(node) +
                                   " may have writes that the available replicas lack: see the ring's health()");
        return {};
    }
    // Fallback nodes can acknowledge a write by themselves, and then not even all replicas together know of it.
    [[KVILT_COLD]] Result<void> check_none_only_in_hints(ShardId shard) const {
        const auto holds = [&](NodeId node) { return placement_.holds(shard, node); };
        if (!traits_.write.uses_fallback_nodes) return {};
        // A single node can acknowledge a weak write, and cannot deliver its hint while it is unreachable.
        const auto hides_nothing = [&](NodeId node) {
            return holds(node) || slot(node).read_state().run() == 0 || (is_running(node) && !is_cut_off(node));
        };
        if (upkeep_.has_weak_writes.load())
            KVILT_TRY(check_writes_present("read", shard, 1, hides_nothing, Writes::acknowledged));
        return check_writes_present("read", shard, promised_copies(), holds);
    }

    std::size_t stale_replicas(ShardId shard) const {
        std::size_t count = 0;
        for (const NodeId replica : placement_.replicas(shard)) count += !is_current(replica);
        return count;
    }

    // A value survives its erase if the preceding read misses it, as a sloppy quorum of stale replicas can. This calls
    // read_hints() for the nodes that have any, and fails if only absent nodes may have a write. Hints come first,
    // because one that is gone by then has reached its replica. Returns how many replicas must answer the read at
    // least: if a fallback node is absent, any one of them may have the only other copy, even one with a bad disk.
    Result<std::size_t> prepare_removal(ShardId shard, ConsistencyLevel level,
                                        detail::FunctionRef<bool(NodeId)> read_hints) const {
        if (!traits_.write.uses_fallback_nodes || level == ConsistencyLevel::one || promised_copies() < 2 ||
            placement_.nodes() == placement_.copies() || stale_replicas(shard) < traits_.read.needed)
            return std::size_t{0};
        std::vector<NodeId> absent = members();
        std::erase_if(absent, [&](NodeId node) {
            if (!is_running(node)) return false;
            if (placement_.is_replica(shard, node) || slot(node).read_state().counters().hints == 0) return true;
            const auto short_timeout = scoped_timeout();
            return !slot(node).is_congested() && read_hints(node);
        });
        const auto is_up = [&](NodeId node) { return !among(absent, node); };
        KVILT_TRY(check_writes_present("erase", shard, promised_copies(), is_up));
        const auto is_fallback = [&](NodeId node) {
            return !placement_.is_replica(shard, node) && may_have_writes(node, shard);
        };
        std::size_t witnesses = 0;
        if (std::ranges::any_of(absent, is_fallback))
            for (const NodeId node : placement_.replicas(shard))
                witnesses += known(node) && is_up(node) && !is_cut_off(node) && !placement_.may_lack(shard, node);
        return witnesses;
    }

    [[KVILT_COLD]] std::unexpected<Error> note_failed_write(ShardId shard, const Error& why) const {
        for (const NodeId node : placement_.replicas(shard))
            if (why == Errc::outcome_unknown) slot(node).report()->on_partial_write();
        return std::unexpected(why);
    }

    // These three take their own gate pass. find_slot() returns null for a node that does not belong to the ring.
    ReplicaSlot* find_slot(NodeId node) const {
        const RequestGate::Pass pass(gate_);
        return known(node) ? &slot(node) : nullptr;
    }
    Result<void> check_known(NodeId node) const {
        if (find_slot(node) != nullptr) return {};
        return failure(Errc::invalid_argument, "name node", "there is no " + name_of(node) + ": nodes() lists them");
    }
    std::vector<ReplicaSlot*> all_slots() const {
        const RequestGate::Pass pass(gate_);
        std::vector<ReplicaSlot*> slots; // they never move
        for (const auto& slot : slots_) slots.push_back(slot.get());
        return slots;
    }

    // Calls act() for each running node, and returns the first error. The gate must be open.
    Result<void> each(detail::FunctionRef<Result<void>(NodeId, Replica&)> act) const {
        Result<void> first;
        const std::vector<ReplicaSlot*> slots = all_slots();
        for (NodeId node{0}; node.number < slots.size(); ++node.number)
            if (const auto replica = slots[node.number]->enter()) {
                Result<void> result = act(node, *replica);
                if (!result && result.error() == Errc::corruption)
                    slots[node.number]->report()->on_error(result.error());
                if (first) first = std::move(result);
            }
        return first;
    }

    // The sum over the running nodes that would not make the caller wait.
    Stats stats() const {
        std::optional<Stats> sum;
        const auto short_timeout = scoped_timeout();
        for (const ReplicaSlot* const slot : all_slots())
            if (const auto replica = slot->enter(); replica && !slot->is_congested())
                sum ? void(sum->add(replica->storage().stats())) : void(sum = replica->storage().stats());
        return sum.value_or(Stats());
    }

    // Creates slots for all numbers below `count`. Call before the first request, or while the gate is closed.
    void grow(std::size_t count) {
        std::unique_lock<std::mutex> paused;
        if (supervisor() != nullptr) paused = supervisor()->pause();
        if (count > network_.size()) network_.grow(count);
        while (slots_.size() < count) {
            slots_.push_back(std::unique_ptr<ReplicaSlot>(make_slot_(clock(), upkeep_.restarts)));
            const NodeId node{static_cast<std::uint32_t>(slots_.size() - 1)};
            network_.attach(node, *slots_.back());
            if (supervisor() != nullptr) isolate_slot(node);
        }
    }

    Liveness liveness(NodeId node) const override {
        return node.number < slots_.size() ? slots_[node.number]->liveness() : Liveness::alive;
    }
    bool is_slow(NodeId node) const override {
        const IsolatedNode* const isolated = node.number < slots_.size() ? slots_[node.number]->isolated() : nullptr;
        return isolated != nullptr && isolated->is_slow();
    }
    bool may_be_full(NodeId node) const override {
        if (node.number >= slots_.size()) return false;
        const auto replica = slots_[node.number]->enter();
        return replica && replica->storage().device_full();
    }
    bool has_missed(NodeId node, NodeId peer) const override {
        return traits_.write.needed == 1 &&
               std::ranges::count(slot(node).read_state().missed_peers(), peer.number) != 0;
    }
    void note_storage_failure(NodeId node) const override {
        if (node.number < slots_.size()) (void)slots_[node.number]->is_failing();
    }

    // ---- Isolation of slow disks

    // Gives every node a queue, and starts the supervisor. Call this before any node starts.
    Result<void> isolate(std::shared_ptr<NodeDisks> disks) {
        disks_ = std::move(disks);
        supervisor_ = std::make_unique<Supervisor>(*disks_, network_, traits_.slow_disks);
        network_.set_concurrent();
        gate_.set_observer(*this);
        const auto paused = supervisor_->pause();
        for (NodeId node{0}; node.number < slots_.size(); ++node.number) isolate_slot(node);
        return supervisor_->start(*environment_.executor);
    }

    // These are null unless the ring isolates its disks.
    Supervisor* supervisor() const noexcept { return supervisor_.get(); }
    NodeDisks* disks() const noexcept { return disks_.get(); }
    LagObserver* lag_observer() noexcept { return supervisor() != nullptr ? this : nullptr; }

    Supervisor::ScopedTimeout scoped_timeout() const { return Supervisor::ScopedTimeout(supervisor()); }

    // Work that makes clients wait while it calls every node must pass this check first.
    Result<void> check_none_congested(NodeId except = no_node) const {
        for (const NodeId node : members(except))
            if (slot(node).is_congested())
                return failure(
                    Errc::unavailable, "wait for all nodes",
                    name_of(node) +
                        " has a slow or hung disk: wait until it recovers, or replace() or remove() it first");
        return {};
    }

    // Waits until the nodes that are not suspect have executed the requests that have been queued so far.
    void drain() const {
        if (supervisor() != nullptr)
            for (ReplicaSlot* const slot : all_slots()) slot->isolated()->drain();
    }

protected:
    ~RingCore() = default;

private:
    bool may_have_writes(NodeId node, ShardId shard) const {
        const ReplicaState state = slot(node).read_state();
        return placement_.holds(shard, node) ||
               (traits_.write.uses_fallback_nodes && (state.run() == 0 || state.counters().hints != 0));
    }

    void isolate_slot(NodeId node) {
        ReplicaSlot& of = slot(node);
        supervisor_->add(
            of.isolate(traits_.slow_disks.queue_bytes_max), [&of] { return of.is_failing(); },
            [&of] { return of.is_reclaiming(); });
    }

    void note_lagging(NodeId follower) override { slot(follower).isolated()->note_lagging(); }

    // The first drain shortens the second, for which clients wait.
    void before_closing() override {
        while_gate_is_closed_.emplace(supervisor());
        for (const auto& slot : slots_) slot->isolated()->drain();
    }
    void after_closing() noexcept override {
        for (const auto& slot : slots_) {
            slot->isolated()->drain();
            slot->isolated()->discard();
        }
    }
    void after_opening() noexcept override { while_gate_is_closed_.reset(); }

    RingTraits traits_;
    Environment environment_;
    PlacementBase& placement_;
    MakeSlot make_slot_;
    NodeId front_;
    std::size_t written_copies_ = traits_.copies;
    detail::InProcessNetwork network_;
    std::vector<std::unique_ptr<ReplicaSlot>> slots_{};
    mutable RequestGate gate_{traits_.has_threads && (!traits_.has_leader || traits_.members_can_change)};
    RingMutex members_mutex_{traits_.has_threads}, operator_mutex_{traits_.has_threads};
    mutable RingMonitor monitor_{};
    mutable RingUpkeep upkeep_{};
    mutable TtlState ttl_state_{};
    std::shared_ptr<NodeDisks> disks_{};
    std::unique_ptr<Supervisor> supervisor_{}; // uses the slots, the network and the disks
    std::optional<Supervisor::ScopedTimeout> while_gate_is_closed_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
