// Partitioning with the hash slots of Redis Cluster.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/partition/fixed_slots.hpp>
#include <kvilt/detail/partition/slot_assignment.hpp>
#include <kvilt/partition/concept.hpp>

#include <array>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::partition {

namespace detail {

// CRC-16/XMODEM: polynomial 0x1021, initial value 0, most significant bit first.
constexpr std::array<std::uint16_t, 256> crc16_table() noexcept {
    std::array<std::uint16_t, 256> table{};
    for (unsigned byte = 0; byte < 256; ++byte) {
        unsigned rest = byte << 8;
        for (int bit = 0; bit < 8; ++bit) rest = (rest << 1) ^ ((rest & 0x8000) != 0 ? 0x1021u : 0u);
        table[byte] = static_cast<std::uint16_t>(rest);
    }
    return table;
}
inline constexpr std::array<std::uint16_t, 256> crc16_of_byte = crc16_table();

constexpr std::uint16_t crc16(Bytes bytes) noexcept {
    unsigned crc = 0;
    for (const char c : bytes) crc = (crc << 8 & 0xffff) ^ crc16_of_byte[(crc >> 8) ^ static_cast<unsigned char>(c)];
    return static_cast<std::uint16_t>(crc);
}

// Returns the bytes between the first '{' and the next '}', or the whole key if that range is missing or empty.
constexpr Bytes hash_tag(Bytes key) noexcept {
    const std::size_t open = key.find('{');
    if (open == Bytes::npos) return key;
    const std::size_t close = key.find('}', open + 1);
    if (close == Bytes::npos || close == open + 1) return key;
    return key.substr(open + 1, close - open - 1);
}

} // namespace detail

/// Assigns keys to 16,384 hash slots in exactly the same way as Redis Cluster.
///
/// The slot is determined by the CRC-16 of the key, or of its hash tag if it has one. For example, `{user1}.cart` and
/// `{user1}.name` share a slot. As with `redis-cli`, each node gets a contiguous range of slots, so adding a node to
/// the list also moves slots between the existing nodes.
///
/// Source: the Redis Cluster specification.
struct RedisSlots {
    /// The nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The nodes of the store, at most 4,096. An empty list stands for three equal nodes, or one node per replica
        /// if the replication factor is higher.
        NodeList nodes{};
    };

    /// The number of hash slots, which the Redis Cluster specification fixes.
    static constexpr std::size_t slots = 16384;

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::RedisSlots";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "redis_slots";
    /// Keys are spread over several shards, with no order between shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option The node list is invalid.
    static Result<void> validate(const Options& options) {
        return detail::check_slots("partition::RedisSlots", options.nodes, slots);
    }

    /// Maps keys to Redis hash slots, and ranges of slots to nodes.
    class Map {
    public:
        /// Exempts this class, but not those that derive from it, from the checks of custom maps.
        using BuiltIn = Map;
        /// Hashing does not preserve key order.
        static constexpr bool ordered = false;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              owners_(detail::assign_by_borders(topology_.nodes(), slots)) {}

        /// Returns the hash slot of `key`, which matches the result of the Redis command `CLUSTER KEYSLOT`.
        ShardId shard_of(Bytes key) const noexcept { return detail::crc16(detail::hash_tag(key)) % slots; }
        /// Returns the hash tag of `key`, or the whole key if it has none. A commit may use keys with one such tag.
        static Bytes partition_key(Bytes key) noexcept { return detail::hash_tag(key); }
        /// Returns 16,384, because each slot is a shard.
        std::size_t shards() const noexcept { return slots; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }
        /// Fills `order` with the shard's owner and then the following nodes, adjusted to span sites and racks.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(owners_[shard], order);
        }

        /// Returns the node list as text, which the store compares on every open.
        std::string layout() const { return "redis_slots/" + topology_.layout(); }

    private:
        Topology topology_;
        std::vector<NodeId> owners_;
    };
};

} // namespace kvilt::inline KVILT_ABI::partition

#include <kvilt/detail/core/restore_macros.def>
