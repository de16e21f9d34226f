// The reads of a ring with leaders that bypass the messages: lease reads, and the taking of snapshots.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/ring/commit/group_snapshot.hpp>
#include <kvilt/detail/ring/leader/leader_read.hpp>

#include <memory>

namespace kvilt::inline KVILT_ABI::detail::ring {

template <class Ring>
class Cluster;

// A view of the cluster, with the same thread safety.
template <class Ring>
class LeaderReads {
public:
    explicit LeaderReads(const Cluster<Ring>& cluster) noexcept
        : cluster_(cluster), nodes_(cluster.nodes_), front_(*cluster.front_) {}

    // Reads the key from the leader's memory under its lease. Returns false in any case that needs the full protocol,
    // which also reports all errors.
    [[KVILT_ALWAYS_INLINE]] bool read_leased(Bytes key, CellBuffer& found) const {
        const typename Gate::Pass pass(nodes_.gate());
        const ShardId shard = nodes_.placement().shard_of(key);
        const GroupId group = nodes_.placement().group_of(shard);
        const std::optional<Leader> leader = front_.leader_cache().leader(group);
        if (!leader || !is_healthy(*leader, shard)) return false;
        bool is_read = false;
        Position at{leader->term};
        nodes_.slot(leader->node).with([&](Member<Ring>& member) {
            const auto* const participant = member.serving_group(shard);
            if (participant == nullptr || participant->leading_term() != leader->term) return;
            const detail::NoWait no_wait(false);
            is_read = member.replica_store().read(shard, key, [&](const Cell& cell) { found.assign(cell); }).ok();
            at.sequence = participant->last_erase();
        });
        const std::optional<Cell>& cell = found.cell();
        if (cell) at = C::position(*cell);
        if (!is_read || !front_.leases()->covers(group, leader->term, at.term == leader->term ? at.sequence : 0))
            return false;
        if (cell && C::deadline(*cell) != no_deadline && C::deadline(*cell) <= cluster_.now()) return false;
        if (auto& meter = cluster_.load_meter(); meter.is_on())
            meter.count(front_.next_operation(), shard, key, cell ? cell->value.size() : 0);
        return true;
    }

    // Returns a snapshot of the shard's group that has all acknowledged writes, and only committed ones.
    Result<std::shared_ptr<const GroupSnapshot<Ring>>> take_snapshot(ShardId shard) const {
        return cluster_.retry_through(cluster_.front(), [&](auto&) { return try_snapshot(shard); });
    }

    // Returns whether a leader that was at `position` still led afterwards, and all its writes up to there are
    // committed. What it has found at that position is then a linearizable read.
    Result<bool> confirm(Bytes key, Position position) const {
        return cluster_.retry_through(cluster_.front(), [&](auto&) -> Result<bool> {
            const typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = nodes_.placement().shard_of(key);
            if (is_leased(shard, position)) return true;
            KVILT_TRY_ASSIGN(leader, run_barrier(shard));
            return leader.term == position.term;
        });
    }

private:
    using C = typename Ring::Conflict;
    using Gate = typename RingNodes<Ring>::Gate;

    // The lease does not need the followers, but a ring without a quorum should fail the same way on every path.
    bool is_healthy(const Leader& leader, ShardId shard) const {
        std::size_t alive = 0;
        bool has_leader = false;
        for (const NodeId replica : nodes_.placement().replicas(shard)) {
            const Liveness liveness = front_.liveness(replica);
            alive += liveness != Liveness::dead;
            has_leader = has_leader || (replica == leader.node && liveness == Liveness::alive);
            if (has_leader && alive >= Ring::Replication::majority) return true;
        }
        return false;
    }

    bool is_leased(ShardId shard, Position at) const {
        return front_.leases()->covers(nodes_.placement().group_of(shard), at.term, at.sequence);
    }

    Result<Leader> run_barrier(ShardId shard) const {
        LeaderBarrier<typename Ring::Coordinator> barrier(front_, shard);
        if (const auto& done = nodes_.run(barrier, ClientRequest::Kind::read); !done)
            return std::unexpected(done.error());
        return barrier.confirmed();
    }

    // The barrier follows the pins, so it confirms at least their position if the term is still the same.
    Result<std::shared_ptr<const GroupSnapshot<Ring>>> try_snapshot(ShardId shard) const {
        constexpr int attempts_max = 1'000; // each may find the leader in the middle of a write
        const typename Gate::Pass pass(nodes_.gate());
        std::optional<Leader> leader = front_.leader_cache().leader(nodes_.placement().group_of(shard));
        if (leader && !is_healthy(*leader, shard)) leader.reset();
        for (int attempt = 0; attempt < attempts_max; ++attempt) {
            const auto taken = leader ? GroupSnapshot<Ring>::take(nodes_, shard, leader->node) : nullptr;
            if (taken && is_leased(shard, taken->position())) return taken;
            KVILT_TRY_ASSIGN(confirmed, run_barrier(shard));
            if (taken && confirmed.term == taken->position().term) return taken;
            leader = confirmed;
        }
        return failure(Errc::unavailable, "take snapshot", "the leader is waiting for its disk: try again");
    }

    const Cluster<Ring>& cluster_;
    const RingNodes<Ring>& nodes_;
    typename Ring::Coordinator& front_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
