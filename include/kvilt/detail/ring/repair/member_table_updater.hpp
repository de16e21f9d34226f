// The steps of a membership change: replaces the member table on the running nodes, and has them copy their shards.
#pragma once

#include <kvilt/detail/ring/repair/last_writes.hpp>
#include <kvilt/detail/ring/repair/replica_repairer.hpp>
#include <kvilt/ring/reports.hpp>

#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns true while a membership change is unfinished. With leaders, no shard is marked as moving between batches, so
// the remaining moves must be counted.
inline bool members_are_changing(const RingCore& ring) {
    const PlacementBase& placement = ring.placement();
    if (placement.members_version() == 0) return false;
    if (placement.is_moving() || (ring.traits().has_leader && placement.remaining_moves() != 0)) return true;
    const MemberTable table = placement.members();
    return std::ranges::any_of(ring.members(), [&](NodeId node) {
        return table.members[node.number].state == MemberState::leaving && !among(table.replicas, node);
    });
}

// Whether all members but `except` are running and have missed no write, so that any replica can stand for the others.
inline bool are_all_current(const RingCore& ring, NodeId except = no_node) {
    return std::ranges::all_of(ring.members(except), [&](NodeId node) {
        return ring.is_running(node) && ring.is_current(node) && ring.is_current(node, Writes::reachable);
    });
}

// Membership changes, restores and the opening of a ring are made of these steps. Requires operator_mutex().
class MemberTableUpdater : ControlContext {
public:
    explicit MemberTableUpdater(const ControlContext& context) : ControlContext(context) {}

    // Replaces the member table; see MemberTableOperation.
    Result<ChangedMembers> change_members(const MemberChange& change, std::size_t moves_max,
                                          const std::vector<NodeId>& lost = {}) {
        const std::vector<ShardMove> moves = ring_.placement().members().moves;
        if (const Result<void> saved = LastWrites(*this).save_before_moves(); change.kind == MemberChange::Kind::none)
            KVILT_TRY(saved); // the other changes may be needed to end moves that cannot finish
        Result<ChangedMembers> changed = replace_table(change, moves_max, lost);
        Result<void> saved;
        if (changed && changed->table.version != 0 && opener_.root())
            saved = opener_.root()->save_members(changed->table);
        if (ring_.traits().has_leader) catch_up_receivers(moves, changed && lost.empty());
        KVILT_TRY(saved);
        return changed;
    }

    // Has each node in turn copy the shards that are moving to it.
    Result<void> receive_shards(MoveReport& report) {
        return ring_.each([&](NodeId node, Replica& replica) -> Result<void> {
            const std::size_t moves = replica.incoming_moves().size();
            if (moves == 0) return {};
            if (!ring_.traits().has_leader) inherit_gaps(node, replica);
            RepairTotals totals;
            Result<void> copied = replica.copy_incoming_shards(totals, are_all_current(ring_));
            report.shards += copied ? moves : 0;
            report.cells += totals.cells;
            report.bytes += totals.bytes;
            return copied;
        });
    }

    // Like receive_shards(), but in a ring with leaders it also commits the moves. A new replica votes only after that.
    // Until then its group cannot do without another replica, so moves that one bad disk holds up are rolled back.
    Result<void> complete_moves(MoveReport& report) {
        Result<void> done = receive_shards(report);
        if (!ring_.traits().has_leader || !ring_.placement().is_moving()) return done;
        if (done)
            if (auto committed = change_members({}, 0); !committed) done = std::unexpected(committed.error());
        if (!done) roll_back_moves(/*all=*/done.error() == Errc::full);
        return done;
    }
    // Only with leaders. Covers the moves that one bad disk holds up, or `all` of them.
    void roll_back_moves(bool all) {
        auto bad = nodes_where(ring_.members(), [this](NodeId node) { return !lifecycle_.is_working(node); });
        if (bad.empty() && !all) bad = nodes_where(ring_.members(), [this](NodeId node) { return fails_probe(node); });
        if (bad.size() == 1 && ring_.placement().is_moving())
            (void)change_members(undo_moves_change(ring_.placement().members(), bad.front()), 0);
        if (all && ring_.placement().is_moving()) (void)reverse();
    }

    // Ends the moves by giving their shards back, and frees the space that they have taken. If the sources have no room
    // for the writes that they have missed either, the moves stay as they were.
    Result<void> abandon_moves() {
        KVILT_TRY(reverse());
        MoveReport ignored;
        if (Result<void> received = receive_shards(ignored); !received) {
            if (received.error() == Errc::full) (void)reverse();
            return received;
        }
        KVILT_TRY(change_members({}, 0));
        (void)ring_.each([](NodeId, Replica& replica) { return replica.erase_given_up(); });
        return {};
    }

private:
    // A node whose write could not create its WAL segment still counts as working, so a move can fail without a trace.
    bool fails_probe(NodeId node) const {
        const auto replica = ring_.slot(node).enter();
        return !replica || !replica->metadata().write_durably("probe", 1);
    }

    Result<ChangedMembers> reverse() {
        const MemberTable table = ring_.placement().members();
        if (!ring_.traits().has_leader) // as a source, an incomplete receiver must not vouch for its shards
            for (const ShardMove& move : table.moves) ring_.slot(move.to).report()->on_missed_write();
        return change_members({MemberChange::Kind::reverse}, 0);
    }

    Result<ChangedMembers> replace_table(const MemberChange& change, std::size_t moves_max,
                                         const std::vector<NodeId>& lost) {
        const RequestGate::Closed closed(ring_.gate());
        auto changed = protocol_.change_members(change, moves_max, lost);
        if (!changed && changed.error() == Errc::unavailable) // see retry_after_fence()
            changed = protocol_.change_members(change, moves_max, lost);
        // A node may have adopted the table although it reported an error. The others then continue without it.
        protocol_.fence_epoch(ring_.placement().members_version());
        if (!changed) (void)lifecycle_.share_members(closed);
        for (const NodeId node : ring_.members()) ring_.slot(node).report()->on_placement_change();
        return changed;
    }

    // With leaders, a receiver gets no writes between copying a group and the commit of its move. If it cannot catch up
    // now, anti-entropy has to find it.
    void catch_up_receivers(const std::vector<ShardMove>& moves, bool tries_now) {
        std::set<NodeId> receivers;
        for (const ShardMove& move : moves)
            if (ring_.placement().is_replica(move.shard, move.to) && !ring_.placement().may_lack(move.shard, move.to))
                receivers.insert(move.to);
            else if (ring_.known(move.from) && ring_.placement().is_replica(move.shard, move.from)) // rolled back
                ring_.slot(move.from).report()->on_missed_write();
        RepairWork work;
        for (const NodeId node : receivers)
            if (!tries_now || !ReplicaRepairer(*this).repair_followers(node, work, /*only_node=*/true))
                ring_.slot(node).report()->on_missed_write();
    }

    // A receiver may lack whatever its sources had missed when the moves began. From then on, it gets the writes
    // itself.
    void inherit_gaps(NodeId receiver, const Replica& replica) {
        const std::uint64_t version = ring_.placement().members().moves_version;
        if (std::exchange(inherited_in_[receiver], version) == version) return;
        for (const ShardMove& move : replica.incoming_moves())
            if (const ReplicaState source = ring_.slot(move.from).read_state(); ring_.known(move.from))
                ring_.slot(receiver).report()->on_shards_received_from(source);
    }

    std::map<NodeId, std::uint64_t> inherited_in_{}; // the version of the moves
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
