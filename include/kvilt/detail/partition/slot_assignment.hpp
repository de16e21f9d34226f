// Assigns shards to nodes in proportion to their capacities. Rounding uses a compiler builtin, because including
// <cmath> would slow down every user's build.
#pragma once

#include <kvilt/core/node_id.hpp>

#include <algorithm>
#include <functional>
#include <queue>
#include <utility>
#include <vector>

namespace kvilt::partition::detail {

// Returns how many of `total` shards each node gets, using the Sainte-Lague method. A node's nth share has the priority
// (2n - 1) / capacity. The lowest priorities win, and ties go to the lower node number. Priorities do not depend on
// other nodes, so adding a node only takes shards from the others, and removing one only gives shards to them. The code
// avoids adding to a product, because a fused multiply-add would round differently.
KVILT_DECL std::vector<std::size_t> apportion(const std::vector<double>& capacities, std::size_t total);

KVILT_DECL std::vector<double> capacities_of(const NodeList& nodes);

// Deals out the shares from apportion() in turn: 0, 1, 2, 0, 1, 2 for equal capacities.
KVILT_DECL std::vector<NodeId> assign_in_turn(const NodeList& nodes, std::size_t total);

// Gives each node its share from apportion() as consecutive shards, in node order.
KVILT_DECL std::vector<NodeId> assign_runs(const NodeList& nodes, std::size_t total);

// Gives each node consecutive shards, rounding the boundaries between the exact shares.
KVILT_DECL std::vector<NodeId> assign_by_borders(const NodeList& nodes, std::size_t total);

} // namespace kvilt::partition::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/slot_assignment.ipp>
#endif
