// A round of background anti-entropy, split into short steps.
#pragma once

#include <kvilt/detail/ring/repair/dirty_replicas.hpp>
#include <kvilt/detail/ring/repair/replica_repairer.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A step covers one shard on two nodes, or part of one if many keys differ. In a ring with leaders, it covers all
// groups of one node. Nodes may start and stop between steps; the round skips those that are down.
template <class Ring>
class AntiEntropyRound {
public:
    // A full round compares all replicas, and any other round only the dirty ones.
    AntiEntropyRound(Cluster<Ring>& cluster, bool is_full)
        : cluster_(cluster), dirty_(cluster), is_full_(is_full || dirty_.has_dropped_hints()) {}

    bool is_full() const noexcept { return is_full_; }
    const Result<void>& result() const noexcept { return result_; } // the latest error

    bool has_work() const {
        for (std::uint32_t node = 0; node < cluster_.placement().nodes(); ++node)
            if (is_wanted(NodeId{node}) && !cluster_.node_slot(NodeId{node}).is_failing()) return true;
        return false;
    }

    // Runs the next step, or returns false if the round is over. Requires the cluster's operator_mutex().
    bool step(const ReplicaRepairer<Ring>& repairer, RepairWork& work) {
        if constexpr (Ring::has_leader) {
            while (cursor_.first < cluster_.placement().nodes()) {
                const NodeId node{cursor_.first++};
                if (!cluster_.node_slot(node).is_running() || !is_wanted(node) || postpones(node)) continue;
                if (auto repaired = repairer.repair_followers(node, work); !repaired) result_ = std::move(repaired);
                return true;
            }
        } else {
            const auto is_pair_wanted = [&](NodeId a, NodeId b) {
                return (is_wanted(a) || is_wanted(b)) && repairer.can_communicate(a, b) && !postpones(a) &&
                       !postpones(b);
            };
            if (const auto compared = repairer.reconcile_next({.by_shard = true}, cursor_, is_pair_wanted, work)) {
                if (!compared->result) result_ = compared->result;
                return true;
            }
        }
        if (result_) dirty_.mark_clean();
        return false;
    }

private:
    bool is_wanted(NodeId node) const { return is_full_ || dirty_.is_dirty(node); }

    // A node that cannot write is skipped, and stays dirty so that it is compared once it has recovered.
    bool postpones(NodeId node) {
        if (!cluster_.node_slot(node).is_failing()) return false;
        cluster_.node_slot(node).change_record([](NodeRecord& record) { ++record.dirty_epoch; });
        return true;
    }

    Cluster<Ring>& cluster_;
    DirtyReplicas<Cluster<Ring>> dirty_;
    bool is_full_;
    Result<void> result_{};
    typename ReplicaRepairer<Ring>::Cursor cursor_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
