// Saves a replica's last writes before the ring gives it up, as its catch-up would have done.
// See invariant 8 of GroupParticipant.
#pragma once

#include <kvilt/detail/ring/repair/replica_repairer.hpp>

#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Requires operator_mutex().
class LastWrites : ControlContext {
public:
    explicit LastWrites(const ControlContext& context) : ControlContext(context) {}

    // Covers all groups of the node; see GroupHistories::tail_missing_from(). Writes that cannot be read are lost
    // already, and are no error.
    Result<void> save(NodeId node, NodeEngine& storage, bool only_replaced) const {
        if (!ring_.traits().has_leader || storage.disk() == nullptr) return {};
        const Result<GroupHistories> own = GroupHistories::read(storage, 0);
        if (!own) return {};
        std::vector<GroupHistories> others;
        for (const NodeId other : ring_.members(node))
            if (const auto replica = ring_.slot(other).enter(); replica && !ring_.slot(other).is_congested())
                if (auto theirs = own->read_same_groups(replica->metadata())) others.push_back(std::move(*theirs));
        const PlacementBase& placement = ring_.placement();
        std::map<GroupId, RangeSet> keys;
        for (ShardId shard = 0; shard < placement.shards(); ++shard)
            if (const Range range = stored_range(placement.stored_shards(), shard); placement.holds(shard, node))
                keys[placement.group_of(shard)].add(range.from, *range.to);
        for (const auto& [group, ranges] : keys)
            if (const auto tail = own->tail_missing_from(others, group, only_replaced))
                KVILT_TRY(save_anywhere(node, storage, *tail, ranges));
        return {};
    }

    // Call before each change of the member table. A source loses its key log when its move begins, and its cells after
    // the move. Only then is it certain that the others have begun a term without it.
    Result<void> save_before_moves() const {
        for (const NodeId node : ring_.members())
            if (!ring_.is_current(node) && !ring_.slot(node).is_congested())
                if (const auto replica = ring_.slot(node).enter()) KVILT_TRY(save(node, replica->storage(), true));
        return {};
    }

private:
    // The node's own disk may be given up because it is full or failing. If every attempt meets an I/O error, the
    // writes must be unreadable.
    Result<void> save_anywhere(NodeId node, NodeEngine& storage, const GroupTail& tail, const RangeSet& keys) const {
        const std::string suffix = "-node-" + std::to_string(node.number);
        Result<void> saved = save_undone_writes(storage, tail, keys, *storage.disk(), suffix);
        for (const NodeId other : ring_.members(node))
            if (const auto replica = ring_.slot(other).enter(); !saved && replica && !ring_.slot(other).is_congested())
                saved = save_undone_writes(storage, tail, keys, *replica->storage().disk(), suffix);
        if (saved || is_damage(saved.error())) return {};
        return failure(saved.error().code, "save writes",
                       name_of(node) + " has writes that the others lack, and no disk can store them (" +
                           saved.error().reason() + "): fix that, or rebuild() it with DataLoss::accept");
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
