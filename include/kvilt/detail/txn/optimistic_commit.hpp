// Optimistic concurrency control: commits a batch if nothing was changed that it depends on. The backend may be an
// engine or a router over shards. docs/decisions/0029-the-log-tells-of-conflicts.md,
// docs/decisions/0051-a-starving-transaction-holds-back-writers.md
#pragma once

#include <kvilt/detail/core/deadline.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>
#include <kvilt/detail/engine/write/write_gate.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/shards/erase_ranges.hpp>
#include <kvilt/detail/shards/router.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

using engine::Changes;
using engine::CommitCursor;

// ---- one engine

template <class P>
CommitCursor commit_cursor(engine::Engine<P>& engine) {
    return CommitCursor::at(engine.state().log->end());
}

template <class P>
std::vector<std::size_t> shards_of(const engine::Engine<P>&, const engine::ReadSet&) {
    return {};
}

// Whether a commit since the snapshot `at` has written what is in `reads`. The caller holds the writer lock, so this
// may return Changes::more instead of keeping other writers waiting for long.
template <class P>
Changes changes_since(engine::Engine<P>& engine, CommitCursor& cursor, Sequence at, const engine::ReadSet& reads,
                      std::size_t steps_max) {
    cursor.seen = std::max(cursor.seen, at);
    return engine::commits_since(engine.state(), cursor, steps_max,
                                 [&](const LogRecord& record) { return reads.affected_by(record); });
}

// The same without the lock, for all commits so far.
template <class P>
Changes changes_so_far(engine::Engine<P>& engine, CommitCursor& cursor, Sequence at, const engine::ReadSet& reads) {
    const typename engine::State<P>::SegmentPin pin(engine.state());
    return changes_since(engine, cursor, at, reads, ~std::size_t{0});
}

// Forgets the snapshot, so that the next commit need not keep the versions that it sees.
template <class P>
void forget_snapshot(engine::Engine<P>& engine, const typename engine::Engine<P>::ReadPoint& at) noexcept {
    engine.state().snapshots.release(at);
}

// ---- the same for the engines of all shards

template <class P, class Partition>
std::vector<CommitCursor> commit_cursor(const Router<P, Partition>& router) {
    std::vector<CommitCursor> cursors;
    for (const auto& shard : router.shards()) cursors.push_back(commit_cursor(*shard));
    return cursors;
}

// The shards of what was read, sorted.
template <class P, class Partition>
std::vector<std::size_t> shards_of(const Router<P, Partition>& router, const engine::ReadSet& reads) {
    std::vector<bool> read(router.shard_count());
    for (const std::string& key : reads.keys()) read[router.shard_index(key)] = true;
    for (const auto& [place, ranges] : reads.ranges()) {
        if (place.shard)
            read[*place.shard] = true;
        else
            read.assign(read.size(), true);
    }
    std::vector<std::size_t> shards;
    for (std::size_t shard = 0; shard < read.size(); ++shard)
        if (read[shard]) shards.push_back(shard);
    return shards;
}

template <class P>
consteval bool is_ordered(const engine::Engine<P>*) {
    return P::ordered;
}
template <class P, class Partition>
consteval bool is_ordered(const Router<P, Partition>*) {
    return P::ordered;
}
template <class Backend>
inline constexpr bool ordered_keys = is_ordered(static_cast<const Backend*>(nullptr));

template <class Backend>
inline constexpr bool sharded = !std::convertible_to<typename Backend::ReadPoint, Sequence>;

// The snapshot that a transaction reads from, and its commit. For one thread; destroy it before the backend.
//
// The commit validates the read set against the log, under the writer locks. It finishes in a bounded number of steps:
// 1. If the log has many new records, it catches up without the locks, at most `catch_ups_max` times. After that it
//    reads the rest under the locks.
// 2. If the log no longer has all of them, it revalidates: it reads everything again at a new snapshot. If the log is
//    lost again meanwhile, it revalidates once more while other writers wait. A third loss counts as a conflict.
template <class Backend>
class OptimisticCommit {
public:
    using ReadPoint = typename Backend::ReadPoint;

    explicit OptimisticCommit(Backend& backend) : backend_(backend) {}
    OptimisticCommit(const OptimisticCommit&) = delete;
    OptimisticCommit& operator=(const OptimisticCommit&) = delete;
    ~OptimisticCommit() {
        if (!creator_.is_current()) return;
        admit_writers();
        if (start_) backend_.release_snapshot(start_->at);
    }

    Backend& backend() const noexcept { return backend_; }

    // Takes the snapshot at the first call.
    const ReadPoint& snapshot() {
        if (!start_) {
            auto cursor = commit_cursor(backend_); // before the snapshot
            start_.emplace(Start{std::move(cursor), backend_.take_snapshot()});
        }
        return start_->at;
    }

    // Makes the writes of other threads wait until the commit or the destruction of this object. `expected` is how long
    // the work until then should take. If it takes much longer, the writers continue.
    void hold_back_writers([[maybe_unused]] engine::LeaseClock::duration expected) {
        held_since_snapshot_ = !start_;
        if constexpr (has_threads) {
            admit_writers();
            engines_ = engines_of(backend_);
            turns_.reserve(engines_.size());
            for (auto* const shard : engines_) {
                turns_.push_back(shard->state().gate.close(lease_factor * expected + lease_min));
                const std::lock_guard passed(shard->state().writer); // waits for a writer that is past the gate
            }
        }
    }

    // Applies the batch unless `reads` has changed since the snapshot. Returns whether it did. If values may expire,
    // the first one that was read does so at `read_until`.
    Result<bool> commit(const Batch& batch, engine::ReadSet& reads, const WriteOptions& options,
                        Deadline read_until = no_deadline) {
        if (!start_) {
            KVILT_TRY(backend_.apply(batch, options));
            return true;
        }
        reads.sort();
        const std::vector<std::size_t> shards = shards_of(backend_, reads);
        std::size_t catch_ups = 0;
        std::size_t revalidations = 0;
        engine::LeaseClock::duration revalidation_took{};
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
            if constexpr (sharded<Backend>)
                KVILT_TRY(backend_.commit(batch, unchanged, options, shards));
            else
                KVILT_TRY(backend_.commit(batch, unchanged, options));
            if (changes == Changes::none) return true;
            if (changes == Changes::more) {
                ++catch_ups;
                changes = look(shards, [&](auto&... one) { return changes_so_far(one..., reads); });
            }
            if (changes == Changes::some) return false;
            if (changes != Changes::unknown) continue;
            if (++revalidations > 2) return false;
            if (revalidations == 2) hold_back_writers(revalidation_took);
            const engine::WorkTimer timer;
            KVILT_TRY_ASSIGN(same, move_snapshot(reads));
            if (!same) return false;
            revalidation_took = timer.elapsed();
        }
    }

private:
    using Engines = decltype(engines_of(std::declval<Backend&>()));

    template <class P>
    static consteval bool is_threaded(const std::vector<engine::Engine<P>*>*) {
        return P::Threads::many;
    }
    static constexpr bool has_threads = is_threaded(static_cast<const Engines*>(nullptr));

    static constexpr std::size_t steps_under_lock = 1'000; // log records: some tens of microseconds
    static constexpr std::size_t catch_ups_max = 3;
    // The lease is generous, because it only ends early for a function that waits for another writer.
    static constexpr int lease_factor = 4;
    static constexpr std::chrono::milliseconds lease_min{100};

    struct Start {
        decltype(commit_cursor(std::declval<Backend&>())) cursor;
        ReadPoint at;
    };

    // Whether the expiry of a value that was read is a conflict. It is not if all other writers have waited since the
    // snapshot: no write can depend on the expiry then, so the transaction takes effect at the time of its snapshot.
    bool conflicts_by_expiry([[maybe_unused]] Deadline read_until) const {
        if constexpr (Backend::expires) {
            if (read_until > backend_.now()) return false;
            for (std::size_t shard = 0; shard < turns_.size(); ++shard)
                if (!engines_[shard]->state().gate.is_closed_for(turns_[shard])) return true;
            return !held_since_snapshot_;
        } else {
            return false;
        }
    }

    void admit_writers() noexcept {
        if constexpr (has_threads)
            for (; !turns_.empty(); turns_.pop_back()) engines_[turns_.size() - 1]->state().gate.open(turns_.back());
    }

    // Calls look(engine, cursor, at) for the engine, or for each of these shards until one has changes.
    template <class Look>
    Changes look(const std::vector<std::size_t>& shards, Look look_at) {
        if constexpr (!sharded<Backend>) {
            return look_at(backend_, start_->cursor, start_->at);
        } else {
            Changes changes = Changes::none;
            for (const std::size_t shard : shards) {
                changes = look_at(*backend_.shards()[shard], start_->cursor[shard], start_->at[shard]);
                if (changes != Changes::none) break;
            }
            return changes;
        }
    }

    void forget_snapshots() noexcept {
        if constexpr (!sharded<Backend>)
            forget_snapshot(backend_, start_->at);
        else
            for (std::size_t shard = 0; shard < start_->at.size(); ++shard)
                forget_snapshot(*backend_.shards()[shard], start_->at[shard]);
        start_.reset();
    }

    // For a transaction that took so long that the log no longer has all commits since its snapshot. Takes a new
    // snapshot and reads everything again. Returns whether it is the same; then the new snapshot replaces the old one.
    Result<bool> move_snapshot(const engine::ReadSet& reads) {
        OptimisticCommit later(backend_);
        later.snapshot();
        for (const std::string& key : reads.keys()) {
            KVILT_TRY_ASSIGN(same, same_value(key, later.start_->at));
            if (!same) return false;
        }
        if constexpr (ordered_keys<Backend>)
            for (const auto& [place, ranges] : reads.ranges())
                for (const Range& range : ranges) {
                    KVILT_TRY_ASSIGN(same, same_range(place, range, later.start_->at));
                    if (!same) return false;
                }
        std::swap(start_, later.start_);
        return true;
    }

    Result<bool> same_value(Bytes key, const ReadPoint& later) const {
        KVILT_TRY_ASSIGN(before, stored_at(key, start_->at));
        KVILT_TRY_ASSIGN(after, stored_at(key, later));
        return before == after;
    }

    // Returns a value with its deadline, which the transaction keeps if it only changes the value.
    Result<std::optional<std::pair<std::string, Deadline>>> stored_at(Bytes key, const ReadPoint& at) const {
        std::optional<std::pair<std::string, Deadline>> stored;
        if constexpr (Backend::expires)
            KVILT_TRY(backend_.view_record(key, at, [&](const Record& record) {
                stored.emplace(record.cell.value, DeadlineStamp::read(record.cell));
            }));
        else
            KVILT_TRY(backend_.view(key, at, [&](Bytes value) { stored.emplace(value, no_deadline); }));
        return stored;
    }

    Result<bool> same_range(const engine::ReadSet::Place& place, const Range& range, const ReadPoint& later) const {
        if constexpr (sharded<Backend>)
            if (place.shard) {
                const auto& shard = *backend_.shards()[*place.shard];
                return same_pairs(shard.scan(range, start_->at[*place.shard], place.rows),
                                  shard.scan(range, later[*place.shard], place.rows));
            }
        if constexpr (requires { backend_.scan(range, later, place.rows); })
            return same_pairs(backend_.scan(range, start_->at, place.rows), backend_.scan(range, later, place.rows));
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

    Backend& backend_;
    std::optional<Start> start_{};
    Engines engines_{};
    std::vector<std::uint64_t> turns_{}; // at the gates of engines_, while writers are held back
    bool held_since_snapshot_ = false;
    kvilt::detail::CreatorProcess creator_{};
};

} // namespace kvilt::cluster
