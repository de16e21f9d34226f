// Decides which shards two nodes should exchange, so that each node gets its part of the requests.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/ring/placement/member_plan.hpp>

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// The nodes hold their shares of the shards already, but some shards get more requests than others. So the busiest node
// gives a hot shard to a quiet one and takes a cool one for it: then both still have as many as before.
class LoadPlan {
public:
    // `load` has a number for each shard, such as its requests a second. No shard may be moving.
    KVILT_DECL LoadPlan(MemberTable table, std::vector<double> load);

    // What an average node gets, with a capacity of 1.
    KVILT_DECL double mean() const noexcept;
    // How many times as much as an average node the busiest one gets, for its capacity.
    KVILT_DECL double imbalance() const noexcept;

    // Returns both moves of the exchange that helps most, and counts them as made. Returns nothing if none helps.
    KVILT_DECL std::vector<ShardMove> next_exchange();

private:
    // An exchange copies two shards, so it must be worth that: this part of the mean load.
    static constexpr double gain_min = 0.05;

    KVILT_DECL double load_of(NodeId node) const noexcept;
    KVILT_DECL std::vector<NodeId> by_load() const;

    // The shards that only one of the nodes has, and that the other one may take without replicas coming closer.
    KVILT_DECL std::vector<ShardId> to_give(NodeId from, NodeId to) const;

    // Returns two equal numbers if no exchange is worth it.
    KVILT_DECL std::pair<ShardId, ShardId> best_exchange(NodeId busy, NodeId quiet) const;

    MemberTable table_;
    std::vector<double> load_;     // by shard
    std::vector<double> of_nodes_; // by number
};

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/placement/load_plan.ipp>
#endif
