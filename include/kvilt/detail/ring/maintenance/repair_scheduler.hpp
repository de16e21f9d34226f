// Runs the maintenance of a ring, in the background or within maintain().
// docs/design/ring_control_plane.md
//
// The work consists of short tasks, which run_next_task() picks in order of urgency. Each kind of task saves its
// position, so the next call continues where the previous one ran out of budget.
//
// 1. The lock order is mutex_, then the ring's members_mutex(), then its operator_mutex().
// 2. mutex_ guards the state of the tasks, and is held for a whole call of maintain(). The other two locks are held for
//    one task, so admin calls and membership changes can run between tasks.
// 3. Tasks skip congested nodes, and tasks that need every node are postponed while any node is congested. A disk that
//    hangs in the middle of a task is quarantined; see Supervisor::ScopedTimeout.
#pragma once

#include <kvilt/detail/ring/maintenance/expiry_reclaimer.hpp>
#include <kvilt/detail/ring/maintenance/node_recovery.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Thread-safe under threads::Many.
class RepairScheduler : ControlContext {
public:
    RepairScheduler(const ControlContext& context, MemberChanges& changes)
        : ControlContext(context), changes_(changes) {}

    // Cancels long-running work and joins the background thread. Call it before the nodes are closed.
    void stop() {
        ring_.upkeep().closing.store(true);
        worker_.reset();
    }

    MaintainReport run(const MaintainOptions& options) {
        const auto short_timeout = ring_.scoped_timeout();
        ring_.drain();
        const std::lock_guard lock(mutex_);
        lifecycle_.clock_keeper().make_maintenance_due();
        return run_tasks(options, [this] { return run_next_task(); });
    }

    // Replaces the previous schedule. A ring that isolates its disks calls heal() between the runs, and also if there
    // are none.
    Result<void> run_every(Duration interval, const MaintainOptions& options) {
        const bool heals = ring_.supervisor() != nullptr;
        const std::uint64_t interval_us = to_us(interval) == 0 ? to_us(never) : to_us(interval);
        const std::uint64_t tick_us = heals ? std::min(interval_us, second_us / 10) : interval_us;
        auto tick = [=, this, began_us = now_us(), ticks = std::uint64_t{0}]() mutable {
            if (++ticks % (interval_us / tick_us) == 0) return run_in_background(options, now_us() - began_us);
            heal();
        };
        const std::lock_guard lock(worker_mutex_);
        std::unique_ptr<Worker> next;
        if (tick_us != to_us(never)) KVILT_TRY(detail::start_worker(next, *ring_.environment().executor, tick));
        worker_ = std::move(next);
        if (worker_ != nullptr) worker_->tick_every(from_us(tick_us));
        is_scheduled_.store(interval_us != to_us(never));
        return {};
    }
    bool is_scheduled() const noexcept { return is_scheduled_.load(); }

    // The latest result of each task that concerns no single node, for health().
    enum class Task : std::uint8_t { anti_entropy, move_shards, store_directory };
    void note_outcome(Task task, const Result<void>& result) {
        const std::lock_guard lock(outcomes_mutex_);
        outcomes_[static_cast<std::size_t>(task)] = result;
    }
    Result<void> outcome(Task task) const {
        const std::lock_guard lock(outcomes_mutex_);
        return outcomes_[static_cast<std::size_t>(task)];
    }

private:
    static constexpr std::uint64_t erases_per_purge = 4'096; // amortizes the syncs of a fence

    std::uint32_t nodes() const { return static_cast<std::uint32_t>(ring_.placement().nodes()); }
    std::uint64_t now_us() const { return ring_.now_us(); }

    // ---- Task selection

    // Runs part of a task under operator_mutex(), within the remaining budget, and adds its totals to the report.
    RepairWork run_repair(detail::FunctionRef<void(RepairWork&)> repair) {
        RepairWork work{.bytes_max = options_.bytes_max - std::min(options_.bytes_max, report_.bytes)};
        const std::lock_guard lock(ring_.operator_mutex());
        repair(work);
        report_.hints_delivered += work.hints_delivered;
        report_.comparisons += work.comparisons;
        report_.cells += work.cells;
        report_.bytes += work.bytes;
        return work;
    }

    // Calls do_task() until it returns false because nothing is due, or the budget is used up. Requires mutex_.
    MaintainReport run_tasks(const MaintainOptions& options, detail::FunctionRef<bool()> do_task) {
        options_ = options;
        report_ = {};
        senders_done_ = 0;
        const std::uint64_t begin_us = now_us();
        do {
            const std::lock_guard members(ring_.members_mutex());
            task_began_us_ = now_us();
            const std::uint64_t healed = report_.started + report_.rebuilt;
            if (ring_.upkeep().closing.load()) return report_;
            if (const bool has_worked = do_task(); !lifecycle_.clock_keeper().maintain() && !has_worked) return report_;
            if (healed != report_.started + report_.rebuilt) {
                // Other nodes may hold hints for the node, and it may have been the obstacle to a round or a move.
                senders_done_ = 0;
                next_round_us_ = std::min(next_round_us_, now_us() + second_us / 2);
                next_move_us_ = std::min(next_move_us_, now_us() + second_us / 2);
            }
        } while (now_us() - begin_us < to_us(options.time_max) && report_.bytes < options.bytes_max);
        report_.more = true;
        return report_;
    }

    // For the background thread, which skips its turn while maintain() is running.
    void try_run_tasks(const MaintainOptions& options, detail::FunctionRef<bool()> do_task) {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock) return;
        const auto short_timeout = ring_.scoped_timeout();
        if (ring_.traits().marks_first_ttl && ring_.ttl_state().in_use() &&
            !std::exchange(has_shared_ttl_marker_, true))
            lifecycle_.share_ttl_marker();
        run_tasks(options, do_task);
    }

    void run_in_background(MaintainOptions options, std::uint64_t scheduled_for_us) {
        for (Duration* const every : {&options.anti_entropy_interval, &options.scrub_interval})
            if (scheduled_for_us < std::min(to_us(*every), 60 * second_us)) *every = never;
        const std::uint64_t drill_us = std::min(5 * second_us, to_us(options.rebuild_after));
        try_run_tasks(options, [&] { return run_next_task(drill_us); });
    }

    bool run_next_task(std::uint64_t drill_us = 0) {
        if (restart_stalled_nodes() || catch_up_followers() || recovery_.recover_node(drill_us) || deliver_hints())
            return true;
        if (const std::lock_guard lock(ring_.operator_mutex()); is_none_congested() && lifecycle_.needs_generation())
            (void)lifecycle_.share_generations();
        renew_marks();
        return (is_none_congested() && (move_shards() || run_anti_entropy(/*is_full=*/false) || reclaim_expired() ||
                                        purge() || run_anti_entropy(/*is_full=*/true))) ||
               retry_store_directory() || recovery_.scrub_file();
    }

    bool retry_store_directory() {
        if (root_ == nullptr || !root_->needs_retry() || now_us() < next_root_retry_us_) return false;
        note_outcome(Task::store_directory, root_->retry());
        next_root_retry_us_ = now_us() + second_us + 2 * (now_us() - task_began_us_);
        return true;
    }

    bool is_none_congested() const { return ring_.check_none_congested().has_value(); }

    // ---- Recovery from slow and hung disks

    // Repairs only what slow disks have caused, so a node that the operator has crashed or cut off stays as it is.
    void heal() {
        try_run_tasks({.bytes_max = 16_MiB, .anti_entropy_interval = never},
                      [this] { return restart_stalled_nodes() || catch_up_followers() || repair_missed_writes(); });
    }

    bool repair_missed_writes() {
        renew_marks();
        std::uint64_t missed = 0;
        for (const ReplicaSlot* const slot : ring_.all_slots()) missed += slot->dropped_writes();
        is_repairing_ = std::exchange(missed_writes_, missed) != missed || is_repairing_;
        if (!is_repairing_) return false;
        if (deliver_hints()) return true;
        if (!is_none_congested()) return false;
        if (run_anti_entropy(/*is_full=*/false)) return true;
        is_repairing_ = failed_rounds_ != 0;
        return false;
    }

    bool restart_stalled_nodes() {
        return ring_.supervisor() != nullptr && recovery_.restart_stalled_node() && (is_repairing_ = true);
    }

    // See FollowerCatchUp::catch_up_if_needed(). A failed attempt is repeated, because no further write may come.
    bool catch_up_followers() {
        for (const NodeId node : ring_.members())
            if (ring_.is_lagging(node) && !ring_.slot(node).is_congested() && now_us() >= next_catch_up_us_[node])
                run_repair([&](RepairWork& work) {
                    is_repairing_ = true; // as a leader, it may have left a write with an unknown outcome
                    if (!repairer_.repair_followers(node, work, /*only_node=*/true))
                        next_catch_up_us_[node] = now_us() + second_us;
                });
        return false;
    }

    // ---- Hinted handoff

    // Visits the senders round robin, starting where the previous call stopped, so that a small budget starves none of
    // them.
    bool deliver_hints() {
        const auto deliver = [&](RepairWork& work) { (void)repairer_.deliver_hints(NodeId{sender_}, no_node, work); };
        for (; senders_done_ < nodes(); ++senders_done_, sender_ = (sender_ + 1) % nodes())
            if (run_repair(deliver).hints_delivered != 0) return true;
        return false;
    }

    // ---- Shard moves left over from an interrupted membership change or a raised replication factor

    bool move_shards() {
        if (changes_.is_active() || now_us() < next_move_us_ || !members_are_changing(ring_)) return false;
        MoveReport moved;
        const std::lock_guard lock(ring_.operator_mutex());
        const Result<void> done = changes_.move_next(moved);
        next_move_us_ = done ? 0 : now_us() + 60 * second_us; // a node may be down or full
        note_outcome(Task::move_shards, done);
        report_.shards_moved += moved.shards;
        report_.cells += moved.cells;
        report_.bytes += moved.bytes;
        return true;
    }

    // ---- Anti-entropy, and the tombstone purge that follows it

    void renew_marks() {
        if (!ring_.traits().logs_changes || now_us() < next_marks_us_) return;
        const std::lock_guard lock(ring_.operator_mutex());
        repairer_.clear_change_logs();
        ReplicaAgreement agreement(*this);
        if (!(std::exchange(has_ended_round_, false) ? agreement.renew() : agreement.renew_if_due()))
            next_marks_us_ = now_us() + second_us;
    }

    bool is_full_round_due() const {
        const Duration interval = options_.anti_entropy_interval;
        const bool is_recent = last_full_round_us_ && now_us() - *last_full_round_us_ < to_us(interval);
        const auto is_due = [&](NodeId node) { return is_overdue(ring_, node, "compared", interval); };
        return !is_recent && std::ranges::any_of(ring_.members(), is_due);
    }

    // A full round may take hours, so the rounds that close gaps run between its steps.
    bool run_anti_entropy(bool is_full) {
        const std::uint64_t members_version = ring_.placement().members_version();
        if (std::exchange(members_version_, members_version) != members_version)
            gap_round_.reset(), full_round_.reset();
        std::optional<AntiEntropyRound>& round = is_full ? full_round_ : gap_round_;
        if (!round) {
            if (now_us() < next_round_us_ || (is_full && !is_full_round_due())) return false;
            if (!round.emplace(ring_, is_full).has_work()) {
                if (is_full || (!full_round_ && !is_full_round_due())) note_outcome(Task::anti_entropy, {});
                round.reset();
                return false;
            }
            round_work_us_[is_full] = 0;
        }
        bool is_over = false;
        run_repair([&](RepairWork& work) { is_over = !round->step(repairer_, work); });
        round_work_us_[is_full] += now_us() - task_began_us_;
        if (is_over) end_round(round->result(), is_full), round.reset();
        return true;
    }

    void end_round(const Result<void>& result, bool is_full) {
        note_outcome(Task::anti_entropy, result);
        if (!result) {
            const std::uint64_t wait_us = second_us << std::min(failed_rounds_++, 12U);
            next_round_us_ = now_us() + std::min(wait_us, second_us + 10 * round_work_us_[is_full]);
            return;
        }
        failed_rounds_ = 0;
        has_ended_round_ = true;
        if (ring_.upkeep().has_tombstones.load()) wants_purge_ = true, next_purge_us_ = 0;
        if (!is_full) return;
        // A node that cannot store the time now gets another chance after the next round.
        (void)ring_.each(
            [&](NodeId, Replica& replica) { return replica.metadata().write("compared", ring_.wall_us()); });
        last_full_round_us_ = now_us();
        purge_from_ = 0;
    }

    bool reclaim_expired() {
        return !ring_.traits().has_leader && expiry_reclaimer_.step(report_) && (wants_purge_ = true);
    }

    // After a full round, each task scans a sixteenth of the shards. Other purges read the nodes' indexes. If a node is
    // down, the purge is retried after the next round.
    bool purge() {
        if (ring_.traits().has_leader) return drop_old_tombstones();
        if (full_round_ && full_round_->is_within_comparison()) return false;
        const auto shards = static_cast<ShardId>(ring_.placement().shards());
        const bool scans = purge_from_ < shards;
        const bool is_paid = have_scans_paid_for_purge();
        if (ring_.upkeep().erases.load() >= erases_per_purge) ring_.upkeep().erases.store(0), wants_purge_ = true;
        if (!scans && !is_paid && !(now_us() >= next_purge_us_ && (wants_purge_ || needs_space_of_tombstones())))
            return false;
        for (std::uint32_t node = 0; node < nodes(); ++node) // clients wait while every node syncs the fence
            if (ring_.slot(NodeId{node}).liveness() == Liveness::suspect) return false;
        const std::lock_guard lock(ring_.operator_mutex());
        const std::uint64_t begin_us = now_us(), bytes_before = report_.bytes;
        const ShardId end = scans ? purge_from_ + std::max<ShardId>(shards / 16, 1) : shards;
        const auto purged =
            scans ? repairer_.purge(report_.bytes, purge_from_, end) : repairer_.purge_indexed(report_.bytes);
        report_.purged_keys += purged.value_or(0);
        purge_from_ = purged.ok() && end < shards ? end : ~ShardId{0};
        has_purged_ = has_purged_ || purged.ok();
        if (scans) return true;
        // The scans may have met tombstones of an earlier release, which are in no index.
        if (is_paid && purged.value_or(1) == 0 && !std::exchange(has_sought_unindexed_, true)) purge_from_ = 0;
        // A full batch is listed once, and each replica confirms it both ways and drops it.
        const std::uint64_t key_bytes = (report_.bytes - bytes_before) / (1 + 3 * ring_.placement().copies());
        wants_purge_ = purged.value_or(0) != 0 && key_bytes >= ReplicaRepairer::purge_batch_bytes;
        purge_us_ = now_us() - begin_us;
        next_purge_us_ = wants_purge_ ? 0
                                      : now_us() + (purged.value_or(0) != 0 && is_any_full()
                                                        ? second_us
                                                        : std::max(10 * purge_us_, 5 * second_us));
        ring_.upkeep().skipped_tombstones.store(0);
        return true;
    }

    // After an error, the next call tries again.
    bool drop_old_tombstones() {
        for (const ReplicaSlot* const slot : ring_.all_slots())
            if (const auto replica = slot->enter(); replica && replica->can_write())
                if (replica->drop_old_tombstones().value_or(false)) return true;
        return false;
    }

    // Erasing a small value frees nothing until its tombstone is purged. An earlier process may have left some.
    bool needs_space_of_tombstones() const {
        return (!has_purged_ || ring_.upkeep().has_tombstones.load()) && is_any_full();
    }
    bool is_any_full() const {
        return std::ranges::any_of(ring_.members(), [this](NodeId node) { return ring_.may_be_full(node); });
    }

    // A queue would otherwise step over all of its erased entries for each pop, until the next anti-entropy round. A
    // step takes about a microsecond, and a purge starts once they have taken as long as the last purge, or 25 ms.
    bool have_scans_paid_for_purge() const {
        return ring_.upkeep().skipped_tombstones.load() >= std::max<std::uint64_t>(purge_us_, 25'000);
    }

    RingDirectory* root_ = opener_.root();
    MemberChanges& changes_;
    ReplicaRepairer repairer_{*this};
    RingMutex mutex_{ring_.traits().has_threads};
    mutable std::mutex worker_mutex_{}, outcomes_mutex_{};
    Result<void> outcomes_[3]{};
    MaintainOptions options_{};
    MaintainReport report_{};
    NodeRecovery recovery_{*this, changes_, options_, report_};
    ExpiryReclaimer expiry_reclaimer_{*this};
    std::map<NodeId, std::uint64_t> next_catch_up_us_{}; // backoff after a failure
    std::uint64_t next_root_retry_us_ = 0;               // when to check whether the store's directory is back
    std::uint32_t sender_ = 0;                           // the node whose hints are delivered next
    std::uint32_t senders_done_ = 0;                     // the number of senders that this call has finished with
    std::uint64_t members_version_ = 0;                  // at the start of the current round
    std::uint64_t next_move_us_ = 0;                     // backoff after a failure
    std::optional<AntiEntropyRound> gap_round_{}, full_round_{};
    std::uint64_t next_marks_us_ = 0, next_purge_us_ = 0;
    bool has_ended_round_ = false, wants_purge_ = false, has_purged_ = false, has_sought_unindexed_ = false;
    std::uint64_t next_round_us_ = 0; // backoff after a failure
    std::optional<std::uint64_t> last_full_round_us_{};
    unsigned failed_rounds_ = 0;       // since the last success
    ShardId purge_from_ = ~ShardId{0}; // the next shard to purge, if in range
    std::uint64_t purge_us_ = 0;       // the time that the latest purge has taken
    std::uint64_t missed_writes_ = 0;  // the total over all nodes when heal() last checked
    bool is_repairing_ = false;        // heal() is still repairing those writes
    bool has_shared_ttl_marker_ = false;
    std::uint64_t task_began_us_ = 0;
    std::uint64_t round_work_us_[2]{}; // the time spent on each of the two rounds
    std::atomic<bool> is_scheduled_{false};
    // Declared last, because its thread uses the other fields.
    std::unique_ptr<Worker> worker_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
