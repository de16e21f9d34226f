// Keeps a ring healthy without an operator, a piece of work at a time.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/engine/read/scrubber.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/ring/maintenance/anti_entropy_round.hpp>
#include <kvilt/detail/ring/maintenance/expiry_reclaimer.hpp>
#include <kvilt/detail/ring/maintenance/member_changes.hpp>
#include <kvilt/detail/ring/maintenance/rebuild.hpp>
#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/ring/maintain_options.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kvilt {

template <class Ring>
class ClusterAdmin;

} // namespace kvilt

namespace kvilt::cluster {

// Remembers where it was, so that it goes on there. It holds the operator's lock only for one piece of work.
// Thread-safe under threads::Many.
template <class Ring>
class RepairScheduler {
public:
    using P = typename Ring::P;

    explicit RepairScheduler(Cluster<Ring>& cluster) : cluster_(cluster) {}
    ~RepairScheduler() {
        stopping_.store(true);
        worker_.reset();
        healer_.reset();
    }

    MaintainReport run(const MaintainOptions& options) {
        const Supervisor::Impatience impatience(cluster_.nodes().supervisor());
        cluster_.nodes().drain();
        const std::lock_guard lock(mutex_);
        return run_tasks(options, [this] { return do_next(); });
    }

    // Starts the thread that brings nodes back after a slow or hung disk, whether or not anybody calls maintain().
    void start_healing() {
        healer_ = cluster_.upkeep().environment.executor->start([this] { heal(); });
        healer_->tick_every(100ms);
    }

    // Replaces an earlier thread. Zero or less: there is none any more.
    void run_every(Duration interval, const MaintainOptions& options) {
        const std::lock_guard lock(worker_mutex_);
        worker_.reset();
        if (to_us(interval) == 0) return;
        worker_ = cluster_.upkeep().environment.executor->start([this, options] { run(options); });
        worker_->tick_every(interval);
    }

private:
    using Node = Member<Ring>;
    static constexpr std::uint64_t second_us = 1'000'000;

    std::uint32_t nodes() const { return static_cast<std::uint32_t>(cluster_.placement().nodes()); }
    std::uint64_t now_us() const { return to_us(cluster_.upkeep().environment.clock->monotonic_time()); }
    std::uint64_t wall_us() const { return to_us(cluster_.upkeep().environment.clock->wall_time()); }
    std::uint64_t bytes_left() const { return options_.bytes_max - std::min(options_.bytes_max, report_.bytes); }

    // Calls do_task() until it returns false because nothing is due, or the budget is used up. Requires mutex_.
    MaintainReport run_tasks(const MaintainOptions& options, kvilt::detail::FunctionRef<bool()> do_task) {
        options_ = options;
        report_ = {};
        senders_ = 0;
        const std::uint64_t begin_us = now_us();
        do {
            const std::lock_guard members(cluster_.upkeep().members_mutex);
            if (stopping_.load() || !do_task()) return report_;
        } while (now_us() - begin_us < to_us(options.time_max) && report_.bytes < options.bytes_max);
        report_.more = true;
        return report_;
    }

    bool do_next() {
        if (restart_stalled_nodes() || catch_up_followers() || mend_nodes() || deliver_hints()) return true;
        return (all_respond() && (move_shards() || compare() || purge() || reclaim_expired())) || check_files();
    }

    bool all_respond() const { return cluster_.check_none_congested().has_value(); }

    // Like NodeSlot::with(), but skips a node that would keep the caller waiting for its disk.
    template <class Act>
    bool with_responsive(NodeId node, Act act) const {
        return !cluster_.node_slot(node).is_congested() && cluster_.node_slot(node).with(act);
    }

    // ---- nodes that have had a slow or hung disk

    // Repairs only what slow disks have caused, so a node that the operator has crashed or cut off stays as it is.
    void heal() {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock) return;
        const Supervisor::Impatience impatience(cluster_.nodes().supervisor());
        run_tasks({.bytes_max = 16_MiB, .compare_every = never},
                  [this] { return restart_stalled_nodes() || catch_up_followers() || repair_missed_writes(); });
    }

    bool repair_missed_writes() {
        std::uint64_t missed = 0;
        for (std::uint32_t node = 0; node < nodes(); ++node)
            missed += cluster_.node_slot(NodeId{node}).isolated()->missed_writes();
        is_repairing_ = std::exchange(missed_writes_, missed) != missed || is_repairing_;
        if (!is_repairing_) return false;
        if (deliver_hints()) return true;
        if (!all_respond()) return false;
        if (compare()) return true;
        is_repairing_ = failed_rounds_ != 0;
        return false;
    }

    // A fenced engine cannot do any more I/O, so its node is restarted as after a crash, once its disk responds again.
    bool restart_stalled_nodes() {
        if constexpr (isolates_disks<Ring>)
            for (std::uint32_t number = 0; cluster_.nodes().supervisor() != nullptr && number < nodes(); ++number)
                if (cluster_.known(NodeId{number}) && (stop_if_fenced(NodeId{number}) || restart(NodeId{number})))
                    return true;
        return false;
    }
    bool stop_if_fenced(NodeId node) {
        auto& slot = cluster_.node_slot(node);
        if (!slot.isolated()->is_fenced()) return false;
        const std::lock_guard lock(cluster_.operator_mutex());
        const auto disk = slot.isolated()->current_run().disk;
        if (disk == nullptr || !disk->is_fenced() || disk->has_inline_call()) return false;
        slot.change_record([&](NodeRecord& record) {
            record.stalled = true;
            record.down_reason = disk->fenced_error().error();
        });
        (void)slot.detach();
        return true;
    }
    bool restart(NodeId node) {
        const NodeRecord record = cluster_.node_slot(node).record();
        if (!record.stalled || record.stopped || record.next_attempt_us > now_us()) return false;
        const std::lock_guard lock(cluster_.operator_mutex());
        if (!cluster_.opener().check_not_hung(node) || !all_respond()) return false;
        const Result<void> started = start_unless_stopped(node);
        report_.started += started.has_value();
        note_attempt(node, started);
        is_repairing_ = true;
        return true;
    }
    Result<void> start_unless_stopped(NodeId node) {
        return ClusterAdmin<Ring>(kvilt::detail::BackendRef<Cluster<Ring>>::during_call(cluster_))
            .start_unless_stopped(node);
    }

    // See FollowerCatchUp::catch_up_if_needed(). If this fails, the follower's next write asks for it again.
    bool catch_up_followers() {
        if constexpr (Ring::has_leader && isolates_disks<Ring>)
            for (std::uint32_t number = 0; cluster_.nodes().supervisor() != nullptr && number < nodes(); ++number) {
                IsolatedNode& follower = *cluster_.node_slot(NodeId{number}).isolated();
                if (!follower.is_lagging() || !all_respond()) continue;
                const std::lock_guard lock(cluster_.operator_mutex());
                typename Ring::RepairFollowers operation(cluster_.front_coordinator(), NodeId{number});
                operation.skip_sweeps();
                follower.set_lagging(false);
                (void)operation.run();
                report_.cells += operation.cells_sent();
                report_.bytes += operation.bytes();
            }
        return false;
    }

    // ---- nodes that are down, or accept no writes

    bool mend_nodes() {
        if (now_us() >= next_look_us_) look_for_files();
        for (std::uint32_t number = 0; number < nodes(); ++number) {
            const NodeId node{number};
            if (!cluster_.known(node)) continue;
            const NodeRecord record = cluster_.node_slot(node).record();
            if (record.next_attempt_us > now_us() || cluster_.node_slot(node).is_congested()) continue;
            if (record.stalled && !cluster_.opener().check_not_hung(node) &&
                cluster_.node_slot(node).down_us() < to_us(options_.remove_after))
                continue;
            bool is_well = true;
            const bool running = cluster_.node_slot(node).with([&](Node& member) {
                if (member.failed_writes() > record.settled_failed_writes) (void)member.engine().check_present();
                is_well = member.engine().healthy() && member.knows_members();
            });
            if ((running ? is_well : record.stopped) || !all_respond()) continue;
            note_attempt(node, running ? resume(node) : start(node));
            return true;
        }
        return false;
    }

    // A node keeps running when its files are removed, and notices that only when it syncs.
    void look_for_files() {
        next_look_us_ = now_us() + 60 * second_us;
        for (std::uint32_t node = 0; node < nodes(); ++node)
            with_responsive(NodeId{node}, [](Node& member) { (void)member.engine().check_present(); });
    }

    // After a failure the next attempt waits twice as long, up to five minutes.
    void note_attempt(NodeId node, const Result<void>& result) {
        cluster_.node_slot(node).change_record([&](NodeRecord& record) {
            if (!result && record.attempts == 0) record.failing_since_us = now_us();
            record.attempts = result ? 0 : record.attempts + 1;
            record.why_not_mended = result ? std::optional<Error>() : result.error();
            const std::uint64_t wait_us = second_us << std::min<std::uint64_t>(record.attempts, 9);
            record.next_attempt_us = result ? 0 : now_us() + std::min(wait_us, 300 * second_us);
        });
    }

    Result<void> resume(NodeId node) {
        Result<void> resumed;
        if constexpr (P::on_disk)
            cluster_.node_slot(node).with([&](Node& member) { resumed = member.engine().resume(); });
        if constexpr (members_can_change<Ring>)
            if (resumed) resumed = cluster_.catch_up_if_behind();
        report_.started += resumed.has_value();
        if (!resumed && resumed.error() == Errc::corruption && !has_lost_files(node)) return rebuild(node);
        if (resumed || !has_lost_files(node)) return resumed;
        const NodeRecord record = cluster_.node_slot(node).record();
        return refill(node, record.attempts == 0 ? 0 : now_us() - record.failing_since_us, resumed);
    }

    // Whether the disk of a running node was replaced, or its files were removed.
    bool has_lost_files(NodeId node) const {
        if constexpr (P::on_disk) {
            const auto& opener = cluster_.opener();
            const auto there = engine::Manifest::exists(opener.files(), opener.directory_of(node));
            return there && !*there;
        }
        return false;
    }

    Result<void> start(NodeId node) {
        Result<void> started;
        bool was_half_rebuilt = false;
        {
            const std::lock_guard lock(cluster_.operator_mutex());
            started = start_unless_stopped(node);
            if (!started) was_half_rebuilt = is_half_rebuilt(node);
        }
        senders_ = 0; // there may be hints for it now
        report_.started += started.has_value();
        const std::uint64_t down_us = cluster_.node_slot(node).down_us();
        if (!started && (started.error() == Errc::not_found || started.error() == Errc::corruption))
            started = refill(node, was_half_rebuilt ? to_us(never) : down_us, started);
        return started || down_us < to_us(options_.remove_after) ? started : remove(node);
    }

    // Its shards move to the other nodes by and by.
    Result<void> remove(NodeId node) {
        if constexpr (members_can_change<Ring>) {
            MoveReport moved;
            KVILT_TRY(MemberChanges<Ring>(cluster_).move_next(moved, {MemberChange::Kind::remove, node}));
            ++report_.removed;
            return {};
        }
        return failure(Errc::unavailable, "remove node", "this ring has fixed membership, so nodes cannot be removed");
    }

    // Whether a rebuild of the node was interrupted. Then nothing can be lost in its directory.
    bool is_half_rebuilt(NodeId node) const {
        if constexpr (P::on_disk)
            if (const auto engine = cluster_.opener().open_engine(node, false))
                return !NodeMetadata<P>(**engine).is_complete().value_or(true);
        return false;
    }

    // For a node that has lost its data `lost_us` ago.
    Result<void> refill(NodeId node, std::uint64_t lost_us, const Result<void>& why) {
        return lost_us < to_us(options_.rebuild_after) ? why : rebuild(node, AcceptedLoss::some_writes);
    }

    // ---- hints

    // Visits each node once in a call, and begins with the one at which the last call has stopped.
    bool deliver_hints() {
        for (; senders_ < nodes(); ++senders_, sender_ = (sender_ + 1) % nodes()) {
            bool any = false;
            const std::lock_guard lock(cluster_.operator_mutex());
            with_responsive(NodeId{sender_}, [&](Node& member) {
                for (std::uint32_t to = 0; member.hints().count() != 0 && to < nodes(); ++to)
                    any = deliver_hints(member, NodeId{to}) || any;
            });
            if (any) return true;
        }
        return false;
    }

    bool deliver_hints(Node& from, NodeId to) {
        if (to == from.coordinator().self() || !cluster_.node_slot(to).is_running() ||
            cluster_.node_slot(to).is_congested() || !cluster_.network().connected(from.coordinator().self(), to))
            return false;
        std::uint64_t delivered = 0;
        for (int attempt = 0; attempt < 2; ++attempt) { // the node may learn of a fence only by a refusal
            auto operation = from.deliver_hints_to(to);
            const bool over = operation.run_part(bytes_left());
            delivered += operation.hints_delivered();
            report_.bytes += operation.bytes();
            if (!over || operation.result() || operation.result().error() != Errc::unavailable) break;
        }
        report_.hints_delivered += delivered;
        return delivered != 0;
    }

    // ---- shards that have yet to move, because a change was interrupted or the ring gets more copies

    bool move_shards() {
        if constexpr (members_can_change<Ring>) {
            const bool is_due = cluster_.upkeep().changes.load() == 0 && cluster_.members_are_changing();
            if (!is_due || now_us() < next_move_us_) return false;
            MoveReport moved;
            const Result<void> done = MemberChanges<Ring>(cluster_).move_next(moved);
            next_move_us_ = done ? 0 : now_us() + 60 * second_us; // a node may be down, or full
            report_.shards_moved += moved.shards;
            report_.cells += moved.cells;
            report_.bytes += moved.bytes;
            return true;
        }
        return false;
    }

    // ---- comparisons, and the purge of tombstones that follows them

    bool compare() {
        const std::uint64_t members_version = cluster_.placement().members_version();
        if (std::exchange(members_version_, members_version) != members_version) round_.reset();
        if (!round_) {
            if (now_us() < next_round_us_) return false;
            round_.emplace(cluster_,
                           now_us() >= next_full_round_us_ && is_due("compared", to_us(options_.compare_every)));
            if (!round_->needed()) {
                round_.reset();
                return false;
            }
        }
        ComparedPart part;
        if (!round_->step(bytes_left(), part)) end_round();
        report_.comparisons += part.comparisons;
        report_.cells += part.cells;
        report_.bytes += part.bytes;
        return true;
    }

    void end_round() {
        if (round_->failed()) {
            next_round_us_ = now_us() + (60 * second_us << std::min(failed_rounds_++, 6U)); // up to an hour
        } else {
            failed_rounds_ = 0;
            if (round_->all_nodes()) {
                write_all("compared", wall_us());
                next_full_round_us_ = now_us() + to_us(options_.compare_every);
            }
            if (round_->all_nodes() || cluster_.upkeep().has_tombstones.load()) purge_from_ = 0;
        }
        round_.reset();
    }

    // Whether `name`, a time that each node has stored, is `interval_us` ago on any running node.
    bool is_due(const char* name, std::uint64_t interval_us) const {
        bool due = false;
        for (std::uint32_t node = 0; node < nodes(); ++node) due = due || is_due(NodeId{node}, name, interval_us);
        return due;
    }
    bool is_due(NodeId node, const char* name, std::uint64_t interval_us) const {
        if (interval_us == to_us(never)) return false;
        bool due = false;
        cluster_.node_slot(node).with([&](Node& member) {
            const std::uint64_t last_us = member.metadata().read(name).value_or(0);
            const std::uint64_t wall = wall_us();
            due = last_us > wall || wall - last_us >= std::max<std::uint64_t>(interval_us, 1);
        });
        return due;
    }
    // A node that accepts no writes now is asked again after the next round.
    void write_all(const char* name, std::uint64_t number) {
        for (std::uint32_t node = 0; node < nodes(); ++node)
            cluster_.node_slot(NodeId{node}).with([&](Node& member) { (void)member.metadata().write(name, number); });
    }

    // In parts, because the nodes read all keys to find tombstones. If a node is down, the next round tries again.
    bool purge() {
        const auto shards = static_cast<ShardId>(cluster_.placement().shards());
        if (purge_from_ >= shards) return false;
        for (std::uint32_t node = 0; node < nodes(); ++node) // clients wait while every node syncs the fence
            if (cluster_.node_slot(NodeId{node}).liveness() == Liveness::suspect) return false;
        const ShardId end = std::min(shards, purge_from_ + std::max<ShardId>(shards / 16, 1));
        const std::lock_guard lock(cluster_.operator_mutex());
        const auto purged = cluster_.purge(report_.bytes, purge_from_, end);
        report_.purged_keys += purged.value_or(0);
        purge_from_ = purged ? end : shards;
        return true;
    }

    bool reclaim_expired() {
        return expiry_reclaimer_.step(report_, [this] { purge_from_ = 0; });
    }

    // ---- files

    bool check_files() {
        if constexpr (P::on_disk) {
            for (std::uint32_t visited = 0; visited < nodes(); ++visited, checked_ = (checked_ + 1) % nodes()) {
                const NodeId node{checked_};
                const NodeRecord record = cluster_.node_slot(node).record();
                if (cluster_.node_slot(node).is_congested()) continue;
                if (check_ && record.runs != checked_run_) check_.reset();
                if (!check_ && !must_check(node, record)) continue;
                if (!check_) check_.emplace();
                checked_run_ = record.runs;
                check_next_file(node);
                return true;
            }
        }
        return false;
    }

    bool must_check(NodeId node, const NodeRecord& record) const {
        if (record.next_attempt_us > now_us()) return false;
        bool suspected = false;
        const bool running = cluster_.node_slot(node).with([&](Node& member) {
            suspected = record.must_be_checked || member.corruption_errors() > record.settled_corruptions;
        });
        return running && (suspected || is_due(node, "checked", to_us(options_.check_every)));
    }

    void check_next_file(NodeId node) {
        Result<bool> more = false;
        cluster_.node_slot(node).with([&](Node& member) { more = check_->step(member.engine()); });
        report_.checked_files += more && *more;
        if (more && *more) return;
        check_.reset();
        Result<void> mended;
        if (!more) mended = must_rebuild(node, more.error()) ? rebuild(node) : std::unexpected(more.error());
        if (mended)
            cluster_.node_slot(node).with([&](Node& member) {
                mended = member.metadata().write("checked", wall_us());
                cluster_.node_slot(node).change_record([&](NodeRecord& record) {
                    record.must_be_checked = false;
                    record.settled_corruptions = member.corruption_errors();
                });
            });
        note_attempt(node, mended);
    }

    // A device that fails to read may only be disconnected for a moment, so this must happen twice.
    bool must_rebuild(NodeId node, const Error& error) const {
        return error == Errc::corruption || (is_damage(error) && cluster_.node_slot(node).record().attempts != 0);
    }

    // A damaged node still has data that others may lack, so all others must be running.
    Result<void> rebuild(NodeId node, AcceptedLoss accepted = AcceptedLoss::none) {
        const std::lock_guard lock(cluster_.operator_mutex());
        if (cluster_.node_slot(node).record().stopped) return {}; // in the meantime
        KVILT_TRY(Rebuild<Ring>(cluster_, accepted).run(node));
        ++report_.rebuilt;
        senders_ = 0;
        return {};
    }

    Cluster<Ring>& cluster_;
    [[no_unique_address]] typename P::Threads::Mutex mutex_{};
    [[no_unique_address]] typename P::Threads::Mutex worker_mutex_{};
    typename P::Threads::template Atomic<bool> stopping_{false};
    MaintainOptions options_{};
    MaintainReport report_{};
    std::uint64_t next_look_us_ = 0;    // for removed files
    std::uint32_t sender_ = 0;          // the node whose hints are delivered next
    std::uint32_t senders_ = 0;         // how many nodes were visited in this call
    std::uint64_t members_version_ = 0; // with which the round has begun
    std::uint64_t next_move_us_ = 0;    // not earlier, after a failure
    std::optional<AntiEntropyRound<Ring>> round_{};
    std::uint64_t next_round_us_ = 0; // not earlier, after a failure
    std::uint64_t next_full_round_us_ = 0;
    unsigned failed_rounds_ = 0;       // since the last success
    ShardId purge_from_ = ~ShardId{0}; // all shards from here on are purged next
    std::uint32_t checked_ = 0;        // the node whose files are checked
    std::uint64_t checked_run_ = 0;
    std::optional<engine::Scrubber<typename P::Storage>> check_{};
    ExpiryReclaimer<Ring> expiry_reclaimer_{cluster_};
    std::uint64_t missed_writes_ = 0; // the sum over all nodes, when heal() last looked
    bool is_repairing_ = false;       // heal() has not finished with them
    // Declared last, because their threads use the other fields.
    std::unique_ptr<Worker> worker_{};
    std::unique_ptr<Worker> healer_{};
};

} // namespace kvilt::cluster
