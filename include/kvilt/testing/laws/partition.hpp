// Conformance tests for partition policies. See docs/reference/composition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/codec/members.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <algorithm>
#include <limits>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

template <class T>
inline constexpr bool is_vector = false;
template <class T>
inline constexpr bool is_vector<std::vector<T>> = !std::same_as<T, bool>;

// Makes one small change to `value` at a time, calls test(), and undoes the change. Skips types that it does not know.
template <class T>
void for_each_variation(T& value, const auto& test) {
    [[maybe_unused]] const auto test_with = [&](auto other) {
        std::swap(value, other);
        test();
        std::swap(value, other);
    };
    if constexpr (std::is_const_v<T>) {
        return;
    } else if constexpr (std::same_as<T, bool>) {
        test_with(!value);
    } else if constexpr (std::is_arithmetic_v<T>) {
        test_with(static_cast<T>(value < std::numeric_limits<T>::max() ? value + 1 : value - 1));
    } else if constexpr (std::same_as<T, std::string>) {
        test_with(value + "~");
    } else if constexpr (is_vector<T>) {
        if (value.size() > 1) test_with(T(value.rbegin(), value.rend()));
        if (!value.empty()) detail::for_each_variation(value.front(), test);
    } else if constexpr (kvilt::detail::codec::InspectableStruct<T>) {
        kvilt::detail::codec::for_each_member(value, [&](auto& field) { detail::for_each_variation(field, test); });
    }
}

// Checks a policy's partition map and compares it with a second map built from the same options. Each function returns
// the violated law, or an empty string.
template <PartitionPolicy P>
class PartitionHarness {
public:
    PartitionHarness(const typename P::Options& options, std::size_t copies)
        : copies_(copies), options_(options), map_(options_, copies), twin_(options, copies) {}

    std::string check(const std::vector<std::string>& sorted_keys, std::uint64_t seed) {
        if (std::string violation = check_schema(); !violation.empty()) return violation;
        if (std::string violation = check_keys(sorted_keys); !violation.empty()) return violation;
        if (std::string violation = check_shards(seed); !violation.empty()) return violation;
        if (const char* const violation = detail::shard_sizes_violation(map_)) return violation;
        if (copies_ == 2 || map_.nodes().size() == 1) { // these build several maps, so once is enough
            if (std::string violation = check_layout(); !violation.empty()) return violation;
            if (!layout_covers_options(sorted_keys)) return "other options change the placement, but not the layout";
        }
        options_ = {};
        const bool is_unchanged = check_schema().empty() && check_keys(sorted_keys).empty();
        return is_unchanged ? "" : "the map keeps a reference to its options";
    }

    // Checks every shard if there are only a few, and a random sample otherwise.
    std::string check_shards(std::uint64_t seed) const {
        constexpr std::size_t tried = 256;
        for (std::size_t n = 0; n < std::min(tried, map_.shards()); ++n) {
            const std::size_t shard = map_.shards() <= tried ? n : mix(seed, n) % (map_.shards() - 1);
            if (std::string violation = check_shard(static_cast<ShardId>(shard)); !violation.empty()) return violation;
        }
        return {};
    }

private:
    using Map = typename P::Map;

    std::string check_schema() const {
        const std::size_t nodes = map_.nodes().size();
        if (map_.shards() == 0) return "the map has no shards";
        if (nodes == 0) return "the map has no nodes";
        if (nodes < copies_) return "there are fewer nodes than replicas";
        if (map_.layout() != twin_.layout()) return "identical options produce different layouts";
        const auto same = [](const NodeSpec& a, const NodeSpec& b) {
            return a.directory == b.directory && a.capacity == b.capacity && a.rack == b.rack && a.site == b.site;
        };
        const NodeList& given = options_.nodes;
        if (!given.empty() && !std::equal(given.begin(), given.end(), map_.nodes().begin(), map_.nodes().end(), same))
            return "nodes() differs from options.nodes";
        if (Map::ordered && scatters<P>) return "an ordered map declares `scattered`";
        if (map_.shards() > 1 && !P::provides.has(Capability::sharded))
            return "the map has several shards, but the policy lacks Capability::sharded";
        return {};
    }

    std::string check_keys(const std::vector<std::string>& sorted_keys) const {
        ShardId last = 0;
        for (const std::string& key : sorted_keys) {
            const ShardId shard = map_.shard_of(key);
            if (shard >= map_.shards()) return "a key is placed in a shard that does not exist";
            if (shard != map_.shard_of(std::string(key)) || shard != twin_.shard_of(key))
                return "shard_of() is not deterministic";
            if (Map::ordered && shard < last) return "an ordered map places a smaller key in a later shard";
            if constexpr (requires { Map::partition_key(key); })
                if (shard != map_.shard_of(Map::partition_key(key)))
                    return "a key is in another shard than its partition_key()";
            last = shard;
        }
        return {};
    }

    // Varies the nodes. The layout must change if the placement does, but not because of a directory.
    std::string check_layout() const {
        enum Change { directory, count, capacity, rack };
        for (const Change change : {directory, count, capacity, rack}) {
            std::vector<NodeSpec> specs(map_.nodes().begin(), map_.nodes().end());
            if (change == directory) specs.front().directory = "another directory";
            if (change == count) specs.emplace_back();
            if (change == capacity) specs.front().capacity *= 2;
            if (change == rack) specs.back().rack += "'";
            typename P::Options options = options_;
            options.nodes = NodeList(std::move(specs));
            if (!P::validate(options) || !check_nodes<P>(options, copies_)) continue;
            const Map other(options, copies_);
            const bool same_layout = other.layout() == map_.layout();
            if (change == directory && !same_layout) return "the layout depends on a node's directory";
            if (same_layout && !places_alike(other)) return "other nodes change the placement, but not the layout";
        }
        return {};
    }

    // Varies the other options. With the same layout, a store would open and then look for keys in the wrong place.
    bool layout_covers_options(const std::vector<std::string>& keys) const {
        typename P::Options options = options_;
        bool covers = true;
        detail::for_each_variation(options, [&] {
            if (!covers || !P::validate(options)) return;
            const Map other(options, copies_);
            if (other.layout() != map_.layout()) return;
            const auto stays = [&](const std::string& key) { return other.shard_of(key) == map_.shard_of(key); };
            covers = places_alike(other) && std::all_of(keys.begin(), keys.end(), stays);
        });
        return covers;
    }

    bool places_alike(const Map& other) const {
        bool alike = other.shards() == map_.shards();
        std::vector<NodeId> order, other_order;
        for (ShardId shard = 0; alike && shard < std::min<std::size_t>(map_.shards(), 16); ++shard) {
            map_.preference_list(shard, order);
            other.preference_list(shard, other_order);
            alike = order == other_order;
        }
        return alike;
    }

    std::string check_shard(ShardId shard) const {
        const std::size_t nodes = map_.nodes().size();
        const NodeId owner = map_.owner(shard);
        if (owner.number >= nodes) return "a shard is owned by a node that does not exist";
        if (owner != map_.owner(shard) || owner != twin_.owner(shard)) return "owner() is not deterministic";
        if (Map::ordered && shard + 1 < map_.shards() && map_.owner(shard + 1) < owner)
            return "an earlier shard is owned by a later node";

        std::vector<NodeId> order{NodeId{7}, no_node}; // stale contents, which the call must replace
        map_.preference_list(shard, order);
        std::vector<NodeId> other;
        twin_.preference_list(shard, other);
        if (order.size() > other.size()) return "preference_list() appends to its argument instead of replacing it";
        if (order != other) return "a shard's preference list is not deterministic";
        if (order.empty() || order.front() != owner)
            return "the preference list of a shard does not begin with its owner";
        std::sort(other.begin(), other.end());
        bool permutation = other.size() == nodes;
        for (std::size_t n = 0; permutation && n < nodes; ++n) permutation = other[n].number == n;
        if (!permutation) return "the preference list of a shard does not contain every node once";
        order.resize(copies_);
        return check_replicas(order);
    }

    std::string check_replicas(const std::vector<NodeId>& replicas) const {
        using Rack = std::pair<std::string, std::string>;
        std::set<std::string> sites;
        std::set<Rack> racks;
        std::set<std::string> all_sites;
        std::set<Rack> all_racks;
        for (const NodeId replica : replicas) {
            sites.insert(map_.nodes()[replica].site);
            racks.insert({map_.nodes()[replica].site, map_.nodes()[replica].rack});
        }
        for (const NodeSpec& node : map_.nodes()) {
            all_sites.insert(node.site);
            all_racks.insert({node.site, node.rack});
        }
        if (sites.size() < std::min(copies_, all_sites.size())) return "the replicas of a shard are on too few sites";
        if (racks.size() < std::min(copies_, all_racks.size())) return "the replicas of a shard are in too few racks";
        return {};
    }

    std::size_t copies_;
    typename P::Options options_;
    Map map_;
    Map twin_;
};

inline std::vector<std::string> random_keys(std::uint64_t seed) {
    std::vector<std::string> keys;
    for (std::uint64_t i = 0; i < 2000; ++i) {
        std::string key;
        const std::size_t size = mix(seed, 3 * i) % 12;
        for (std::size_t at = 0; at < size; ++at)
            key.push_back(static_cast<char>(mix(mix(seed, 3 * i + 1), at) % (i % 2 == 0 ? 256 : 3)));
        if (i % 10 == 0) key.insert(0, row_marker); // as in the rows of maps and tables
        keys.push_back(std::move(key));
    }
    return keys;
}

} // namespace detail

/// Checks the partition policy `P` with a replication factor of 1, and also with 2 and 3 if there are enough nodes.
///
/// It also tries other nodes, and small changes to the numbers, strings and vectors in `options` that `P::validate()`
/// accepts. The layout must change whenever the placement does. Options with a base class are not varied.
///
/// @param options The configuration to test.
/// @param seed Seeds the random keys.
/// @param keys Keys to test in addition to the random ones. Pass keys near your shard boundaries.
/// @return An empty string on success; otherwise the violated law and the seed.
template <detail::CheckedPartition P>
std::string check_partition(const typename P::Options& options = {}, std::uint64_t seed = 1,
                            std::vector<std::string> keys = {}) {
    const auto says = [seed](const std::string& law) { return law + " (seed " + std::to_string(seed) + ")"; };
    if (!P::validate(options)) return says("validate() rejects the options");
    keys.emplace_back();
    for (std::string& key : detail::random_keys(seed)) keys.push_back(std::move(key));
    std::sort(keys.begin(), keys.end());
    for (const std::size_t copies : {1U, 2U, 3U, 5U}) {
        if (copies > 3 && !options.nodes.empty()) break; // only the default nodes must grow further
        if (copies > 1 && !detail::check_nodes<P>(options, copies)) break;
        const std::string violation = detail::PartitionHarness<P>(options, copies).check(keys, seed);
        if (!violation.empty()) return says(violation);
    }
    typename P::Options in_racks = options;
    in_racks.nodes = NodeList{{.rack = "a"}, {.rack = "a"}, {.rack = "b"}};
    if (!P::validate(in_racks)) return {};
    const std::string violation = detail::PartitionHarness<P>(in_racks, 2).check_shards(seed);
    return violation.empty() ? violation : says(violation + ", with three nodes in two racks");
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
