// Salvages the readable data of a damaged node by sending it to the other replicas.
#pragma once

#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/detail/ring/repair/throttle.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Scans each shard from both ends until it hits the damage. Keys in between survive only on the other replicas.
// Anti-entropy cannot do this job, because computing digests requires the whole shard to be readable.
template <class Ring>
class ReplicaRescue {
public:
    // Sends to all other replicas, except those in `lost`, whose disks are gone.
    ReplicaRescue(Member<Ring>& member, const std::vector<NodeId>& lost, Throttle& throttle)
        : member_(member), lost_(lost), throttle_(throttle) {}
    // Sends to a single node that is not in its slot yet. It may be the replacement of `member`, with the same number.
    ReplicaRescue(Member<Ring>& member, Member<Ring>& to, Throttle& throttle)
        : member_(member), to_(&to), throttle_(throttle) {}

    // Errc::unavailable: a replica rejected the data. Errc::full: it has no room. Errc::closed: the ring is closing.
    Result<void> run() {
        const auto& placement = member_.coordinator().placement();
        const NodeId self = member_.coordinator().self();
        for (ShardId shard = 0; shard < placement.shards(); ++shard)
            if (placement.holds(shard, self))
                for (const bool reverse : {false, true}) KVILT_TRY(send_shard(shard, reverse));
        return {};
    }

    std::uint64_t cells() const noexcept { return cells_; }

private:
    static constexpr std::size_t batch_bytes = 256 * 1024;

    struct Acknowledgement final : ReplySink {
        void reply(const Message& message) override { error = message.error; }
        std::optional<Errc> error = Errc::unavailable;
    };

    Result<void> send_shard(ShardId shard, bool reverse) {
        std::string cells;
        Result<void> sent;
        auto walked = member_.replica_store().walk(shard, {}, reverse, [&](Bytes key, const Cell& cell) {
            payload::append_cell(cells, shard, key, cell);
            ++cells_;
            if (cells.size() < batch_bytes) return true;
            sent = send_cells(shard, cells);
            cells.clear();
            if (sent) sent = throttle_.pace();
            return sent.has_value();
        });
        KVILT_TRY(sent);
        if (!cells.empty()) KVILT_TRY(send_cells(shard, cells));
        if (!walked && walked.error() != Errc::corruption && walked.error() != Errc::io) return walked;
        return {};
    }

    Result<void> send_cells(ShardId shard, const std::string& cells) {
        auto& coordinator = member_.coordinator();
        const std::uint64_t fence_epoch =
            std::max(coordinator.fence_epoch(), to_ ? to_->coordinator().fence_epoch() : 0);
        for (const NodeId replica : coordinator.placement().replicas(shard)) {
            if (is_skipped(replica)) continue;
            Message message{.kind = MessageKind::exchange,
                            .placement_version = coordinator.placement().placement_version(),
                            .fence_epoch = fence_epoch,
                            .shard = shard,
                            .sync = Ring::P::durable && to_ == nullptr, // a new node syncs when it is complete
                            .payload = cells};
            Acknowledgement acknowledgement;
            if (to_ == nullptr) {
                coordinator.send(message, replica, acknowledgement);
            } else {
                message.from = coordinator.self();
                message.to = replica;
                to_->receive(message, acknowledgement);
            }
            if (acknowledgement.error == Errc::full)
                return failure(Errc::full, "rebuild node",
                               "node " + std::to_string(replica.number) +
                                   " has no room for the rescued data: free some disk space, or replace() the node");
            if (acknowledgement.error)
                return failure(Errc::unavailable, "rebuild node",
                               "node " + std::to_string(replica.number) +
                                   " did not accept the rescued data: start it first");
        }
        return {};
    }

    bool is_skipped(NodeId replica) const {
        if (to_ != nullptr) return replica != to_->coordinator().self();
        return replica == member_.coordinator().self() || std::find(lost_.begin(), lost_.end(), replica) != lost_.end();
    }

    Member<Ring>& member_;
    Member<Ring>* to_ = nullptr;
    std::vector<NodeId> lost_{};
    Throttle& throttle_;
    std::uint64_t cells_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
