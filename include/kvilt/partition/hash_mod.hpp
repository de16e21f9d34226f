// Hash partitioning with a fixed number of shards.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/detail/partition/slot_assignment.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

namespace kvilt::inline KVILT_ABI::partition {

/// Assigns each key to a shard by its hash modulo the number of shards.
///
/// This spreads keys evenly, but does not preserve their order. The number of shards is fixed when the store is
/// created, because changing it would move nearly every key.
struct HashMod {
    /// The shards and nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The number of shards, from 1 to #shards_max. More shards allow more writes in parallel, but each one may
        /// have its own engine, with its own memory and files.
        std::size_t shards = 4;

        /// The nodes, which receive shards in round-robin order. An empty list stands for one node per shard, or one
        /// node per replica if the replication factor is higher.
        NodeList nodes{};
    };

    /// The maximum number of shards.
    static constexpr std::size_t shards_max = 4096;

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::HashMod";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "hash_mod";
    /// Keys are spread over several shards, with no order between shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option `shards` is out of range, or the node list is invalid.
    static Result<void> validate(const Options& options) {
        if (options.shards < 1 || options.shards > shards_max)
            return failure(Errc::invalid_option, "partition::HashMod",
                           "shards is " + std::to_string(options.shards) + ", but must be 1 to " +
                               std::to_string(shards_max));
        return detail::check_node_list("partition::HashMod", options.nodes);
    }

    /// Maps keys to shards by hash, and shards to nodes in round-robin order.
    class Map {
    public:
        /// Exempts this class, but not those that derive from it, from the checks of custom maps.
        using BuiltIn = Map;
        /// Hashing does not preserve key order.
        static constexpr bool ordered = false;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : shards_(options.shards),
              topology_(options.nodes, std::max(options.shards, replication_factor), replication_factor),
              owners_(detail::assign_in_turn(topology_.nodes(), shards_)),
              nodes_text_(
                  detail::text_unless_default(topology_.nodes(), std::max(options.shards, replication_factor))) {}

        /// Returns the shard of `key`. The hash is remixed first, so that the hash bits used by indexes and filters
        /// stay uniformly distributed within each shard.
        ShardId shard_of(Bytes key) const noexcept { return static_cast<ShardId>(ext::mix(hash_key(key)) % shards_); }

        /// Returns the number of shards given in the options.
        std::size_t shards() const noexcept { return shards_; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }
        /// Fills `order` with the shard's owner and then the following nodes, adjusted to span sites and racks.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(owners_[shard], order);
        }

        /// Returns the number of shards and the node list as text, which the store compares on every open.
        std::string layout() const {
            return "hash_mod/" + std::to_string(shards_) + (nodes_text_.empty() ? "" : "/") + nodes_text_;
        }

    private:
        std::size_t shards_;
        Topology topology_;
        std::vector<NodeId> owners_;
        std::string nodes_text_;
    };
};

} // namespace kvilt::inline KVILT_ABI::partition

#include <kvilt/detail/core/restore_macros.def>
