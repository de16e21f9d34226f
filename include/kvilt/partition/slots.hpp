// Fixed slots, assigned to nodes by a table: the best balance with the least movement.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/fixed_slots.hpp>
#include <kvilt/detail/partition/read_node_list.hpp>
#include <kvilt/detail/partition/slot_table.hpp>

namespace kvilt::partition {

// The hash has Q slots, which never change. The nodes of the list join one after the other (slot_table.hpp). So each
// node has its share of the slots to within one, and a node that joins or leaves at the end of the list moves exactly
// its share and nothing else. Use a few hundred slots for each node. A look-up is one table access; the replicas are
// the owners of the following slots.
// The third strategy of DeCandia et al., Dynamo, 2007; the claim of Riak.
// Provides: sharded. Needs: nothing.
template <std::size_t Q = 4096>
struct Slots {
    struct Options {
        NodeList nodes{}; // empty: 3 nodes, or as many as there are replicas
    };

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::Slots";
    static constexpr std::string_view format = "slots";
    static constexpr Capabilities provides{Capability::sharded};
    static constexpr Capabilities needs{};

    static Result<void> validate(const Options& options) {
        return detail::check_slots("partition::Slots", options.nodes, Q);
    }

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor), table_(Q) {
            for (const NodeSpec& node : topology_.nodes()) table_.join(node.capacity);
        }

        ShardId shard_of(Bytes key) const noexcept { return detail::slot_of<Q>(key); }
        std::size_t shards() const noexcept { return Q; }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId shard) const noexcept { return table_.owner(shard); }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            detail::DistinctNodes seen(topology_.count(), order);
            for (std::size_t n = 0; n < Q && !seen.all(); ++n) seen.add(table_.owner((shard + n) % Q));
            seen.add_rest();
            topology_.spread_over_racks(order);
        }
        PlacementVersion placement_version() const noexcept { return table_.version(); }
        std::string layout() const { return layout_prefix() + detail::text_of(topology_.nodes()); }
        // The nodes of a layout with as many slots; nothing if it is another one.
        static std::optional<NodeList> nodes_of(std::string_view layout) {
            if (!layout.starts_with(layout_prefix())) return {};
            return detail::read_node_list(layout.substr(layout_prefix().size()));
        }

        const SlotTable& table() const noexcept { return table_; }

    private:
        static std::string layout_prefix() { return "slots/" + std::to_string(Q) + "/"; }

        detail::Topology topology_;
        SlotTable table_;
    };
};

} // namespace kvilt::partition
