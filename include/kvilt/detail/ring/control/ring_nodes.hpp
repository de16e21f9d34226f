// The nodes of a ring in one process: a slot for each, the placement of their shards, and the network between them.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/env/in_process_network.hpp>
#include <kvilt/detail/ring/control/node_slot.hpp>
#include <kvilt/detail/ring/control/request_gate.hpp>
#include <kvilt/detail/ring/control/ring_monitor.hpp>
#include <kvilt/detail/ring/isolation/supervisor.hpp>
#include <kvilt/detail/ring/member/replica_prefetch.hpp>

#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Whether shards can be split while the ring is in use.
template <class Ring>
inline constexpr bool shards_can_split = Ring::Coordinator::shards_can_split;
template <class Ring>
inline constexpr bool members_can_change = Ring::Coordinator::members_can_change;

// Whether the ring can be reopened with another replication factor.
template <class Ring>
inline constexpr bool replication_factor_can_change =
    !Ring::has_leader && members_can_change<Ring> && Ring::P::on_disk && Ring::Placement::replication_factor_can_change;

// Thread-safe under threads::Many. If nodes can join, other threads must hold a gate pass while they use the placement
// or look up a slot.
template <class Ring>
class RingNodes final : public FailureDetector, LagObserver, GateObserver {
public:
    using Placement = typename Ring::Placement;
    using Node = Member<Ring>;
    using Gate = RequestGate<typename Ring::Threads, !Ring::has_leader || members_can_change<Ring>>;

    RingNodes(const typename Ring::Partition::Options& partition, const Clock& clock)
        : placement_(typename Ring::Partition::Map(partition, Ring::Replication::replication_factor),
                     Ring::Replication::replication_factor),
          front_{static_cast<std::uint32_t>(placement_.nodes())}, clock_(clock), network_(placement_.nodes() + 1) {
        grow(placement_.nodes());
    }

    // The store's own coordinator takes the number after the initial nodes. It is never given to a node, because it
    // appears in stamps.
    NodeId front() const noexcept { return front_; }
    Placement& placement() noexcept { return placement_; }
    const Placement& placement() const noexcept { return placement_; }
    detail::InProcessNetwork& network() noexcept { return network_; }
    Gate& gate() const noexcept { return gate_; }
    ElectionLocks<typename Ring::Threads>& election_locks() noexcept { return election_locks_; }

    // Whether the node belongs to the ring, running or not.
    bool known(NodeId node) const noexcept { return node.number < slots_.size() && placement_.is_member(node); }
    NodeSlot<Ring>& slot(NodeId node) const noexcept { return static_cast<NodeSlot<Ring>&>(*slots_[node.number]); }
    // Null for a node that does not belong to the ring. Takes its own gate pass.
    NodeSlot<Ring>* find_slot(NodeId node) const {
        const typename Gate::Pass pass(gate());
        return known(node) ? &slot(node) : nullptr;
    }
    std::size_t slot_count() const noexcept { return slots_.size(); }

    Liveness liveness(NodeId node) const override {
        return node.number < slots_.size() ? slots_[node.number]->liveness() : Liveness::alive;
    }
    void note_storage_failure(NodeId node) const override {
        if (node.number < slots_.size()) (void)slots_[node.number]->is_failing();
    }

    // ---- isolation of slow disks

    // Gives every node a queue, and starts the supervisor. Call this before any node starts.
    Result<void> isolate(std::shared_ptr<NodeDisks> disks, Executor& executor,
                         const replication::SlowDiskOptions& options)
        requires isolates_disks<Ring>
    {
        isolation_ = std::make_unique<Isolation>(std::move(disks), network_, options);
        network_.set_concurrent();
        gate_.set_observer(*this);
        const auto paused = supervisor()->pause();
        for (std::uint32_t number = 0; number < slots_.size(); ++number) isolate_slot(NodeId{number});
        return supervisor()->start(executor);
    }

    // These are null unless the ring isolates its disks.
    Supervisor* supervisor() const noexcept {
        if constexpr (isolates_disks<Ring>) return isolation_ != nullptr ? &isolation_->supervisor : nullptr;
        return nullptr;
    }
    Supervisor::ScopedTimeout scoped_timeout() const { return Supervisor::ScopedTimeout(supervisor()); }
    LagObserver* lag_observer() noexcept { return supervisor() != nullptr ? this : nullptr; }

    NodeDisks& disks() const noexcept { return *isolation_->disks; }
    const replication::SlowDiskOptions& slow_disk_options() const noexcept { return isolation_->options; }

    bool is_congested(NodeId node) const {
        if (supervisor() == nullptr) return false;
        const NodeSlot<Ring>* const found = find_slot(node);
        return found != nullptr && found->is_congested();
    }

    // Work that makes clients wait while it calls every node must pass this check first. The caller must hold
    // operator_mutex() or members_mutex.
    Result<void> check_none_congested(NodeId except = no_node) const {
        for (std::uint32_t number = 0; number < placement().nodes(); ++number)
            if (NodeId{number} != except && slot(NodeId{number}).is_congested())
                return failure(
                    Errc::unavailable, "wait for all nodes",
                    "node " + std::to_string(number) +
                        " has a slow or hung disk: wait until it recovers, or replace() or remove() it first");
        return {};
    }

    // A node whose disk has been quarantined counts as down.
    Result<void> check_all_running(const char* operation) const {
        const typename Gate::Pass pass(gate_);
        for (std::uint32_t number = 0; number < slots_.size(); ++number) {
            const SlotBase& each = *slots_[number];
            if (known(NodeId{number}) &&
                (!each.is_running() || (each.isolated() != nullptr && each.isolated()->is_quarantined())))
                return failure(Errc::unavailable, operation,
                               "node " + std::to_string(number) + " is down and was skipped: start or replace it");
        }
        return {};
    }

    RingMonitor<typename Ring::Threads>& monitor() const noexcept { return monitor_; }

    // Runs the operation behind a client's call. The caller must hold a gate pass.
    template <class Op>
    [[KVILT_ALWAYS_INLINE]] const Result<void>& run(Op& operation, [[maybe_unused]] ClientRequest::Kind kind) const {
        if constexpr (isolates_disks<Ring>)
            if (isolation_ != nullptr) {
                ClientRequest request(operation, kind, isolation_->timers);
                operation.start();
                if (!operation.done()) request.wait();
                return operation.result();
            }
        return operation.run();
    }

    // Waits until the nodes that are not suspect have executed the requests that have been queued so far.
    void drain() const {
        if constexpr (isolates_disks<Ring>)
            if (isolation_ != nullptr)
                for (SlotBase* const slot : all_slots()) slot->isolated()->drain();
    }

    // Prefetches the key in the replicas that a request will probably ask.
    template <std::size_t replicas>
    void prefetch(ShardId shard, Bytes key, engine::LookupPurpose purpose) const {
        if constexpr (SteppedLookupIndex<typename Ring::P::Index> && replicas > 1) {
            const StoredKey stored = StoredKey::data(placement_.stored_number(shard), key);
            prefetch_replicas<Ring, replicas>(*this, placement_.replicas(shard).first(replicas), stored, purpose);
        }
    }

    // Calls act() for each running node, and returns the first error.
    Result<void> each(detail::FunctionRef<Result<void>(NodeId, Node&)> act) const {
        Result<void> first;
        const auto visit = [&](std::uint32_t number, SlotBase& slot) {
            static_cast<NodeSlot<Ring>&>(slot).with([&](Node& member) {
                Result<void> result = act(NodeId{number}, member);
                if (!result && result.error() == Errc::corruption) slot.note_error(result.error());
                if (!result && first) first = std::move(result);
            });
        };
        if constexpr (members_can_change<Ring> && Ring::Threads::many) {
            const std::vector<SlotBase*> slots = all_slots();
            for (std::uint32_t number = 0; number < slots.size(); ++number) visit(number, *slots[number]);
        } else {
            for (std::uint32_t number = 0; number < slots_.size(); ++number) visit(number, *slots_[number]);
        }
        return first;
    }

    // Creates slots for all numbers below `count`. Call before the first request, or while the gate is closed.
    void grow(std::size_t count) {
        std::unique_lock<std::mutex> paused;
        if (supervisor() != nullptr) paused = supervisor()->pause();
        if (count > network_.size()) network_.grow(count);
        while (slots_.size() < count) {
            slots_.push_back(std::unique_ptr<SlotBase>(new NodeSlot<Ring>(clock_)));
            const NodeId node{static_cast<std::uint32_t>(slots_.size() - 1)};
            network_.attach(node, *slots_.back());
            if (supervisor() != nullptr) isolate_slot(node);
        }
    }

private:
    using SlotBase = typename NodeSlot<Ring>::Base; // so that all rings share the type of `slots_`

    struct Isolation {
        Isolation(std::shared_ptr<NodeDisks> of_nodes, const detail::InProcessNetwork& network,
                  const replication::SlowDiskOptions& chosen)
            : options(chosen), disks(std::move(of_nodes)), timers(to_us(options.request_timeout)),
              supervisor(*disks, network, options) {}

        replication::SlowDiskOptions options;
        std::shared_ptr<NodeDisks> disks;
        RequestTimers timers;
        Supervisor supervisor;
        std::optional<Supervisor::ScopedTimeout> while_gate_is_closed{};
    };

    // The slots themselves never move.
    std::vector<SlotBase*> all_slots() const {
        const typename Gate::Pass pass(gate_);
        std::vector<SlotBase*> slots;
        for (const auto& slot : slots_) slots.push_back(slot.get());
        return slots;
    }

    void isolate_slot([[maybe_unused]] NodeId node) {
        if constexpr (isolates_disks<Ring>)
            supervisor()->add(slot(node).isolate(isolation_->options.queue_bytes_max),
                              [&of = slot(node)] { return of.is_failing(); });
    }

    void note_lagging([[maybe_unused]] NodeId follower) override {
        if constexpr (isolates_disks<Ring>) slots_[follower.number]->isolated()->set_lagging(true);
    }

    // The first drain shortens the second, for which clients wait.
    void before_closing() override {
        if constexpr (isolates_disks<Ring>) {
            isolation_->while_gate_is_closed.emplace(supervisor());
            for (const auto& slot : slots_) slot->isolated()->drain();
        }
    }
    void after_closing() noexcept override {
        if constexpr (isolates_disks<Ring>)
            for (const auto& slot : slots_) {
                slot->isolated()->drain();
                slot->isolated()->discard();
            }
    }
    void after_opening() noexcept override {
        if constexpr (isolates_disks<Ring>) isolation_->while_gate_is_closed.reset();
    }

    struct NoIsolation {};

    Placement placement_;
    NodeId front_;
    const Clock& clock_;
    detail::InProcessNetwork network_;
    std::vector<std::unique_ptr<SlotBase>> slots_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable Gate gate_{};
    ElectionLocks<typename Ring::Threads> election_locks_{};
    // Declared last, because the supervisor uses the slots and the network.
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<isolates_disks<Ring>, std::unique_ptr<Isolation>, NoIsolation>
        isolation_{};
    mutable RingMonitor<typename Ring::Threads> monitor_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
