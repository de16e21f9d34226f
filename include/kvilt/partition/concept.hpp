// The interface of the partition slot: where keys are placed. A partition policy only computes; it does no I/O and
// never changes.
// docs/policies/partition.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/policy.hpp>

#include <string>
#include <vector>

namespace kvilt {

// A partition policy has a class Map, built from validated options and the number of replicas. Placement takes two
// steps, from key to shard and from shard to nodes, so that most calls need only the first one.
//
//   explicit Map(const Options&, std::size_t replication_factor = 1)
//   ShardId shard_of(Bytes key) const          less than shards(); never changes for the same options
//   std::size_t shards() const                 at least 1
//   const NodeList& nodes() const              at least `replication_factor` nodes, and at least 1
//   NodeId owner(ShardId) const                the node of the first replica
//   void preference_list(ShardId, std::vector<NodeId>& order) const
//                                              every node once, the owner first. The first `replication_factor` nodes
//                                              hold the replicas, on as many sites and then racks as possible. The
//                                              others are the fallback nodes, in the order in which they are used
//   PlacementVersion placement_version() const changes when shards may have moved
//   static constexpr bool ordered              a lower key is never in a higher shard, nor a lower shard on a higher
//                                              owner
//   std::string layout() const                 the placement as text; stored, and compared when a store is opened
//
// `Single` is the null object: it has one shard, and no router is compiled. A policy whose map keeps no order may
// declare `static constexpr bool scattered = true` and provide ordered_placement: then a scan merges the scans of all
// nodes.
// Laws (testing/laws/partition.hpp): every key has one shard, which never changes; `preference_list` is a permutation
// that begins with the owner and spreads the replicas; `ordered` must be correct. Models: Single, HashMod, Range, Ring,
// Slots, Rendezvous, Jump, RedisSlots, ScatterGather.
template <class P>
concept PartitionPolicy =
    Policy<P> && P::slot == Slot::partition && std::constructible_from<typename P::Map, const typename P::Options&> &&
    std::constructible_from<typename P::Map, const typename P::Options&, std::size_t> &&
    requires(const typename P::Map& map, Bytes key, ShardId shard, std::vector<NodeId>& order) {
        { P::Map::ordered } -> std::convertible_to<bool>;
        { map.shard_of(key) } -> std::same_as<ShardId>;
        { map.shards() } -> std::same_as<std::size_t>;
        { map.nodes() } -> std::same_as<const NodeList&>;
        { map.owner(shard) } -> std::same_as<NodeId>;
        map.preference_list(shard, order);
        { map.placement_version() } -> std::same_as<PlacementVersion>;
        { map.layout() } -> std::same_as<std::string>;
    };

// The policy keeps no order, but wants scans that merge the results of all nodes.
template <class P>
inline constexpr bool scatters = requires { requires P::scattered; };

// Checks that there are enough nodes for the replicas. P::validate cannot do this, because it does not know their
// number.
template <PartitionPolicy P>
Result<void> check_nodes(const typename P::Options& options, std::size_t replication_factor) {
    const auto refuse = [](const std::string& why) {
        return failure(Errc::invalid_option, "open", std::string(P::name) + ": " + why);
    };
    std::size_t count = 0;
    if constexpr (requires { options.nodes.size(); }) {
        if (options.nodes.empty()) return {};
        count = options.nodes.size();
        if constexpr (!P::provides.has(Capability::sharded))
            if (replication_factor == 1 && (count > 1 || !(*options.nodes.begin()).directory.empty()))
                return refuse("a store with one shard and no replicas is one engine in the directory of the store: "
                              "leave .nodes out, or choose a partition with several shards, or a replication policy");
    } else {
        count = typename P::Map(options, replication_factor).nodes().size();
    }
    if (count >= replication_factor) return {};
    return refuse(std::to_string(replication_factor) + " replicas of each key need as many nodes, but there are " +
                  std::to_string(count) + ": add nodes, or leave .nodes out");
}

} // namespace kvilt
