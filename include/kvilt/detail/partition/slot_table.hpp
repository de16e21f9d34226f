// Maps fixed slots to nodes that may join and leave.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/slot_assignment.hpp>

#include <cassert>
#include <vector>

namespace kvilt::partition {

// Each node owns its share of the slots by capacity, to within one slot. A join moves slots only to the new node, a
// leave only from the leaving node; which slots move depends only on the history of the table. Slots of the same node
// are kept apart: with equal capacities, and as long as no node leaves, no two neighbouring slots have the same owner.
// A join takes a few times the number of slots.
class SlotTable {
public:
    explicit SlotTable(std::size_t slots) : owners_(slots, no_node) {}

    std::size_t slots() const noexcept { return owners_.size(); }
    NodeId owner(std::size_t slot) const noexcept { return owners_[slot]; }
    std::size_t share(NodeId node) const noexcept { return shares_[node.number]; }
    PlacementVersion version() const noexcept { return version_; } // number of joins and leaves

    // The new node gets the next number.
    KVILT_DECL void join(double capacity);

    // The number of the node is not used again. At least one other node must remain.
    KVILT_DECL void leave(NodeId node);

private:
    // How far to look for slots of the same owner. The replicas of a shard are in neighbouring slots.
    static constexpr std::size_t apart_max = 8;

    KVILT_DECL std::vector<std::size_t> shares_of_present() const;

    // Takes slots at even distances, to spread those of the new node. Near each position it prefers a slot whose owner
    // has another one nearby, which spreads the slots of the old nodes.
    KVILT_DECL void take_slots(NodeId node, const std::vector<std::size_t>& next);

    // Finds a slot near `centre`, but rather far away than beside another slot of `node`.
    KVILT_DECL std::size_t find(NodeId node, std::size_t centre, std::size_t step, const std::vector<std::size_t>& left,
                                const std::vector<std::size_t>& all) const;

    KVILT_DECL std::size_t best_within(NodeId node, std::size_t centre, std::size_t reach, std::size_t apart,
                                       const std::vector<std::size_t>& left, const std::vector<std::size_t>& all) const;

    // Distance to the nearest other slot of `node`, or most + 1 if it is greater than `most`.
    KVILT_DECL std::size_t distance(std::size_t slot, NodeId node, std::size_t most) const noexcept;

    // Gives each remaining node its new share, in slots that are far from its others.
    KVILT_DECL void release_slots(NodeId node, const std::vector<std::size_t>& next);

    std::vector<NodeId> owners_;
    std::vector<double> capacities_{}; // 0: the node has left
    std::vector<std::size_t> shares_{};
    PlacementVersion version_ = 0;
};

} // namespace kvilt::partition

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/slot_table.ipp>
#endif
