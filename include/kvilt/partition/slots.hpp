// Partitioning with a fixed number of hash slots and an explicit slot-to-node table.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/partition/fixed_slots.hpp>
#include <kvilt/detail/partition/read_node_list.hpp>
#include <kvilt/detail/partition/slot_table.hpp>

namespace kvilt::inline KVILT_ABI::partition {

/// Hashes keys to a fixed number of slots and assigns the slots to nodes through a table. Of the hash-based policies,
/// this one balances best and moves the least data, and it is the only one that lets nodes join and leave a running
/// ring.
///
/// The table is built by adding the nodes one at a time, in list order. Every node ends up within one slot of its fair
/// share, and adding or removing a node moves only that node's share. Placing a key takes one table lookup. The
/// replicas of a slot are stored on the owners of the following slots.
///
/// This is "strategy 3" in DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store", 2007, and resembles
/// Riak's ring claim.
///
/// @tparam Q The number of slots, from the number of nodes up to 1,048,576. It cannot be changed later, so allow a few
///   hundred slots for each node that you expect to have. More slots balance better, but need more metadata.
template <std::size_t Q = 4096>
struct Slots {
    /// The initial nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The nodes of the store, at most 4,096. An empty list stands for three equal nodes, or one node per replica
        /// if the replication factor is higher.
        NodeList nodes{};
    };

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::Slots";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "slots";
    /// Keys are spread over several shards, with no order between shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option The node list is invalid, or has more nodes than slots.
    static Result<void> validate(const Options& options) {
        return detail::check_slots("partition::Slots", options.nodes, Q);
    }

    /// Maps keys to slots by hash, and slots to nodes through a table.
    class Map {
    public:
        /// Exempts this class, but not those that derive from it, from the checks of custom maps.
        using BuiltIn = Map;
        /// Hashing does not preserve key order.
        static constexpr bool ordered = false;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor), table_(Q) {
            for (const NodeSpec& node : topology_.nodes()) table_.join(node.capacity);
        }

        /// Returns the slot of `key`, which is its hash modulo `Q`.
        ShardId shard_of(Bytes key) const noexcept { return detail::slot_of<Q>(key); }
        /// Returns `Q`, because each slot is a shard.
        std::size_t shards() const noexcept { return Q; }
        /// Returns an empty vector, because the slots count as equal when a ring moves them to other nodes.
        std::vector<double> shard_sizes() const { return {}; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return table_.owner(shard); }
        /// Fills `order` with the owners of this slot and the following slots, adjusted to span sites and racks.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            detail::DistinctNodes seen(topology_.count(), order);
            for (std::size_t n = 0; n < Q && !seen.all(); ++n) seen.add(table_.owner((shard + n) % Q));
            seen.add_rest();
            topology_.spread_over_racks(order);
        }

        /// Returns the number of slots and the node list as text, which the store compares on every open.
        std::string layout() const { return layout_prefix() + topology_.layout(); }

        /// Parses the node list from the result of layout(). Returns nothing if the text describes a different policy
        /// or a different number of slots.
        static std::optional<NodeList> nodes_of(std::string_view layout) {
            if (!layout.starts_with(layout_prefix())) return {};
            return detail::read_node_list(layout.substr(layout_prefix().size()));
        }

    private:
        static std::string layout_prefix() { return "slots/" + std::to_string(Q) + "/"; }

        Topology topology_;
        detail::SlotTable table_;
    };
};

} // namespace kvilt::inline KVILT_ABI::partition

#include <kvilt/detail/core/restore_macros.def>
