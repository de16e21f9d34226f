// Definitions for topology.hpp.
#pragma once

#include <kvilt/partition/topology.hpp>

namespace kvilt::inline KVILT_ABI::partition {

KVILT_DECL Topology::Topology(const NodeList& given, std::size_t count_if_none, std::size_t replication_factor)
    : nodes_(given.empty() ? NodeList(count_if_none) : given), copies_(replication_factor) {
    for (const NodeSpec& node : nodes_) {
        site_.push_back(first_at(node.site, nullptr));
        rack_.push_back(first_at(node.site, &node.rack));
        several_racks_ = several_racks_ || rack_.back() != 0;
    }
}

KVILT_DECL void Topology::spread_over_racks(std::vector<NodeId>& order) const {
    if (!several_racks_) return;
    const auto begin = order.begin();
    const auto replicas = static_cast<std::ptrdiff_t>(std::min(copies_, order.size()));
    for (std::ptrdiff_t replica = 1; replica < replicas; ++replica) {
        auto best = begin + replica;
        Occupancy least = occupancy(order, replica, *best);
        for (auto at = best + 1; at != order.end() && least.site_taken; ++at)
            if (const Occupancy here = occupancy(order, replica, *at); here < least) {
                least = here;
                best = at;
            }
        std::rotate(begin + replica, best, best + 1);
    }
}

KVILT_DECL Topology::Occupancy Topology::occupancy(const std::vector<NodeId>& order, std::ptrdiff_t replicas,
                                                   NodeId node) const {
    Occupancy occupancy;
    for (auto replica = order.begin(); replica != order.begin() + replicas; ++replica) {
        occupancy.on_site += site_[replica->number] == site_[node.number];
        occupancy.in_rack += rack_[replica->number] == rack_[node.number];
    }
    occupancy.site_taken = occupancy.on_site != 0;
    occupancy.rack_taken = occupancy.in_rack != 0;
    return occupancy;
}

KVILT_DECL void detail::DistinctNodes::add_rest(NodeId first) {
    for (std::uint32_t n = 0; n < nodes_ && !all(); ++n) add({(first.number + n) % static_cast<std::uint32_t>(nodes_)});
}

} // namespace kvilt::inline KVILT_ABI::partition
