// The nodes of a ring in one process: a slot for each, the placement of their shards, and the network between them.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/env/in_process_network.hpp>
#include <kvilt/detail/ring/node_slot.hpp>
#include <kvilt/detail/ring/replica_prefetch.hpp>
#include <kvilt/detail/ring/request_gate.hpp>

#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// Whether shards can be split while the ring is in use.
template <class Ring>
inline constexpr bool shards_can_split = Ring::Coordinator::shards_can_split;
template <class Ring>
inline constexpr bool members_can_change = Ring::Coordinator::members_can_change;

// Whether a ring may be opened with another number of replicas than before.
template <class Ring>
inline constexpr bool copies_can_change =
    !Ring::has_leader && members_can_change<Ring> && Ring::P::on_disk && Ring::Placement::copies_can_change;

// Thread-safe under threads::Many. Where nodes can join, other threads must have a pass of the gate while they use the
// placement, and when they look for a slot.
template <class Ring>
class RingNodes final : public FailureDetector {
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

    // The store's own coordinator has the number after those of the first nodes. No node ever gets it, because stamps
    // contain it.
    NodeId front() const noexcept { return front_; }
    Placement& placement() noexcept { return placement_; }
    const Placement& placement() const noexcept { return placement_; }
    kvilt::detail::InProcessNetwork& network() noexcept { return network_; }
    Gate& gate() const noexcept { return gate_; }
    ElectionLocks<typename Ring::Threads>& election_locks() noexcept { return election_locks_; }

    // Whether the node belongs to the ring, running or not.
    bool known(NodeId node) const noexcept { return node.number < slots_.size() && placement_.is_member(node); }
    NodeSlot<Ring>& slot(NodeId node) const noexcept { return static_cast<NodeSlot<Ring>&>(*slots_[node.number]); }
    std::size_t slot_count() const noexcept { return slots_.size(); }

    bool suspects(NodeId node) const override {
        return node.number < slots_.size() && !slots_[node.number]->is_running();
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
    Result<void> each(kvilt::detail::FunctionRef<Result<void>(NodeId, Node&)> act) const {
        Result<void> first;
        const auto visit = [&](std::uint32_t number, SlotBase& slot) {
            static_cast<NodeSlot<Ring>&>(slot).with([&](Node& member) {
                if (auto result = act(NodeId{number}, member); !result && first) first = std::move(result);
            });
        };
        if constexpr (members_can_change<Ring> && Ring::Threads::many) {
            std::vector<SlotBase*> slots; // which stay where they are
            {
                const typename Gate::Pass pass(gate_);
                for (const auto& slot : slots_) slots.push_back(slot.get());
            }
            for (std::uint32_t number = 0; number < slots.size(); ++number) visit(number, *slots[number]);
        } else {
            for (std::uint32_t number = 0; number < slots_.size(); ++number) visit(number, *slots_[number]);
        }
        return first;
    }

    // Makes slots for all numbers below `count`. Call it before any request, or while the gate is closed.
    void grow(std::size_t count) {
        if (count > network_.size()) network_.grow(count);
        while (slots_.size() < count) {
            slots_.push_back(std::unique_ptr<SlotBase>(new NodeSlot<Ring>(clock_)));
            network_.attach(NodeId{static_cast<std::uint32_t>(slots_.size() - 1)}, *slots_.back());
        }
    }

private:
    using SlotBase = typename NodeSlot<Ring>::Base; // so that all rings share the type of `slots_`

    Placement placement_;
    NodeId front_;
    const Clock& clock_;
    kvilt::detail::InProcessNetwork network_;
    std::vector<std::unique_ptr<SlotBase>> slots_{};
    [[no_unique_address]] mutable Gate gate_{};
    ElectionLocks<typename Ring::Threads> election_locks_{};
};

} // namespace kvilt::cluster
