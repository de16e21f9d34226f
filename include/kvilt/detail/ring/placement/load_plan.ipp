// Definitions for load_plan.hpp.
#pragma once

#include <kvilt/detail/ring/placement/load_plan.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL LoadPlan::LoadPlan(MemberTable table, std::vector<double> load)
    : table_(std::move(table)), load_(std::move(load)), node_load_(table_.members.size()) {
    load_.resize(table_.shards());
    for (ShardId shard = 0; shard < table_.shards(); ++shard)
        for (const NodeId replica : table_.replicas_of(shard)) node_load_[replica.number] += load_[shard];
}

KVILT_DECL double LoadPlan::mean() const noexcept {
    double capacity = 0;
    for (const auto& member : table_.members)
        if (member.state == MemberState::present) capacity += member.spec.capacity;
    return std::accumulate(node_load_.begin(), node_load_.end(), 0.0) / capacity;
}

KVILT_DECL double LoadPlan::imbalance() const noexcept {
    const std::vector<NodeId> nodes = by_load();
    return nodes.empty() || mean() == 0 ? 1 : load_of(nodes.back()) / mean();
}

KVILT_DECL std::vector<ShardMove> LoadPlan::next_exchange() {
    const std::vector<NodeId> nodes = by_load();
    if (nodes.size() < 2) return {};
    const NodeId busy = nodes.back();
    for (const NodeId quiet : nodes) {
        if (quiet == busy) break;
        const auto [hot, cool] = best_exchange(busy, quiet);
        if (hot == cool) continue;
        list_move(table_, {hot, busy, quiet});
        end_moves(table_);
        list_move(table_, {cool, quiet, busy});
        end_moves(table_);
        node_load_[busy.number] -= load_[hot] - load_[cool];
        node_load_[quiet.number] += load_[hot] - load_[cool];
        return {{hot, busy, quiet}, {cool, quiet, busy}};
    }
    return {};
}

KVILT_DECL double LoadPlan::load_of(NodeId node) const noexcept {
    return node_load_[node.number] / table_.members[node.number].spec.capacity;
}

KVILT_DECL std::vector<NodeId> LoadPlan::by_load() const {
    std::vector<NodeId> nodes;
    for (std::uint32_t number = 0; number < table_.members.size(); ++number)
        if (table_.members[number].state == MemberState::present) nodes.push_back({number});
    std::ranges::sort(nodes, {}, [this](NodeId node) { return std::pair(load_of(node), node); });
    return nodes;
}

KVILT_DECL std::vector<ShardId> LoadPlan::movable_shards(NodeId from, NodeId to) const {
    std::vector<ShardId> shards;
    for (ShardId shard = 0; shard < table_.shards(); ++shard)
        if (table_.is_replica(shard, from) && !table_.is_replica(shard, to) &&
            neighbours(table_, table_.replicas_of(shard), from, to) <=
                neighbours(table_, table_.replicas_of(shard), from, from))
            shards.push_back(shard);
    return shards;
}

KVILT_DECL std::pair<ShardId, ShardId> LoadPlan::best_exchange(NodeId busy, NodeId quiet) const {
    const std::vector<ShardId> cool_shards = movable_shards(quiet, busy);
    std::pair<ShardId, ShardId> best{0, 0};
    double least = load_of(busy) - gain_min * mean();
    for (const ShardId hot : movable_shards(busy, quiet))
        for (const ShardId cool : cool_shards) {
            const double given = load_[hot] - load_[cool];
            const double busier =
                std::max((node_load_[busy.number] - given) / table_.members[busy.number].spec.capacity,
                         (node_load_[quiet.number] + given) / table_.members[quiet.number].spec.capacity);
            if (busier >= least) continue;
            least = busier;
            best = {hot, cool};
        }
    return best;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
