// Identifiers and specifications for the nodes of a ring.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/path.hpp>

#include <algorithm>
#include <compare>
#include <concepts>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Identifies a node of a ring.
struct NodeId {
    /// The node's zero-based position in the store's node list.
    std::uint32_t number = 0;
    /// Orders nodes by number.
    friend auto operator<=>(const NodeId&, const NodeId&) = default;
};
/// A NodeId that refers to no node.
inline constexpr NodeId no_node{~std::uint32_t{0}};

/// Identifies a shard: a set of keys that are always placed on the same nodes and repaired together.
///
/// Depending on the partition policy, a shard is a key range, a hash slot or an arc of a hash ring.
using ShardId = std::uint32_t;

/// A version number that increases whenever shards may be reassigned. Every message between nodes carries it.
using PlacementVersion = std::uint64_t;

/// The location and relative capacity of one node.
///
/// The replicas of a key are spread over different sites first and then over different racks, as far as possible.
struct NodeSpec {
    /// The node's data directory, which may be on any disk. If empty, a numbered subdirectory of the store is used.
    ///
    /// A directory is tied to the node's position in the list, so do not reorder the list.
    Path directory{};
    /// The node's relative weight. Nodes receive keys in proportion to their capacity.
    double capacity = 1;
    /// The name of the node's rack. Racks with the same name at different sites are distinct.
    std::string rack{};
    /// The name of the node's site, such as a data center.
    std::string site{};
};

/// The maximum number of nodes in a store. Each node is a full engine with its own log and index.
inline constexpr std::size_t nodes_max = 4096;

/// The nodes of a store, given as a count or as a list of NodeSpec.
///
/// Write `.nodes = 5`, or `.nodes = {{.directory = "/disk1/a", .capacity = 2}, {.directory = "/disk2/b"}}`.
class NodeList {
public:
    /// Creates an empty list, which lets the partition policy choose the number of nodes.
    NodeList() = default;
    /// Creates `count` nodes with default settings. Opening the store fails if `count` is negative or above nodes_max.
    template <std::integral Count>
    NodeList(Count count) : specs_(std::min(static_cast<std::size_t>(count), nodes_max + 1)) {}
    /// Creates one node for each specification in a braced list.
    NodeList(std::initializer_list<NodeSpec> specs) : specs_(specs) {}
    /// Creates one node for each specification in a vector.
    explicit NodeList(std::vector<NodeSpec> specs) : specs_(std::move(specs)) {}

    /// Returns the number of nodes.
    std::size_t size() const noexcept { return specs_.size(); }
    /// Returns true if no nodes were specified.
    bool empty() const noexcept { return specs_.empty(); }
    /// Returns the specification of `node`, which must be in the list.
    const NodeSpec& operator[](NodeId node) const noexcept { return specs_[node.number]; }
    /// Returns an iterator to the first NodeSpec.
    auto begin() const noexcept { return specs_.begin(); }
    /// Returns an iterator past the last NodeSpec.
    auto end() const noexcept { return specs_.end(); }

private:
    std::vector<NodeSpec> specs_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
