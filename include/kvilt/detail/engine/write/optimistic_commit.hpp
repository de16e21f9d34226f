// Optimistic concurrency control: commits a batch only if nothing that the transaction read has changed. The backend is
// either an engine or a router over shards.
// docs/decisions/0029-validate-optimistic-transactions-against-the-wal.md,
// docs/decisions/0051-prevent-transaction-starvation-with-a-leased-write-gate.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>
#include <kvilt/detail/engine/read/snapshot_comparison.hpp>
#include <kvilt/detail/engine/write/write_gate.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A transaction's snapshot, and its progress in validating the commits made since that snapshot.
template <class Cursors, class ReadPoint>
struct TransactionStart {
    Cursors cursor;
    ReadPoint at;
};

// Owns a transaction's snapshot and performs its commit. Not thread-safe, and must be destroyed before the backend.
//
// A transaction reads from its snapshot without locking and records what it read in a ReadSet. To commit, it scans the
// log records appended since the snapshot and looks for one that touches the read set. Ordinary writers therefore do no
// bookkeeping on behalf of transactions.
//
// 1. The last step of validation and the append happen under one hold of the writer locks of every shard that was read
//    or written. This makes transactions serializable.
// 2. If the log has many new records, the commit releases the locks and catches up without them. After `catch_ups_max`
//    such rounds it scans the remainder under the locks, so fast writers cannot outrun it indefinitely.
// 3. If some of the records have already left the log, the commit revalidates by value: it repeats every read at a new
//    snapshot and compares the results. If records are lost again, it revalidates once more with other writers blocked.
//    A third loss is reported as a conflict, so a commit always terminates.
// 4. With TTLs, it is also a conflict if a value that was read has expired; see conflicts_by_expiry().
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

    // Returns the snapshot, taking it on first use.
    const ReadPoint& snapshot() {
        if (!start_) {
            auto cursor = log_ends(); // must be read before the snapshot is taken
            start_.emplace(Start{std::move(cursor), backend_.take_snapshot()});
        }
        return start_->at;
    }

    // Blocks writes from other threads until this transaction commits or is destroyed. `expected` is an estimate of how
    // long that will take. If the transaction takes much longer, the writers resume.
    void hold_back_writers([[maybe_unused]] LeaseClock::duration expected) {
        held_since_snapshot_ = !start_;
        if constexpr (P::Threads::many) {
            admit_writers();
            turns_.reserve(backend_.engine_count());
            for (std::size_t shard = 0; shard < backend_.engine_count(); ++shard) {
                turns_.push_back(state_of(shard).gate.close(lease_factor * expected + lease_min));
                const std::lock_guard passed(state_of(shard).writer); // wait for writers already admitted
            }
        }
    }

    // Applies the batch unless something in `reads` has changed since the snapshot, and returns true if it was applied.
    // With TTLs, `read_until` is the earliest deadline among the values that were read.
    Result<bool> commit(const Batch& batch, ReadSet& reads, const WriteOptions& options,
                        Deadline read_until = no_deadline) {
        if (!start_) {
            KVILT_ASSERT(reads.keys().size() == 0); // every read takes the snapshot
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
                changes = check_shards(shards, [&](auto&... one) { return changes_since(one..., reads, steps_max); });
                if (changes == Changes::none && conflicts_by_expiry(read_until)) changes = Changes::some;
                if (changes != Changes::none) return false;
                release_snapshot();
                if (batch.is_single_use()) reads.forget_keys(); // the commit needs the memory
                // Reopen the write gate now, so that other writers do not have to wait for our sync. The writer locks
                // are enough to protect the rest of the commit.
                admit_writers();
                return true;
            };
            // Shards that were only read must be locked too, to prevent write skew between two transactions.
            if constexpr (sharded)
                KVILT_TRY(backend_.commit_if(batch, unchanged, options, shards));
            else
                KVILT_TRY(backend_.commit_if(batch, unchanged, options));
            if (changes == Changes::none) return true;
            if (changes == Changes::more) {
                ++catch_ups;
                changes = check_shards(shards, [&](auto&... one) { return changes_so_far(one..., reads); });
            }
            if (changes == Changes::some) return false;
            if (changes != Changes::unknown) continue;
            if (++revalidations > 2) return false;
            if (revalidations == 2) hold_back_writers(revalidation_took);
            const detail::WorkTimer timer;
            KVILT_TRY_ASSIGN(same, revalidate(reads));
            if (!same) return false;
            revalidation_took = timer.elapsed();
        }
    }

private:
    static constexpr std::size_t steps_under_lock = 1'000; // log records, or a few tens of microseconds
    static constexpr std::size_t catch_ups_max = 3;
    // The write gate's lease can be generous, because it expires only to break a deadlock in which the transaction
    // waits for a writer that it has blocked.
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

    // Returns the shards that the read set touches, in ascending order. The result is empty for a single engine.
    std::vector<std::size_t> shards_of([[maybe_unused]] const ReadSet& reads) const {
        std::vector<std::size_t> shards;
        if constexpr (sharded) {
            std::vector<bool> read(backend_.shard_count());
            for (const Bytes key : reads.keys()) read[backend_.shard_index(key)] = true;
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

    // Checks whether any commit after snapshot `at` wrote to the read set. Gives up with Changes::more after
    // `steps_max` records, because the caller holds the writer lock and a long scan would stall other writers.
    static Changes changes_since(State<P>& state, CommitCursor& cursor, Sequence at, const ReadSet& reads,
                                 std::size_t steps_max) {
        cursor.seen = std::max(cursor.seen, at);
        return commits_since(state, cursor, steps_max,
                             [&](const LogRecord& record) { return reads.affected_by(record); });
    }

    // Like changes_since(), but runs without the writer lock and has no step limit.
    static Changes changes_so_far(State<P>& state, CommitCursor& cursor, Sequence at, const ReadSet& reads) {
        const typename State<P>::SegmentPin pin(state);
        return changes_since(state, cursor, at, reads, ~std::size_t{0});
    }

    // Returns true if the transaction conflicts because a value that it read has expired since. There is one exception:
    // expiry is not a conflict if all other writers have been blocked since the snapshot. In that case no other write
    // can have depended on the expiry, so the transaction is serialized at the time of its snapshot.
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

    // Calls check(state, cursor, at) for the engine, or for each of `shards` until one of them reports changes.
    template <class Check>
    Changes check_shards(const std::vector<std::size_t>& shards, Check check) {
        KVILT_ASSERT(start_.has_value()); // a commit never restarts after its validation has passed
        if constexpr (!sharded) {
            return check(state_of(0), start_->cursor, start_->at);
        } else {
            Changes changes = Changes::none;
            for (const std::size_t shard : shards) {
                changes = check(state_of(shard), start_->cursor[shard], start_->at[shard]);
                if (changes != Changes::none) break;
            }
            return changes;
        }
    }

    // Releases the snapshot early, so that this commit does not have to preserve the versions that it overwrites.
    void release_snapshot() noexcept {
        if constexpr (!sharded)
            state_of(0).snapshots.release(start_->at);
        else
            for (std::size_t shard = 0; shard < start_->at.size(); ++shard)
                state_of(shard).snapshots.release(start_->at[shard]);
        start_.reset();
    }

    // Revalidates a transaction that ran for so long that the log no longer has every commit since its snapshot.
    // Repeats all reads at a new snapshot. If the results match, adopts that snapshot and returns true.
    Result<bool> revalidate(const ReadSet& reads) {
        OptimisticCommit later(backend_);
        later.snapshot();
        KVILT_TRY_ASSIGN(same, SnapshotComparison(backend_, start_->at, later.start_->at).has_same(reads));
        if (same) std::swap(start_, later.start_);
        return same;
    }

    Local& backend_;
    std::optional<Start> start_{};
    std::vector<std::uint64_t> turns_{}; // one per engine while writers are blocked
    bool held_since_snapshot_ = false;
    detail::CreatorProcess creator_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
