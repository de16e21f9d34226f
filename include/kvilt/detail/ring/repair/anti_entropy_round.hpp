// A round of anti-entropy, and what it proves about the replicas.
// docs/design/ring_control_plane.md
#pragma once

#include <kvilt/detail/ring/repair/replica_repairer.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Nodes may start and stop between its steps, but the placement must not change.
//
// 1. A node takes part if it is running, can write and reaches all others, from the start of the round to its end.
// 2. The round compares each node that takes part, and has a gap that the round can close, with all other nodes.
// 3. The nodes that take part then have every write that one of them had. That is every promised write if the absent
//    nodes are too few to have acknowledged one, or if a leader, which has them all, has caught them up.
class AntiEntropyRound {
public:
    // A full round verifies all replicas with their Merkle trees. Any other uses the change logs where it can. It
    // covers all replicas too if hints were dropped, because their targets are unknown.
    AntiEntropyRound(RingCore& ring, bool is_full) : ring_(ring), parts_(ring.slot_count()), is_full_(is_full) {
        if (!is_full && ring.traits().logs_changes) cursor_ = {.uses_logs = true};
        bool has_dropped_hints = false;
        for (const NodeId node : ring.members()) {
            Part& part = parts_[node.number] = {ring.slot(node).read_state(), true};
            if (!takes_part(node)) continue;
            had_hints_ = had_hints_ || part.at_start.counters().hints != 0;
            has_dropped_hints = has_dropped_hints || part.at_start.dropped_hints() != 0;
        }
        const std::size_t absent = absent_nodes().size();
        is_full_ = is_full || (has_dropped_hints && absent == 0);
        for (Part& part : parts_)
            part.is_wanted =
                part.takes_part && (is_full_ || !part.at_start.has_all(Writes::reachable) ||
                                    (!part.at_start.has_all(Writes::promised) && finds_all_promised(absent)));
        if (!has_work()) return;
        (void)ring.gate().wait_for_earlier_requests(); // one that has skipped a node may not have reached the others
        ring.drain();
    }

    bool is_within_comparison() const noexcept { return cursor_.operation != nullptr; } // a fence would fail it
    bool has_work() const { return std::ranges::any_of(parts_, &Part::is_wanted); }
    const Result<void>& result() const noexcept { return result_; } // the latest error

    // Runs the next step, or returns false if the round is over. A step covers one shard on two nodes, or part of one
    // if many keys differ. With leaders, it covers all groups of one node. Requires operator_mutex().
    bool step(const ReplicaRepairer& repairer, RepairWork& work) {
        const auto stepped = ring_.traits().has_leader ? catch_up_next(repairer, work) : compare_next(repairer, work);
        if (stepped && !*stepped) result_ = *stepped;
        if (!stepped && result_) conclude();
        return stepped.has_value();
    }
    Result<void> run(const ReplicaRepairer& repairer, RepairWork& work) {
        for (cursor_.by_shard = has_short_steps_ = false; step(repairer, work);) {
        }
        return result_;
    }

    // For a caller that has done the work of a full round itself.
    void conclude() {
        const std::vector<NodeId> absent = absent_nodes();
        const bool has_leader = ring_.traits().has_leader;
        const auto is_unsynced = [&](NodeId node) { return ring_.slot(node).may_have_unsynced_writes(); };
        const bool finds_unsynced = has_leader || std::none_of(absent.begin(), absent.end(), is_unsynced);
        for (const NodeId node : ring_.members()) {
            const Part& part = parts_[node.number];
            if (!part.takes_part) continue;
            const auto state = ring_.slot(node).report();
            if (part.is_wanted) state->on_caught_up(Writes::reachable, part.at_start);
            if (part.is_wanted && (has_leader || finds_all_promised(absent.size())))
                for (const Writes writes : {Writes::promised, Writes::since_open, Writes::whole_commits})
                    state->on_caught_up(writes, part.at_start);
            if (finds_unsynced) state->on_caught_up(Writes::unsynced, part.at_start);
            if (absent.empty() && !had_hints_ && !ring_.placement().is_moving())
                state->on_caught_up(Writes::acknowledged, part.at_start);
            if (absent.empty() && is_full_) state->on_all_replicas_compared(part.at_start);
        }
    }

private:
    struct Part {
        ReplicaState at_start = ReplicaState();
        bool takes_part = false, is_wanted = false, is_left_out = false;
    };

    // Once false, it stays false.
    bool takes_part(NodeId node) {
        Part& part = parts_[node.number];
        const ReplicaSlot& slot = ring_.slot(node);
        return part.takes_part = part.takes_part && part.at_start.phase() == NodePhase::running && slot.is_running() &&
                                 !slot.is_failing() && !ring_.is_cut_off(node) &&
                                 slot.report()->run() == part.at_start.run();
    }
    std::vector<NodeId> absent_nodes() {
        return nodes_where(ring_.members(), [this](NodeId node) { return !takes_part(node); });
    }
    // A write may also wait in a hint, or on the source of a move.
    bool finds_all_promised(std::size_t absent) const {
        return absent < ring_.promised_copies() && !(had_hints_ && ring_.traits().write.uses_fallback_nodes) &&
               !ring_.placement().is_moving();
    }

    std::optional<Result<void>> catch_up_next(const ReplicaRepairer& repairer, RepairWork& work) {
        while (cursor_.first < parts_.size())
            if (const NodeId node{cursor_.first++}; parts_[node.number].is_wanted && takes_part(node))
                return repairer.repair_followers(node, work);
        return std::nullopt;
    }
    std::optional<Result<void>> compare_next(const ReplicaRepairer& repairer, RepairWork& work) {
        const auto is_wanted = [&](NodeId a, NodeId b) {
            if (!parts_[a.number].is_wanted && !parts_[b.number].is_wanted) return false;
            if (cursor_.uses_logs && ChangeComparison::common_marks(ring_, a, b)) logged_pairs_.emplace(a, b);
            if (cursor_.uses_logs != logged_pairs_.contains(std::minmax(a, b))) return false;
            bool can_compare = ring_.can_communicate(a, b);
            for (const NodeId node : {a, b})
                if (!takes_part(node)) {
                    can_compare = can_compare && !ring_.slot(node).is_failing();
                    // It must be compared once it has recovered. A restart has already opened that gap, and a later
                    // round may have closed it.
                    const auto state = ring_.slot(node).report();
                    Part& part = parts_[node.number];
                    if (!can_compare || (state->run() == part.at_start.run() && !std::exchange(part.is_left_out, true)))
                        state->on_missed_write();
                }
            return can_compare;
        };
        if (auto result = repairer.reconcile_next(cursor_, is_wanted, work); result || !cursor_.uses_logs)
            return result;
        cursor_ = {.by_shard = has_short_steps_};
        return repairer.reconcile_next(cursor_, is_wanted, work);
    }

    RingCore& ring_;
    std::vector<Part> parts_;
    bool is_full_, had_hints_ = false, has_short_steps_ = true;
    std::set<std::pair<NodeId, NodeId>> logged_pairs_{}; // a first pass covers these, and a second all others
    Result<void> result_{};
    ReplicaRepairer::Cursor cursor_{.by_shard = true};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
