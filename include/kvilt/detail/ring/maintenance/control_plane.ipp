// Definitions for control_plane.hpp.
#pragma once

#include <kvilt/detail/ring/maintenance/control_plane.hpp>
#include <kvilt/detail/ring/maintenance/health.hpp>
#include <kvilt/detail/ring/repair/engine_calls.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct ControlPlane::Parts {
    Parts(RingCore& core, RingProtocol& typed, NodeOpener& files) : ring(core), protocol(typed), opener(files) {}

    Result<void> open() {
        const RingTraits& traits = ring.traits();
        if (opener.isolated_disks() != nullptr) KVILT_TRY(ring.isolate(opener.isolated_disks()));
        KVILT_TRY(opener.begin(ring.placement(), protocol));
        ring.grow(ring.placement().nodes());
        ring.set_written_copies(opener.ring_identity().written());
        const bool may_lack_quorum = opener.damaged_nodes() > 1;
        KVILT_TRY(lifecycle.start_all());
        if (may_lack_quorum) KVILT_TRY(repair_at_open(DataLoss::refuse));
        KVILT_TRY(opener.update_root());
        if (opener.root() && traits.marks_first_ttl && ring.ttl_state().in_use())
            (void)opener.root()->add_ttl_marker(); // the nodes have it
        (void)lifecycle.share_generations();       // a node that misses them learns them later
        lifecycle.begin_service();
        deliver_hints_after_opening();
        opener.end_watch();
        // The move of a mirror copies all of its data, so it is left to maintenance.
        if (traits.has_leader && ring.placement().shards() == 1) changes.tables().roll_back_moves(/*all=*/true);
        MoveReport moved; // if a source is down, the moves complete when the change is resumed
        (void)changes.tables().complete_moves(moved);
        if (traits.nodes_of != nullptr) KVILT_TRY(changes.change_replication_factor());
        if (!traits.has_leader && traits.reads_see_writes &&
            opener.ring_identity().written() <= traits.copies - traits.read.needed)
            KVILT_TRY(reconcile_for_read_quorum());
        (void)ReplicaAgreement(context).renew_if_due();
        if (ring.supervisor() != nullptr &&
            traits.maintenance.every != never) // it would reread a new ring after a minute
            (void)ring.each([&](NodeId, Replica& replica) {
                return replica.metadata().is_first_run() ? lifecycle.postpone_verification(replica) : Result<void>();
            });
        return ring.supervisor() ? scheduler.run_every(traits.maintenance.every, traits.maintenance.options)
                                 : Result<void>();
    }

    // Repairs the nodes that corruption has kept from starting. Fails only if no node runs afterwards.
    Result<void> repair_at_open(DataLoss loss) {
        Result<void> failed;
        bool is_any_running = false;
        for (const NodeId node : ring.members()) {
            if (const auto why = ring.slot(node).read_state().down_reason(); why && *why == Errc::corruption)
                if (!changes.restorer(loss).repair(node) && failed) failed = std::unexpected(*why);
            is_any_running = is_any_running || ring.is_running(node);
        }
        if (is_any_running || failed) return {};
        if (loss == DataLoss::accept) return failed;
        if (opener.root()->take_confirmation()) return repair_at_open(DataLoss::accept);
        failed.error().subject += "; no node can be repaired safely: restore a backup or, to accept lost keys and "
                                  "older values, create the empty file " +
                                  detail::join_path(opener.root()->path(), RingDirectory::confirmation_name);
        return failed;
    }

    // Runs during open() if existing data was written to fewer replicas than the current read quorum relies on.
    Result<void> reconcile_for_read_quorum() {
        const Result<void> repaired = repairer.reconcile_members();
        if (repaired) return lifecycle.record_write_quorum();
        return failure(Errc::unavailable, "open store",
                       "existing data is on fewer replicas than the new read quorum requires, and repairing it needs "
                       "all nodes to be running (" +
                           repaired.error().message() +
                           "): open the store with its previous policies and repair or rebuild the nodes first");
    }

    // Delivers the hints left by the previous run, and prunes long vector clocks. Failures are left to the next repair.
    void deliver_hints_after_opening() {
        bool must_prune = false;
        for (const ReplicaSlot* const slot : ring.all_slots())
            must_prune |= slot->is_running() && slot->replica()->has_long_stamps();
        repairer.deliver_all_hints();
        if (std::uint64_t bytes = 0; must_prune && ring.placement().copies() == ring.traits().copies)
            (void)repairer.purge_indexed(bytes);
    }

    // Keep the result until the nodes have stopped.
    NodeLifecycle::Timeouts end_service() {
        auto timeouts = lifecycle.before_stopping_all();
        ring.drain();
        scheduler.stop();
        if (lifecycle.is_serving()) catch_up_mirror(), lifecycle.clock_keeper().settle();
        return timeouts;
    }

    // Background maintenance never gets a turn in a short-lived process, which would leave a follower behind for good.
    // While the ring closes, a catch-up ends after a few megabytes or seconds, and the next one resumes there.
    void catch_up_mirror() {
        if (!ring.traits().has_leader || ring.placement().shards() != 1 || !scheduler.is_scheduled()) return;
        const std::lock_guard lock(ring.operator_mutex());
        for (const NodeId node : ring.members())
            if (ring.liveness(node) != Liveness::alive || ring.may_be_full(node)) return;
        AntiEntropyRound round(ring, /*is_full=*/false);
        for (RepairWork work; round.has_work() && round.result() && round.step(repairer, work);) {
        }
    }

    Result<void> repair_damaged(bool only_suspects, std::uint64_t& repaired) {
        for (const NodeId node : ring.members()) {
            if (!ring.is_running(node) || (only_suspects && ring.slot(node).read_state().files() != NodeFiles::damaged))
                continue;
            const Result<void> intact = lifecycle.examine(node);
            KVILT_TRY(intact || !is_damage(intact.error()) ? intact : changes.restorer().repair(node));
            repaired += !intact;
        }
        return {};
    }

    // Unlike a round of maintenance, this also tries the nodes that cannot write, and reports their errors.
    Result<void> reconcile_running(RepairWork& work) {
        AntiEntropyRound round(ring, /*is_full=*/true);
        const auto can_communicate = [&](NodeId a, NodeId b) { return ring.can_communicate(a, b); };
        KVILT_TRY(ring.traits().has_leader ? repairer.repair_followers(no_node, work)
                                           : repairer.reconcile_all(can_communicate, work));
        round.conclude();
        (void)ReplicaAgreement(context).renew();
        scheduler.note_outcome(RepairScheduler::Task::anti_entropy, {});
        return {};
    }

    NodeStatus status(NodeId node) const {
        const ReplicaSlot& slot = ring.slot(node);
        const auto replica = slot.enter();
        const ReplicaState state = slot.read_state();
        NodeStatus status{.node = node, .directory = state.directory(), .down_reason = state.down_reason()};
        for (ShardId shard = 0; shard < ring.placement().shards(); ++shard)
            status.shards += ring.placement().is_replica(shard, node);
        status.liveness = slot.is_failing() ? Liveness::suspect : slot.liveness();
        if (status.down_reason) replace_engine_advice(status.down_reason->subject);
        if (const IsolatedNode* const isolated = slot.isolated()) {
            status.disk_latency = from_us(isolated->latency_us());
            status.queued_bytes = isolated->queue().bytes();
        }
        if (!replica) return status;
        const Stats stats =
            slot.is_congested() ? Stats() : replica->storage().stats(slot.isolated() ? &ring.clock() : nullptr);
        status.is_up = true;
        status.memtable_keys = stats.memtable_keys;
        status.disk_bytes = stats.disk_bytes();
        status.memory_bytes = stats.memory_bytes();
        status.hints = state.counters().hints;
        status.hint_bytes = state.counters().hint_bytes;
        status.hints_dropped = state.counters().dropped_hints;
        status.superseded_writes = state.counters().superseded_writes;
        status.undone_files = state.counters().undone_files;
        status.corruption_errors = state.counters().damage_errors();
        return status;
    }

    RingCore& ring;
    RingProtocol& protocol;
    NodeOpener& opener;
    NodeLifecycle lifecycle{ring, protocol, opener};
    ControlContext context{ring, protocol, opener, lifecycle};
    ReplicaRepairer repairer{context};
    MemberChanges changes{context};
    RepairScheduler scheduler{context, changes};
    std::atomic<std::uint32_t> prunings{0};
};

KVILT_DECL ControlPlane::ControlPlane(const RingTraits& traits, std::unique_ptr<EngineFactory> engines,
                                      const std::string& directory, const Environment& environment)
    : opener_(std::make_unique<NodeOpener>(traits, std::move(engines), directory, environment)) {}

// A node that cannot record the shutdown is reconciled with the others after the next open.
KVILT_DECL ControlPlane::~ControlPlane() {
    if (parts_ == nullptr) return;
    KVILT_TRY_BLOCK {
        const auto short_timeout = parts_->end_service();
        if (parts_->lifecycle.has_unmarked_writes()) (void)parts_->lifecycle.begin_generation(/*skips_bad_disks=*/true);
        (void)parts_->lifecycle.shut_down(ring_->members(), /*closes=*/false);
    }
    KVILT_CATCH(...) { parts_->scheduler.stop(); }
    for (NodeId node{0}; node.number < ring_->slot_count(); ++node.number) (void)ring_->slot(node).detach();
}

KVILT_DECL Result<void> ControlPlane::open_directory(NodeList& listed) { return opener_->open_directory(listed); }

KVILT_DECL Result<void> ControlPlane::open(RingCore& ring, RingProtocol& protocol) {
    parts_ = std::make_unique<Parts>(*(ring_ = &ring), protocol, *opener_);
    Result<void> opened = parts_->open();
    // Consent holds for one open(), also if that fails or does not need it. It must not cover a later loss.
    if (const RingDirectory* const root = opener_->root(); root && root->disk().lock) (void)root->take_confirmation();
    return opened;
}

KVILT_DECL Result<void> ControlPlane::close() {
    const auto short_timeout = parts_->end_service();
    Result<void> covered = EngineCalls(*ring_).check_running_nodes_suffice("close");
    (void)parts_->lifecycle.begin_generation(); // on failure, closing the affected node reports the error
    std::vector<std::shared_ptr<NodeDisk>> disks;
    for (const ReplicaSlot* const slot : ring_->all_slots()) disks.push_back(slot->disk());
    const Result<void> closed = parts_->lifecycle.shut_down(ring_->members(), /*closes=*/true);
    for (const auto& disk : disks)
        if (disk != nullptr && disk->is_quarantined()) return disk->quarantine_error();
    return closed ? covered : closed;
}

KVILT_DECL const RingDirectory& ControlPlane::root() const noexcept { return *opener_->root(); }

KVILT_DECL void ControlPlane::enable_ttls() {
    std::unique_lock lock(ring_->ttl_state().manifest_mutex());
    if (ring_->ttl_state().in_use()) return;
    if (opener_->root() != nullptr) (void)opener_->root()->add_ttl_marker(); // no single disk may fail the write
    ring_->ttl_state().clock->source().start();
    ring_->ttl_state().set_in_use();
    lock.unlock();
    // With isolated disks, maintenance does this, because it may have to wait for them.
    if (ring_->supervisor() == nullptr) parts_->lifecycle.share_ttl_marker();
}

KVILT_DECL void ControlPlane::before_write(Deadline deadline) {
    parts_->lifecycle.clock_keeper().before_write(deadline);
}

KVILT_DECL void ControlPlane::before_backup() { parts_->lifecycle.clock_keeper().write_unsynced(); }

// Waits for a purge by maintenance, but not for a long admin call.
KVILT_DECL bool ControlPlane::purge_for_room() {
    if (const RequestGate::Pass pass(ring_->gate()); !ring_->down_nodes().empty()) return false;
    const std::uint64_t until_us = steady_us() + 30 * second_us;
    std::unique_lock lock(ring_->operator_mutex(), std::defer_lock);
    while (!lock.try_lock() && steady_us() < until_us) std::this_thread::sleep_for(1ms);
    if (!lock) return false;
    const auto short_timeout = ring_->scoped_timeout();
    parts_->repairer.clear_change_logs();
    std::uint64_t bytes = 0;
    const Result<std::uint64_t> purged = parts_->repairer.purge_indexed(bytes);
    ring_->upkeep().has_tombstones.store(true); // the caller's
    return purged.value_or(0) != 0;
}

KVILT_DECL bool ControlPlane::prune() {
    if (parts_->prunings.fetch_add(1) % 1'024 != 0) return false;
    // The lock's holder may be waiting for this thread to leave a node.
    const std::unique_lock lock(ring_->operator_mutex(), std::try_to_lock);
    std::uint64_t bytes = 0;
    if (!lock) return false;
    const Result<std::uint64_t> purged = parts_->repairer.purge_indexed(bytes);
    return purged.ok() && (*purged != 0 || parts_->repairer.purge(bytes).ok()); // see invariant 2 of ReclaimEntries
}

KVILT_DECL Result<void> ControlPlane::reconcile(detail::FunctionRef<bool(NodeId)> is_chosen, std::optional<Bytes> key) {
    RepairWork work;
    const std::vector<NodeId> members = ring_->members(), chosen = nodes_where(members, is_chosen);
    for (const NodeId to : chosen)
        for (const NodeId from : chosen) {
            KVILT_TRY(parts_->repairer.deliver_hints(from, to, work));
            if (from != to && (!ring_->can_communicate(from, to) || ring_->slot(from).is_congested()))
                return failure(Errc::unavailable, "repair", name_of(from) + " cannot reach " + name_of(to));
        }
    // A round without all members proves nothing, so each call would repeat it.
    if (key && chosen != members) return parts_->repairer.reconcile_key(*key, chosen);
    AntiEntropyRound round(*ring_, /*is_full=*/true);
    KVILT_TRY(parts_->repairer.reconcile_all([&](NodeId a, NodeId b) { return is_chosen(a) && is_chosen(b); }, work,
                                             Exchange::both_ways, /*uses_logs=*/true));
    if (chosen == members) round.conclude();
    return {};
}

KVILT_DECL Result<void> ControlPlane::each_engine(detail::FunctionRef<Result<void>(NodeEngine&)> act) const {
    const auto short_timeout = ring_->scoped_timeout();
    ring_->drain();
    const std::vector<ReplicaSlot*> slots = ring_->all_slots();
    return ring_->each([&](NodeId node, Replica& replica) {
        const Result<void> result = with_ring_advice(act(replica.storage()));
        return node.number < slots.size() && slots[node.number]->is_quarantined() ? Result<void>() : result;
    });
}

KVILT_DECL Result<void> ControlPlane::resume() {
    KVILT_TRY(each_engine([](NodeEngine& engine) { return engine.resume(); }));
    const std::lock_guard lock(ring_->operator_mutex());
    return parts_->lifecycle.share_members_if_needed();
}

KVILT_DECL Result<std::uint64_t> ControlPlane::verify() const {
    std::uint64_t bytes = 0;
    const auto verify_one = [&](NodeEngine& engine) -> Result<void> {
        KVILT_TRY_ASSIGN(checked, verify_files(engine));
        bytes += checked;
        return {};
    };
    KVILT_TRY(each_engine(verify_one));
    const RequestGate::Pass pass(ring_->gate());
    for (const NodeId node : ring_->members())
        if (ring_->traits().is_on_disk && (!ring_->is_running(node) || ring_->slot(node).is_quarantined()))
            return failure(Errc::unavailable, "verify", name_of(node) + " is down and was skipped: see health()");
    return bytes;
}

KVILT_DECL std::vector<NodeStatus> ControlPlane::nodes() const {
    const auto short_timeout = ring_->scoped_timeout();
    const RequestGate::Pass pass(ring_->gate());
    std::vector<NodeStatus> list;
    for (const NodeId node : ring_->members()) list.push_back(parts_->status(node));
    return list;
}

KVILT_DECL std::vector<HealthProblem> ControlPlane::health() const {
    const RequestGate::Pass pass(ring_->gate());
    return HealthCheck(*ring_, opener_->directories(), parts_->scheduler, parts_->changes.is_active()).run();
}

KVILT_DECL Result<std::vector<PeerView>> ControlPlane::view(NodeId observer) const {
    const RequestGate::Pass pass(ring_->gate());
    KVILT_TRY(ring_->check_known(observer));
    if (!ring_->is_running(observer)) return failure(Errc::unavailable, "show view", name_of(observer) + " is down");
    std::vector<PeerView> peers;
    for (const NodeId node : ring_->members()) {
        Liveness seen = ring_->can_communicate(observer, node) ? Liveness::alive : Liveness::dead;
        if (ring_->supervisor() != nullptr) seen = ring_->supervisor()->view(observer, node).value_or(seen);
        peers.push_back({node, seen == Liveness::alive && ring_->slot(node).is_failing() ? Liveness::suspect : seen});
    }
    return peers;
}

KVILT_DECL Result<void> ControlPlane::stop(NodeId node) {
    const auto short_timeout = parts_->lifecycle.before_stopping(node, /*needs_files=*/true);
    const std::lock_guard lock(ring_->operator_mutex());
    KVILT_TRY(ring_->check_known(node));
    KVILT_TRY(parts_->lifecycle.check_stoppable(node));
    ring_->drain();
    (void)ReplicaAgreement(parts_->context).renew_if_due();
    // If this fails, closing reports the error.
    if (ring_->is_running(node)) (void)parts_->lifecycle.begin_generation(/*skips_bad_disks=*/true);
    Result<void> closed = parts_->lifecycle.shut_down({node}, /*closes=*/true);
    ring_->slot(node).report()->on_hold();
    return closed;
}

KVILT_DECL Result<void> ControlPlane::crash(NodeId node) {
    const auto short_timeout = parts_->lifecycle.before_stopping(node, /*needs_files=*/false);
    const std::lock_guard lock(ring_->operator_mutex());
    KVILT_TRY(ring_->check_known(node));
    return parts_->lifecycle.kill(node);
}

KVILT_DECL Result<void> ControlPlane::start(NodeId node) {
    const std::lock_guard<RingMutex> members(ring_->members_mutex()), lock(ring_->operator_mutex());
    KVILT_TRY(ring_->check_known(node));
    ring_->slot(node).report()->on_release();
    ring_->drain();
    return ring_->is_running(node) ? Result<void>() : parts_->repairer.restart(node);
}

KVILT_DECL Result<RebuildReport> ControlPlane::rebuild(const std::vector<NodeId>& nodes, DataLoss loss) {
    const std::lock_guard<RingMutex> members(ring_->members_mutex()), lock(ring_->operator_mutex());
    for (const NodeId node : nodes) KVILT_TRY(ring_->check_known(node));
    return parts_->changes.restorer(loss).rebuild(nodes);
}

KVILT_DECL Result<RepairReport> ControlPlane::repair() {
    const auto short_timeout = ring_->scoped_timeout();
    const std::lock_guard<RingMutex> members(ring_->members_mutex()), lock(ring_->operator_mutex());
    KVILT_TRY(ring_->check_none_congested());
    ring_->drain();
    RepairReport report;
    report.skipped = ring_->down_nodes();
    if (report.skipped == ring_->members())
        return failure(Errc::unavailable, "repair", "no node is running: start or rebuild one first");
    for (const NodeId node : ring_->members())
        if (ring_->is_running(node) && ring_->is_cut_off(node)) report.skipped.push_back(node);
    RepairWork work;
    (void)parts_->repairer.deliver_hints(no_node, no_node, work); // anti-entropy reports any error that persists
    KVILT_TRY(parts_->repair_damaged(/*only_suspects=*/true, report.rebuilt));
    Result<void> reconciled = parts_->reconcile_running(work);
    if (!reconciled && reconciled.error() == Errc::corruption) {
        KVILT_TRY(parts_->repair_damaged(/*only_suspects=*/false, report.rebuilt));
        reconciled = parts_->reconcile_running(work);
    }
    KVILT_TRY(reconciled);
    report.hints_delivered = work.hints_delivered;
    report.exchanges = work.comparisons;
    report.cells = work.cells;
    report.bytes = work.bytes;
    report.purged_keys = parts_->repairer.purge(report.bytes).value_or(0); // on failure, the tombstones are kept
    return report;
}

KVILT_DECL Result<std::uint64_t> ControlPlane::scrub() {
    const std::lock_guard<RingMutex> members(ring_->members_mutex()), lock(ring_->operator_mutex());
    std::uint64_t repaired = 0;
    KVILT_TRY(parts_->repair_damaged(/*only_suspects=*/false, repaired));
    return repaired;
}

KVILT_DECL Result<std::uint64_t> ControlPlane::differences() {
    const std::lock_guard lock(ring_->operator_mutex());
    KVILT_TRY(ring_->check_none_congested());
    ring_->drain();
    const auto can_communicate = [&](NodeId a, NodeId b) { return ring_->can_communicate(a, b); };
    engine::ReplicaClock* const clock = ring_->traits().has_leader ? ring_->ttl_state().clock.get() : nullptr;
    const auto now = [clock] { return clock != nullptr ? clock->ring_time() : 0; };
    for (Deadline begin = now(), margin = 0;; margin = 2 * (now() - begin)) { // until expiry cannot be the cause
        const Deadline end = now() + margin;
        if (clock != nullptr) clock->compared_after.store(end);
        RepairWork work;
        KVILT_TRY(parts_->repairer.reconcile_all(can_communicate, work, Exchange::compare_only));
        if (work.differing_keys == 0 || now() <= end) return work.differing_keys;
    }
}

KVILT_DECL MaintainReport ControlPlane::maintain(const MaintainOptions& options) {
    return parts_->scheduler.run(options);
}

KVILT_DECL Result<void> ControlPlane::maintain_every(Duration interval, const MaintainOptions& options) {
    return parts_->scheduler.run_every(interval, options);
}

KVILT_DECL Result<MoveReport> ControlPlane::join(const NodeSpec& spec, const MoveProgress& progress) {
    return parts_->changes.join(spec, progress);
}

KVILT_DECL Result<MoveReport> ControlPlane::remove(NodeId node, DataLoss loss, const MoveProgress& progress) {
    return parts_->changes.remove(node, loss, progress);
}

KVILT_DECL Result<RebuildReport> ControlPlane::replace(NodeId node, const NodeSpec& spec, DataLoss loss) {
    return parts_->changes.replace(node, spec, loss);
}

KVILT_DECL Result<MoveReport> ControlPlane::change(const MemberChange& change, const MoveProgress& progress) {
    return parts_->changes.change(change, progress);
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
