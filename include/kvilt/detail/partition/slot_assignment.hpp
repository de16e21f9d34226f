// Assigns shards to nodes in proportion to their capacities. Rounding uses a compiler builtin, because including
// <cmath> would slow down every user's build.
#pragma once

#include <kvilt/core/node_id.hpp>

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::partition::detail {

// Returns how many of `total` shards each node gets, using the Sainte-Lague method. A node's claim to its nth shard has
// the priority (2n - 1) / capacity. The lowest values win, and ties go to the lower node number. A node's priorities do
// not depend on other nodes, so adding a node can only shrink the other shares, and removing one can only grow them.
// The code avoids expressions like a * b + c, which round differently if compiled to a fused multiply-add.
KVILT_DECL std::vector<std::size_t> apportion(const std::vector<double>& capacities, std::size_t total);

KVILT_DECL std::vector<double> capacities_of(const NodeList& nodes);

// Assigns each node its share from apportion() in round-robin order: 0, 1, 2, 0, 1, 2 for equal capacities.
KVILT_DECL std::vector<NodeId> assign_in_turn(const NodeList& nodes, std::size_t total);

// Gives each node its share from apportion() as consecutive shards, in node order.
KVILT_DECL std::vector<NodeId> assign_runs(const NodeList& nodes, std::size_t total);

// Gives each node consecutive shards. Each boundary is the exact cumulative share, rounded to the nearest shard.
KVILT_DECL std::vector<NodeId> assign_by_borders(const NodeList& nodes, std::size_t total);

} // namespace kvilt::inline KVILT_ABI::partition::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/slot_assignment.ipp>
#endif
