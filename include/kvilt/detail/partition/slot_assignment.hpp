// Assigns shards to nodes in proportion to their capacities. Rounds with a builtin of the compiler: <cmath> would make
// every file of a user slower to compile.
#pragma once

#include <kvilt/core/node_id.hpp>

#include <algorithm>
#include <functional>
#include <queue>
#include <utility>
#include <vector>

namespace kvilt::partition::detail {

// Returns how many of `total` shards each node gets, by the Sainte-Lague method: the nth share of a node has the
// priority (2n - 1) / capacity, and the lowest priorities win; among equal ones the lower node number wins. A priority
// does not depend on other nodes. So adding a node only takes shards from others, and removing one only gives shards to
// others. No expression here adds to a product: a compiler could fuse the two steps and round differently.
KVILT_DECL std::vector<std::size_t> apportion(const std::vector<double>& capacities, std::size_t total);

KVILT_DECL std::vector<double> capacities_of(const NodeList& nodes);

// The same shares, but the nodes take turns: 0, 1, 2, 0, 1, 2 with equal capacities.
KVILT_DECL std::vector<NodeId> assign_in_turn(const NodeList& nodes, std::size_t total);

// The same shares, but each node gets consecutive shards, in the order of the node numbers.
KVILT_DECL std::vector<NodeId> assign_runs(const NodeList& nodes, std::size_t total);

// Consecutive shards whose boundaries are those of the exact shares, rounded.
KVILT_DECL std::vector<NodeId> assign_by_borders(const NodeList& nodes, std::size_t total);

} // namespace kvilt::partition::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/slot_assignment.ipp>
#endif
