// The operations that fill an empty node. A store runs them in a loop, and a simulation on its network.
#pragma once

#include <kvilt/detail/ring/control/replica.hpp>
#include <kvilt/detail/ring/restore/restore_plan.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The node must be unreachable until it is complete. If an operation fails, start again with a new plan.
//
// The first operation is a fence. After it, the acknowledgements and votes of the node's previous disk no longer count
// towards any request in flight, and the node's clock is past every purged tombstone.
class Refill {
public:
    Refill(Replica& node, RestorePlan plan, bool has_leader)
        : node_(node), plan_(std::move(plan)), has_leader_(has_leader) {}

    std::uint64_t new_fence_epoch() const noexcept { return fence_epoch_; }

    // Without leaders, copies each shard only once. Call it after the fence, if the sources agree and the node is
    // empty.
    void divide_among_sources(const PlacementBase& placement, NodeId self) {
        shares_.emplace();
        for (const ShardId shard : placement.common(self, self)) {
            const auto replicas = placement.replicas(shard);
            const auto source = std::ranges::find_first_of(replicas, plan_.sources);
            if (source != replicas.end()) shares_->emplace_back(*source, shard);
        }
    }

    // Call once the previous operation has succeeded. Returns null if the node is complete.
    Result<AnyOperation> next() {
        const std::size_t step = steps_++;
        if (step == 0) return node_.fence(plan_.lost);
        if (step == 1) KVILT_TRY(node_.enter_fence_epoch(fence_epoch_));
        if (shares_)
            return step > shares_->size() ? nullptr
                                          : node_.fill_from((*shares_)[step - 1].first, (*shares_)[step - 1].second);
        if (step > (has_leader_ ? 1 : plan_.sources.size())) return AnyOperation();
        return has_leader_ ? node_.fetch_from_leaders(plan_.lost)
                           : node_.compare_with(plan_.sources[step - 1], Exchange::receive_only);
    }

private:
    Replica& node_;
    RestorePlan plan_;
    bool has_leader_;
    std::optional<std::vector<std::pair<NodeId, ShardId>>> shares_{}; // in key order, which spares compactions
    std::uint64_t fence_epoch_ = node_.fence_epoch() + 1;
    std::size_t steps_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
