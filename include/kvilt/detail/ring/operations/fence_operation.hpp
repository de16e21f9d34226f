// Raises the fence epoch of all other nodes, so that they reject every request sent before now.
#pragma once

#include <kvilt/detail/ring/operations/sequential_operation.hpp>

#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Run by a node that has lost its data, before it copies the data from the other replicas. Its earlier acknowledgements
// may still count toward writes in flight; without a fence, such a write could reach its quorum even though one of its
// copies is gone. After success, call Member::enter_fence_epoch(new_fence_epoch()).
//
// Fails if a node does not answer. Run it again in that case, since some nodes may already have the new fence epoch.
// Skips the nodes in `lost`, which have also lost their data. Run only one fence at a time per ring, and none during a
// purge.
template <class Coordinator>
class FenceOperation final : public SequentialOperation<Coordinator> {
public:
    explicit FenceOperation(Coordinator& coordinator, std::vector<NodeId> lost = {})
        : SequentialOperation<Coordinator>(coordinator, "fence"), lost_(std::move(lost)) {}

    std::uint64_t new_fence_epoch() const noexcept { return this->fence_epoch() + 1; }

private:
    Result<void> send_next() override {
        const auto& placement = this->coordinator().placement();
        while (node_.number < placement.nodes() &&
               (node_ == this->coordinator().self() || !placement.is_member(node_) || among(lost_, node_)))
            ++node_.number;
        if (node_.number >= placement.nodes())
            this->finish();
        else
            this->ask(node_, {.kind = MessageKind::fence, .new_fence_epoch = new_fence_epoch()});
        return {};
    }

    // This node's clock may be new, and behind tombstones that some replicas have already purged.
    Result<void> handle_reply(const Message& reply) override {
        this->coordinator().adopt_times(reply.context);
        ++node_.number;
        return {};
    }

    std::vector<NodeId> lost_;
    NodeId node_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
