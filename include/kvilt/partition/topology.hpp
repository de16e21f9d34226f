// Rack- and site-aware replica selection, shared by all partition policies.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/partition/node_list.hpp>

#include <algorithm>
#include <array>
#include <compare>
#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::partition {

/// The nodes of a partition map, with their sites and racks. Every built-in policy has one, and a custom policy can use
/// one to implement `nodes()`, `preference_list()` and `layout()`. Immutable, and therefore thread-safe.
class Topology {
public:
    /// Copies the `given` nodes or, if that list is empty, creates `count_if_none` default nodes, which must be at
    /// least `replication_factor`.
    KVILT_DECL Topology(const NodeList& given, std::size_t count_if_none, std::size_t replication_factor);

    /// Returns the nodes.
    const NodeList& nodes() const noexcept { return nodes_; }
    /// Returns the number of nodes.
    std::size_t count() const noexcept { return nodes_.size(); }
    /// Returns the number of nodes and their capacities, racks and sites as text, such as `nodes/3`.
    std::string layout() const { return detail::text_of(nodes_); }

    /// Reorders `order`, which lists every node once, so that the replicas at its front span sites and racks.
    ///
    /// The first node stays in place. Each further replica is the earliest node at a site that has no replica yet. If
    /// there is no such site, a rack without a replica is chosen, and as a last resort the location with the fewest
    /// replicas. The remaining nodes keep their relative order.
    KVILT_DECL void spread_over_racks(std::vector<NodeId>& order) const;

    /// Fills `order` with `owner` and then the following node numbers, wrapping around, and calls spread_over_racks().
    void owner_and_successors(NodeId owner, std::vector<NodeId>& order) const {
        order.clear();
        const auto count = static_cast<std::uint32_t>(nodes_.size());
        for (std::uint32_t n = 0; n < count; ++n) order.push_back({(owner.number + n) % count});
        spread_over_racks(order);
    }

private:
    // Returns the lowest-numbered node at `site` that is also in `rack`, or in any rack if `rack` is null.
    std::uint32_t first_at(const std::string& site, const std::string* rack) const noexcept {
        std::uint32_t number = 0;
        for (const NodeSpec& node : nodes_) {
            if (node.site == site && (rack == nullptr || node.rack == *rack)) break;
            ++number;
        }
        return number;
    }

    struct Occupancy {
        bool site_taken = false;
        bool rack_taken = false;
        std::size_t on_site = 0;
        std::size_t in_rack = 0;
        friend auto operator<=>(const Occupancy&, const Occupancy&) = default;
    };
    KVILT_DECL Occupancy occupancy(const std::vector<NodeId>& order, std::ptrdiff_t replicas, NodeId node) const;

    NodeList nodes_;
    std::size_t copies_;
    std::vector<std::uint32_t> site_{}; // for each node, the first node on the same site
    std::vector<std::uint32_t> rack_{};
    bool several_racks_ = false;
};

namespace detail {

// Builds a list of nodes without duplicates, in the order in which they are first added.
class DistinctNodes {
public:
    DistinctNodes(std::size_t nodes, std::vector<NodeId>& order) : nodes_(nodes), order_(&order) { order.clear(); }

    bool all() const noexcept { return order_->size() == nodes_; }

    void add(NodeId node) {
        std::uint64_t& word = seen_[node.number / 64];
        const std::uint64_t bit = std::uint64_t{1} << (node.number % 64);
        if ((word & bit) == 0) order_->push_back(node);
        word |= bit;
    }

    // Adds all remaining nodes by number, starting at `first` and wrapping around.
    KVILT_DECL void add_rest(NodeId first = {});

private:
    std::size_t nodes_;
    std::vector<NodeId>* order_;
    std::array<std::uint64_t, (nodes_max + 63) / 64> seen_{};
};

} // namespace detail

} // namespace kvilt::inline KVILT_ABI::partition

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/partition/topology.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
