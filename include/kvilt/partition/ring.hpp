// Consistent hashing: each node has points on a ring of hashes, and a key belongs to the next point.
// docs/policies/partition.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

#include <bit>
#include <utility>

namespace kvilt::partition {

namespace detail {

// The points of all nodes on the ring of 64-bit hashes, in order.
class RingPoints {
public:
    // The points of a node depend only on its number and capacity, so they do not move when other nodes join or leave.
    KVILT_DECL RingPoints(const NodeList& nodes, std::size_t virtual_nodes);

    // Rounds with a builtin of the compiler, because <cmath> is slow to compile.
    static double count_of(const NodeSpec& node, std::size_t virtual_nodes) {
        return __builtin_round(static_cast<double>(virtual_nodes) * node.capacity);
    }

    std::size_t size() const noexcept { return node_.size(); }
    NodeId node(std::size_t point) const noexcept { return NodeId{node_[point]}; }

    // The first point at or after `hash`. The buckets, formed by the top bits, contain less than one point on average.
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

// A node has VirtualNodes points for each unit of capacity, rounded. A node that joins or leaves at the end of the
// list, or changes its capacity, moves only its own keys. To drain a node, give it a capacity of less than half a
// point. The imbalance between nodes falls as 1 / sqrt(points): docs/design/scaling.md has measurements.
// A look-up checks one bucket and about one point, whatever the number of nodes. A preference list walks along the ring
// until it has met every node.
// Karger et al., Consistent hashing and random trees, 1997; DeCandia et al., Dynamo, 2007.
// Provides: sharded. Needs: nothing.
template <std::size_t VirtualNodes = 128>
struct Ring {
    static_assert(VirtualNodes >= 1, "kvilt: a node of a ring needs a point: take partition::Ring<128>.");

    struct Options {
        NodeList nodes{}; // empty: 3 nodes, or as many as there are replicas
    };
    static constexpr std::size_t points_max = std::size_t{1} << 22; // for all nodes together: about 60 MiB

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::Ring";
    static constexpr std::string_view format = "ring";
    static constexpr Capabilities provides{Capability::sharded};
    static constexpr Capabilities needs{};

    static Result<void> validate(const Options& options) {
        KVILT_TRY(detail::check_node_list("partition::Ring", options.nodes));
        if (options.nodes.empty()) return {};
        double points = 0;
        for (const NodeSpec& node : options.nodes) points += detail::RingPoints::count_of(node, VirtualNodes);
        if (points >= 1 && points <= static_cast<double>(points_max)) return {};
        return failure(Errc::invalid_option, "partition::Ring",
                       "the capacities make " + detail::text_of(points) + " points, but must make 1 to " +
                           std::to_string(points_max) + ": state them relative to a usual node of capacity 1");
    }

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              points_(topology_.nodes(), VirtualNodes) {}

        // Mixes the hash once more, for the reason given in HashMod.
        ShardId shard_of(Bytes key) const noexcept { return static_cast<ShardId>(points_.find(mix(hash_key(key)))); }
        std::size_t shards() const noexcept { return points_.size(); }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId shard) const noexcept { return points_.node(shard); }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            detail::DistinctNodes seen(topology_.count(), order);
            for (std::size_t n = 0; n < points_.size() && !seen.all(); ++n)
                seen.add(points_.node((shard + n) % points_.size()));
            seen.add_rest();
            topology_.spread_over_racks(order);
        }
        PlacementVersion placement_version() const noexcept { return 1; }
        std::string layout() const {
            return "ring/" + std::to_string(VirtualNodes) + "/" + detail::text_of(topology_.nodes());
        }

    private:
        detail::Topology topology_;
        detail::RingPoints points_;
    };
};

} // namespace kvilt::partition

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/partition/ring.ipp>
#endif
