// The partition policy for unsharded stores.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

namespace kvilt::inline KVILT_ABI::partition {

/// Keeps all keys in one shard. This is the default partition policy.
///
/// Without replication, the store is a single engine and contains no routing code. With replication, each replica holds
/// the entire data set.
struct Single {
    /// The nodes of a replicated store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The nodes, at least one per replica. An empty list stands for exactly one node per replica. Leave it empty
        /// if the store is not replicated.
        NodeList nodes{};
    };

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::Single";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "single";
    /// This policy adds no capabilities.
    static constexpr Capabilities provides{};

    /// Checks the options.
    /// @retval Errc::invalid_option The node list is invalid.
    static Result<void> validate(const Options& options) {
        return detail::check_node_list("partition::Single", options.nodes);
    }

    /// Maps every key to shard 0, which node 0 owns.
    class Map {
    public:
        /// Exempts this class, but not those that derive from it, from the checks of custom maps.
        using BuiltIn = Map;
        /// A single shard trivially preserves key order.
        static constexpr bool ordered = true;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, replication_factor, replication_factor),
              text_(detail::text_unless_default(topology_.nodes(), replication_factor)) {}

        /// Always returns shard 0.
        ShardId shard_of(Bytes) const noexcept { return 0; }
        /// Always returns 1.
        std::size_t shards() const noexcept { return 1; }
        /// Returns the shard's share of the keys. With it, a ring can move the shard to other nodes.
        std::vector<double> shard_sizes() const { return {1.0}; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Always returns node 0.
        NodeId owner(ShardId) const noexcept { return NodeId{0}; }
        /// Fills `order` with all nodes by number, adjusted so that the replicas span sites and racks.
        void preference_list(ShardId, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(NodeId{0}, order);
        }

        /// Returns the node list as text, or an empty string for the default nodes. The store compares it on every
        /// open.
        std::string layout() const { return text_; }

    private:
        Topology topology_;
        std::string text_;
    };
};

} // namespace kvilt::inline KVILT_ABI::partition

#include <kvilt/detail/core/restore_macros.def>
