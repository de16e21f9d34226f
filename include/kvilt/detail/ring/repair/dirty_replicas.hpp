// Tracks which replicas may have missed writes, from the start of an anti-entropy pass until it succeeds.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/ring/control/node_record.hpp>

#include <algorithm>
#include <cstdint>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Takes a snapshot of each node's event counters, so that a write missed during the pass leaves its node dirty. Nodes
// that are down are ignored, because restarting marks them dirty anyway.
template <class Cluster>
class DirtyReplicas {
public:
    explicit DirtyReplicas(Cluster& cluster) : cluster_(cluster), version_(cluster.placement().placement_version()) {
        for (std::uint32_t node = 0; node < cluster.placement().nodes(); ++node) {
            Counters& counters =
                at_start_.emplace_back(Counters{.dirty_epoch = cluster.node_slot(NodeId{node}).record().dirty_epoch});
            counters.runs = cluster.node_slot(NodeId{node}).record().runs;
            counters.is_running = cluster.node_slot(NodeId{node}).with([&](auto& member) {
                counters.dropped_hints = member.hints().dropped();
                counters.failed_writes = member.failed_writes();
                had_hints_ = had_hints_ || member.hints().count() != 0;
            });
        }
    }

    // Returns true if the node may differ from the other replicas, and a pass could fix that now.
    bool is_dirty(NodeId node) const { return reaches_all_peers(node) && may_lack_writes(node); }
    bool may_lack_writes(NodeId node) const {
        const NodeRecord record = cluster_.node_slot(node).record();
        const Counters& counters = at_start_[node.number];
        return !cluster_.node_slot(node).is_running() || counters.dirty_epoch != record.settled_epoch ||
               counters.failed_writes != record.settled_failed_writes;
    }
    // Returns true if a node has dropped hints for lack of space, and a pass could fix that now. The targets of those
    // hints are unknown, so every node must be running and connected.
    bool has_dropped_hints() const {
        bool any = false;
        for (std::uint32_t node = 0; node < at_start_.size(); ++node) {
            if (!cluster_.known(NodeId{node})) continue; // the node has left the ring
            if (!reaches_all_peers(NodeId{node})) return false;
            any = any || at_start_[node].dropped_hints != cluster_.node_slot(NodeId{node}).record().settled_refusals;
        }
        return any;
    }

    // Call this once every pair of running, connected nodes has been reconciled.
    void mark_clean() {
        const bool dropped_hints = has_dropped_hints();
        const bool may_have_missed_writes = count_absent() > 1; // two nodes can acknowledge a write by themselves
        const bool has_skipped_unsynced = is_any_absent_unsynced();
        for (std::uint32_t node = 0; node < at_start_.size(); ++node)
            if (reaches_all_peers(NodeId{node}) && !cluster_.node_slot(NodeId{node}).is_failing())
                cluster_.node_slot(NodeId{node}).change_record([&](auto& record) {
                    if (record.runs != at_start_[node].runs) return; // its counters have started again
                    const bool was_dirty = record.settled_epoch != at_start_[node].dirty_epoch ||
                                           record.settled_failed_writes != at_start_[node].failed_writes;
                    record.is_unconfirmed = may_have_missed_writes && (was_dirty || record.is_unconfirmed);
                    if (was_dirty) record.complete_in.reset();
                    const bool has_missed_since_open =
                        at_start_[node].dirty_epoch > std::max(record.settled_epoch, record.inherited_epoch) ||
                        at_start_[node].failed_writes != record.settled_failed_writes;
                    record.may_lack_unsynced_writes =
                        has_skipped_unsynced && (has_missed_since_open || record.may_lack_unsynced_writes);
                    record.settled_epoch = at_start_[node].dirty_epoch;
                    record.settled_failed_writes = at_start_[node].failed_writes;
                    if (dropped_hints) record.settled_refusals = at_start_[node].dropped_hints;
                });
        mark_complete();
    }

    // Sets NodeRecord::complete_in if all members have been running and are clean, and no write was waiting in a hint.
    void mark_complete() {
        if (had_hints_ || cluster_.placement().is_moving() || count_absent() != 0) return;
        for (NodeId node{0}; node.number < at_start_.size(); ++node.number) {
            const NodeRecord record = cluster_.node_slot(node).record();
            const bool has_changed =
                record.runs != at_start_[node.number].runs || record.dirty_epoch != record.settled_epoch;
            if (cluster_.known(node) && (has_changed || may_lack_writes(node))) return;
        }
        for (NodeId node{0}; node.number < at_start_.size(); ++node.number)
            cluster_.node_slot(node).change_record([&](NodeRecord& record) { record.complete_in = version_; });
    }

private:
    struct Counters {
        std::uint64_t dirty_epoch = 0;
        std::uint64_t dropped_hints = 0;
        std::uint64_t failed_writes = 0;
        std::uint64_t runs = 0;
        bool is_running = false;
    };

    // Returns whether a member has not taken part in the whole pass.
    bool is_absent(NodeId node) const {
        const auto& slot = cluster_.node_slot(node);
        return cluster_.known(node) && !(at_start_[node.number].is_running && slot.is_running() && !slot.is_failing());
    }
    bool is_any_absent_unsynced() const {
        for (NodeId node{0}; node.number < at_start_.size(); ++node.number)
            if (is_absent(node) && cluster_.node_slot(node).may_have_unsynced_writes()) return true;
        return false;
    }
    std::size_t count_absent() const {
        std::size_t absent = 0;
        for (NodeId node{0}; node.number < at_start_.size(); ++node.number) absent += is_absent(node);
        return absent;
    }

    bool reaches_all_peers(NodeId node) const {
        if (!cluster_.node_slot(node).is_running()) return false;
        for (std::uint32_t other = 0; cluster_.network().any_cut() && other < at_start_.size(); ++other)
            if (cluster_.known(NodeId{other}) && !cluster_.network().connected(node, NodeId{other})) return false;
        return true;
    }

    Cluster& cluster_;
    PlacementVersion version_;
    bool had_hints_ = false;
    std::vector<Counters> at_start_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
