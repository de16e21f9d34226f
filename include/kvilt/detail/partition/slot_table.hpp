// Maps fixed slots to nodes that may join and leave.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/slot_assignment.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::partition::detail {

// Each node owns slots in proportion to its capacity, to within one slot. A join moves slots only to the new node, and
// a leave only from the departing node. Which slots move depends only on the table's history. Each node's slots are
// spread out: with equal capacities, and as long as no node has left, no two adjacent slots have the same owner. The
// cost of a join is a small multiple of the number of slots.
class SlotTable {
public:
    explicit SlotTable(std::size_t slots) : owners_(slots, no_node) {}

    std::size_t slots() const noexcept { return owners_.size(); }
    NodeId owner(std::size_t slot) const noexcept { return owners_[slot]; }
    std::size_t share(NodeId node) const noexcept { return shares_[node.number]; }

    // The new node gets the next number.
    KVILT_DECL void join(double capacity);

    // Node numbers are never reused. At least one other node must remain.
    KVILT_DECL void leave(NodeId node);

private:
    // How far to search for other slots with the same owner. They should be far apart, because the replicas of a shard
    // are placed on the owners of adjacent slots.
    static constexpr std::size_t apart_max = 8;

    KVILT_DECL std::vector<std::size_t> current_shares() const;

    // Gives the new node evenly spaced slots, so that it is spread out. Around each target position, it prefers to take
    // a slot whose current owner has another slot nearby. That spreads out the existing nodes too.
    KVILT_DECL void take_slots(NodeId node, const std::vector<std::size_t>& next);

    // Finds a slot near `centre`, but accepts a distant one to avoid being adjacent to another slot of `node`.
    KVILT_DECL std::size_t find(NodeId node, std::size_t centre, std::size_t step, const std::vector<std::size_t>& left,
                                const std::vector<std::size_t>& all) const;

    KVILT_DECL std::size_t best_within(NodeId node, std::size_t centre, std::size_t reach, std::size_t apart,
                                       const std::vector<std::size_t>& left, const std::vector<std::size_t>& all) const;

    // Distance to the nearest other slot of `node`, or most + 1 if it is greater than `most`.
    KVILT_DECL std::size_t distance(std::size_t slot, NodeId node, std::size_t most) const noexcept;

    // Hands the node's slots to the remaining nodes, choosing for each slot a node with no other slot nearby.
    KVILT_DECL void release_slots(NodeId node, const std::vector<std::size_t>& next);

    std::vector<NodeId> owners_;
    std::vector<double> capacities_{}; // 0 if the node has left
    std::vector<std::size_t> shares_{};
};

} // namespace kvilt::inline KVILT_ABI::partition::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/slot_table.ipp>
#endif
