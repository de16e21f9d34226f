// Range partitioning: each shard holds a contiguous range of keys.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/detail/partition/slot_assignment.hpp>
#include <kvilt/detail/partition/split_index.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::partition {

/// Partitions keys into contiguous ranges. This preserves key order, so a scan visits one shard after another.
///
/// A list of n split points creates n + 1 shards, where shard i holds the keys in `[splits[i - 1], splits[i])`. A store
/// must always be reopened with the split points that it was created with. A ring that supports membership changes can
/// add more splits while it is running, with ClusterAdmin::split(), and persists those itself.
struct Range {
    /// The split points and nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The split points, in strictly ascending order. Each is the first key of a shard. There may be up to
        /// #splits_max of them, and none may be empty. More shards spread the load better, but each one may have its
        /// own engine, with its own memory and files.
        std::vector<std::string> splits{};

        /// The nodes, each of which receives a run of consecutive shards. An empty list stands for one node per shard,
        /// or one node per replica if the replication factor is higher.
        NodeList nodes{};
    };

    /// The maximum number of split points.
    static constexpr std::size_t splits_max = 4095;

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::Range";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "range";
    /// Keys are spread over several shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option There are too many split points, one is empty or exceeds 64 KiB, they are not in
    ///   strictly ascending order, or the node list is invalid.
    static Result<void> validate(const Options& options);

    /// Maps keys to shards by searching the split points.
    class Map {
    public:
        /// Exempts this class, but not those that derive from it, from the checks of custom maps.
        using BuiltIn = Map;
        /// The shards defined by the options are numbered in key order.
        static constexpr bool ordered = true;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : splits_(options.splits),
              topology_(options.nodes, std::max(splits_.size() + 1, replication_factor), replication_factor),
              owners_(detail::assign_runs(topology_.nodes(), splits_.size() + 1)),
              nodes_text_(
                  detail::text_unless_default(topology_.nodes(), std::max(splits_.size() + 1, replication_factor))),
              in_order_(splits_.size() + 1), first_shards_(splits_.size() + 1), index_(splits_) {
            std::iota(in_order_.begin(), in_order_.end(), ShardId{0});
        }

        /// Returns the shard whose range contains `key`, using O(log n) comparisons for n shards.
        ShardId shard_of(Bytes key) const noexcept { return in_order_[place_of(key)]; }
        /// Returns the number of shards, including those added by split().
        std::size_t shards() const noexcept { return in_order_.size(); }
        /// Returns an empty vector, because the ranges count as equal when a ring moves them to other nodes.
        std::vector<double> shard_sizes() const { return {}; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }
        /// Fills `order` with the shard's owner and then the following nodes, adjusted to span sites and racks.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(owners_[shard], order);
        }

        /// Returns the original split points and the node list as text, such as `range/a,b%00`. The store compares this
        /// text on every open. Bytes other than letters, digits and `-._~` are percent-encoded.
        KVILT_DECL std::string layout() const;

        /// Splits the shard that contains `key`, which must not already be the first key of a shard.
        ///
        /// The keys from `key` onward form a new shard, which gets the next unused number and the same owner. Existing
        /// shards keep their numbers, so after a split the numbers are no longer in key order.
        KVILT_DECL void split(std::string key);

        /// Returns the zero-based position, in key order, of the shard that contains `key`.
        std::size_t place_of(Bytes key) const noexcept { return index_.place_of(splits_, key); }
        /// Returns the shard at position `place` in key order.
        ShardId shard_at(std::size_t place) const noexcept { return in_order_[place]; }
        /// Returns the first key of the shard at position `place`, which is empty for position 0.
        Bytes first_key_at(std::size_t place) const noexcept { return place == 0 ? Bytes() : splits_[place - 1]; }
        /// Returns true if `shard` was defined by the options, and false if split() created it.
        bool is_of_options(ShardId shard) const noexcept { return shard < first_shards_; }

    private:
        std::vector<std::string> splits_; // ascending
        Topology topology_;
        std::vector<NodeId> owners_; // indexed by shard
        std::string nodes_text_;
        std::vector<ShardId> in_order_; // shard numbers in key order
        std::size_t first_shards_;
        detail::SplitIndex index_; // speeds up searches of splits_
    };
};

inline Result<void> Range::validate(const Options& options) {
    const auto refuse = [](std::string why) { return failure(Errc::invalid_option, "partition::Range", why); };
    const auto& splits = options.splits;
    if (splits.size() > splits_max)
        return refuse(std::to_string(splits.size()) + " splits are too many; the limit is " +
                      std::to_string(splits_max));
    for (std::size_t i = 0; i < splits.size(); ++i) {
        if (splits[i].empty()) return refuse("a split is empty: remove it, because no key sorts before it");
        if (splits[i].size() > key_bytes_max) return refuse("a split is longer than the maximum key size");
        if (i == 0 || splits[i - 1] < splits[i]) continue;
        std::string why = "splits must be in ascending order, but \"";
        detail::append_escaped(why, splits[i - 1]);
        why += "\" comes before \"";
        detail::append_escaped(why, splits[i]);
        return refuse(why + "\": sort them and remove duplicates");
    }
    return detail::check_node_list("partition::Range", options.nodes);
}

} // namespace kvilt::inline KVILT_ABI::partition

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/partition/range.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
