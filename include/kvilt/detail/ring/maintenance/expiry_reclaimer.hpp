// Turns the expired values of a leaderless ring that no client reads into tombstones.
// docs/decisions/0121-log-and-index-the-keys-of-leaderless-rings.md
#pragma once

#include <kvilt/detail/ring/maintenance/node_recovery.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Each node finds its expired cells in its index of deadlines. What remains of them is merged into all reachable
// replicas, as a client's read would do, but with one sync for a whole batch.
//
// Not thread-safe. The caller holds members_mutex(), but not operator_mutex().
class ExpiryReclaimer : ControlContext {
public:
    explicit ExpiryReclaimer(const ControlContext& context) : ControlContext(context) {}

    // Handles one batch, and returns false if nothing has expired.
    bool step(MaintainReport& report) {
        if (ring_.traits().has_leader || !ring_.ttl_state().in_use() || ring_.now_us() < paused_until_us_) return false;
        const std::lock_guard lock(ring_.operator_mutex());
        if (!std::exchange(is_in_pass_, true)) now_ = ring_.ttl_state().clock->ring_time(), has_worked_ = false;
        for (const NodeId node : ring_.members()) {
            if (!can_store(node)) continue;
            Result<void> persisted;
            const auto store = [&](Bytes cells) {
                if (!cells.empty()) persisted = ring_.persist_clock(now_);
                if (!cells.empty() && persisted) ring_.ttl_state().clock_copies.use(now_);
                return persisted ? replicate(node, cells, report) : persisted;
            };
            const Result<bool> found = ring_.slot(node).replica()->take_expired(now_, store);
            has_worked_ = has_worked_ || found.value_or(true);
            if (!persisted) break; // which is not this node's fault
            if (!found.ok()) ring_.slot(node).report()->on_error(found.error());
            if (found.value_or(false)) return true;
        }
        is_in_pass_ = false;
        if (has_worked_) paused_until_us_ = ring_.now_us() + second_us; // collects a stream of deadlines into batches
        return false;
    }

private:
    bool can_store(NodeId node) const {
        return ring_.is_running(node) && ring_.slot(node).replica()->storage().check_writable() &&
               ring_.slot(node).replica()->knows_members();
    }

    // Returns the result of `source`. A replica that is left out finds the cells in its own index.
    Result<void> replicate(NodeId source, Bytes cells, MaintainReport& report) {
        std::map<NodeId, std::string> shares;
        payload::for_each_cell(cells, [&](const payload::Entry& entry) {
            ++report.expired_keys;
            for (const NodeId replica : ring_.placement().replicas(entry.shard))
                if (replica != source) payload::append_cell(shares[replica], entry.shard, entry.key, entry.cell);
        });
        if (!cells.empty()) ring_.upkeep().has_tombstones.store(true);
        KVILT_TRY(ring_.slot(source).replica()->merge_all(cells));
        for (const auto& [node, share] : shares)
            if (ring_.known(node) && !(ring_.can_communicate(source, node) && can_store(node) &&
                                       ring_.slot(node).replica()->merge_all(share)))
                ring_.slot(node).report()->on_partial_write();
        return {};
    }

    Deadline now_ = 0; // when the current pass began
    std::uint64_t paused_until_us_ = 0;
    bool is_in_pass_ = false, has_worked_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
