// Brings back nodes that are down, read-only, hung or damaged. Each public function is a task of the RepairScheduler.
//
// The decision to restart, probe, rebuild or remove a node is made and carried out without releasing operator_mutex().
// Otherwise, it could undo a stop(), crash() or start() that came in between. No task accepts the loss of data.
//
// A node is restarted even while another has a slow disk, because clients would otherwise depend on that disk.
#pragma once

#include <kvilt/detail/ring/maintenance/member_changes.hpp>

#include <set>

namespace kvilt::inline KVILT_ABI::detail::ring {

inline constexpr std::uint64_t second_us = 1'000'000;

// Returns true if the node is running, and the wall time that it stores under `name` is at least `interval` old, or in
// the future. The nodes persist these times so that the schedule survives a restart.
inline bool is_overdue(const RingCore& ring, NodeId node, const char* name, Duration interval) {
    const auto replica = ring.slot(node).enter();
    if (!replica || to_us(interval) == to_us(never)) return false;
    const std::uint64_t last_us = replica->metadata().read(name).value_or(0), wall_us = ring.wall_us();
    return last_us > wall_us || wall_us - last_us >= std::max<std::uint64_t>(to_us(interval), 1);
}

// A task returns false if nothing was due. The caller holds members_mutex().
class NodeRecovery : ControlContext {
public:
    NodeRecovery(const ControlContext& context, MemberChanges& changes, const MaintainOptions& options,
                 MaintainReport& report)
        : ControlContext(context), changes_(changes), options_(options), report_(report) {}

    // A quarantined engine cannot do any more I/O, so its node is restarted as after a crash, once its disk responds
    // again.
    bool restart_stalled_node() {
        for (const NodeId node : ring_.members()) {
            ReplicaSlot& slot = ring_.slot(node);
            if (const auto lock = lock_if([&] { return slot.is_quarantined(); })) {
                const auto disk = slot.disk();
                if (disk == nullptr || disk->has_inline_call()) continue;
                const auto stopped = slot.detach();
                slot.report()->on_quarantine(disk->quarantine_error().error());
                return true;
            }
            const auto lock = lock_if([&] { return slot.read_state().phase() == NodePhase::stalled && is_due(node); });
            if (lock && opener_.check_not_hung(node)) return attempt(node, [&] { return restart(node); });
        }
        return false;
    }

    // A node stays down for `drill_us` after FaultInjection::crash(), so that the caller can observe the outage.
    bool recover_node(std::uint64_t drill_us) {
        if (ring_.now_us() >= next_file_probe_us_) detect_deleted_files();
        for (const NodeId node : ring_.members())
            if (const auto lock = lock_if([&] { return needs_recovery(node, drill_us); }))
                return attempt(node, [&] { return ring_.is_running(node) ? resume(node) : start(node); });
        return false;
    }

    // Verifies one file. Each engine remembers how far its scrub has come.
    bool scrub_file() {
        for (const bool is_suspected : {true, false})
            for (const NodeId node : ring_.members())
                if (needs_scrub(node) && is_suspected == (ring_.slot(node).read_state().files() == NodeFiles::damaged))
                    return scrub_next_file(node);
        return false;
    }

private:
    // Takes operator_mutex() if is_needed() holds both before and after taking it. The first check keeps maintenance
    // from waiting for an admin call when it has nothing to do.
    std::unique_lock<RingMutex> lock_if(detail::FunctionRef<bool()> is_needed) {
        std::unique_lock lock(ring_.operator_mutex(), std::defer_lock);
        if (is_needed()) lock.lock();
        if (lock && !is_needed()) lock.unlock();
        return lock;
    }

    bool is_due(NodeId node) const { return ring_.slot(node).read_state().retry().is_due(ring_.now_us()); }
    bool has_failed_before(NodeId node) const { return ring_.slot(node).read_state().retry().last_error().has_value(); }
    bool attempt(NodeId node, detail::FunctionRef<Result<void>()> heal) {
        const std::uint64_t began_us = ring_.now_us();
        const Result<void> result = heal();
        const std::uint64_t now_us = ring_.now_us();
        ring_.slot(node).report()->on_attempt(result, now_us, now_us - began_us);
        return true;
    }

    // Also clears the error of the last attempt if the node has recovered by itself.
    bool needs_recovery(NodeId node, std::uint64_t drill_us) {
        ReplicaSlot& slot = ring_.slot(node);
        const ReplicaState state = slot.read_state();
        if (!is_due(node) || slot.is_congested() || state.is_stopped()) return false;
        if (state.phase() == NodePhase::stalled && !opener_.check_not_hung(node) &&
            slot.down_us() < to_us(options_.remove_after))
            return false;
        const auto replica = slot.enter();
        if (!replica) return state.down_reason() || slot.down_us() >= drill_us;
        if (state.failed_writes() != 0) (void)replica->storage().check_present();
        const bool is_healthy = replica->can_write() && !replica->storage().rejects_puts() &&
                                replica->knows_members() && !failed_probes_.contains({node, state.run()});
        if (is_healthy && has_failed_before(node) && !needs_scrub(node)) slot.report()->on_attempt({}, 0, 0);
        return !is_healthy;
    }

    // A node keeps running after its files are deleted or its disk is pulled, and would otherwise notice only on its
    // next sync. If its files still work elsewhere, it keeps serving, and health() reports it.
    void detect_deleted_files() {
        next_file_probe_us_ = ring_.now_us() + second_us;
        failed_probes_.clear();
        for (const NodeId node : ring_.members()) {
            const ReplicaSlot& slot = ring_.slot(node);
            const auto replica = slot.enter();
            if (!replica || slot.is_congested()) continue;
            NodeEngine& storage = replica->storage();
            if (!opener_.directories().is_displaced(storage.disk())) continue;
            // A write that cannot create its WAL segment fails without making the engine read-only.
            if (!storage.check_present() || !replica->metadata().write_text("probe", "1") || !storage.sync())
                failed_probes_.emplace(node, slot.read_state().run());
        }
    }

    // ---- Recovery of one node, under operator_mutex()

    Result<void> restart(NodeId node) {
        Result<void> started = repairer_.restart(node);
        report_.started += ring_.is_running(node);
        return ring_.is_running(node) ? Result<void>() : started; // any error is then another node's
    }

    Result<void> start(NodeId node) {
        const std::uint64_t down_us = ring_.slot(node).down_us();
        Result<void> started = restart(node);
        if (!started && must_repair(node, started.error())) started = restore(node, /*is_lost=*/false);
        if (!started && (started.error() == Errc::not_found || started.error() == Errc::corruption) &&
            (down_us >= to_us(options_.rebuild_after) || NodeOpener::is_half_rebuilt(node, started.error())))
            started = restore(node, /*is_lost=*/true);
        if (started || down_us < to_us(options_.remove_after)) return started;
        const char* const is_fixed = "this ring has fixed membership, so nodes cannot be removed";
        if (!ring_.traits().members_can_change) return failure(Errc::unavailable, "remove node", is_fixed);
        MoveReport moved; // later tasks re-replicate the rest of the node's shards
        KVILT_TRY(changes_.begin_removal(node, DataLoss::refuse, moved));
        ++report_.removed;
        return {};
    }

    Result<void> resume(NodeId node) {
        Result<void> resumed = find_room(node);
        if (resumed && ring_.traits().is_on_disk) resumed = resume_engine(node);
        if (resumed) resumed = lifecycle_.share_members_if_needed();
        report_.started += resumed.has_value();
        if (resumed) {
            failed_probes_.erase({node, ring_.slot(node).read_state().run()});
            return {};
        }
        if (resumed.error() == Errc::corruption) ring_.slot(node).report()->on_error(resumed.error());
        if (!opener_.has_lost_files(node))
            return resumed.error() == Errc::corruption ? restore(node, /*is_lost=*/false) : resumed;
        const std::uint64_t lost_us = ring_.slot(node).read_state().retry().failing_for_us(ring_.now_us());
        return lost_us < to_us(options_.rebuild_after) ? resumed : restore(node, /*is_lost=*/true);
    }

    // Lets a full node reclaim space. If that is not enough, the erases that it has missed may be.
    Result<void> find_room(NodeId node) {
        NodeEngine& storage = ring_.slot(node).replica()->storage();
        const Result<void> found = storage.device_full() ? storage.make_room(16_KiB, true) : Result<void>();
        if (found || found.error() != Errc::full) return {};
        (void)lifecycle_.share_members_if_needed();
        if (RepairWork work; ring_.traits().has_leader) {
            (void)repairer_.repair_followers(node, work, /*only_node=*/!ring_.check_none_congested());
        } else if (const std::uint64_t began_us = ring_.now_us();
                   began_us >= next_erases_us_[node] && ring_.check_none_congested()) {
            repairer_.send_missed_erases(node);
            next_erases_us_[node] = began_us + 50 * (ring_.now_us() - began_us);
        }
        return found;
    }

    Result<void> probe_disk(NodeId node) {
        const Result<void> probed = opener_.probe_disk(node);
        (void)ring_.slot(node).read_state(); // takes in the errors so far
        if (probed) ring_.slot(node).report()->on_disk_working();
        if (!probed && is_damage(probed.error())) ring_.slot(node).report()->on_disk_out();
        return probed;
    }

    // Restarts the node if its disk works but its open files do not, as after a remount.
    Result<void> resume_engine(NodeId node) {
        if (!ring_.slot(node).replica()->storage().check_writable()) ring_.slot(node).report()->on_disk_out();
        KVILT_TRY(probe_disk(node)); // each failed resume() would leave a file behind
        Replica& replica = *ring_.slot(node).replica();
        Result<void> resumed = replica.storage().resume();
        // Only a successful write shows a node that its disk works again.
        if (resumed) resumed = replica.metadata().write_text("probe", "1");
        if (resumed && !replica.can_write()) resumed = failure(Errc::full, "resume node", "it still rejects writes");
        if (resumed || resumed.error() == Errc::full || resumed.error() == Errc::corruption) return resumed;
        if (!has_failed_before(node) || !opener_.probe_disk(node)) return resumed;
        KVILT_TRY(lifecycle_.kill(node));
        return repairer_.restart(node);
    }

    // A read error may only mean that the device was briefly disconnected, so it must occur twice to cause a repair.
    bool must_repair(NodeId node, const Error& error) const {
        return error == Errc::corruption || (is_damage(error) && has_failed_before(node) && opener_.probe_disk(node));
    }

    Result<void> restore(NodeId node, bool is_lost) {
        KVILT_ASSERT(!ring_.slot(node).read_state().is_stopped());
        NodeRestorer restorer = changes_.restorer();
        if (is_lost) KVILT_TRY(restorer.rebuild({node}));
        if (!is_lost) KVILT_TRY(restorer.repair(node));
        report_.cells += restorer.report().cells;
        ++report_.rebuilt;
        return {};
    }

    // ---- Scrubbing

    bool needs_scrub(NodeId node) const {
        const ReplicaSlot& slot = ring_.slot(node);
        if (!ring_.traits().is_on_disk || !slot.is_running() || slot.is_congested() || !is_due(node)) return false;
        return slot.read_state().files() == NodeFiles::damaged ||
               is_overdue(ring_, node, "checked", options_.scrub_interval);
    }

    bool scrub_next_file(NodeId node) {
        ReplicaSlot& slot = ring_.slot(node);
        if (const auto lock = lock_if([&] { return slot.read_state().was_disk_out(); }); lock && probe_disk(node))
            return true;
        Result<bool> more = false;
        std::uint64_t run = 0;
        if (const auto replica = slot.enter())
            run = slot.read_state().run(), more = replica->storage().scrub_next_file();
        report_.checked_files += more.value_or(false);
        // After a restart, the result says nothing about the files that the node has now.
        const auto lock = lock_if([&] { return !more.value_or(false) && slot.read_state().run() == run; });
        if (lock && (more.ok() || more.error() == Errc::not_found) && slot.is_running())
            if (auto present = check_tables_present(slot.replica()->storage().disk()); !present)
                more = std::unexpected(present.error());
        if (lock) more.ok() ? slot.report()->on_verified() : slot.report()->on_error(more.error());
        return !lock || !slot.is_running() || attempt(node, [&]() -> Result<void> {
            if (!more.ok() && more.error() != Errc::corruption) (void)probe_disk(node);
            if (!more.ok() && !must_repair(node, more.error())) return std::unexpected(more.error());
            if (!more.ok()) KVILT_TRY(restore(node, /*is_lost=*/false));
            return slot.replica()->metadata().write("checked", ring_.wall_us());
        });
    }

    ReplicaRepairer repairer_{*this};
    MemberChanges& changes_;
    const MaintainOptions& options_; // both belong to the current call of maintain()
    MaintainReport& report_;
    std::uint64_t next_file_probe_us_ = 0;
    std::set<std::pair<NodeId, std::uint64_t>> failed_probes_{}; // each node with its run
    std::map<NodeId, std::uint64_t> next_erases_us_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
