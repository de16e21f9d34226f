// One shard: the whole store is one engine, or one engine on each node that has a replica.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

namespace kvilt::partition {

// The null object: no router is compiled for it.
// Provides: ordered_placement. Needs: nothing.
struct Single {
    struct Options {
        NodeList nodes{}; // empty: one node for each replica
    };
    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::Single";
    static constexpr std::string_view format = "single";
    static constexpr Capabilities provides{Capability::ordered_placement};
    static constexpr Capabilities needs{};
    static Result<void> validate(const Options& options) {
        return detail::check_node_list("partition::Single", options.nodes);
    }

    class Map {
    public:
        static constexpr bool ordered = true;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, replication_factor, replication_factor),
              text_(detail::text_unless_default(topology_.nodes(), replication_factor)) {}

        ShardId shard_of(Bytes) const noexcept { return 0; }
        std::size_t shards() const noexcept { return 1; }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId) const noexcept { return NodeId{0}; }
        void preference_list(ShardId, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(NodeId{0}, order);
        }
        PlacementVersion placement_version() const noexcept { return 1; }
        std::string layout() const { return text_; }

    private:
        detail::Topology topology_;
        std::string text_;
    };
};

} // namespace kvilt::partition
