// Optimistic concurrency control: commits a batch if nothing was changed that it depends on. The backend may be an
// engine or a router over shards. docs/decisions/0029-the-log-tells-of-conflicts.md,
// docs/decisions/0051-a-starving-transaction-holds-back-writers.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>
#include <kvilt/detail/engine/write/write_gate.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// The snapshot of a transaction, and how far it has checked the commits since then.
template <class Cursors, class ReadPoint>
struct TransactionStart {
    Cursors cursor;
    ReadPoint at;
};

// The snapshot that a transaction reads from, and its commit. For one thread; destroy it before the backend.
//
// The commit validates the read set against the log, under the writer locks. It finishes in a bounded number of steps:
// 1. If the log has many new records, it catches up without the locks, at most `catch_ups_max` times. After that it
//    reads the rest under the locks.
// 2. If the log no longer has all of them, it revalidates: it reads everything again at a new snapshot. If the log is
//    lost again meanwhile, it revalidates once more while other writers wait. A third loss counts as a conflict.
template <class Local>
class OptimisticCommit {
    using P = typename Local::Policies;
    static constexpr bool sharded = Provides<Local, Capability::sharded>;

public:
    using ReadPoint = typename Local::ReadPoint;

    explicit OptimisticCommit(Local& backend) : backend_(backend) {}
    OptimisticCommit(const OptimisticCommit&) = delete;
    OptimisticCommit& operator=(const OptimisticCommit&) = delete;
    ~OptimisticCommit() {
        if (!creator_.is_current()) return;
        admit_writers();
        if (start_) backend_.release_snapshot(start_->at);
    }

    Local& backend() const noexcept { return backend_; }

    // Takes the snapshot at the first call.
    const ReadPoint& snapshot() {
        if (!start_) {
            auto cursor = log_ends(); // before the snapshot
            start_.emplace(Start{std::move(cursor), backend_.take_snapshot()});
        }
        return start_->at;
    }

    // Makes the writes of other threads wait until the commit or the destruction of this object. `expected` is how long
    // the work until then should take. If it takes much longer, the writers continue.
    void hold_back_writers([[maybe_unused]] LeaseClock::duration expected) {
        held_since_snapshot_ = !start_;
        if constexpr (P::Threads::many) {
            admit_writers();
            turns_.reserve(backend_.engine_count());
            for (std::size_t shard = 0; shard < backend_.engine_count(); ++shard) {
                turns_.push_back(state_of(shard).gate.close(lease_factor * expected + lease_min));
                const std::lock_guard passed(state_of(shard).writer); // waits for a writer that is past the gate
            }
        }
    }

    // Applies the batch unless `reads` has changed since the snapshot. Returns whether it did. If values may expire,
    // the first one that was read does so at `read_until`.
    Result<bool> commit(const Batch& batch, ReadSet& reads, const WriteOptions& options,
                        Deadline read_until = no_deadline) {
        if (!start_) {
            KVILT_TRY(backend_.commit(batch, Always(), options));
            return true;
        }
        reads.sort();
        const std::vector<std::size_t> shards = shards_of(reads);
        std::size_t catch_ups = 0;
        std::size_t revalidations = 0;
        LeaseClock::duration revalidation_took{};
        for (;;) {
            const std::size_t steps_max = catch_ups < catch_ups_max ? steps_under_lock : ~std::size_t{0};
            Changes changes = Changes::none;
            const auto unchanged = [&]() -> Result<bool> {
                changes = look(shards, [&](auto&... one) { return changes_since(one..., reads, steps_max); });
                if (changes == Changes::none && conflicts_by_expiry(read_until)) changes = Changes::some;
                if (changes != Changes::none) return false;
                forget_snapshots();
                admit_writers(); // the writer locks protect the rest, and others need not wait for a sync
                return true;
            };
            // Shards that were only read are locked too. Otherwise two transactions could each change what the other
            // has read.
            if constexpr (sharded)
                KVILT_TRY(backend_.commit_if(batch, unchanged, options, shards));
            else
                KVILT_TRY(backend_.commit_if(batch, unchanged, options));
            if (changes == Changes::none) return true;
            if (changes == Changes::more) {
                ++catch_ups;
                changes = look(shards, [&](auto&... one) { return changes_so_far(one..., reads); });
            }
            if (changes == Changes::some) return false;
            if (changes != Changes::unknown) continue;
            if (++revalidations > 2) return false;
            if (revalidations == 2) hold_back_writers(revalidation_took);
            const kvilt::detail::WorkTimer timer;
            KVILT_TRY_ASSIGN(same, move_snapshot(reads));
            if (!same) return false;
            revalidation_took = timer.elapsed();
        }
    }

private:
    static constexpr std::size_t steps_under_lock = 1'000; // log records: some tens of microseconds
    static constexpr std::size_t catch_ups_max = 3;
    // The lease is generous, because it only ends early for a function that waits for another writer.
    static constexpr int lease_factor = 4;
    static constexpr std::chrono::milliseconds lease_min{100};

    using Cursors = std::conditional_t<sharded, std::vector<CommitCursor>, CommitCursor>;
    using Start = TransactionStart<Cursors, ReadPoint>;

    State<P>& state_of(std::size_t shard) const noexcept { return backend_.engine_at(shard).state(); }

    Cursors log_ends() const {
        if constexpr (sharded) {
            Cursors ends;
            for (std::size_t shard = 0; shard < backend_.engine_count(); ++shard)
                ends.push_back(CommitCursor::at(state_of(shard).log->end()));
            return ends;
        } else {
            return CommitCursor::at(state_of(0).log->end());
        }
    }

    // The shards of what was read, sorted. Empty for one engine.
    std::vector<std::size_t> shards_of([[maybe_unused]] const ReadSet& reads) const {
        std::vector<std::size_t> shards;
        if constexpr (sharded) {
            std::vector<bool> read(backend_.shard_count());
            for (const std::string& key : reads.keys()) read[backend_.shard_index(key)] = true;
            for (const auto& [place, ranges] : reads.ranges()) {
                if (place.shard)
                    read[*place.shard] = true;
                else
                    read.assign(read.size(), true);
            }
            for (std::size_t shard = 0; shard < read.size(); ++shard)
                if (read[shard]) shards.push_back(shard);
        }
        return shards;
    }

    // Whether a commit since the snapshot `at` has written what is in `reads`. The caller holds the writer lock, so
    // this may return Changes::more instead of keeping other writers waiting for long.
    static Changes changes_since(State<P>& state, CommitCursor& cursor, Sequence at, const ReadSet& reads,
                                 std::size_t steps_max) {
        cursor.seen = std::max(cursor.seen, at);
        return commits_since(state, cursor, steps_max,
                             [&](const LogRecord& record) { return reads.affected_by(record); });
    }

    // Like changes_since(), but without the lock, and for all commits so far.
    static Changes changes_so_far(State<P>& state, CommitCursor& cursor, Sequence at, const ReadSet& reads) {
        const typename State<P>::SegmentPin pin(state);
        return changes_since(state, cursor, at, reads, ~std::size_t{0});
    }

    // Whether the expiry of a value that was read is a conflict. It is not if all other writers have waited since the
    // snapshot: no write can depend on the expiry then, so the transaction takes effect at the time of its snapshot.
    bool conflicts_by_expiry([[maybe_unused]] Deadline read_until) const {
        if constexpr (P::expires) {
            if (read_until > backend_.now()) return false;
            for (std::size_t shard = 0; shard < turns_.size(); ++shard)
                if (!state_of(shard).gate.is_closed_for(turns_[shard])) return true;
            return !held_since_snapshot_;
        } else {
            return false;
        }
    }

    void admit_writers() noexcept {
        if constexpr (P::Threads::many)
            for (; !turns_.empty(); turns_.pop_back()) state_of(turns_.size() - 1).gate.open(turns_.back());
    }

    // Calls look_at(state, cursor, at) for the engine, or for each of these shards until one has changes.
    template <class Look>
    Changes look(const std::vector<std::size_t>& shards, Look look_at) {
        if constexpr (!sharded) {
            return look_at(state_of(0), start_->cursor, start_->at);
        } else {
            Changes changes = Changes::none;
            for (const std::size_t shard : shards) {
                changes = look_at(state_of(shard), start_->cursor[shard], start_->at[shard]);
                if (changes != Changes::none) break;
            }
            return changes;
        }
    }

    // Releases the snapshot, so that the commit need not keep the versions that it sees.
    void forget_snapshots() noexcept {
        if constexpr (!sharded)
            state_of(0).snapshots.release(start_->at);
        else
            for (std::size_t shard = 0; shard < start_->at.size(); ++shard)
                state_of(shard).snapshots.release(start_->at[shard]);
        start_.reset();
    }

    // For a transaction that took so long that the log no longer has all commits since its snapshot. Takes a new
    // snapshot and reads everything again. Returns whether it is the same; then the new snapshot replaces the old one.
    Result<bool> move_snapshot(const ReadSet& reads) {
        OptimisticCommit later(backend_);
        later.snapshot();
        for (const std::string& key : reads.keys()) {
            KVILT_TRY_ASSIGN(same, same_value(key, later.start_->at));
            if (!same) return false;
        }
        if constexpr (P::ordered)
            for (const auto& [place, ranges] : reads.ranges())
                for (const Range& range : ranges) {
                    KVILT_TRY_ASSIGN(same, same_range(place, range, later.start_->at));
                    if (!same) return false;
                }
        std::swap(start_, later.start_);
        return true;
    }

    // Also compares the deadline, which the transaction keeps if it only changes the value.
    Result<bool> same_value(Bytes key, const ReadPoint& later) const {
        kvilt::detail::StoredValue before;
        kvilt::detail::StoredValue after;
        KVILT_TRY_ASSIGN(was_present, kvilt::detail::read_stored(backend_, key, {&start_->at}, before));
        KVILT_TRY_ASSIGN(is_present, kvilt::detail::read_stored(backend_, key, {&later}, after));
        return was_present == is_present && before.value == after.value && before.deadline == after.deadline;
    }

    Result<bool> same_range(const ReadSet::Place& place, const Range& range, const ReadPoint& later) const {
        if constexpr (sharded)
            if (place.shard)
                return same_pairs(backend_.shard_cursor(*place.shard, range, {&start_->at}),
                                  backend_.shard_cursor(*place.shard, range, {&later}));
        if constexpr (Provides<Local, Capability::ordered_placement>)
            return same_pairs(backend_.cursor(range, {&start_->at}, place.rows),
                              backend_.cursor(range, {&later}, place.rows));
        else
            return true; // nothing has scanned all of these shards
    }

    template <class Scan>
    static Result<bool> same_pairs(Scan before, Scan after) {
        bool same = true;
        for (bool more = true; more && same;) {
            more = before.next();
            same = after.next() == more && (!more || (before.key() == after.key() && before.value() == after.value()));
        }
        KVILT_TRY(before.status());
        KVILT_TRY(after.status());
        return same;
    }

    Local& backend_;
    std::optional<Start> start_{};
    std::vector<std::uint64_t> turns_{}; // at the gate of each engine, while writers are held back
    bool held_since_snapshot_ = false;
    kvilt::detail::CreatorProcess creator_{};
};

} // namespace kvilt::engine
