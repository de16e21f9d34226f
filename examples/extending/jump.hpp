// Jump consistent hashing, for nodes of equal capacity.
// A complete custom partition policy. It opens the stores that releases before 0.16.0 wrote with their built-in
// policy of this name, so its hashes and its layout text must not change.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/partition/concept.hpp>

namespace extending {

using namespace kvilt;
using namespace kvilt::ext;

// Maps a hash to a number less than `count`. When `count` grows by one, a fraction 1 / (count + 1) of all hashes moves
// to the new number.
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

/// Assigns a fixed number of hash slots to nodes with jump consistent hashing.
///
/// The owner of each slot is precomputed, so placing a key takes one table lookup. All nodes must have the same
/// capacity. Adding or removing a node at the end of the list reassigns only that node's slots; no other node can be
/// removed. Additional replicas are chosen by further jumps with independent hashes.
///
/// Source: Lamping and Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm", 2014.
///
/// @tparam Q The number of slots, from the number of nodes up to 1,048,576. More slots balance the nodes better, but
///   need a larger table.
template <std::size_t Q = 16384>
struct Jump {
    /// The nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The nodes of the store, at most 4,096. An empty list stands for three equal nodes, or one node per replica
        /// if the replication factor is higher.
        NodeList nodes{};
    };

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "extending::Jump";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "jump";
    /// Keys are spread over several shards, with no order between shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option There are more nodes than slots, or their capacities differ.
    static Result<void> validate(const Options& options) {
        if (options.nodes.size() > Q)
            return failure(Errc::invalid_option, "extending::Jump", "there are more nodes than slots: raise Q");
        for (const NodeSpec& node : options.nodes)
            if (node.capacity != (*options.nodes.begin()).capacity)
                return failure(Errc::invalid_option, "extending::Jump",
                               "the nodes have different capacities, which this policy does not support: give every "
                               "node the same capacity, or choose partition::Ring, Slots or Rendezvous");
        return {};
    }

    /// A precomputed table of slot owners.
    class Map {
    public:
        /// Hashing does not preserve key order.
        static constexpr bool ordered = false;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              jumps_(4 * replication_factor + 8) {
            for (ShardId at = 0; at < Q; ++at) owners_.push_back(jump(at, 0));
        }

        /// Returns the slot of `key`, which is its hash modulo `Q`.
        ShardId shard_of(Bytes key) const noexcept { return static_cast<ShardId>(mix(hash_key(key)) % Q); }
        /// Returns `Q`, because each slot is a shard.
        std::size_t shards() const noexcept { return Q; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }

        /// Fills `order` with the nodes chosen by successive jumps and then the remaining nodes, adjusted to span sites
        /// and racks. There are enough jumps to find all replicas in nearly every case.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            const auto count = static_cast<std::uint32_t>(topology_.count());
            std::vector<bool> listed(count);
            const auto add = [&](NodeId node) {
                if (!listed[node.number]) order.push_back(node);
                listed[node.number] = true;
            };
            order.clear();
            for (std::uint64_t n = 0; n < jumps_; ++n) add(jump(shard, n));
            const NodeId last = order.back();
            for (std::uint32_t n = 0; n < count; ++n) add({(last.number + n) % count});
            topology_.spread_over_racks(order);
        }

        /// Returns the number of slots and the node list as text, which the store compares on every open.
        std::string layout() const { return "jump/" + std::to_string(Q) + "/" + topology_.layout(); }

    private:
        NodeId jump(ShardId shard, std::uint64_t n) const noexcept {
            return NodeId{extending::jump(mix(mix(shard), n), static_cast<std::uint32_t>(topology_.count()))};
        }

        partition::Topology topology_;
        std::uint64_t jumps_;
        std::vector<NodeId> owners_{};
    };
};

} // namespace extending
