// Owns all repair work of a ring, whether an admin call asks for it or it runs in the background.
// docs/design/quorum_write.md
//
// Background work consists of short tasks, which run_next_task() picks in order of urgency. Each kind of task saves its
// position, so the next call continues where the previous one ran out of budget.
//
// 1. The lock order is mutex_, then RingUpkeep::members_mutex, then the cluster's operator_mutex().
// 2. mutex_ guards the state of background work, and is held for a whole call of maintain(). The other two locks are
//    held for one task, so admin calls and membership changes can run between tasks.
// 3. On-demand repairs need only operator_mutex(), and do not touch the state of background work.
// 4. Tasks skip congested nodes, and tasks that need every node are postponed while any node is congested. A disk that
//    hangs in the middle of a task is quarantined; see Supervisor::ScopedTimeout.
// 5. The decision to restart, probe, rebuild or remove a node is made and carried out without releasing
//    operator_mutex(). Otherwise, it could undo a stop(), crash() or start() that came in between.
#pragma once

#include <kvilt/detail/engine/read/scrubber.hpp>
#include <kvilt/detail/ring/maintenance/expiry_reclaimer.hpp>
#include <kvilt/detail/ring/membership/member_changes.hpp>
#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/repair/anti_entropy_round.hpp>
#include <kvilt/detail/ring/restore/damage_repair.hpp>
#include <kvilt/detail/ring/restore/rebuild.hpp>
#include <kvilt/replication/concept.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Thread-safe under threads::Many.
template <class Ring>
class RepairScheduler {
public:
    using P = typename Ring::P;

    explicit RepairScheduler(Cluster<Ring>& cluster) : cluster_(cluster), repairer_(cluster) {}

    // Cancels long-running work and joins the background thread. Call it before the nodes are closed.
    void stop() {
        cluster_.upkeep().closing.store(true);
        worker_.reset();
        scrubber_.reset();
    }

    // ---- Background work

    MaintainReport run(const MaintainOptions& options) {
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        cluster_.nodes().drain();
        const std::lock_guard lock(mutex_);
        return run_tasks(options, [this] { return run_next_task(); });
    }

    // Starts background maintenance as the store's options specify.
    Result<void> start_healing() {
        MaintenanceSchedule schedule;
        if constexpr (requires { cluster_.options().replication.maintenance; })
            schedule = cluster_.options().replication.maintenance;
        return run_every(schedule.every, schedule.options);
    }

    // Replaces the previous schedule. A ring that isolates its disks calls heal() between the runs, and also if there
    // are none.
    Result<void> run_every(Duration interval, const MaintainOptions& options) {
        const bool heals = cluster_.nodes().supervisor() != nullptr;
        const std::uint64_t interval_us = to_us(interval) == 0 ? to_us(never) : to_us(interval);
        const std::uint64_t tick_us = heals ? std::min(interval_us, second_us / 10) : interval_us;
        auto tick = [=, this, began_us = now_us(), ticks = std::uint64_t{0}]() mutable {
            if (++ticks % (interval_us / tick_us) == 0) return run_in_background(options, now_us() - began_us);
            heal();
        };
        const std::lock_guard lock(worker_mutex_);
        std::unique_ptr<Worker> next;
        if (tick_us != to_us(never))
            KVILT_TRY(detail::start_worker(next, *cluster_.upkeep().environment.executor, tick));
        worker_ = std::move(next);
        if (worker_ != nullptr) worker_->tick_every(from_us(tick_us));
        is_scheduled_.store(interval_us != to_us(never));
        return {};
    }
    bool is_scheduled() const noexcept { return is_scheduled_.load(); }

    // Call once the nodes have started.
    void mark_unsettled_nodes_dirty() {
        tracks_unsettled_ = P::on_disk;
        (void)cluster_.nodes().each([&](NodeId, Node& member) -> Result<void> {
            if (!member.metadata().lost_nothing() && !member.metadata().is_first_run()) // its list is out of date
                for (NodeId node{0}; node.number < nodes(); ++node.number)
                    cluster_.node_slot(node).change_record([](NodeRecord& record) { record.is_unconfirmed = true; });
            KVILT_TRY_ASSIGN(numbers, member.metadata().read_text("unsettled"));
            if (!numbers.empty()) had_unsettled_ = true;
            for (const std::uint32_t number : payload::decode_numbers<std::uint32_t>(numbers))
                if (cluster_.known(NodeId{number}))
                    cluster_.node_slot(NodeId{number}).change_record([](NodeRecord& record) {
                        record.inherited_epoch = ++record.dirty_epoch;
                    });
            return {};
        });
        DirtyReplicas(cluster_).mark_complete();
    }

    // Call when the ring shuts down. Records which nodes may lack writes, for mark_unsettled_nodes_dirty(). Those nodes
    // may be unable to record it themselves.
    void save_unsettled_nodes() {
        if (!std::exchange(tracks_unsettled_, false)) return;
        std::string numbers;
        const DirtyReplicas dirty(cluster_);
        for (NodeId node{0}; node.number < nodes(); ++node.number)
            if (cluster_.known(node) &&
                (dirty.may_lack_writes(node) || cluster_.node_slot(node).record().is_unconfirmed))
                coding::append(numbers, node.number);
        if (numbers.empty() && !had_unsettled_) return;
        (void)cluster_.nodes().each([&](NodeId node, Node& member) {
            return cluster_.nodes().is_congested(node) ? Result<void>()
                                                       : member.metadata().write_own("unsettled", numbers);
        });
    }

    // ---- On-demand repairs that take operator_mutex(); see the functions of ClusterAdmin that call them

    Result<RepairReport> repair() {
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        const std::lock_guard lock(cluster_.operator_mutex());
        KVILT_TRY(cluster_.nodes().check_none_congested());
        cluster_.nodes().drain();
        RepairReport report;
        bool is_any_running = false;
        for (NodeId node{0}; node.number < nodes(); ++node.number)
            if (is_running(node))
                is_any_running = true;
            else if (cluster_.known(node))
                report.skipped.push_back(node);
        if (!is_any_running)
            return failure(Errc::unavailable, "repair", "no node is running: start or rebuild one first");
        RepairWork work;
        (void)repairer_.deliver_hints(no_node, no_node, work); // anti-entropy reports any error that persists
        for (NodeId node{0}; node.number < nodes(); ++node.number)
            if (is_suspected(node)) KVILT_TRY(rebuild_if_damaged(node, report.rebuilt));
        DirtyReplicas dirty(cluster_);
        if constexpr (Ring::has_leader)
            KVILT_TRY(repairer_.repair_followers(no_node, work));
        else
            KVILT_TRY(reconcile_and_rebuild(work, report));
        dirty.mark_clean();
        cluster_.upkeep().note_outcome(Task::anti_entropy, {});
        report.hints_delivered = work.hints_delivered;
        report.exchanges = work.comparisons;
        report.cells = work.cells_sent + work.cells_received;
        report.bytes = work.bytes;
        report.purged_keys = repairer().purge(report.bytes).value_or(0); // on failure, the tombstones are kept
        return report;
    }

    Result<std::uint64_t> count_differences() {
        const std::lock_guard lock(cluster_.operator_mutex());
        KVILT_TRY(cluster_.nodes().check_none_congested());
        cluster_.nodes().drain();
        RepairWork work;
        const auto can_communicate = [this](NodeId a, NodeId b) { return repairer_.can_communicate(a, b); };
        KVILT_TRY(repairer_.reconcile_all({.exchange = Exchange::compare_only}, can_communicate, work));
        return work.differing_keys;
    }

    Result<std::uint64_t> scrub() {
        const std::lock_guard lock(cluster_.operator_mutex());
        std::uint64_t rebuilt = 0;
        for (std::uint32_t node = 0; node < nodes(); ++node) KVILT_TRY(rebuild_if_damaged(NodeId{node}, rebuilt));
        return rebuilt;
    }

    // ---- On-demand repairs whose caller holds operator_mutex()

    const ReplicaRepairer<Ring>& repairer() const noexcept { return repairer_; }

    // Delivers the hints for a node that has come back, or for all nodes if it is no_node. Errors are ignored, because
    // the hints remain stored until the next maintain() or repair().
    void deliver_hints_to(NodeId node, Throttle* throttle = nullptr) const {
        RepairWork work{.throttle = throttle};
        (void)repairer_.deliver_hints(no_node, node, work);
    }

    // Gives each chosen node all writes for it that the other chosen nodes hold, as replicas or in hints.
    Result<void> reconcile_nodes(detail::FunctionRef<bool(NodeId)> is_chosen) {
        RepairWork work;
        bool is_whole_ring = true;
        for (NodeId to{0}; to.number < nodes(); ++to.number) {
            is_whole_ring = is_whole_ring && (is_chosen(to) || !cluster_.known(to));
            for (NodeId from{0}; is_chosen(to) && from.number < nodes(); ++from.number) {
                if (from == to || !is_chosen(from)) continue;
                KVILT_TRY(repairer_.deliver_hints(from, to, work));
                if (!repairer_.can_communicate(from, to) || cluster_.nodes().is_congested(from) ||
                    cluster_.nodes().is_congested(to))
                    return failure(Errc::unavailable, "repair",
                                   "node " + std::to_string(from.number) + " cannot reach node " +
                                       std::to_string(to.number));
            }
        }
        DirtyReplicas dirty(cluster_);
        KVILT_TRY(repairer_.reconcile_all({}, [&](NodeId a, NodeId b) { return is_chosen(a) && is_chosen(b); }, work));
        if (is_whole_ring) dirty.mark_clean();
        return {};
    }

    // Repairs the nodes that corruption has kept from starting. Fails only if no node runs afterwards.
    Result<void> repair_at_open(AcceptedLoss accepted = AcceptedLoss::none) {
        Result<void> failed;
        bool is_any_running = false;
        is_opening_ = true;
        for (NodeId node{0}; node.number < nodes(); ++node.number) {
            if (const auto why = cluster_.node_slot(node).record().down_reason; why && *why == Errc::corruption)
                if (!repair_files(node, accepted) && failed) failed = std::unexpected(*why);
            is_any_running = is_any_running || is_running(node);
        }
        is_opening_ = false;
        if (is_any_running || failed) return {};
        if (accepted != AcceptedLoss::none) return failed;
        const RingDirectory& root = cluster_.opener().root();
        if (root.take_confirmation()) return repair_at_open(AcceptedLoss::everything);
        failed.error().subject = without_engine_advice(std::move(failed.error().subject)) +
                                 "; no node can be repaired safely: restore a backup or, to accept lost keys and "
                                 "older values, create the empty file " +
                                 detail::join_path(root.path(), RingDirectory::confirmation_name);
        return failed;
    }

    // Call before rebuilding `targets`, which needs intact sources. Reports the targets that were merely damaged, and
    // are now repaired, and the shards of any node that may have lost writes. Other nodes never give up keys.
    RebuildReport repair_before_rebuilding(const std::vector<NodeId>& targets, AcceptedLoss accepted) {
        RebuildReport repaired;
        shards_short_ = 0;
        if (!is_none_congested()) return repaired;
        for (NodeId node{0}; node.number < nodes(); ++node.number) {
            if (!cluster_.known(node)) continue;
            const bool is_target = std::find(targets.begin(), targets.end(), node) != targets.end();
            if (!is_target && cluster_.node_slot(node).record().stopped) continue;
            const Result<void> intact = verify_node(cluster_, node);
            if (intact || intact.error() != Errc::corruption) continue;
            if (repair_files(node, is_target ? accepted : AcceptedLoss::some_writes) && is_target)
                repaired.rebuilt.push_back(node);
        }
        repaired.shards_short = shards_short_;
        return repaired;
    }

    // Checks the `stopped` flag so that maintenance never restarts a node that the operator has just stopped.
    Result<void> start_unless_stopped(NodeId node) {
        auto& slot = cluster_.node_slot(node);
        if (slot.is_running() || slot.record().stopped) return {};
        const auto reserve = cluster_.opener().use_reserve();
        auto member = P::on_disk ? cluster_.lifecycle().open_existing(node)
                                 : failure(Errc::not_found, "start node", "its data was only in memory: use rebuild()");
        if (!member) {
            slot.set_down_reason(member.error());
            return std::unexpected(std::move(member).error());
        }
        if constexpr (P::on_disk) KVILT_TRY(stop_outdated_nodes());
        slot.attach(std::move(*member));
        slot.change_record([](NodeRecord& record) { ++record.dirty_epoch; }); // even if it was closed cleanly
        if (is_opening_) return {}; // an election would leave the nodes behind that are still to be repaired
        KVILT_TRY(cluster_.lifecycle().share_generations());
        RepairWork work;
        KVILT_TRY(repairer_.deliver_hints(no_node, node, work));
        if constexpr (Ring::has_leader) // a group without a leader catches up after its next election
            (void)repairer_.repair_followers(node, work);
        return {};
    }

private:
    using Node = Member<Ring>;
    using Task = MaintenanceTask;
    static constexpr std::uint64_t second_us = 1'000'000;

    std::uint32_t nodes() const { return static_cast<std::uint32_t>(cluster_.placement().nodes()); }
    std::uint64_t now_us() const { return to_us(cluster_.upkeep().environment.clock->monotonic_time()); }
    std::uint64_t wall_us() const { return to_us(cluster_.upkeep().environment.clock->wall_time()); }
    bool is_running(NodeId node) const { return cluster_.node_slot(node).is_running(); }

    // An old copy of a node can start while all nodes that know better are down. Call before one of those joins it.
    Result<void> stop_outdated_nodes() {
        for (NodeId node{0}; node.number < nodes(); ++node.number) {
            if (!cluster_.known(node) || !is_running(node)) continue;
            const Result<void> current = cluster_.opener().ring_identity().check_current(node);
            if (current) continue;
            KVILT_TRY(cluster_.lifecycle().check_stoppable(node));
            cluster_.node_slot(node).set_down_reason(current.error());
            (void)cluster_.node_slot(node).detach();
        }
        return {};
    }

    // Reconciles all pairs of nodes that can reach each other. A pair that runs into corruption is compared again after
    // its damaged nodes have been rebuilt.
    Result<void> reconcile_and_rebuild(RepairWork& work, RepairReport& report) {
        const auto is_wanted = [&](NodeId a, NodeId b) {
            if (repairer_.can_communicate(a, b)) return true;
            if (!is_running(a) || !is_running(b)) return false;
            for (const NodeId node : {a, b})
                if (std::find(report.skipped.begin(), report.skipped.end(), node) == report.skipped.end())
                    report.skipped.push_back(node);
            return false;
        };
        const auto check = [&](const typename ReplicaRepairer<Ring>::Comparison& pair) -> Result<void> {
            if (pair.result || pair.result.error() != Errc::corruption) return pair.result;
            for (const NodeId node : {pair.node, pair.peer}) KVILT_TRY(rebuild_if_damaged(node, report.rebuilt));
            const auto is_same_pair = [&](NodeId a, NodeId b) { return a == pair.node && b == pair.peer; };
            return repairer_.reconcile_all({}, is_same_pair, work);
        };
        return repairer_.reconcile_all({}, is_wanted, check, work);
    }

    Result<void> rebuild_if_damaged(NodeId node, std::uint64_t& rebuilt) {
        if (!is_running(node)) return {};
        const Result<void> verified = verify_node(cluster_, node);
        if (verified) note_intact(node);
        if (verified || !is_damage(verified.error())) return verified;
        KVILT_TRY(repair_or_rebuild(node));
        ++rebuilt;
        return {};
    }

    void note_intact(NodeId node) {
        cluster_.node_slot(node).with([&](Node& member) {
            cluster_.node_slot(node).change_record([&](NodeRecord& record) {
                record.damage.reset();
                record.settled_corruptions = member.corruption_errors();
            });
        });
    }

    // A rebuild needs neither free space nor current files, but all other replicas must be intact.
    Result<void> repair_or_rebuild(NodeId node) {
        const Result<void> repaired = repair_files(node, AcceptedLoss::none);
        if (repaired || (repaired.error() != Errc::full && repaired.error() != Errc::not_found)) return repaired;
        return has_lost_files(node) ? repaired : Rebuild<Ring>(cluster_, AcceptedLoss::none).run(node);
    }

    // Runs a DamageRepair, restarts the node, and sends it the writes that it has missed.
    Result<void> repair_files([[maybe_unused]] NodeId node, [[maybe_unused]] AcceptedLoss accepted,
                              [[maybe_unused]] bool trusts_unidentified = false) {
        if constexpr (P::on_disk) {
            auto& slot = cluster_.node_slot(node);
            const std::optional<Error> why_down = slot.record().down_reason;
            DamageRepair<Ring> damage_repair(cluster_, node, accepted, trusts_unidentified);
            std::optional<RepairOutage::Scope> outage;
            if constexpr (isolates_disks<Ring>)
                if (cluster_.nodes().supervisor() != nullptr)
                    outage.emplace(cluster_.upkeep().repair_outage,
                                   to_us(cluster_.nodes().slow_disk_options().request_timeout));
            Result<void> result = damage_repair.run();
            if (!result && why_down) slot.set_down_reason(*why_down);
            if (!result && result.error() == Errc::corruption && accepted == AcceptedLoss::everything &&
                damage_repair.has_ignored_nodes())
                return repair_files(node, accepted, true);
            if (result) {
                slot.change_record([](NodeRecord& record) { record.stopped = false; });
                result = start_unless_stopped(node);
                if (slot.is_running()) result = {}; // the error is another node's
                repaired_cells_ += damage_repair.cells();
                shards_short_ += damage_repair.shards_short();
                cluster_.nodes().monitor().count(Repaired::nodes, 1);
            }
            outage.reset();
            if (damage_repair.was_settled())
                slot.change_record([](NodeRecord& record) { record.epoch_after_repair = record.dirty_epoch; });
            KVILT_TRY(result);
            if (!is_opening_) catch_up(node);
        }
        return {};
    }

    // On failure, the node remains dirty, and anti-entropy tries again.
    void catch_up(NodeId node) {
        const std::uint64_t dirty_epoch = cluster_.node_slot(node).record().dirty_epoch;
        RepairWork work;
        Result<void> result;
        if constexpr (Ring::has_leader)
            result = repairer_.repair_followers(node, work);
        else
            result = repairer_.reconcile_all(
                {}, [&](NodeId a, NodeId b) { return (a == node || b == node) && repairer_.can_communicate(a, b); },
                work);
        if (result)
            cluster_.node_slot(node).change_record([&](NodeRecord& record) { record.settled_epoch = dirty_epoch; });
    }

    // ---- Task selection

    // Runs part of a task under operator_mutex(), within the remaining budget, and adds its totals to the report.
    RepairWork run_repair(detail::FunctionRef<void(RepairWork&)> repair) {
        RepairWork work{.bytes_max = options_.bytes_max - std::min(options_.bytes_max, report_.bytes)};
        const std::lock_guard lock(cluster_.operator_mutex());
        repair(work);
        report_.hints_delivered += work.hints_delivered;
        report_.comparisons += work.comparisons;
        report_.cells += work.cells_sent + work.cells_received;
        report_.bytes += work.bytes;
        return work;
    }

    // Takes operator_mutex() if is_needed() holds both before and after taking it. The first check keeps maintenance
    // from waiting for an admin call when it has nothing to do.
    std::unique_lock<typename P::Threads::Mutex> lock_if(detail::FunctionRef<bool()> is_needed) {
        std::unique_lock lock(cluster_.operator_mutex(), std::defer_lock);
        if (is_needed()) lock.lock();
        if (lock && !is_needed()) lock.unlock();
        return lock;
    }

    // Calls do_task() until it returns false because nothing is due, or the budget is used up. Requires mutex_.
    MaintainReport run_tasks(const MaintainOptions& options, detail::FunctionRef<bool()> do_task) {
        options_ = options;
        report_ = {};
        senders_done_ = 0;
        const std::uint64_t begin_us = now_us();
        do {
            const std::lock_guard members(cluster_.upkeep().members_mutex);
            task_began_us_ = now_us();
            if (cluster_.upkeep().closing.load() || !do_task()) return report_;
        } while (now_us() - begin_us < to_us(options.time_max) && report_.bytes < options.bytes_max);
        report_.more = true;
        return report_;
    }

    void run_in_background(MaintainOptions options, std::uint64_t scheduled_for_us) {
        for (Duration* const every : {&options.anti_entropy_interval, &options.scrub_interval})
            if (scheduled_for_us < std::min(to_us(*every), 60 * second_us)) *every = never;
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock) return;
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        share_ttl_marker();
        const std::uint64_t drill_us = std::min(5 * second_us, to_us(options.rebuild_after));
        run_tasks(options, [&] { return run_next_task(drill_us); });
    }

    // A node stays down for `drill_us` after FaultInjection::crash(), so that the caller can observe the outage.
    bool run_next_task(std::uint64_t drill_us = 0) {
        if (restart_stalled_nodes() || catch_up_followers() || recover_nodes(drill_us) || deliver_hints()) return true;
        return (is_none_congested() && (move_shards() || run_anti_entropy() || purge() || reclaim_expired())) ||
               retry_store_directory() || scrub_files();
    }

    bool retry_store_directory() {
        if constexpr (P::on_disk)
            if (RingDirectory& root = cluster_.opener().root(); root.needs_retry() && now_us() >= next_root_retry_us_) {
                cluster_.upkeep().note_outcome(Task::store_directory, root.retry());
                next_root_retry_us_ = now_us() + second_us + 2 * (now_us() - task_began_us_);
                return true;
            }
        return false;
    }

    bool is_none_congested() const { return cluster_.nodes().check_none_congested().has_value(); }

    // ---- Recovery from slow and hung disks

    // Repairs only what slow disks have caused, so a node that the operator has crashed or cut off stays as it is.
    void heal() {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock) return;
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        share_ttl_marker();
        run_tasks({.bytes_max = 16_MiB, .anti_entropy_interval = never},
                  [this] { return restart_stalled_nodes() || catch_up_followers() || repair_missed_writes(); });
    }

    void share_ttl_marker() {
        if constexpr (marks_first_ttl<typename Ring::Conflict>)
            if (cluster_.ttl_state().in_use() && !std::exchange(has_shared_ttl_marker_, true))
                cluster_.lifecycle().share_ttl_marker();
    }

    bool repair_missed_writes() {
        std::uint64_t missed = 0;
        for (std::uint32_t node = 0; node < nodes(); ++node)
            missed += cluster_.node_slot(NodeId{node}).isolated()->missed_writes();
        is_repairing_ = std::exchange(missed_writes_, missed) != missed || is_repairing_;
        if (!is_repairing_) return false;
        if (deliver_hints()) return true;
        if (!is_none_congested()) return false;
        if (run_anti_entropy()) return true;
        is_repairing_ = failed_rounds_ != 0;
        return false;
    }

    // A quarantined engine cannot do any more I/O, so its node is restarted as after a crash, once its disk responds
    // again.
    bool restart_stalled_nodes() {
        if constexpr (isolates_disks<Ring>)
            for (std::uint32_t number = 0; cluster_.nodes().supervisor() != nullptr && number < nodes(); ++number)
                if (cluster_.known(NodeId{number}) && (stop_if_quarantined(NodeId{number}) || restart(NodeId{number})))
                    return true;
        return false;
    }
    bool stop_if_quarantined(NodeId node) {
        auto& slot = cluster_.node_slot(node);
        if (!slot.isolated()->is_quarantined()) return false;
        const std::lock_guard lock(cluster_.operator_mutex());
        const auto disk = slot.isolated()->current_run().disk;
        if (disk == nullptr || !disk->is_quarantined() || disk->has_inline_call()) return false;
        slot.change_record([&](NodeRecord& record) {
            record.stalled = true;
            record.down_reason = disk->quarantine_error().error();
        });
        (void)slot.detach();
        return true;
    }
    bool restart(NodeId node) {
        const auto lock = lock_if([&] {
            const NodeRecord record = cluster_.node_slot(node).record();
            return record.stalled && !record.stopped && record.next_attempt_us <= now_us();
        });
        if (!lock || !cluster_.opener().check_not_hung(node) || !is_none_congested()) return false;
        const Result<void> started = start_unless_stopped(node);
        report_.started += started.has_value();
        note_attempt(node, started);
        is_repairing_ = true;
        return true;
    }

    // See FollowerCatchUp::catch_up_if_needed(). A failed attempt is repeated, because no further write may come.
    bool catch_up_followers() {
        if constexpr (Ring::has_leader && isolates_disks<Ring>)
            for (std::uint32_t number = 0; cluster_.nodes().supervisor() != nullptr && number < nodes(); ++number) {
                const NodeId node{number};
                IsolatedNode& follower = *cluster_.node_slot(node).isolated();
                if (!follower.is_lagging() || cluster_.nodes().is_congested(node) || !cluster_.known(node)) continue;
                if (now_us() < cluster_.node_slot(node).record().next_catch_up_us) continue;
                run_repair([&](RepairWork& work) {
                    follower.set_lagging(false);
                    if (repairer_.repair_followers(node, work, /*only_node=*/true)) return;
                    follower.set_lagging(true);
                    cluster_.node_slot(node).change_record(
                        [&](NodeRecord& record) { record.next_catch_up_us = now_us() + second_us; });
                });
            }
        return false;
    }

    // ---- Nodes that are down or read-only

    bool recover_nodes(std::uint64_t drill_us) {
        if (now_us() >= next_file_probe_us_) detect_deleted_files();
        for (NodeId node{0}; node.number < nodes(); ++node.number)
            if (const auto lock = lock_if([&] { return needs_recovery(node, drill_us); })) {
                note_attempt(node, is_running(node) ? resume(node) : start(node));
                return true;
            }
        return false;
    }

    // Also clears the error of the last attempt if the node has recovered by itself.
    bool needs_recovery(NodeId node, std::uint64_t drill_us) {
        if (!cluster_.known(node)) return false;
        auto& slot = cluster_.node_slot(node);
        const NodeRecord record = slot.record();
        if (record.next_attempt_us > now_us() || slot.is_congested()) return false;
        if (record.stalled && !cluster_.opener().check_not_hung(node) && slot.down_us() < to_us(options_.remove_after))
            return false;
        bool is_healthy = true;
        const bool running = slot.with([&](Node& member) {
            if (member.failed_writes() > record.settled_failed_writes) (void)member.engine().check_present();
            is_healthy = member.can_write() && !member.engine().device_full() && member.knows_members();
        });
        if (running && is_healthy && record.why_not_mended && !needs_scrub(node, record)) note_attempt(node, {});
        if ((running ? is_healthy : record.stopped) || !is_none_congested()) return false;
        return running || record.down_reason || slot.down_us() >= drill_us;
    }

    // A node keeps running after its files are deleted, and would otherwise notice only on its next sync.
    void detect_deleted_files() {
        next_file_probe_us_ = now_us() + 60 * second_us;
        for (std::uint32_t node = 0; node < nodes(); ++node)
            if (auto& slot = cluster_.node_slot(NodeId{node}); !slot.is_congested())
                slot.with([](Node& member) { (void)member.engine().check_present(); });
    }

    // A disk may recover at any moment, so a failed attempt is repeated soon, but less often if it is expensive.
    // Damage that could not be repaired rarely goes away, and gets exponential backoff of up to five minutes.
    void note_attempt(NodeId node, const Result<void>& result) {
        for (std::uint64_t* const next_us : {&next_round_us_, &next_move_us_}) // the node may have been the obstacle
            if (result) *next_us = std::min(*next_us, now_us() + second_us / 2);
        cluster_.node_slot(node).change_record([&](NodeRecord& record) {
            if (!result && record.attempts == 0) record.failing_since_us = now_us();
            record.attempts = result ? 0 : record.attempts + 1;
            record.why_not_mended = result ? std::optional<Error>() : result.error();
            std::uint64_t doublings_max = record.damage && *record.damage == Errc::corruption ? 5 : 1;
            if (!result && result.error() == Errc::corruption) doublings_max = 10;
            const std::uint64_t wait_us =
                (second_us / 2 << std::min(record.attempts, doublings_max)) + 2 * (now_us() - task_began_us_);
            record.next_attempt_us = result ? 0 : now_us() + std::min(wait_us, 300 * second_us);
        });
    }

    // ---- Recovery of one node, under operator_mutex()

    Result<void> resume(NodeId node) {
        Result<void> resumed;
        if constexpr (P::on_disk) resumed = resume_engine(node);
        if constexpr (members_can_change<Ring>)
            if (resumed) resumed = cluster_.members().catch_up_if_behind();
        report_.started += resumed.has_value();
        if (!resumed && resumed.error() == Errc::corruption) cluster_.node_slot(node).note_error(resumed.error());
        if (!resumed && resumed.error() == Errc::corruption && !has_lost_files(node)) return rebuild(node);
        if (resumed || !has_lost_files(node)) return resumed;
        const NodeRecord record = cluster_.node_slot(node).record();
        return rebuild_if_due(node, record.attempts == 0 ? 0 : now_us() - record.failing_since_us, resumed);
    }

    // Restarts the node if its disk works but its open files do not, as after a remount.
    Result<void> resume_engine(NodeId node) {
        KVILT_TRY(cluster_.opener().probe_disk(node)); // each failed resume() would leave a file behind
        auto& slot = cluster_.node_slot(node);
        Result<void> resumed;
        slot.with([&](Node& member) {
            resumed = member.engine().resume();
            // Only a successful write shows an engine that its disk is no longer full.
            if (resumed) resumed = member.metadata().write_text("probe", "1");
            if (resumed && !member.can_write()) resumed = failure(Errc::full, "resume node", "it still rejects writes");
        });
        if (resumed || resumed.error() == Errc::full || resumed.error() == Errc::corruption) return resumed;
        if (slot.record().attempts == 0 || !cluster_.opener().probe_disk(node)) return resumed;
        KVILT_TRY(cluster_.lifecycle().check_stoppable(node));
        (void)slot.detach();
        return start_unless_stopped(node);
    }

    // Returns true if the disk of a running node has been swapped or its files have been deleted.
    bool has_lost_files(NodeId node) const {
        if constexpr (P::on_disk) {
            const Result<void> probed = cluster_.opener().probe_disk(node);
            return !probed && probed.error() == Errc::not_found;
        }
        return false;
    }

    Result<void> start(NodeId node) {
        Result<void> started = start_unless_stopped(node);
        const bool was_half_rebuilt = !started && started.error() == Errc::not_found && is_half_rebuilt(node);
        senders_done_ = 0; // other nodes may hold hints for it
        report_.started += started.has_value();
        const std::uint64_t down_us = cluster_.node_slot(node).down_us();
        if (is_running(node)) return {}; // any error is another node's
        if (!started && must_rebuild(node, started.error())) started = rebuild(node);
        if (!started && (started.error() == Errc::not_found || started.error() == Errc::corruption))
            started = rebuild_if_due(node, was_half_rebuilt ? to_us(never) : down_us, started);
        return started || down_us < to_us(options_.remove_after) ? started : remove(node);
    }

    // Only starts the removal. Later move_shards() tasks re-replicate the node's shards.
    Result<void> remove(NodeId node) {
        if constexpr (members_can_change<Ring>) {
            MoveReport moved;
            KVILT_TRY(MemberChanges<Ring>(cluster_).move_next(moved, {MemberChange::Kind::remove, node}));
            ++report_.removed;
            return {};
        }
        return failure(Errc::unavailable, "remove node", "this ring has fixed membership, so nodes cannot be removed");
    }

    // Returns true if a rebuild of the node was interrupted, in which case its directory holds nothing worth keeping.
    bool is_half_rebuilt(NodeId node) const {
        if constexpr (P::on_disk)
            if (const auto engine = cluster_.opener().open_engine(node, false))
                return !NodeMetadata<P>(**engine).is_complete().value_or(true);
        return false;
    }

    // Rebuilds a node that lost its data `lost_us` ago if MaintainOptions::rebuild_after has passed. Otherwise returns
    // `why`.
    Result<void> rebuild_if_due(NodeId node, std::uint64_t lost_us, const Result<void>& why) {
        return lost_us < to_us(options_.rebuild_after) ? why : rebuild(node, AcceptedLoss::some_writes);
    }

    // A read error may only mean that the device was briefly disconnected, so it must occur twice to cause a rebuild.
    bool must_rebuild(NodeId node, const Error& error) const {
        if (error == Errc::corruption) return true;
        if constexpr (P::on_disk)
            return is_damage(error) && cluster_.node_slot(node).record().attempts != 0 &&
                   cluster_.opener().probe_disk(node);
        return false;
    }

    // Repairs a damaged node or, if some loss is accepted, refills one that has lost its files.
    Result<void> rebuild(NodeId node, AcceptedLoss accepted = AcceptedLoss::none) {
        KVILT_ASSERT(is_running(node) || !cluster_.node_slot(node).record().stopped);
        repaired_cells_ = 0;
        if (accepted != AcceptedLoss::none && !repair_before_rebuilding({node}, accepted).rebuilt.empty()) return {};
        KVILT_TRY(accepted == AcceptedLoss::none ? repair_or_rebuild(node)
                                                 : Rebuild<Ring>(cluster_, accepted).run(node));
        report_.cells += repaired_cells_;
        ++report_.rebuilt;
        senders_done_ = 0;
        return {};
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
        if constexpr (members_can_change<Ring>) {
            const bool is_due = cluster_.upkeep().changes.load() == 0 && cluster_.members().members_are_changing();
            if (!is_due || now_us() < next_move_us_) return false;
            MoveReport moved;
            const std::lock_guard lock(cluster_.operator_mutex());
            const Result<void> done = MemberChanges<Ring>(cluster_).move_next(moved);
            next_move_us_ = done ? 0 : now_us() + 60 * second_us; // a node may be down or full
            cluster_.upkeep().note_outcome(Task::move_shards, done);
            report_.shards_moved += moved.shards;
            report_.cells += moved.cells;
            report_.bytes += moved.bytes;
            return true;
        }
        return false;
    }

    // ---- Anti-entropy, and the tombstone purge that follows it

    bool run_anti_entropy() {
        const std::uint64_t members_version = cluster_.placement().members_version();
        if (std::exchange(members_version_, members_version) != members_version) round_.reset();
        if (!round_) {
            if (now_us() < next_round_us_) return false;
            const std::uint64_t every_us = to_us(options_.anti_entropy_interval);
            const bool is_recent = last_full_round_us_ && now_us() - *last_full_round_us_ < every_us;
            round_.emplace(cluster_, !is_recent && is_due("compared", every_us));
            round_work_us_ = 0;
            if (!round_->has_work()) {
                cluster_.upkeep().note_outcome(Task::anti_entropy, {});
                round_.reset();
                return false;
            }
        }
        bool is_over = false;
        run_repair([&](RepairWork& work) { is_over = !round_->step(repairer_, work); });
        round_work_us_ += now_us() - task_began_us_;
        if (is_over) end_round();
        return true;
    }

    void end_round() {
        cluster_.upkeep().note_outcome(Task::anti_entropy, round_->result());
        if (!round_->result()) {
            const std::uint64_t wait_us = second_us << std::min(failed_rounds_++, 12U);
            next_round_us_ = now_us() + std::min(wait_us, second_us + 10 * round_work_us_);
        } else {
            failed_rounds_ = 0;
            if (round_->is_full()) {
                // A node that cannot store the time now gets another chance after the next round.
                (void)cluster_.nodes().each(
                    [&](NodeId, Node& member) { return member.metadata().write("compared", wall_us()); });
                last_full_round_us_ = now_us();
            }
            if (round_->is_full() || cluster_.upkeep().has_tombstones.load()) purge_from_ = 0;
        }
        round_.reset();
    }

    // Returns true if the wall time stored under `name` is at least `interval_us` old, or in the future, on any running
    // node or on node `only`. The nodes persist these times so that the schedule survives a restart.
    bool is_due(const char* name, std::uint64_t interval_us, NodeId only = no_node) const {
        if (interval_us == to_us(never)) return false;
        bool due = false;
        (void)cluster_.nodes().each([&](NodeId node, Node& member) -> Result<void> {
            if (due || (only != no_node && node != only)) return {};
            const std::uint64_t last_us = member.metadata().read(name).value_or(0), wall = wall_us();
            due = last_us > wall || wall - last_us >= std::max<std::uint64_t>(interval_us, 1);
            return {};
        });
        return due;
    }

    // Purges a sixteenth of the shards per task, because finding tombstones takes a full scan. If a node is down, the
    // purge is retried after the next anti-entropy round.
    bool purge() {
        const auto shards = static_cast<ShardId>(cluster_.placement().shards());
        if constexpr (Ring::has_commits)
            if (purge_from_ >= shards && have_scans_paid_for_purge()) purge_from_ = 0;
        if (purge_from_ >= shards) return false;
        for (std::uint32_t node = 0; node < nodes(); ++node) // clients wait while every node syncs the fence
            if (cluster_.node_slot(NodeId{node}).liveness() == Liveness::suspect) return false;
        const ShardId end = std::min(shards, purge_from_ + std::max<ShardId>(shards / 16, 1));
        const std::lock_guard lock(cluster_.operator_mutex());
        const std::uint64_t begin_us = now_us();
        const auto purged = repairer().purge(report_.bytes, purge_from_, end);
        purge_us_ = (purge_from_ == 0 ? 0 : purge_us_) + now_us() - begin_us;
        report_.purged_keys += purged.value_or(0);
        purge_from_ = purged.ok() ? end : shards;
        return true;
    }

    // A queue would otherwise step over all of its erased entries for each pop, until the next anti-entropy round. A
    // purge starts once that has taken about as long as the last purge, or 25 ms.
    bool have_scans_paid_for_purge() {
        constexpr std::uint64_t steps_per_us = 20;
        auto& skipped = cluster_.upkeep().skipped_tombstones;
        if (skipped.load() < steps_per_us * std::max<std::uint64_t>(purge_us_, 25'000)) return false;
        skipped.store(0);
        return true;
    }

    bool reclaim_expired() {
        return expiry_reclaimer_.step(report_, [this] { purge_from_ = 0; });
    }

    // ---- Scrubbing

    bool scrub_files() {
        if constexpr (P::on_disk) {
            for (std::uint32_t left = nodes(); left != 0; --left, scrubbed_node_ = (scrubbed_node_ + 1) % nodes()) {
                const NodeId node{scrubbed_node_};
                const NodeRecord record = cluster_.node_slot(node).record();
                if (cluster_.node_slot(node).is_congested()) continue;
                if (scrubber_ && record.runs != scrubbed_run_) scrubber_.reset();
                if (!scrubber_ && !needs_scrub(node, record)) continue;
                if (!scrubber_) scrubber_.emplace();
                scrubbed_run_ = record.runs;
                scrub_next_file(node);
                return true;
            }
        }
        return false;
    }

    bool needs_scrub(NodeId node, const NodeRecord& record) const {
        if (record.next_attempt_us > now_us()) return false;
        return is_suspected(node) || is_due("checked", to_us(options_.scrub_interval), node);
    }
    bool is_suspected(NodeId node) const {
        const NodeRecord record = cluster_.node_slot(node).record();
        bool suspected = false;
        cluster_.node_slot(node).with([&](Node& member) {
            suspected = record.damage || member.corruption_errors() > record.settled_corruptions;
        });
        return suspected;
    }

    void scrub_next_file(NodeId node) {
        Result<bool> more = false;
        const auto is_same_run = [&] { return cluster_.node_slot(node).record().runs == scrubbed_run_; };
        bool has_stepped = false;
        cluster_.node_slot(node).with([&](Node& member) {
            has_stepped = is_same_run();
            if (has_stepped) more = scrubber_->step(member.engine());
        });
        report_.checked_files += more.ok() && *more;
        if (more.ok() && *more) return;
        scrubber_.reset();
        const auto lock = lock_if([&] { return has_stepped && is_same_run(); });
        if (!lock) return; // the result says nothing about the files that the node has now
        if (!more.ok()) cluster_.node_slot(node).note_error(more.error());
        if (!is_running(node)) return;
        Result<void> outcome;
        if (more.ok())
            note_intact(node);
        else
            outcome = must_rebuild(node, more.error()) ? rebuild(node) : std::unexpected(more.error());
        if (outcome)
            cluster_.node_slot(node).with(
                [&](Node& member) { outcome = member.metadata().write("checked", wall_us()); });
        note_attempt(node, outcome);
    }

    Cluster<Ring>& cluster_;
    ReplicaRepairer<Ring> repairer_;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename P::Threads::Mutex mutex_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] typename P::Threads::Mutex worker_mutex_{};
    MaintainOptions options_{};
    MaintainReport report_{};
    std::uint64_t next_file_probe_us_ = 0; // when to look for deleted files
    std::uint64_t next_root_retry_us_ = 0; // when to check whether the store's directory is back
    std::uint32_t sender_ = 0;             // the node whose hints are delivered next
    std::uint32_t senders_done_ = 0;       // the number of senders that this call has finished with
    std::uint64_t members_version_ = 0;    // at the start of the current round
    std::uint64_t next_move_us_ = 0;       // backoff after a failure
    std::optional<AntiEntropyRound<Ring>> round_{};
    std::uint64_t next_round_us_ = 0; // backoff after a failure
    std::optional<std::uint64_t> last_full_round_us_{};
    unsigned failed_rounds_ = 0;       // since the last success
    ShardId purge_from_ = ~ShardId{0}; // the next shard to purge, if in range
    std::uint64_t purge_us_ = 0;       // the time that the latest purge has taken
    std::uint32_t scrubbed_node_ = 0;  // the node being scrubbed
    std::uint64_t scrubbed_run_ = 0;
    std::optional<engine::Scrubber<typename P::Storage>> scrubber_{};
    ExpiryReclaimer<Ring> expiry_reclaimer_{cluster_};
    std::uint64_t missed_writes_ = 0; // the total over all nodes when heal() last checked
    bool is_repairing_ = false;       // heal() is still repairing those writes
    bool has_shared_ttl_marker_ = false;
    bool is_opening_ = false;
    std::uint64_t repaired_cells_ = 0; // guarded by operator_mutex()
    std::uint64_t shards_short_ = 0;   // guarded by operator_mutex()
    bool tracks_unsettled_ = false;
    bool had_unsettled_ = false;
    std::uint64_t task_began_us_ = 0;
    std::uint64_t round_work_us_ = 0; // the time spent on the current round
    typename P::Threads::template Atomic<bool> is_scheduled_{false};
    // Declared last, because its thread uses the other fields.
    std::unique_ptr<Worker> worker_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
