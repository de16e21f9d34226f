// Makes the reads of a ring whose quorums do not overlap see every write that has been acknowledged so far.
// docs/decisions/0090-let-a-copy-stamp-its-own-writes.md
//
// The nodes that are present hold all acknowledged writes of a shard if either of these is true:
// 1. One of its present replicas has missed no write: see Writes::acknowledged.
// 2. The absent nodes are too few to have acknowledged a write by themselves.
// Hinted handoff and anti-entropy then copy the writes to all present replicas, if necessary. The barrier succeeds once
// the remaining replicas are too few to answer a read, so nodes may stop and start afterwards.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/ring/member/ring_nodes.hpp>
#include <kvilt/detail/ring/quorum/replica_set.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Serves one call.
template <class Cluster>
class ReadBarrier {
    using Ring = typename Cluster::Ring;
    using R = typename Ring::Replication;
    using Pass = typename Cluster::Gate::Pass;

public:
    // Covers the writes that were made at level `written`, to `key` or else to all keys, for reads at level `read`.
    ReadBarrier(Cluster& cluster, ConsistencyLevel written, ConsistencyLevel read, std::optional<Bytes> key = {})
        : cluster_(cluster), key_(key), read_level_(read),
          write_(R::write_plan(written, cluster.options().replication).value_or(WritePlan())),
          read_(R::read_plan(read, cluster.options().replication).value_or(ReadPlan())) {}

    // May wait for a running repair or membership change. Fails with Errc::unavailable.
    Result<void> run(const char* operation) {
        if (quorums_overlap() || attempt(false) || attempt(true)) return {};
        KVILT_ASSERT(!obstacle_.empty());
        return failure(Errc::unavailable, operation, std::move(obstacle_));
    }

private:
    struct NodeState {
        NodeSlot<Ring>* slot; // null unless the node is a member
        bool is_present = false;
        bool is_receiving = false; // the placement lists a move for some time after its data has arrived
        std::optional<PlacementVersion> complete_in{};
        std::vector<GroupId> groups_behind{};
    };

    bool quorums_overlap() const {
        const Pass pass(cluster_.nodes().gate());
        const bool has_fallbacks = write_.uses_fallback_nodes && cluster_.placement().nodes() > R::replication_factor;
        return !has_fallbacks && read_.needed + write_.needed > R::replication_factor;
    }

    bool attempt(bool includes_suspects) {
        survey(includes_suspects);
        if (covers_all(Ring::has_leader)) return true; // the leader is the most recent of the present replicas
        if constexpr (!Ring::has_leader) {
            const std::lock_guard lock(cluster_.nodes().operator_mutex());
            survey(includes_suspects);
            for (NodeState& node : nodes_) node.is_present = node.is_present && !node.slot->is_congested();
            if (!covers_all(true)) return false;
            const Result<void> spread =
                cluster_.control().reconcile([this](NodeId node) { return is_present(node); }, key_);
            if (spread) return true;
            obstacle_ = "some writes may be on too few replicas, and cannot be copied to the others (" +
                        spread.error().message() + "): fix the problems that health() reports, and try again";
        }
        return false;
    }

    // Waits for queued writes, and finds out which nodes have missed none.
    void survey(bool includes_suspects) {
        nodes_.clear();
        {
            const Pass pass(cluster_.nodes().gate());
            for (NodeId node{0}; node.number < cluster_.placement().nodes(); ++node.number)
                nodes_.push_back({.slot = cluster_.known(node) ? &cluster_.node_slot(node) : nullptr});
        }
        const Supervisor::ScopedTimeout short_timeout(includes_suspects ? cluster_.nodes().supervisor() : nullptr);
        for (NodeState& node : nodes_) {
            if (node.slot == nullptr) continue;
            if (IsolatedNode* const isolated = node.slot->isolated())
                if (!isolated->drain(includes_suspects) || isolated->is_quarantined()) continue;
            if (!includes_suspects && node.slot->is_failing()) continue;
            const Pass pass(cluster_.nodes().gate());
            node.is_present = node.slot->with([&](const Member<Ring>& member) {
                if (node.slot->read_state().has_all(Writes::acknowledged))
                    node.complete_in = cluster_.placement().placement_version();
                node.groups_behind = member.groups_behind();
                if constexpr (members_can_change<Ring>) node.is_receiving = member.receives_shards();
            });
        }
    }

    bool is_present(NodeId node) const { return node.number < nodes_.size() && nodes_[node.number].is_present; }
    bool serves(NodeId node, ShardId shard) const {
        return is_present(node) && !(nodes_[node.number].is_receiving && cluster_.placement().may_lack(shard, node));
    }
    bool has_all_writes(NodeId node, ShardId shard) const {
        if (!serves(node, shard)) return false;
        const NodeState& state = nodes_[node.number];
        const GroupId group = cluster_.placement().group_of(shard);
        if (std::binary_search(state.groups_behind.begin(), state.groups_behind.end(), group)) return false;
        return state.complete_in == cluster_.placement().placement_version();
    }

    // Returns whether reads see all writes, either now or once the present nodes have been reconciled.
    bool covers_all(bool once_reconciled) {
        const Pass pass(cluster_.nodes().gate());
        if (key_) return covers(cluster_.placement().shard_of(*key_), once_reconciled);
        for (ShardId shard = 0; shard < cluster_.placement().shards(); ++shard)
            if (!covers(shard, once_reconciled)) return false;
        return true;
    }

    bool covers(ShardId shard, bool once_reconciled) {
        if (once_reconciled && !present_nodes_suffice(shard)) return false;
        if constexpr (!Ring::has_leader) {
            typename ReplicaSetsOf<R>::ForRead asked(cluster_.front_coordinator(), shard, read_level_);
            std::size_t stale = 0;
            for (const auto& target : asked.targets()) {
                stale += once_reconciled ? !serves(target.replica, shard) : !has_all_writes(target.replica, shard);
                if (stale == read_.needed) return once_reconciled && blame(target.replica);
            }
        }
        return true;
    }

    bool present_nodes_suffice(ShardId shard) {
        const auto replicas = cluster_.placement().replicas(shard);
        for (const NodeId replica : replicas)
            if (has_all_writes(replica, shard)) return true;
        std::size_t absent = 0;
        for (const NodeId replica : replicas)
            if (!serves(replica, shard) && ++absent == write_.needed) return blame(replica);
        for (NodeId node{0}; write_.uses_fallback_nodes && node.number < nodes_.size(); ++node.number) {
            if (nodes_[node.number].slot == nullptr || is_present(node)) continue;
            absent += std::find(replicas.begin(), replicas.end(), node) == replicas.end();
            if (absent == write_.needed || nodes_[node.number].slot->read_state().counters().hints != 0)
                return blame(node);
        }
        return true;
    }

    // Returns false.
    bool blame(NodeId node) {
        obstacle_ = name_of(node);
        if (is_present(node) || !cluster_.known(node))
            obstacle_ += " has shards that are still moving: call continue_moves(), and try again";
        else if (cluster_.node_slot(node).is_running())
            obstacle_ += " has a slow or failing disk and may have the only copy of some writes: wait until it "
                         "recovers or replace it, and try again";
        else
            obstacle_ += " is down and may have the only copy of some writes: start or rebuild it, and try again";
        return false;
    }

    Cluster& cluster_;
    std::optional<Bytes> key_;
    ConsistencyLevel read_level_;
    WritePlan write_;
    ReadPlan read_;
    std::vector<NodeState> nodes_{};
    std::string obstacle_{}; // why the latest attempt failed
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
