// Everything that an open ring knows about one node. Callers report events and ask questions.
// docs/design/ring_control_plane.md
#pragma once

#include <kvilt/detail/ring/control/completeness.hpp>
#include <kvilt/detail/ring/control/retry_timer.hpp>
#include <kvilt/detail/ring/node/damage.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

enum class NodePhase : std::uint8_t {
    down, // maintenance restarts it
    running,
    stalled, // its disk was quarantined; it restarts once the disk responds, even without maintenance
    stopped, // by the operator, who alone restarts it
};

// The state of the node's files when they were last examined.
enum class NodeFiles : std::uint8_t {
    intact,
    damaged,
    inaccessible, // its disk returns errors
    missing,      // nothing, or the remains of an interrupted rebuild
    outdated,     // an earlier copy of the node
    diverged,     // writes of a history that the other nodes have not followed
    foreign,      // something that is not this node
};

// All but the two that describe the stored hints count from the start of the node's run.
struct NodeCounters {
    std::uint64_t failed_writes = 0, corruption_errors = 0, superseded_writes = 0;
    std::uint64_t hints = 0, hint_bytes = 0, dropped_hints = 0;
    std::uint64_t device_errors = 0;
    std::uint64_t forced_tears = 0; // undo logs given up although no majority was known to be ahead
    std::uint64_t undone_files = 0; // including those of earlier runs

    std::uint64_t damage_errors() const noexcept { return corruption_errors + device_errors; }
};

// How far a rebuild or a catch-up has come.
struct CopyProgress {
    std::uint64_t cells = 0, bytes = 0;
    std::uint64_t expected_bytes = 0; // an estimate, or 0 if there is none
};

// A plain value, which a ReplicaSlot guards.
//
// 1. A node runs only between on_start() and on_stop(), and a stopped node starts only after on_release().
// 2. Stopping opens every gap, and no gap of a node that is down closes, except the initial ones.
// 3. A proof holds for one run of the node.
class ReplicaState {
public:
    enum class Start : std::uint8_t {
        created,   // as part of a new ring, or without any shard
        with_ring, // before the first request
        later,
        restored, // with new files
        resumed,  // the same engine as before on_stop(), whose counters continue
    };

    explicit ReplicaState(std::uint64_t now_us = 0) : down_since_us_(now_us) {}

    // ---- Lifecycle

    NodePhase phase() const noexcept { return phase_; }
    bool is_stopped() const noexcept { return phase_ == NodePhase::stopped; }
    std::uint64_t run() const noexcept { return run_; } // the number of starts
    std::uint64_t down_since_us() const noexcept { return down_since_us_; }
    const std::optional<Error>& down_reason() const noexcept { return down_reason_; }
    const std::string& directory() const noexcept { return directory_; } // actual or expected
    NodeFiles files() const noexcept {
        return phase_ == NodePhase::running && (damage_ || new_corruption_errors() != 0) ? NodeFiles::damaged : files_;
    }

    void on_directory_change(const std::string& directory) {
        if (std::exchange(directory_, directory) != directory) retry_ = {};
    }
    void on_start(Start how, bool is_torn) noexcept {
        KVILT_ASSERT(phase_ == NodePhase::down || phase_ == NodePhase::stalled);
        KVILT_ASSERT(how == Start::with_ring ? run_ == 0 : how != Start::resumed || run_ != 0);
        phase_ = NodePhase::running;
        ++run_;
        on_copy_ended();
        files_ = NodeFiles::intact;
        down_reason_.reset();
        if (how != Start::resumed) counters_ = handled_ = {}, retry_ = {};
        if (how == Start::created || how == Start::restored) damage_.reset();
        if (how != Start::with_ring) how == Start::created ? writes_.close_all_gaps() : on_missed_write();
        if (is_torn) on_torn();
    }
    void on_stop(std::uint64_t now_us) noexcept {
        KVILT_ASSERT(phase_ == NodePhase::running);
        phase_ = NodePhase::down;
        down_since_us_ = now_us;
        on_copy_ended();
        on_missed_write();
    }
    // The ring has tried to open the node's files. `why` is empty if they are intact and could be opened.
    void on_files_examined(NodeFiles files, std::optional<Error> why) {
        KVILT_ASSERT(phase_ != NodePhase::running && (why || files == NodeFiles::intact));
        files_ = files;
        down_reason_ = std::move(why);
    }
    void on_quarantine(const Error& why) {
        KVILT_ASSERT(phase_ == NodePhase::down);
        phase_ = NodePhase::stalled;
        down_reason_ = why;
    }
    // The operator keeps the node down, or allows it to run.
    void on_hold() noexcept {
        KVILT_ASSERT(phase_ != NodePhase::running);
        phase_ = NodePhase::stopped;
    }
    void on_release() noexcept { phase_ = is_stopped() ? NodePhase::down : phase_; }

    // ---- Writes

    bool has_all(Writes writes) const noexcept { return writes_.has_all(writes); }
    const NodeCounters& counters() const noexcept { return counters_; } // as last seen, if the node is down
    // These two count what anti-entropy has yet to make up for.
    std::uint64_t failed_writes() const noexcept { return counters_.failed_writes - handled_.failed_writes; }
    std::uint64_t dropped_hints() const noexcept { return counters_.dropped_hints - handled_.dropped_hints; }

    void on_counters(const NodeCounters& now) noexcept {
        KVILT_ASSERT(now.failed_writes >= counters_.failed_writes);
        if (now.forced_tears != counters_.forced_tears) on_torn();
        if (std::exchange(counters_, now).failed_writes != now.failed_writes) on_missed_write();
    }
    void on_torn() noexcept { writes_.open_gaps({Writes::whole_commits, Writes::reachable, Writes::promised}); }
    void on_missed_write() noexcept {
        on_missed_before_open();
        writes_.open_gaps({Writes::since_open, Writes::unsynced});
    }
    void on_missed_before_open() noexcept {
        writes_.open_gaps({Writes::reachable, Writes::promised, Writes::acknowledged});
    }
    // With leaders and two replicas: the nodes that have run without this one since it last caught up.
    const std::vector<std::uint32_t>& missed_peers() const noexcept { return missed_peers_; }
    void on_missed_peers(std::vector<std::uint32_t> peers) noexcept {
        missed_peers_ = std::move(peers);
        if (!missed_peers_.empty()) on_missed_before_open();
    }
    // A write or a purge has ended halfway, so the replicas may differ although none has missed a promised write.
    void on_partial_write() noexcept { writes_.open_gaps({Writes::reachable}); }
    void on_placement_change() noexcept { writes_.open_gaps({Writes::acknowledged}); }
    void on_shards_received_from(const ReplicaState& source) noexcept { writes_.open_gaps_of(source.writes_); }

    // Enough nodes have reported what was missed before the ring opened, so whatever they have not named is complete.
    void on_vouched_for(Writes writes) noexcept { writes_.close_gap(writes, Completeness()); }
    // The node has received all of `writes` that had been made when its state was `at_start`.
    void on_caught_up(Writes writes, const ReplicaState& at_start) noexcept {
        KVILT_ASSERT(phase_ == NodePhase::running && at_start.phase_ == phase_ && at_start.run_ == run_);
        if (writes == Writes::reachable)
            handled_.failed_writes = std::max(handled_.failed_writes, at_start.counters_.failed_writes);
        writes_.close_gap(writes, at_start.writes_);
        on_copy_ended();
    }
    void on_all_replicas_compared(const ReplicaState& at_start) noexcept {
        KVILT_ASSERT(at_start.run_ == run_);
        handled_.dropped_hints = std::max(handled_.dropped_hints, at_start.counters_.dropped_hints);
    }

    // Set while the node is being filled, and from the first cell of a catch-up until its end.
    const std::optional<CopyProgress>& progress() const noexcept { return progress_; }
    void on_copy_begun(std::uint64_t expected_bytes) noexcept {
        progress_ = CopyProgress{.expected_bytes = expected_bytes};
    }
    void on_copied(std::uint64_t cells, std::uint64_t bytes) noexcept {
        if (!progress_ && cells != 0) on_copy_begun(0);
        if (progress_) progress_->cells += cells, progress_->bytes += bytes;
    }
    void on_copy_ended() noexcept { progress_.reset(); }

    // ---- Damage, and attempts to heal the node

    const std::optional<Error>& damage() const noexcept { return damage_; } // found outside a request
    std::uint64_t new_corruption_errors() const noexcept {
        return counters_.damage_errors() - handled_.damage_errors();
    }
    const RetryTimer& retry() const noexcept { return retry_; }

    // Ignores errors other than damage.
    void on_error(const Error& error) {
        if (is_damage(error)) damage_ = error;
    }
    void on_verified() noexcept {
        damage_.reset();
        handled_.corruption_errors = counters_.corruption_errors;
        handled_.device_errors = counters_.device_errors;
    }
    // The I/O errors of a disk that was out as a whole are no reason to verify all of its files. A bad sector fails
    // again when it is next read.
    bool was_disk_out() const noexcept { return was_disk_out_; }
    void on_disk_out() noexcept { was_disk_out_ = true; }
    void on_disk_working() noexcept {
        if (!std::exchange(was_disk_out_, false)) return;
        if (damage_ && *damage_ != Errc::corruption) damage_.reset();
        handled_.device_errors = counters_.device_errors;
    }
    void on_attempt(const Result<void>& result, std::uint64_t now_us, std::uint64_t taken_us) {
        if (result) retry_ = {};
        if (!result) retry_.on_failure(result.error(), damage_ && *damage_ == Errc::corruption, now_us, taken_us);
    }

private:
    NodePhase phase_ = NodePhase::down;
    NodeFiles files_ = NodeFiles::intact;
    std::uint64_t run_ = 0, down_since_us_;
    std::string directory_{};
    std::optional<Error> down_reason_{}, damage_{};
    bool was_disk_out_ = false;
    Completeness writes_{};
    std::vector<std::uint32_t> missed_peers_{};
    std::optional<CopyProgress> progress_{};
    NodeCounters counters_{}, handled_{}; // the latter when anti-entropy or a scrub last dealt with them
    RetryTimer retry_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
