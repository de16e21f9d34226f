// Jump consistent hashing: for numbered nodes of equal size, without a table of points.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/fixed_slots.hpp>

namespace kvilt::partition {

namespace detail {

// Maps a hash to a number below `count`. If `count` grows by one, 1 / (count + 1) of all hashes move to the new number.
inline std::uint32_t jump(std::uint64_t hash, std::uint32_t count) noexcept {
    std::int64_t last = 0;
    std::int64_t next = 0;
    while (next < static_cast<std::int64_t>(count)) {
        last = next;
        hash = hash * 2862933555777941757ULL + 1;
        next = static_cast<std::int64_t>(static_cast<double>(last + 1) *
                                         (2147483648.0 / static_cast<double>((hash >> 33) + 1)));
    }
    return static_cast<std::uint32_t>(last);
}

} // namespace detail

// The owners of Q fixed slots are computed when the map is built, so a key costs one table access. All nodes have the
// same capacity, and only the last one can leave. A node that joins or leaves at the end of the list moves only its own
// slots. Further replicas come from further jumps, each with its own hash.
// Lamping and Veach, A fast, minimal memory, consistent hash algorithm, 2014.
// Provides: sharded. Needs: nothing.
template <std::size_t Q = 16384>
struct Jump {
    struct Options {
        NodeList nodes{}; // with equal capacities; empty: 3 nodes, or as many as there are replicas
    };

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::Jump";
    static constexpr std::string_view format = "jump";
    static constexpr Capabilities provides{Capability::sharded};
    static constexpr Capabilities needs{};

    static Result<void> validate(const Options& options) {
        KVILT_TRY(detail::check_slots("partition::Jump", options.nodes, Q));
        for (const NodeSpec& node : options.nodes)
            if (node.capacity != (*options.nodes.begin()).capacity)
                return failure(Errc::invalid_option, "partition::Jump",
                               "the nodes have different capacities, which this policy does not support: give all the "
                               "same capacity, or choose partition::Ring, Slots or Rendezvous");
        return {};
    }

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              jumps_(4 * replication_factor + 8),
              owners_(detail::owners_of_slots(Q, [this](ShardId at) { return jump(at, 0); })) {}

        ShardId shard_of(Bytes key) const noexcept { return detail::slot_of<Q>(key); }
        std::size_t shards() const noexcept { return Q; }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId shard) const noexcept { return NodeId{owners_[shard]}; }

        // Uses so many jumps that they nearly always find all replicas; the remaining nodes follow by number.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            detail::DistinctNodes seen(topology_.count(), order);
            for (std::uint64_t n = 0; n < jumps_ && !seen.all(); ++n) seen.add(jump(shard, n));
            seen.add_rest(order.back());
            topology_.spread_over_racks(order);
        }
        PlacementVersion placement_version() const noexcept { return 1; }
        std::string layout() const { return "jump/" + std::to_string(Q) + "/" + detail::text_of(topology_.nodes()); }

    private:
        NodeId jump(ShardId shard, std::uint64_t n) const noexcept {
            return NodeId{detail::jump(mix(mix(shard), n), static_cast<std::uint32_t>(topology_.count()))};
        }

        detail::Topology topology_;
        std::uint64_t jumps_;
        std::vector<std::uint16_t> owners_;
    };
};

} // namespace kvilt::partition
