// Online membership changes: adds and removes nodes, and rebalances their shards.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/ring/restore/node_restorer.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Drives MemberTableOperation for a ring in one process. Client requests do not fail during a change: they wait at the
// gate while a fence is in progress, and a read that needs a replica waits until its shard has arrived.
class MemberChanges : ControlContext {
    using Kind = MemberChange::Kind;

public:
    explicit MemberChanges(const ControlContext& context) : ControlContext(context) {}

    // Whether a caller is making a change. Maintenance then leaves the moves to it.
    bool is_active() const noexcept { return active_.load() != 0; }
    MemberTableUpdater& tables() noexcept { return tables_; }
    NodeRestorer restorer(DataLoss loss = DataLoss::refuse) { return {*this, tables_, loss}; }

    Result<MoveReport> join(NodeSpec spec, const MoveProgress& progress) {
        NodeId node;
        {
            const Lock lock{*this};
            KVILT_TRY(check_capacity(spec.capacity));
            KVILT_TRY(check_running(no_node));
            node.number = static_cast<std::uint32_t>(std::max<std::size_t>(placement().nodes(), front() + 1));
            if (node.number < ring_.slot_count() && ring_.slot(node).is_running())
                return failure(Errc::unavailable, "join", "another node is joining: try again when it has finished");
            while (spec.directory.empty() && opener_.is_taken(node)) ++node.number;
            opener_.keep_path(spec);
            KVILT_TRY(lifecycle_.check_mounted(opener_.directories().path_of(node, spec)));
            KVILT_TRY(start_empty(node, spec));
        }
        auto joined = run_or_undo({Kind::join, node, spec}, {Kind::leave, node}, progress);
        const Lock lock{*this};
        if (ring_.is_running(node)) ring_.slot(node).replica()->storage().set_filling(false);
        if (!placement().is_member(node)) retire(node, /*has_left=*/false); // the next join removes any leftovers
        (void)lifecycle_.share_generations(); // lets the ring detect a stale backup of the node
        return joined;
    }

    Result<MoveReport> remove(NodeId node, DataLoss loss, const MoveProgress& progress) {
        KVILT_TRY(ring_.check_known(node));
        MoveReport report{.node = node};
        {
            const auto short_timeout = lifecycle_.before_stopping(node, /*needs_files=*/false);
            const Lock lock{*this};
            KVILT_TRY(begin_removal(node, loss, report));
            report.remaining = placement().remaining_moves();
            if (!check_running(no_node)) return report; // a lost node may be the source or the receiver of a move
        }
        return run({}, progress, report);
    }

    // Takes the node out of the member table. Requires both mutexes, so that the node cannot restart in between. One
    // with a hung disk counts as down, and is stopped once nothing else stands in the way.
    Result<void> begin_removal(NodeId node, DataLoss loss, MoveReport& report) {
        if (ring_.is_running(node) && !ring_.slot(node).is_congested())
            return failure(Errc::invalid_argument, "remove node",
                           name_of(node) + " is running: use leave(), or stop() it first");
        MemberChange change{.kind = Kind::remove, .node = node};
        MemberTable table = placement().members();
        KVILT_TRY(apply(change, table));
        KVILT_TRY_ASSIGN(lost, restorer(loss).plan_removal(node));
        if (!ring_.traits().has_leader && ring_.traits().is_on_disk) KVILT_TRY(check_room_without(node, table));
        KVILT_TRY(lifecycle_.kill(node));
        bool settled = false;
        return lost.empty() ? move_batch(change, settled, report) : change_table(change, settled, lost);
    }

    // The salvaged data reaches the other nodes before the member table changes. If the process exits after that
    // change, maintenance rebuilds the node in the new directory.
    Result<RebuildReport> replace(NodeId node, NodeSpec spec, DataLoss loss) {
        KVILT_TRY(ring_.check_known(node));
        KVILT_TRY(check_capacity(spec.capacity));
        const auto short_timeout = lifecycle_.before_stopping(node, /*needs_files=*/false);
        const Lock lock{*this};
        opener_.keep_path(spec);
        if (opener_.is_in(node, spec))
            return failure(Errc::invalid_argument, "replace node",
                           name_of(node) + " is already in this directory: use rebuild(), or choose another directory");
        KVILT_TRY(opener_.check_directory(node, spec)); // before the node is stopped
        KVILT_TRY(lifecycle_.check_mounted(opener_.directories().path_of(node, spec)));
        const std::uint64_t bytes =
            !ring_.is_running(node) || ring_.slot(node).is_congested()
                ? 0
                : ring_.slot(node).replica()->storage().approximate_size(prefix(StoredKey::all_data()));
        return restorer(loss).rebuild({node}, [&](const std::vector<NodeId>& lost) -> Result<void> {
            MemberChange change{Kind::replace, node, spec};
            bool settled = false;
            Result<void> changed = opener_.prepare_directory(node, spec);
            if (changed) changed = check_room(node, bytes);
            if (changed && opener_.root()) (void)opener_.directories().mark_empty(node); // or else it counts as lost
            if (changed) changed = change_table(change, settled, lost);
            if (!changed) opener_.find_directory(node);
            ring_.slot(node).report()->on_directory_change(opener_.directory_of(node));
            return changed;
        });
    }

    // Makes a change that needs no node to start or stop, or continues the pending moves. `specify` sets only the
    // capacity.
    Result<MoveReport> change(MemberChange change, const MoveProgress& progress) {
        RequestGate::Pass pass(ring_.gate()); // another thread may be replacing the table
        if (change.kind == Kind::none && placement().members_version() == 0) return MoveReport();
        if (change.kind == Kind::leave || change.kind == Kind::specify) {
            KVILT_TRY(ring_.check_known(change.node));
            KVILT_TRY(check_capacity(change.spec.capacity));
            const NodeSpec spec = placement().members().members[change.node.number].spec;
            change.spec.capacity = std::exchange(change.spec, spec).capacity;
            change.cancels_leave = !is_active(); // only one that was interrupted
            pass.end();
            return run_or_undo(
                change, {.kind = Kind::specify, .node = change.node, .spec = spec, .cancels_leave = true}, progress);
        }
        pass.end();
        for (const std::string& key : change.keys)
            if (key.empty() || key.size() > key_bytes_max)
                return failure(Errc::invalid_argument, "split shard",
                               "a split key is empty or too long: pass the first key of the new shard");
        return run(change, progress, {.node = change.node});
    }

    // Moves one batch of shards. Requires both mutexes.
    Result<void> move_next(MoveReport& report) {
        MemberChange none;
        bool settled = false;
        return remove_departed_after(move_batch(none, settled, report));
    }

    // Changes the stored replication factor to the one in the ring's policy. Runs while the ring is being opened. All
    // replicas are reconciled first, because a read quorum under the new factor need not overlap a write quorum under
    // the previous one. Returns as soon as every shard can serve requests; continue_moves() creates the remaining
    // replicas.
    Result<void> change_replication_factor() {
        const std::size_t previous = placement().copies(), copies = ring_.traits().copies;
        if (copies < previous && !ring_.traits().may_drop_replicas)
            return failure(Errc::incompatible, "open store",
                           "the ring has replication factor " + std::to_string(previous) + ", but this program uses " +
                               std::to_string(copies) + ": use Quorum<" + std::to_string(previous) +
                               ", ...>, or set .replication.drop_replicas to delete the other replicas");
        if (previous == copies) (void)move_until_usable({}); // resumes after a crash; health() reports any failure
        const auto changed = previous == copies ? Result<void>() : begin_replication_change();
        if (changed) return {};
        return failure(changed.error().code, "open store",
                       "cannot change the replication factor from " + std::to_string(previous) + " to " +
                           std::to_string(copies) + ", because " + changed.error().reason() +
                           ": open the store with Quorum<" + std::to_string(previous) + ", ...> to do that");
    }

private:
    struct Lock {
        MemberChanges& of;
        // Clients wait for a change, so it must not wait long for a hung disk.
        Supervisor::ScopedTimeout short_timeout{of.ring_.supervisor()};
        std::lock_guard<RingMutex> maintenance{of.ring_.members_mutex()}, others{of.ring_.operator_mutex()};
    };

    struct ActiveChange {
        explicit ActiveChange(std::atomic<std::uint32_t>& of) : count(of) { ++count; }
        ~ActiveChange() { --count; }
        std::atomic<std::uint32_t>& count;
    };

    const PlacementBase& placement() const noexcept { return ring_.placement(); }
    std::uint32_t front() const noexcept { return ring_.front().number; }

    // ---- Validation

    static Result<void> check_capacity(double capacity) {
        if (!detail::is_nan(capacity) && capacity >= 1e-9 && capacity <= 1e9) return {};
        return failure(Errc::invalid_argument, "set capacity", "the capacity must be between 1e-9 and 1e9");
    }
    // Keeps a working replica from being given up for a disk that is clearly too small. `bytes` includes garbage.
    Result<void> check_room(NodeId node, std::uint64_t bytes) const {
        const auto files = opener_.files_of(node);
        if (!files || (*files)->free_bytes(opener_.directory_of(node)) >= bytes / 2) return {};
        return failure(Errc::full, "replace node",
                       opener_.directory_of(node) + " has no room for about " + std::to_string((bytes >> 20) + 1) +
                           " MiB: use a larger disk, or stop() the node to try anyway");
    }

    // Shards cannot move back to a dead node, so a removal that does not fit would leave its receivers full.
    Result<void> check_room_without(NodeId dead, const MemberTable& table) const {
        std::map<NodeId, std::uint64_t> needed;
        const MovePlan plan(table, placement().shard_sizes());
        for (const ShardMove& move : plan.moves())
            for (const NodeId source : table.replicas_of(move.shard)) {
                if (move.from != dead || !lifecycle_.is_working(source) || !lifecycle_.is_working(move.to)) continue;
                needed[move.to] += ring_.slot(source).replica()->storage().approximate_size(
                    stored_range(placement().stored_shards(), move.shard));
                break;
            }
        for (const auto& [node, bytes] : needed)
            if (const auto files = opener_.files_of(node);
                files && (*files)->free_bytes(opener_.directory_of(node)) < bytes)
                return failure(Errc::full, "remove node",
                               name_of(node) + " has no room for about " + std::to_string((bytes >> 20) + 1) +
                                   " MiB: replace() " + name_of(dead) + " instead, or erase data and compact()");
        return {};
    }

    // Every node except `dead` must be running, because each has to store the new member table.
    Result<void> check_running(NodeId dead) const {
        const char* const text = " is down: start() it first, or, if it is lost, replace(), rebuild() or remove() it";
        for (const NodeId node : ring_.down_nodes())
            if (node != dead) return failure(Errc::unavailable, "change members", name_of(node) + text);
        return ring_.check_none_congested();
    }

    // ---- Starting and stopping nodes

    Result<void> start_empty(NodeId node, const NodeSpec& spec) {
        {
            const RequestGate::Closed closed(ring_.gate());
            ring_.grow(node.number + 1);
        }
        KVILT_TRY(opener_.prepare_directory(node, spec));
        auto replica = lifecycle_.create_empty(node);
        if (replica) (*replica)->storage().set_filling(true); // until the last batch
        Result<void> begun = replica ? lifecycle_.start_new(node, std::move(*replica), ReplicaState::Start::created)
                                     : std::unexpected(replica.error());
        if (!begun) (void)opener_.remove_files(node, Removal::plain); // so that the directory can be used again
        return begun;
    }
    void retire(NodeId node, bool has_left) {
        if (auto member = ring_.slot(node).detach()) (void)member->close();
        // Leftover files are never read.
        (void)opener_.remove_files(node, has_left ? Removal::after_leaving : Removal::plain);
    }
    // Stops the nodes that have finished leaving, and deletes their files. After a failed batch, it only stops
    // those with bad disks, which would fail every later batch although health() no longer lists them.
    Result<void> remove_departed_after(Result<void> batch) {
        const MemberTable table = placement().members();
        for (NodeId node{0}; node.number < table.members.size(); ++node.number)
            if (table.members[node.number].state == MemberState::gone && ring_.slot(node).is_running()) {
                if (batch)
                    retire(node, /*has_left=*/true);
                else if (!lifecycle_.is_working(node))
                    (void)lifecycle_.kill(node);
            }
        return batch;
    }

    // ---- Changing the replication factor

    Result<void> begin_replication_change() {
        const std::size_t copies = ring_.traits().copies;
        const NodeId fresh{static_cast<std::uint32_t>(std::max<std::size_t>(placement().nodes(), front() + 1))};
        MemberChange change{.kind = Kind::copies, .node = fresh, .copies = copies};
        MemberTable table = placement().members();
        KVILT_TRY(apply(change, table)); // checks that there are enough nodes
        KVILT_TRY(check_running(no_node));
        if (copies < placement().copies()) // stored digests do not show that a remaining replica is damaged
            for (const NodeId node : ring_.members())
                if (const Result<void> intact = lifecycle_.examine(node); !intact)
                    return failure(intact.error().code, "verify",
                                   name_of(node) + " fails verification (" + intact.error().reason() +
                                       "): rebuild() it first");
        KVILT_TRY(repairer_.reconcile_members());
        auto& identity = opener_.ring_identity();
        identity.set_written(std::max(copies, placement().copies())); // no client writes until the change completes
        KVILT_TRY(lifecycle_.begin_generation());                     // also syncs the reconciled data
        ring_.grow(table.members.size());
        KVILT_TRY(move_until_usable(change));
        identity.set_copies(copies);
        return lifecycle_.record_write_quorum();
    }
    Result<void> move_until_usable(MemberChange change) {
        MoveReport report;
        for (bool settled = false; change.kind != Kind::none || !(settled || has_quorums());)
            KVILT_TRY(move_batch(change, settled, report));
        return {};
    }
    // Returns true if every shard has enough complete replicas for the read and write quorums.
    bool has_quorums() const {
        const RingTraits& traits = ring_.traits();
        const std::size_t needed = std::max(
            {traits.read.needed, traits.read.write_back_needed, traits.write.needed, traits.write.versions_needed});
        for (ShardId shard = 0; shard < placement().shards(); ++shard)
            if (placement().complete_replicas(shard) < needed) return false;
        return true;
    }

    // ---- Shard moves

    // Moves shards in batches until every node has its share. Other admin calls can run between batches. To protect
    // request latency, it sleeps twice as long as each batch took, except when removing a dead node, whose keys are
    // under-replicated until the moves finish.
    Result<MoveReport> run(MemberChange change, const MoveProgress& progress, MoveReport report) {
        const bool is_removal = change.kind == Kind::none && report.node != no_node;
        const bool throttled = ring_.traits().has_threads && !is_removal;
        const ActiveChange active(active_);
        for (bool settled = false; !settled;) {
            std::uint64_t began_us = 0;
            {
                const Lock lock{*this};
                began_us = ring_.now_us();
                KVILT_TRY(remove_departed_after(move_batch(change, settled, report)));
                if (settled) (void)ReplicaAgreement(*this).renew_if_due();
                report.remaining = placement().remaining_moves();
            }
            const std::uint64_t taken_us = ring_.now_us() - began_us;
            if (progress) progress(report);
            if (throttled && report.remaining != 0) ring_.clock().sleep_for(from_us(2 * taken_us));
        }
        return report;
    }

    // A change that does not fit would keep its receivers full, and their shards short of a replica. After an
    // unfinished change, there is no good state to return to.
    Result<MoveReport> run_or_undo(const MemberChange& change, const MemberChange& undo, const MoveProgress& progress) {
        const auto is_changing = [this] {
            const RequestGate::Pass pass(ring_.gate());
            return members_are_changing(ring_);
        };
        const bool was_changing = is_changing();
        Result<MoveReport> done = run(change, progress, {.node = change.node});
        if (done || done.error() != Errc::full || was_changing || !is_changing() || !run(undo, {}, {})) return done;
        done.error().subject += "; the change was undone: add a larger disk, or give the full node less capacity";
        (void)ring_.each([](NodeId, Replica& replica) { // a node counts as full until it has reclaimed the space
            if (replica.storage().device_full()) (void)replica.storage().make_room(16_KiB, true);
            return Result<void>();
        });
        return done;
    }

    // Moves one batch. It must not stop a node: requests may be waiting for this batch, and stopping a node waits for
    // the requests inside it.
    Result<void> move_batch(MemberChange& change, bool& settled, MoveReport& report) {
        KVILT_TRY(check_running(change.kind == Kind::remove ? change.node : no_node));
        const RequestGate::Receiving receiving(ring_.gate());
        // A dead source must not block its own removal, nor a full receiver the change that would relieve it.
        if (const Result<void> pending = tables_.receive_shards(report); !pending && pending.error() == Errc::full)
            if (change.kind == Kind::join || change.kind == Kind::leave || change.kind == Kind::specify)
                KVILT_TRY(tables_.abandon_moves());
        const Result<void> changed = change_table(change, settled);
        const Result<void> received = tables_.complete_moves(report); // a failed change may have reached some nodes
        // Deletes the shards that have moved away. They share SSTables with those that move later, which would be
        // rewritten after each batch, so this waits for the last one unless space may be short. A node with no room for
        // the tombstones keeps the data, unread, until a later change.
        const bool can_wait =
            ring_.traits().has_tables && changed && received && !settled && members_are_changing(ring_);
        const Result<void> erased = ring_.each([&](NodeId, Replica& replica) {
            if (!can_wait) replica.storage().set_filling(false);
            const auto done = can_wait && !replica.storage().device_full() ? Result<void>() : replica.erase_given_up();
            return done || done.error() != Errc::full ? done : Result<void>();
        });
        KVILT_TRY(changed);
        KVILT_TRY(received);
        KVILT_TRY(erased);
        return deliver_hints_of_leaving();
    }

    // The nodes in `lost` get the new table if they ever restart. While there are any, no new move starts.
    Result<void> change_table(MemberChange& change, bool& settled, const std::vector<NodeId>& lost = {}) {
        if (ring_.traits().is_on_disk && placement().members_version() == 0) {
            MemberTable table = placement().members();
            KVILT_TRY(apply(change, table)); // a refused change must not lock out older releases
            if (!placement().shard_sizes().empty()) opener_.ring_identity().set_moves_weighted_shards();
            // Releases that predate the member table refuse a ring with more generations than initial nodes.
            opener_.ring_identity().grow(front() + 1);
            KVILT_TRY(lifecycle_.share_generations());
        }
        const std::size_t moves_max = lost.empty() ? shards_per_batch() : 0;
        // Syncing now shortens the sync for which requests have to wait.
        (void)ring_.each([](NodeId, Replica& replica) { return replica.storage().sync(); });
        KVILT_TRY_ASSIGN(changed, tables_.change_members(change, moves_max, lost));
        if (changed.applied) change.kind = Kind::none;
        settled = changed.settled;
        return {};
    }

    // Keeps batches short, because reads of a moving shard have one replica fewer.
    std::size_t shards_per_batch() const {
        constexpr std::uint64_t batch_bytes = 32 << 20; // disk plus memory; about 5 MB of user data in a small store
        const Stats stats = ring_.stats();
        const std::uint64_t replicas = placement().shards() * ring_.traits().copies;
        const std::uint64_t bytes_per_replica = (stats.disk_bytes() + stats.memory_bytes()) / replicas + 1;
        return std::clamp<std::uint64_t>(batch_bytes / bytes_per_replica, 1, placement().shards());
    }

    // A leaving node remains a member until it has delivered all its hints.
    Result<void> deliver_hints_of_leaving() {
        const MemberTable table = placement().members();
        RepairWork work;
        for (const NodeId node : ring_.members()) {
            if (table.members[node.number].state != MemberState::leaving) continue;
            KVILT_TRY(repairer_.deliver_hints(node, no_node, work));
            if (ring_.is_cut_off(node))
                return failure(Errc::unavailable, "leave", name_of(node) + " cannot reach all nodes");
        }
        return {};
    }

    ReplicaRepairer repairer_{*this};
    MemberTableUpdater tables_{*this};
    std::atomic<std::uint32_t> active_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
