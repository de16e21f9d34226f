// Definitions for slot_assignment.hpp.
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/partition/slot_assignment.hpp>

namespace kvilt::inline KVILT_ABI::partition::detail {

KVILT_DECL std::vector<std::size_t> apportion(const std::vector<double>& capacities, std::size_t total) {
    using Claim = std::pair<double, std::size_t>; // priority and node
    const auto claim = [&](std::size_t share, std::size_t node) {
        return Claim(detail::divide(static_cast<double>(2 * share - 1), capacities[node]), node);
    };
    double sum = 0;
    for (const double capacity : capacities) sum += capacity;
    std::vector<std::size_t> shares; // starts with an estimate
    std::size_t dealt = 0;
    for (const double capacity : capacities) {
        shares.push_back(static_cast<std::size_t>(KVILT_MATH(llround)(static_cast<double>(total) * capacity / sum)));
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

KVILT_DECL std::vector<double> capacities_of(const NodeList& nodes) {
    std::vector<double> capacities;
    for (const NodeSpec& node : nodes) capacities.push_back(node.capacity);
    return capacities;
}

KVILT_DECL std::vector<NodeId> assign_in_turn(const NodeList& nodes, std::size_t total) {
    using Claim = std::pair<double, std::uint32_t>;
    const std::vector<double> capacities = capacities_of(nodes);
    detail::LeanVector<Claim> claims; // a min-heap
    for (std::uint32_t node = 0; node < capacities.size(); ++node) claims.push_back({1 / capacities[node], node});
    std::make_heap(claims.begin(), claims.end(), std::greater<>());
    std::vector<std::size_t> shares(capacities.size());
    std::vector<NodeId> owners;
    while (owners.size() < total) {
        std::pop_heap(claims.begin(), claims.end(), std::greater<>());
        const std::uint32_t node = claims.back().second;
        owners.push_back({node});
        claims.back().first = detail::divide(static_cast<double>(2 * ++shares[node] + 1), capacities[node]);
        std::push_heap(claims.begin(), claims.end(), std::greater<>());
    }
    return owners;
}

KVILT_DECL std::vector<NodeId> assign_runs(const NodeList& nodes, std::size_t total) {
    std::vector<NodeId> owners;
    std::uint32_t node = 0;
    for (const std::size_t share : apportion(capacities_of(nodes), total)) {
        owners.insert(owners.end(), share, NodeId{node});
        ++node;
    }
    return owners;
}

KVILT_DECL std::vector<NodeId> assign_by_borders(const NodeList& nodes, std::size_t total) {
    double sum = 0;
    for (const NodeSpec& node : nodes) sum += node.capacity;
    std::vector<NodeId> owners;
    std::uint32_t number = 0;
    double before = 0;
    for (const NodeSpec& node : nodes) {
        before += node.capacity;
        const auto end =
            static_cast<std::size_t>(KVILT_MATH(llround)(detail::divide(static_cast<double>(total) * before, sum)));
        owners.resize(std::max(end, owners.size()), NodeId{number});
        ++number;
    }
    owners.resize(total, NodeId{number - 1});
    return owners;
}

} // namespace kvilt::inline KVILT_ABI::partition::detail
