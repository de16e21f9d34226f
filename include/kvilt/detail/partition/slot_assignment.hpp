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
inline std::vector<std::size_t> apportion(const std::vector<double>& capacities, std::size_t total) {
    using Claim = std::pair<double, std::size_t>; // priority and node
    const auto claim = [&](std::size_t share, std::size_t node) {
        return Claim(static_cast<double>(2 * share - 1) / capacities[node], node);
    };
    double sum = 0;
    for (const double capacity : capacities) sum += capacity;
    std::vector<std::size_t> shares; // starts with an estimate
    std::size_t dealt = 0;
    for (const double capacity : capacities) {
        shares.push_back(static_cast<std::size_t>(__builtin_llround(static_cast<double>(total) * capacity / sum)));
        dealt += shares.back();
    }
    for (;;) {
        Claim next = claim(shares[0] + 1, 0);
        Claim last(-1, 0);
        for (std::size_t node = 0; node < shares.size(); ++node) {
            next = std::min(next, claim(shares[node] + 1, node));
            if (shares[node] > 0) last = std::max(last, claim(shares[node], node));
        }
        if (dealt == total && last < next) return shares;
        if (dealt <= total) ++shares[next.second];
        if (dealt >= total) --shares[last.second];
        dealt = dealt < total ? dealt + 1 : dealt > total ? dealt - 1 : total;
    }
}

inline std::vector<double> capacities_of(const NodeList& nodes) {
    std::vector<double> capacities;
    for (const NodeSpec& node : nodes) capacities.push_back(node.capacity);
    return capacities;
}

// The same shares, but the nodes take turns: 0, 1, 2, 0, 1, 2 with equal capacities.
inline std::vector<NodeId> assign_in_turn(const NodeList& nodes, std::size_t total) {
    using Claim = std::pair<double, std::uint32_t>;
    const std::vector<double> capacities = capacities_of(nodes);
    std::priority_queue<Claim, std::vector<Claim>, std::greater<>> claims;
    for (std::uint32_t node = 0; node < capacities.size(); ++node) claims.emplace(1 / capacities[node], node);
    std::vector<std::size_t> shares(capacities.size());
    std::vector<NodeId> owners;
    while (owners.size() < total) {
        const std::uint32_t node = claims.top().second;
        claims.pop();
        owners.push_back({node});
        claims.emplace(static_cast<double>(2 * ++shares[node] + 1) / capacities[node], node);
    }
    return owners;
}

// The same shares, but each node gets consecutive shards, in the order of the node numbers.
inline std::vector<NodeId> assign_runs(const NodeList& nodes, std::size_t total) {
    std::vector<NodeId> owners;
    std::uint32_t node = 0;
    for (const std::size_t share : apportion(capacities_of(nodes), total)) {
        owners.insert(owners.end(), share, NodeId{node});
        ++node;
    }
    return owners;
}

// Consecutive shards whose boundaries are those of the exact shares, rounded.
inline std::vector<NodeId> assign_by_borders(const NodeList& nodes, std::size_t total) {
    double sum = 0;
    for (const NodeSpec& node : nodes) sum += node.capacity;
    std::vector<NodeId> owners;
    std::uint32_t number = 0;
    double before = 0;
    for (const NodeSpec& node : nodes) {
        before += node.capacity;
        const auto end = static_cast<std::size_t>(__builtin_llround(static_cast<double>(total) * before / sum));
        owners.resize(std::max(end, owners.size()), NodeId{number});
        ++number;
    }
    owners.resize(total, NodeId{number - 1});
    return owners;
}

} // namespace kvilt::partition::detail
