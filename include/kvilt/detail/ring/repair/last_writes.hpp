// Saves a replica's last writes before the ring gives it up, as its catch-up would have done.
// See invariant 8 of GroupParticipant.
#pragma once

#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/open/replica_source.hpp>
#include <kvilt/detail/ring/repair/replica_repairer.hpp>

#include <map>
#include <vector>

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
        if (!own && !is_damage(own.error())) return {};
        const auto keeps = [&](GroupId) { return only_replaced; };
        if (own)
            if (auto saved = save_groups(node, *own, storage, storage.disk(), keeps);
                saved || !is_damage(saved.error()))
                return saved;
        return save_from_files(node, keeps);
    }

    // For a damaged node, whose metadata `source` has loaded. If it keeps a group's writes for now, they are saved only
    // if they have been replaced.
    Result<void> save(ReplicaSource& source, FunctionRef<bool(GroupId)> keeps) const {
        if (!ring_.traits().has_leader) return {};
        const auto read = [&](const std::vector<Range>& ranges, UseRecord use) { return source.read(ranges, use); };
        const auto is_intact = [&](const Range& range) { return source.holes_in(range).empty(); };
        const DamagedRecords records{read, is_intact};
        KVILT_TRY_ASSIGN(own, estimate_histories(source));
        return save_groups(source.node, own, records, nullptr, keeps);
    }

    // Also saves writes that a damaged part of the WAL may have superseded, which a repair withholds.
    Result<void> save_from_files(NodeId node, FunctionRef<bool(GroupId)> keeps) const {
        if (!ring_.traits().has_leader) return {};
        ReplicaSource source = opener_.source_of(node, nullptr, /*accepts_stale=*/true);
        const Result<void> loaded = source.load_metadata();
        if (loaded) return save(source, keeps);
        const Error& why = loaded.error();
        return is_damage(why) || why == Errc::not_found || why == Errc::incompatible ? Result<void>() : loaded;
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
    std::map<GroupId, RangeSet> keys_of(NodeId node) const {
        const PlacementBase& placement = ring_.placement();
        std::map<GroupId, RangeSet> keys;
        for (ShardId shard = 0; shard < placement.shards(); ++shard)
            if (const Range range = stored_range(placement.stored_shards(), shard); placement.holds(shard, node))
                keys[placement.group_of(shard)].add(range.from, *range.to);
        return keys;
    }

    // If a group's position is lost, its newest cell stands in. If its terms are lost, the last one is assumed to reach
    // as far back as a save would.
    Result<GroupHistories> estimate_histories(ReplicaSource& source) const {
        GroupHistories::Records records = source.all_metadata();
        std::vector<Range> unplaced;
        const auto keys = keys_of(source.node);
        for (const auto& [group, ranges] : keys)
            if (!source.metadata(position_record(group)))
                for (const auto& [from, to] : ranges) unplaced.push_back({from, to});
        std::map<GroupId, Position> newest;
        KVILT_TRY(source.read(unplaced, [&](const Record& record) {
            const PlacementBase& placement = ring_.placement();
            Position& last = newest[placement.group_of(placement.shard_of(StoredKey::key_of_data(record.key)))];
            if (LeaderStamp::well_formed(record.cell)) last = std::max(last, LeaderStamp::position(record.cell));
            return Result<void>();
        }));
        for (const auto& [group, last] : newest) records[position_record(group)] = last.encode() + '\0';
        for (const auto& each : keys) {
            const auto position = records.find(position_record(each.first));
            if (position == records.end()) continue;
            if (source.metadata(terms_record(each.first)) && !newest.contains(each.first)) continue;
            coding::Reader reader(position->second);
            Position first = Position::decode(reader);
            first.sequence = std::max(first.sequence, TermHistory::doubtful_max + 1) - TermHistory::doubtful_max;
            records[terms_record(each.first)] = first.encode();
        }
        return GroupHistories(records, 0);
    }

    Result<void> save_groups(NodeId node, const GroupHistories& own, auto& records, const engine::StoreDirectory* disk,
                             FunctionRef<bool(GroupId)> only_replaced) const {
        std::vector<GroupHistories> others;
        for (const NodeId other : ring_.members(node))
            if (const auto replica = ring_.slot(other).enter(); replica && !ring_.slot(other).is_congested())
                if (auto theirs = own.read_same_groups(replica->metadata())) others.push_back(std::move(*theirs));
        for (const auto& [group, ranges] : keys_of(node))
            if (const auto tail = own.tail_missing_from(others, group, only_replaced(group)))
                KVILT_TRY(save_anywhere(node, records, disk, *tail, ranges));
        return {};
    }

    // The node's own `disk` may be given up because it is full or failing, and is null if it is known to be.
    Result<void> save_anywhere(NodeId node, auto& records, const engine::StoreDirectory* disk, const GroupTail& tail,
                               const RangeSet& keys) const {
        const std::string suffix = "-node-" + std::to_string(node.number);
        Result<void> saved = disk != nullptr ? save_undone_writes(records, tail, keys, *disk, suffix)
                                             : failure(Errc::unavailable, "save writes", "no other node is running");
        for (const NodeId other : ring_.members(node))
            if (const auto replica = ring_.slot(other).enter(); !saved && replica && !ring_.slot(other).is_congested())
                saved = save_undone_writes(records, tail, keys, *replica->storage().disk(), suffix);
        if (saved) return {};
        return failure(saved.error().code, "save writes",
                       name_of(node) + " has writes that the others lack, and no disk can store them (" +
                           saved.error().reason() + "): fix that, or rebuild() it with DataLoss::accept",
                       saved.error().os_code);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
