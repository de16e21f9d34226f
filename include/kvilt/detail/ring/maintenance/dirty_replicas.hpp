// Remembers which replicas may differ, from the beginning of a comparison until it has succeeded.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/ring/open/node_record.hpp>

#include <cstdint>
#include <vector>

namespace kvilt::cluster {

// A node that is down need not be compared now: it is in doubt itself when it starts.
template <class Cluster>
class DirtyReplicas {
public:
    explicit DirtyReplicas(Cluster& cluster) : cluster_(cluster) {
        for (std::uint32_t node = 0; node < cluster.placement().nodes(); ++node) {
            Known& known = known_.emplace_back(Known{.doubts = cluster.node_slot(NodeId{node}).record().doubts});
            cluster.node_slot(NodeId{node}).with([&](auto& member) {
                known.refusals = member.hints().dropped();
                known.failed_writes = member.failed_writes();
            });
        }
    }

    // Whether the node may differ from the others, and a comparison now would settle that.
    bool is_dirty(NodeId node) const {
        const NodeRecord record = cluster_.node_slot(node).record();
        const Known& known = known_[node.number];
        return can_settle(node) &&
               (known.doubts != record.settled_doubts || known.failed_writes != record.settled_failed_writes);
    }
    // Whether any node may lack writes that another one had no room for, and a comparison now would settle that.
    bool has_dropped_hints() const {
        bool any = false;
        for (std::uint32_t node = 0; node < known_.size(); ++node) {
            if (!cluster_.known(NodeId{node})) continue; // it has left
            if (!can_settle(NodeId{node})) return false;
            any = any || known_[node].refusals != cluster_.node_slot(NodeId{node}).record().settled_refusals;
        }
        return any;
    }

    // Call it when every two nodes that are running and connected have been compared.
    void mark_clean() {
        const bool refusals = has_dropped_hints();
        for (std::uint32_t node = 0; node < known_.size(); ++node)
            if (can_settle(NodeId{node}))
                cluster_.node_slot(NodeId{node}).change_record([&](auto& record) {
                    record.settled_doubts = known_[node].doubts;
                    record.settled_failed_writes = known_[node].failed_writes;
                    if (refusals) record.settled_refusals = known_[node].refusals;
                });
    }

private:
    struct Known {
        std::uint64_t doubts = 0;
        std::uint64_t refusals = 0; // hints that the node had refused
        std::uint64_t failed_writes = 0;
    };

    bool can_settle(NodeId node) const {
        if (!cluster_.node_slot(node).is_running()) return false;
        for (std::uint32_t other = 0; cluster_.network().any_cut() && other < known_.size(); ++other)
            if (cluster_.known(NodeId{other}) && !cluster_.network().connected(node, NodeId{other})) return false;
        return true;
    }

    Cluster& cluster_;
    std::vector<Known> known_{};
};

} // namespace kvilt::cluster
