// The contract for partition policies.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/policy.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// A policy for the partition slot, which decides where keys are stored. It is a pure function of its options and
/// performs no I/O.
///
/// Placement has two steps, from key to shard and from shard to nodes, because most operations need only the first. In
/// addition to the members of Policy, a partition policy defines a class `Map` with these members:
///
/// - `explicit Map(const Options&, std::size_t replication_factor = 1)` builds the placement from validated options.
/// - `ShardId shard_of(Bytes key) const` returns a number less than `shards()`. For the same options, the result must
///   never change.
/// - `std::size_t shards() const` returns the number of shards, which is at least 1.
/// - `const NodeList& nodes() const` returns the nodes. There must be at least one per replica.
/// - `NodeId owner(ShardId) const` returns the node that holds the first replica of a shard.
/// - `void preference_list(ShardId, std::vector<NodeId>& order) const` fills `order` with every node exactly once,
///   starting with the owner. The first `replication_factor` nodes hold the replicas, and must span as many sites, and
///   then as many racks, as possible. The rest are fallback nodes, in the order in which they should be tried.
/// - `PlacementVersion placement_version() const` returns a number that changes whenever shards may have moved.
/// - `std::string layout() const` describes the placement as text. The store saves this text and compares it on every
///   open.
/// - `static constexpr bool ordered` is true if shards are numbered in key order and owners are numbered in shard
///   order.
///
/// A policy whose map is not ordered can still support ordered scans by defining
/// `static constexpr bool scattered = true`. A scan then merges the results from all nodes.
///
/// Nodes can join and leave a ring whose map defines `std::vector<double> shard_sizes() const`, which returns the
/// expected fraction of all keys in each shard. Whole shards then move between the nodes.
///
/// To test a policy, use the checks in `<kvilt/testing/laws/partition.hpp>`. partition::HashMod is a short example.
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

namespace detail {

/// Whether partition policy `P` supports ordered scans by merging the results from all nodes.
template <class P>
inline constexpr bool scatters = requires { requires P::scattered; };

/// Whether a store with partition policy `P` can visit the keys of all shards in order.
template <class P>
inline constexpr bool scans_across_shards = P::Map::ordered || scatters<P>;

/// Checks that the node list in `options` suits the replication factor. This is separate from `P::validate()`, which
/// does not know the replication factor.
///
/// @retval Errc::invalid_option There are fewer nodes than replicas, or an unsharded, unreplicated store was given
///   several nodes or a node directory.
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
                return refuse("an unsharded, unreplicated store keeps its data in its own directory: leave .nodes out, "
                              "or choose a sharded partition policy or a replication policy");
    } else {
        count = typename P::Map(options, replication_factor).nodes().size();
    }
    if (count >= replication_factor) return {};
    return refuse(std::to_string(replication_factor) + " replicas of each key need as many nodes, but there are " +
                  std::to_string(count) + ": add nodes, or leave .nodes out");
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
