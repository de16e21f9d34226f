// Consistent hashing with virtual nodes.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

#include <bit>
#include <utility>

namespace kvilt::inline KVILT_ABI::partition {

namespace detail {

// The sorted points (tokens) of all nodes on the ring of 64-bit hashes.
class RingPoints {
public:
    // The points of a node depend only on its number and capacity, so they do not move when other nodes join or leave.
    KVILT_DECL RingPoints(const NodeList& nodes, std::size_t virtual_nodes);

    static double count_of(const NodeSpec& node, std::size_t virtual_nodes) {
        return KVILT_MATH(round)(static_cast<double>(virtual_nodes) * node.capacity);
    }

    std::size_t size() const noexcept { return node_.size(); }
    NodeId node(std::size_t point) const noexcept { return NodeId{node_[point]}; }
    // Returns the fraction of all hashes that belongs to each point.
    KVILT_DECL std::vector<double> arc_lengths() const;

    // Returns the first point at or after `hash`, wrapping around. The search starts at the bucket selected by the top
    // bits of the hash. It is short, because a bucket holds less than one point on average.
    std::size_t find(std::uint64_t hash) const noexcept {
        std::size_t point = first_[hash >> bucket_shift_];
        while (at_[point] < hash) ++point;
        return point == size() ? 0 : point;
    }

private:
    std::vector<std::uint64_t> at_{};
    std::vector<std::uint16_t> node_{};
    std::vector<std::uint32_t> first_{}; // first point in or after each bucket
    unsigned bucket_shift_ = 0;
};

} // namespace detail

/// Consistent hashing with virtual nodes, as in Dynamo and Cassandra.
///
/// Each node owns a number of points (tokens) on a ring of hashes, and a key belongs to the first point at or after its
/// hash. Lookups take constant expected time. A node whose capacity rounds to zero points starts without keys.
///
/// In a replicated store, nodes can join, leave and change their capacity, which only moves keys to or from that node.
/// The points are fixed when the store is created. A new node takes over existing points, whose arcs add up to at most
/// its fair share. For a good balance, create the ring with about ten points per node that it will ever have.
///
/// Sources: Karger et al., "Consistent Hashing and Random Trees", 1997; DeCandia et al., "Dynamo: Amazon's Highly
/// Available Key-value Store", 2007.
///
/// @tparam VirtualNodes The number of points per unit of node capacity, at least 1. The imbalance between nodes shrinks
///   with the square root of the number of points, but every point is a shard and takes memory.
template <std::size_t VirtualNodes = 128>
struct Ring {
    static_assert(VirtualNodes >= 1,
                  "kvilt: partition::Ring requires at least one virtual node. Use the default, partition::Ring<128>.");

    /// The initial nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The nodes of the store, at most 4,096. An empty list stands for three equal nodes, or one node per replica
        /// if the replication factor is higher.
        NodeList nodes{};
    };

    /// The maximum number of points across all nodes. A ring of this size takes about 60 MiB.
    static constexpr std::size_t points_max = std::size_t{1} << 22;

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::Ring";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "ring";
    /// Keys are spread over several shards, with no order between shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option The node list is invalid, or its capacities yield no points or more than
    ///   #points_max.
    static Result<void> validate(const Options& options) {
        KVILT_TRY(detail::check_node_list("partition::Ring", options.nodes));
        if (options.nodes.empty()) return {};
        double points = 0;
        for (const NodeSpec& node : options.nodes) points += detail::RingPoints::count_of(node, VirtualNodes);
        if (points >= 1 && points <= static_cast<double>(points_max)) return {};
        return failure(Errc::invalid_option, "partition::Ring",
                       "the node capacities yield " + detail::text_of(points) + " points, but must yield 1 to " +
                           std::to_string(points_max) + ": scale them so that a typical node has capacity 1");
    }

    /// The hash ring. Each point defines one shard, which covers the hashes since the previous point.
    class Map {
    public:
        /// Exempts this class, but not those that derive from it, from the checks of custom maps.
        using BuiltIn = Map;
        /// Hashing does not preserve key order.
        static constexpr bool ordered = false;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              points_(topology_.nodes(), VirtualNodes) {}

        /// Returns the index of the first point at or after the hash of `key`, wrapping around at the end of the ring.
        ShardId shard_of(Bytes key) const noexcept {
            return static_cast<ShardId>(points_.find(ext::mix(hash_key(key))));
        }
        /// Returns the total number of points.
        std::size_t shards() const noexcept { return points_.size(); }
        /// Returns the fraction of all hashes that each shard covers. Membership changes weigh shards by it.
        std::vector<double> shard_sizes() const { return points_.arc_lengths(); }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return points_.node(shard); }

        /// Fills `order` with the nodes in the order in which they appear clockwise from the shard's point, adjusted to
        /// span sites and racks.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            detail::DistinctNodes seen(topology_.count(), order);
            for (std::size_t n = 0; n < points_.size() && !seen.all(); ++n)
                seen.add(points_.node((shard + n) % points_.size()));
            seen.add_rest();
            topology_.spread_over_racks(order);
        }

        /// Returns `VirtualNodes` and the node list as text, which the store compares on every open.
        std::string layout() const { return "ring/" + std::to_string(VirtualNodes) + "/" + topology_.layout(); }

    private:
        Topology topology_;
        detail::RingPoints points_;
    };
};

} // namespace kvilt::inline KVILT_ABI::partition

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/partition/ring.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
