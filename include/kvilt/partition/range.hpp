// Each shard is a range of keys. Keeps the order of keys, so that a scan visits one shard after the other.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/detail/partition/slot_assignment.hpp>
#include <kvilt/detail/partition/split_index.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

namespace kvilt::partition {

// n splits create n + 1 shards, and shard i contains the keys in [splits[i - 1], splits[i]). Without splits there is
// one shard. A store cannot be opened with other splits. But a ring with replication::Quorum can split its shards while
// it is in use, and remembers that.
// Provides: sharded, ordered_placement. Needs: nothing.
struct Range {
    struct Options {
        std::vector<std::string> splits{}; // ascending, none empty; at most splits_max
        NodeList nodes{}; // each gets consecutive shards; empty: one node for each shard, or for each replica
    };
    static constexpr std::size_t splits_max = 4095; // each shard may be an engine with its own log and index

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::Range";
    static constexpr std::string_view format = "range";
    static constexpr Capabilities provides{Capability::sharded, Capability::ordered_placement};
    static constexpr Capabilities needs{};

    static Result<void> validate(const Options& options);

    class Map {
    public:
        static constexpr bool ordered = true;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : splits_(options.splits),
              topology_(options.nodes, std::max(splits_.size() + 1, replication_factor), replication_factor),
              owners_(detail::assign_runs(topology_.nodes(), splits_.size() + 1)),
              nodes_text_(
                  detail::text_unless_default(topology_.nodes(), std::max(splits_.size() + 1, replication_factor))),
              in_order_(splits_.size() + 1), first_shards_(splits_.size() + 1), index_(splits_) {
            std::iota(in_order_.begin(), in_order_.end(), ShardId{0});
        }

        // O(log shards) comparisons.
        ShardId shard_of(Bytes key) const noexcept { return in_order_[place_of(key)]; }
        std::size_t shards() const noexcept { return in_order_.size(); }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(owners_[shard], order);
        }
        PlacementVersion placement_version() const noexcept { return 1; }

        // "range/a,b%00": the splits of the options, with all bytes escaped as %XX except letters, digits and -._~.
        KVILT_DECL std::string layout() const;

        // For a ring in use, see detail/ring/placement/shard_placement.hpp. Divides the shard that has `key`, which
        // must not be its first key. The keys from `key` on belong to a new shard, with the next number and the same
        // owner. So the shard that begins with a certain key keeps its number for ever, but the numbers are no longer
        // in the order of the keys.
        KVILT_DECL void split(std::string key);

        // The shards in the order of their keys. `place` counts from 0.
        std::size_t place_of(Bytes key) const noexcept { return index_.place_of(splits_, key); }
        ShardId shard_at(std::size_t place) const noexcept { return in_order_[place]; }
        // Empty for the first one.
        Bytes first_key_at(std::size_t place) const noexcept { return place == 0 ? Bytes() : splits_[place - 1]; }
        bool is_of_options(ShardId shard) const noexcept { return shard < first_shards_; }

    private:
        std::vector<std::string> splits_; // ascending
        detail::Topology topology_;
        std::vector<NodeId> owners_; // by shard
        std::string nodes_text_;
        std::vector<ShardId> in_order_; // by place
        std::size_t first_shards_;
        detail::SplitIndex index_; // of splits_
    };
};

inline Result<void> Range::validate(const Options& options) {
    const auto refuse = [](std::string why) { return failure(Errc::invalid_option, "partition::Range", why); };
    const auto& splits = options.splits;
    if (splits.size() > splits_max)
        return refuse(std::to_string(splits.size()) + " splits are too many, at most " + std::to_string(splits_max));
    for (std::size_t i = 0; i < splits.size(); ++i) {
        if (splits[i].empty()) return refuse("a split is empty: no key is below it, so leave it out");
        if (splits[i].size() > key_bytes_max) return refuse("a split is longer than a key may be");
        if (i == 0 || splits[i - 1] < splits[i]) continue;
        std::string why = "splits must ascend, but \"";
        detail::append_escaped(why, splits[i - 1]);
        why += "\" stands before \"";
        detail::append_escaped(why, splits[i]);
        return refuse(why + "\": sort them and remove duplicates");
    }
    return detail::check_node_list("partition::Range", options.nodes);
}

} // namespace kvilt::partition

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/partition/range.ipp>
#endif
