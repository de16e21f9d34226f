// The contract for partition policies.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/partition/topology.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI {

namespace detail {

template <class Map, bool diagnose>
consteval bool is_partition_map() {
    KVILT_REQUIRE(
        "a partition policy needs `static constexpr bool Map::ordered`.",
        requires { typename std::bool_constant<Map::ordered>; })
    KVILT_REQUIRE(
        "a partition policy needs `kvilt::ShardId Map::shard_of(kvilt::Bytes key) const`.",
        requires(const Map& map, Bytes key) {
            { map.shard_of(key) } -> std::same_as<ShardId>;
        })
    KVILT_REQUIRE(
        "a partition policy needs `std::size_t Map::shards() const`.", requires(const Map& map) {
            { map.shards() } -> std::same_as<std::size_t>;
        })
    KVILT_REQUIRE(
        "a partition policy needs `const kvilt::NodeList& Map::nodes() const`.", requires(const Map& map) {
            { map.nodes() } -> std::same_as<const NodeList&>;
        })
    KVILT_REQUIRE(
        "a partition policy needs `kvilt::NodeId Map::owner(kvilt::ShardId) const`.",
        requires(const Map& map, ShardId shard) {
            { map.owner(shard) } -> std::same_as<NodeId>;
        })
    KVILT_REQUIRE(
        "a partition policy needs `void Map::preference_list(kvilt::ShardId, std::vector<kvilt::NodeId>&) const`, "
        "which can call partition::Topology::owner_and_successors().",
        requires(const Map& map, ShardId shard, std::vector<NodeId>& order) { map.preference_list(shard, order); })
    KVILT_REQUIRE(
        "a partition policy needs `std::string Map::layout() const`.", requires(const Map& map) {
            { map.layout() } -> std::same_as<std::string>;
        })
    KVILT_REQUIRE(
        "in a partition policy, shard_sizes() must be `std::vector<double> Map::shard_sizes() const`.",
        !requires(Map& map) { map.shard_sizes(); } ||
            requires(const Map& map) {
                { map.shard_sizes() } -> std::same_as<std::vector<double>>;
            })
    KVILT_REQUIRE(
        "in a partition policy, partition_key() must be `static kvilt::Bytes Map::partition_key(kvilt::Bytes key)`.",
        !requires(Map& map, Bytes key) { map.partition_key(key); } ||
            requires(Bytes key) {
                { Map::partition_key(key) } -> std::same_as<Bytes>;
            })
    return true;
}

template <class P, bool diagnose>
consteval bool is_partition_policy() {
    if constexpr (!is_policy<P, diagnose>())
        return false;
    else
        KVILT_REQUIRE("this policy belongs in another slot: the fourth argument of Store needs Slot::partition. "
                      "kvilt::assemble takes policies in any order.",
                      P::slot == Slot::partition)
    KVILT_REQUIRE("a partition policy can provide only Capability::sharded.",
                  Capabilities{Capability::sharded}.has(P::provides))
    KVILT_REQUIRE(
        "the Options of a partition policy need the field `kvilt::NodeList nodes`.",
        requires(typename P::Options& options) {
            { options.nodes } -> std::same_as<NodeList&>;
        })
    KVILT_REQUIRE(
        "a partition policy needs a copyable class `Map` with `Map(const Options&, std::size_t replication_factor)`.",
        requires {
            requires std::constructible_from<typename P::Map, const typename P::Options&, std::size_t> &&
                         std::copyable<typename P::Map>;
        })
    return is_partition_map<typename P::Map, diagnose>();
}

} // namespace detail

/// A policy for the partition slot, which decides where keys are stored. It is a pure function of its options and
/// performs no I/O.
///
/// A policy with more than one shard provides `Capability::sharded`. Its `Options` have a field `NodeList nodes`, which
/// the store checks itself. It lists the nodes that the store was created with, or is empty to leave their number to
/// the policy. Each node is one engine, whatever the number of shards.
///
/// Placement has two steps, from key to shard and from shard to nodes, because most operations need only the first. In
/// addition to the members of Policy, a partition policy defines a copyable class `Map`. Several threads may call its
/// members at once, and partition::Topology does most of the work that concerns nodes.
///
/// - `Map(const Options&, std::size_t replication_factor)` builds the placement from validated options, to which it
///   must not keep a reference.
/// - `ShardId shard_of(Bytes key) const` returns a number less than `shards()`. For the same options, the result must
///   never change. It receives any bytes, including an empty key. For a row of a Map, it receives a binary prefix that
///   starts with 0xFF, followed by the encoded key; for a row of a Table, the prefix and the partition key only.
/// - `std::size_t shards() const` returns the number of shards, which is at least 1.
/// - `const NodeList& nodes() const` returns `options.nodes` or, if that is empty, at least one node per replica.
/// - `NodeId owner(ShardId) const` returns the node that holds the first replica of a shard.
/// - `void preference_list(ShardId, std::vector<NodeId>& order) const` fills `order` with every node exactly once,
///   starting with the owner. The first `replication_factor` nodes hold the replicas, and must span as many sites, and
///   then as many racks, as possible. The rest are fallback nodes, in the order in which they should be tried.
/// - `std::string layout() const` describes everything that the placement depends on, including the nodes but not their
///   directories. The store saves this text and compares it on every open.
/// - `static constexpr bool ordered` is true if shards are numbered in key order and owners are numbered in shard
///   order. If it is false, wrap the policy in partition::ScatterGather to scan a store without replication.
///
/// **Optional members of `Map`**
///
/// - `std::vector<double> shard_sizes() const` lets nodes join and leave a ring. It returns the expected fraction of
///   all keys in each shard, or an empty vector if the shards are equal. The fractions add up to 1. The map never sees
///   the new nodes: it decides the initial placement only, after which the ring moves whole shards and records where
///   they are.
/// - `static Bytes partition_key(Bytes key)` returns the part of a key that alone determines its shard. On a ring with
///   leaders, a batch or transaction can then use all keys that have this part in common.
///
/// Only partition::Range can split shards, and only partition::Slots can change the replication factor.
///
/// Opening a store fails with `Errc::invalid_option` if the map names shards or nodes that do not exist, or if its
/// `shard_sizes()` are invalid. If `shard_of()` returns a shard that does not exist later on, the process aborts.
///
/// To test a policy, use the checks in `<kvilt/testing/laws/partition.hpp>`. docs/policies/partition.md has a complete
/// example.
template <class P>
concept PartitionPolicy = detail::is_partition_policy<P, false>();

namespace detail {

// Like PartitionPolicy, but fails to compile with a sentence that names the unmet requirement.
template <class P>
concept CheckedPartition = PartitionPolicy<P> || is_partition_policy<P, true>();

/// Whether partition policy `P` supports ordered scans by merging the results from all nodes.
template <class P>
inline constexpr bool scatters = requires { requires P::scattered; };

/// Whether a store with partition policy `P` can visit the keys of all shards in order.
template <class P>
inline constexpr bool scans_across_shards = P::Map::ordered || scatters<P>;

/// Checks that the node list in `options` suits the replication factor. This is separate from `P::validate()`, which
/// does not know the replication factor.
///
/// @retval Errc::invalid_option The list is invalid or has fewer nodes than replicas, or an unsharded, unreplicated
///   store was given several nodes or a node directory.
template <PartitionPolicy P>
Result<void> check_nodes(const typename P::Options& options, std::size_t replication_factor) {
    const auto refuse = [](const std::string& why) {
        return failure(Errc::invalid_option, "open", std::string(P::name) + ": " + why);
    };
    const std::size_t count = options.nodes.size();
    if (count == 0) return {};
    KVILT_TRY(partition::detail::check_node_list("open", options.nodes));
    if constexpr (!P::provides.has(Capability::sharded))
        if (replication_factor == 1 && (count > 1 || !(*options.nodes.begin()).directory.empty()))
            return refuse("an unsharded, unreplicated store keeps its data in its own directory: leave .nodes out, "
                          "or choose a sharded partition policy or a replication policy");
    if (count >= replication_factor) return {};
    return refuse(std::to_string(replication_factor) + " replicas of each key need as many nodes, but there are " +
                  std::to_string(count) + ": add nodes, or leave .nodes out");
}

// The built-in maps are known to obey the laws, so they do not pay for the checks below.
template <class Map>
concept BuiltInMap = std::same_as<typename Map::BuiltIn, Map>;

// Returns the law that shard_sizes() breaks, or null.
template <class Map>
const char* shard_sizes_violation(const Map& map) {
    if constexpr (requires { map.shard_sizes(); }) {
        const std::vector<double> sizes = map.shard_sizes();
        if (sizes.empty()) return nullptr;
        if (sizes.size() != map.shards()) return "shard_sizes() is neither empty nor has one size for each shard";
        double sum = 0;
        for (const double size : sizes) sum += size < 0 ? 2 : size;
        if (!(sum > 0.99 && sum < 1.01)) return "shard_sizes() are not fractions that add up to 1";
    }
    return nullptr;
}

// Checks the numbers that a store uses as indexes. Returns the law that is broken, or null.
template <class Map>
const char* bounds_violation(const Map& map, std::size_t replication_factor) {
    const std::size_t nodes = map.nodes().size();
    if (map.shards() == 0) return "the map has no shards";
    if (nodes < replication_factor) return "there are fewer nodes than replicas";
    for (const Bytes key : {Bytes(), map_catalogue_key})
        if (map.shard_of(key) >= map.shards())
            return "the empty key, or a key that starts with 0xFF, is placed in a shard that does not exist";
    std::vector<NodeId> order;
    for (ShardId shard = 0; shard < map.shards(); ++shard) {
        if (map.owner(shard).number >= nodes) return "a shard is owned by a node that does not exist";
        if (replication_factor == 1) continue;
        map.preference_list(shard, order);
        bool valid = order.size() >= replication_factor && order.size() <= nodes;
        for (auto node = order.begin(); valid && node != order.end(); ++node)
            valid = node->number < nodes && (static_cast<std::size_t>(node - order.begin()) >= replication_factor ||
                                             std::find(order.begin(), node, *node) == node);
        if (!valid) return "the preference list of a shard does not contain every node once";
    }
    return detail::shard_sizes_violation(map);
}

/// Checks that the map that a custom policy builds from `options` is safe to use.
///
/// @retval Errc::invalid_option The map breaks a law of PartitionPolicy.
template <PartitionPolicy P>
Result<void> check_custom_map(const typename P::Options& options, std::size_t replication_factor) {
    const char* const law = detail::bounds_violation(typename P::Map(options, replication_factor), replication_factor);
    if (law == nullptr) return {};
    return failure(Errc::invalid_option, "open",
                   std::string(P::name) + ": " + law + "; test the policy with testing::laws::check_partition()");
}

// Returns the shard of a stored key. No check of a custom map can try every key, and the callers index arrays with the
// result. Choosing another shard instead would lose the key once the map has been corrected.
template <class Map>
[[KVILT_ALWAYS_INLINE]] inline ShardId shard_of_key(const Map& map, Bytes key) {
    const ShardId shard = map.shard_of(placed_part(key));
    if constexpr (!BuiltInMap<Map>)
        if (shard >= map.shards())
            assertion_failed("shard_of(key) < shards() in a custom partition policy", __FILE__, __LINE__);
    return shard;
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
