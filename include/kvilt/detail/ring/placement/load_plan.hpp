// Plans shard swaps between nodes to balance the request load.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/ring/placement/member_plan.hpp>

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Shard counts are already balanced, but some shards get more requests than others. The busiest node therefore swaps a
// hot shard for a cool shard of a quiet node, which leaves both counts unchanged.
class LoadPlan {
public:
    // `load` has one entry per shard, for example requests per second. No shard may be moving.
    KVILT_DECL LoadPlan(MemberTable table, std::vector<double> load);

    // Returns the mean load per unit of capacity.
    KVILT_DECL double mean() const noexcept;
    // Returns the busiest node's load per unit of capacity, relative to the mean.
    KVILT_DECL double imbalance() const noexcept;

    // Returns the two moves of the best swap and applies them to the plan. Returns no moves if no swap helps.
    KVILT_DECL std::vector<ShardMove> next_exchange();

private:
    // Minimum gain, as a fraction of the mean load, that justifies copying two shards.
    static constexpr double gain_min = 0.05;

    KVILT_DECL double load_of(NodeId node) const noexcept;
    KVILT_DECL std::vector<NodeId> by_load() const;

    // Returns the shards that `from` has and `to` lacks, and that can move without reducing site or rack diversity.
    KVILT_DECL std::vector<ShardId> movable_shards(NodeId from, NodeId to) const;

    // Returns two equal ids if no swap is worthwhile.
    KVILT_DECL std::pair<ShardId, ShardId> best_exchange(NodeId busy, NodeId quiet) const;

    MemberTable table_;
    std::vector<double> load_;      // by shard
    std::vector<double> node_load_; // load by node number
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/placement/load_plan.ipp>
#endif
