// The nodes of a ring: their numbers, and what a user specifies for each.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <algorithm>
#include <compare>
#include <concepts>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// The index of a node in the list that the store was opened with, from 0.
struct NodeId {
    std::uint32_t number = 0;
    friend auto operator<=>(const NodeId&, const NodeId&) = default;
};
inline constexpr NodeId no_node{~std::uint32_t{0}};

// A shard: keys that are always placed on the same nodes, and that are repaired together. A range of keys, a hash slot,
// or a part of a hash ring.
using ShardId = std::uint32_t;

// The version of a placement: it grows whenever a shard may get other nodes. Every message between nodes carries it.
using PlacementVersion = std::uint64_t;

// `directory` may be on another disk, and belongs to the node's index in the list; if it is empty the node has a
// numbered directory below that of the store. A node gets keys in proportion to its `capacity`. The replicas of a key
// are placed at different sites, then in different racks, as far as there are enough. Racks of different sites are
// different racks.
struct NodeSpec {
    std::string directory{};
    double capacity = 1;
    std::string rack{};
    std::string site{};
};

inline constexpr std::size_t nodes_max = 4096; // each node is an engine with its own log and index

// Write `.nodes = 5`, or `.nodes = {{.directory = "/disk1/a", .capacity = 2}, {.directory = "/disk2/b"}}`. If the list
// is empty the partition policy chooses the number of nodes.
class NodeList {
public:
    NodeList() = default;
    // A negative or too large count becomes nodes_max + 1, which every partition policy refuses.
    template <std::integral Count>
    NodeList(Count count) : specs_(std::min(static_cast<std::size_t>(count), nodes_max + 1)) {}
    NodeList(std::initializer_list<NodeSpec> specs) : specs_(specs) {}
    explicit NodeList(std::vector<NodeSpec> specs) : specs_(std::move(specs)) {}

    std::size_t size() const noexcept { return specs_.size(); }
    bool empty() const noexcept { return specs_.empty(); }
    const NodeSpec& operator[](NodeId node) const noexcept { return specs_[node.number]; }
    auto begin() const noexcept { return specs_.begin(); }
    auto end() const noexcept { return specs_.end(); }

private:
    std::vector<NodeSpec> specs_;
};

} // namespace kvilt
