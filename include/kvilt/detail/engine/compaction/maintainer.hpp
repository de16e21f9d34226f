// Flushes frozen memtables to SSTables, and runs compactions.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/compaction/erased_ranges.hpp>
#include <kvilt/detail/engine/compaction/fill_compaction.hpp>
#include <kvilt/detail/engine/compaction/flush_source.hpp>
#include <kvilt/detail/engine/compaction/unflushed_writes.hpp>
#include <kvilt/detail/engine/compaction/write_activity.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>
#include <kvilt/detail/engine/write/writer.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A failed call leaves the data unchanged and can be retried. The store becomes read-only only if a manifest edit fails
// (see edit_failed()) or an input is corrupt.
template <class P>
    requires P::tables
class Maintainer {
public:
    static constexpr std::size_t slice_bytes = 1 << 20;

    explicit Maintainer(State<P>& state) : state_(state) {}

    bool flush_due() const { return frozen_count() != 0; }

    auto& fill() noexcept { return fill_; }
    // The bytes that are overdue for compaction. Any thread may call this.
    std::uint64_t debt_bytes(const typename TablesOf<P>::type::Version& version) const {
        if constexpr (has_fill_compaction<P>) return fill_.debt_bytes(version);
        return state_.tables->debt_bytes(version);
    }

    // The share of the oldest frozen memtable that has been flushed, from 0 to 1. Any thread may call this.
    double flush_progress() const noexcept { return static_cast<double>(flushed_permille_.load()) / 1000; }

    // Flushes the oldest frozen memtable, if any, to a new sorted run.
    Result<void> flush_oldest() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        bool done = !flush_due();
        while (!done) {
            KVILT_TRY_ASSIGN(whole, flush_slice(slice_bytes));
            done = whole;
        }
        return {};
    }

    // Flushes about `bytes` more of the oldest frozen memtable, which must exist. Returns true once the flush is
    // complete.
    Result<bool> flush_slice(std::size_t bytes) KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        [[maybe_unused]] TaskTimer<P> timer(state_, BackgroundTask::flush);
        if (!flush_) {
            flushing_ = oldest_frozen();
            KVILT_ASSERT(flushing_ != nullptr);
            flushed_bytes_ = 0;
            measure_space();
            // The flush makes this shard's part of a cross-shard batch durable, so the other parts must be durable
            // first.
            if (flushing_->has_parts && state_.shard_group != nullptr)
                KVILT_TRY(state_.shard_group.load()->make_durable());
            flush_ = state_.tables->plan_flush(FlushSource<P>(state_, *flushing_, synced_), state_.snapshots.list(),
                                               erased_ranges_.droppable_until(std::max(flushing_->highest, synced_)));
        }
        auto flush = std::move(flush_); // on an error or exception, the job is destroyed and deletes its files
        auto done = flush->step(bytes);
        if constexpr (P::keeps_history)
            if (!done.ok() && done.error() == Errc::full && state_.log->drop_history())
                return false; // freed some space
        if (!done.ok()) return state_.health.note_if_damage(std::move(done).error());
        if (!*done) {
            flush_ = std::move(flush);
            flushed_bytes_ += bytes;
            flushed_permille_.store(std::min<std::size_t>(flushed_bytes_ / (flushing_->log_bytes / 1000 + 1), 1000));
            return false;
        }
        const std::size_t log_bytes = flushing_->log_bytes;
        KVILT_TRY(commit_edit({.sequence = flushing_->highest,
                               .tables = flush->edit(),
                               .freed = freed_by(*flushing_),
                               .range_tombstones = erased_ranges_.committed_until(flushing_->highest)},
                              flushing_));
        timer.finish([&] { return flush->edit().bytes_written(); });
        flushing_ = nullptr;
        flushed_permille_.store(0);
        wasted_bytes_ = 0;
        if constexpr (P::lsm) state_.tables->reclaimer().note_flush();
        allow_merges_again(log_bytes);
        erased_ranges_.examine_again();
        restart_read_count();
        state_.counters.flushes.fetch_add(1, std::memory_order_relaxed);
        return true;
    }

    // Flushes only the memtables that are frozen at the time of the call, since fast writers could keep adding more.
    Result<void> flush_all() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        for (std::size_t left = frozen_count(); left > 0; --left) KVILT_TRY(flush_oldest());
        return {};
    }

    // Deletes erased SSTables even while flushes leave no time for compact_slice(). They may be the inputs of a running
    // compaction, which then deletes them when it ends.
    Result<void> drop_files_between_flushes() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        return job_ ? Result<void>() : drop_erased_files();
    }

    // Advances the current compaction by about `bytes`, picking a new one if none is running. Returns false if no
    // compaction is needed. Between slices, the caller flushes any newly frozen memtables.
    Result<bool> compact_slice(std::size_t bytes, bool everything = false) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        if (!job_) {
            // Runs of level 0 are ordered by the time at which their job was planned. The output of a merge within that
            // level must therefore not be planned during a flush, whose records are newer.
            if (flush_) KVILT_TRY(flush_oldest());
            KVILT_TRY(drop_erased_files());
            plan_job(everything);
        }
        if (!job_) return false;
        [[maybe_unused]] TaskTimer<P> timer(state_, BackgroundTask::compaction);
        auto job = std::move(job_); // as in flush_slice
        const std::optional<Duration> earlier_retry = retry_at_;
        retry_later(); // taken back if this slice succeeds
        auto done = job->step(bytes);
        if (!done.ok()) return compaction_failed(std::move(done).error());
        if (!*done) {
            auto finished = job->take_finished();
            if (!finished) return compaction_failed(std::move(finished).error());
            if (!finished->empty()) KVILT_TRY(commit_edit({.tables = std::move(*finished)}, nullptr));
            job_ = std::move(job);
            retry_at_ = earlier_retry;
            return true;
        }
        KVILT_TRY(commit_edit({.tables = job->edit()}, nullptr));
        retry_at_ = earlier_retry;
        timer.finish([&] { return job->bytes_written(); });
        restart_read_count();
        pair_started_ = false;
        if (job->proves_room()) {
            space_merge_started_ = false;
            merges_without_room_ = 0;
        }
        state_.counters.compactions.fetch_add(1, std::memory_order_relaxed);
        job.reset(); // it keeps its inputs on disk
        measure_space();
        KVILT_TRY(drop_erased_files());
        return true;
    }

    // Runs a full compaction, which merges all current SSTables into one run and drops obsolete records and tombstones.
    // Memtables that are frozen in the meantime are flushed between slices.
    Result<void> compact_all() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        while (job_) KVILT_TRY(compact_and_flush(false));
        do KVILT_TRY(compact_and_flush(true));
        while (job_);
        return {};
    }

    // Drops the obsolete records in `range` by purging each SSTable that holds one.
    //
    // 1. No record moves to another run. A merge would have to include every file that overlaps its inputs, and so
    //    would spread far beyond the range.
    // 2. A tombstone is dropped only if no older run has its key. The oldest runs are purged first, so that this holds
    //    by the time that the tombstone's turn comes.
    // 3. Each purge is one manifest edit that changes the result of no read, so a crash may happen at any point.
    // 4. A running compaction is finished first, because a purge could remove its inputs. Abandoning it instead would
    //    let frequent calls starve the regular compactions.
    Result<void> compact_range(const Range& range) KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        KVILT_TRY(flush_all());
        while (job_) KVILT_TRY(compact_and_flush(false));
        KVILT_TRY(drop_erased_files());
        const RangeTombstonesPtr erased = erased_ranges_.droppable();
        const std::vector<TableFile> files = state_.tables->files(current());
        for (std::size_t at = files.size(); at-- > 0;) {
            const TableFile& file = files[at];
            if (file.key_last < range.from || !range.before_end(file.key_first)) continue;
            auto needed = state_.tables->has_garbage(file.number, range, state_.snapshots.list(), erased);
            if (!needed.ok()) return compaction_failed(std::move(needed).error());
            if (*needed) KVILT_TRY(purge(file.number, erased));
            KVILT_TRY(flush_all());
        }
        return drop_erased_files();
    }

    // Updates the estimates of garbage at each tick, and in between if flushes may have changed them much.
    [[KVILT_NOINLINE]] void survey(Activity activity, bool is_tick) KVILT_REQUIRES(maintainer_lock) {
        activity_ = activity;
        const bool retries = is_tick && !job_ && retry_at_ && now() >= *retry_at_;
        // A merge without room would fill the disk again, which must not happen under writers.
        if (retries && (merges_without_room_ == 0 || measure_space() > table_bytes())) space_merge_started_ = false;
        if (retries) retry_at_.reset();
        if (retries && merges_without_room_ != 0) retry_later();
        if constexpr (P::lsm) {
            auto& reclaimer = state_.tables->reclaimer();
            if (retries) reclaimer.retry_purges();
            std::uint64_t steps = 0;
            LeanVector<std::string> dead_keys;
            if constexpr (P::ordered) dead_keys = state_.dead_keys.take(steps);
            if (!is_tick && !reclaimer.needs_survey() && dead_keys.empty()) return;
            const auto snapshots = state_.snapshots.list();
            const RangeTombstonesPtr erased = erased_ranges_.droppable();
            const auto tree = state_.tables->sampled(snapshots, erased);
            const UnflushedWrites<P> unflushed(state_, state_.published.load());
            if (is_tick || reclaimer.needs_survey()) reclaimer.survey(tree, unflushed);
            for (const std::string& key : dead_keys) {
                const std::uint64_t bytes = reclaimer.charge(tree, key, steps);
                if (unflushed.hides(key, state_.manifest().state().sequence)) wasted_bytes_ += bytes;
            }
        }
    }
    bool needs_survey() const KVILT_REQUIRES(maintainer_lock) {
        if constexpr (P::lsm) return state_.tables->reclaimer().needs_survey();
        return false;
    }
    // Whether a job has failed or was abandoned. Nothing announces that its cause has passed.
    bool owes_retry() const noexcept KVILT_REQUIRES(maintainer_lock) { return retry_at_.has_value(); }
    void survey_all(Activity activity) KVILT_REQUIRES(maintainer_lock) {
        for (survey(activity, true); needs_survey();) survey(activity, false);
    }

    // Whether open() should pay for a survey, because the previous process seems to have left much garbage.
    [[KVILT_COLD]] bool looks_wasteful() KVILT_REQUIRES(maintainer_lock) {
        if constexpr (P::lsm) {
            const Sequence published = state_.published.load();
            for (const TableFile& file : current().files()) // its last flush was mostly erases
                if (file.sequence_highest + file.entries >= published && file.tombstones > file.entries / 2 &&
                    state_.manifest().state().sequence == published)
                    return true;
            return state_.tables->reclaimer().is_mostly_garbage(
                state_.tables->sampled(state_.snapshots.list(), erased_ranges_.droppable()),
                UnflushedWrites<P>(state_, published), published);
        }
        return false;
    }

    // Whether flushing the active memtable before it is full gains more than it costs.
    [[KVILT_NOINLINE]] bool flush_is_worthwhile() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        if (erased_ranges_.flush_frees_space()) return true;
        if (activity_ == Activity::busy || flush_due() || !state_.health.healthy()) return false;
        const std::uint64_t hidden_bytes = state_.tables->garbage().unflushed_bytes;
        const detail::MutexLock lock(state_.writer);
        const MemTableInstance<P>& active = *state_.active;
        if (active.log_bytes == 0) return false;
        if constexpr (Tables::rewrites_on_flush)
            if (active.log_bytes + wasted_bytes_ < table_bytes() / 4 &&
                active.erases < state_.tables->stats(current()).entries / 5)
                return false;
        if constexpr (P::durable) {
            if (state_.space.is_short() || state_.space.free_share_bytes() / 2 < active.log_bytes) return false;
            const std::size_t file_bytes = state_.log->capacity_bytes(state_.log->active());
            if (activity_ == Activity::resting &&
                (std::max<std::uint64_t>(active.log_bytes, hidden_bytes / 2) > replay_bytes_max ||
                 file_bytes > std::max(spare_bytes_min, 4 * state_.options.log.segment_bytes_min)))
                return true;
        }
        const std::size_t dead_bytes = std::min(active.erased_bytes, active.log_bytes);
        // An overwrite hides about as much as it adds, which must not be enough.
        return hidden_bytes + dead_bytes + wasted_bytes_ > 2 * (active.log_bytes - dead_bytes) + 4 * job_bytes();
    }

    // Measures the free space, which it returns, and adapts the size of new SSTables to it.
    std::size_t measure_space() KVILT_REQUIRES(maintainer_lock) {
        if constexpr (P::durable) {
            state_.fit_history(table_bytes());
            const std::size_t free = state_.space.measure(table_bytes() + state_.log->disk_bytes());
            state_.tables->limit_file_bytes(state_.space.table_bytes_max());
            return free;
        }
        return SpaceManager::unlimited;
    }

    // Whether overwritten records take more of the disk than is free, so that merging them away cannot wait.
    bool garbage_crowds_disk() KVILT_REQUIRES(maintainer_lock) {
        if constexpr (P::durable) return !job_ && !space_merge_started_ && merge_frees(state_.space.free_share_bytes());
        return false;
    }

    // Reclaims space on a disk that may have no room for a merge, while all writes wait. With `wanted_bytes`, it takes
    // the cheapest steps first and stops once that much is free. Otherwise it drops every obsolete record. Returns
    // Errc::full if a memtable or file could not be processed.
    //
    // 1. Without a merge, each step flushes one memtable or purges one SSTable, and frees its input before the next
    //    step starts. The headroom that puts leave (see SpaceManager) is therefore enough for all of them.
    // 2. A step that does not fit is skipped, and retried if other steps have freed space.
    // 3. The WAL is synced first. Its erases and overwrites are then durable and can free space without a flush, which
    //    matters if another program has taken the headroom.
    // 4. Each step is one manifest edit that changes the result of no read, so a crash may happen at any point.
    //
    // docs/decisions/0074-leave-headroom-for-one-sstable.md
    KVILT_REQUIRES(maintainer_lock)
    KVILT_EXCLUDES(writer_lock)
    Result<void> reclaim_space(Writer<P>& writer, std::optional<std::size_t> wanted_bytes = {})
        requires P::durable
    {
        detail::UniqueLock lock(state_.writer);
        state_.space.begin_reclaiming();
        lock.unlock();
        Result<void> done = state_.health.check_writable();
        const bool tries = done && !has_free(wanted_bytes) && !(wanted_bytes && is_futile());
        if (tries) {
            if (wanted_bytes) done = merge_until(*wanted_bytes);
            if (may_continue(done) && !has_free(wanted_bytes)) {
                const bool has_many_runs = wanted_bytes && state_.tables->stats(current()).runs > 12;
                done = flush_and_purge(writer, has_many_runs ? SpaceManager::unlimited : wanted_bytes);
                if (done && has_many_runs) done = merge_in_parts();
                if (done && has_many_runs) done = merge_tiny_runs();
            }
        }
        lock.lock();
        if (tries) {
            shortfall_.commits = CommitCursor::at(state_.log->end());
            shortfall_.commits.seen = state_.published.load();
        }
        state_.space.end_reclaiming(writer.usage());
        // `wanted_bytes` include a margin. If the writes fit without it and then lose the space again, they may retry.
        const bool writes_fit = state_.space.has_waiting_writes() && writer.waiting_writes_fit();
        lock.unlock();
        if (tries) note_attempt(!has_free(wanted_bytes) && !writes_fit);
        return done;
    }

    // Deletes the files that nothing uses any more, and returns whether `bytes` are then known to be free.
    [[KVILT_COLD]] bool has_free(std::optional<std::size_t> bytes) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        state_.epochs.collect();
        {
            const detail::MutexLock lock(state_.writer);
            state_.free_ready();
            ReservedSpace::remove_spares(*state_.log);
        }
        const std::size_t free = measure_space();
        return bytes && *bytes != SpaceManager::unlimited && free >= *bytes;
    }

    // Compacts while the store is being opened, because a short-lived process abandons every compaction that it starts.
    // A small store is compacted until no work remains. A large store is compacted only if a level is far over its
    // limit, it `is_wasteful` or range tombstones cover an eighth of it, so that long-lived processes rarely wait here.
    // An unfinished job continues as regular maintenance.
    Result<void> compact_overdue(bool is_wasteful) KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        constexpr std::size_t small_bytes = 32 << 20;
        if constexpr (has_fill_compaction<P>)
            if (compaction_overdue() && fill_.resume(state_)) return {};
        if (table_bytes() > small_bytes && !is_wasteful && !compaction_overdue() &&
            erased_ranges_.droppable_bytes() < table_bytes() / 8)
            return merge_small_files();
        std::size_t slices = 256; // budget for jobs that only reclaim space; covers a few files
        for (bool more = true; more && slices > 0;) {
            slices = compaction_overdue() ? slices + 2 : slices - 1;
            if (is_wasteful && !job_) survey_all(Activity::light);
            KVILT_TRY_ASSIGN(worked, compact_slice(slice_bytes));
            more = worked;
        }
        return job_ ? Result<void>() : merge_small_files();
    }

    // Returns the overwritten bytes relative to the space amplification goal, which is exceeded above 1. After a merge
    // for space has failed, returns 0 until another compaction succeeds. Otherwise a disk without room for that merge
    // would starve smaller compactions and throttle writers forever.
    double space_score(bool idle) KVILT_REQUIRES(maintainer_lock) {
        return space_merge_started_ && !job_ ? 0 : state_.tables->space_score(idle);
    }

    // Starts merging all runs into the oldest if no compaction is running and the space amplification goal is exceeded,
    // or garbage_crowds_disk(). Returns whether it started a job.
    Result<bool> compact_for_space(bool idle) KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        if (job_ || flush_ || (space_score(idle) <= 1 && !garbage_crowds_disk())) return false;
        KVILT_TRY(drop_erased_files()); // much cheaper, and may be enough
        if (space_score(idle) <= 1 && !garbage_crowds_disk()) return false;
        job_ = state_.tables->plan_for_space(current(), state_.snapshots.list(), erased_ranges_.droppable());
        space_merge_started_ = job_ != nullptr;
        return space_merge_started_;
    }

    // Read-triggered compaction, for when no other work is due. Starts merging runs if enough reads have had to search
    // more than one run, and returns whether it started a job. Does nothing while there is more than one write per
    // eight reads, because the writers need the CPU and will change the runs anyway.
    KVILT_REQUIRES(maintainer_lock)
    bool compact_for_reads()
        requires counts_reads<P>
    {
        const std::uint64_t reads = state_.epochs.reads();
        const Sequence written = state_.published.load(std::memory_order_relaxed);
        const bool read_mostly = (written - written_before_) * 8 <= reads - reads_before_;
        reads_before_ = reads;
        written_before_ = written;
        if (job_ || flush_ || !read_mostly) return false; // see compact_slice()
        job_ = state_.tables->plan_for_reads(current(), state_.snapshots.list(), reads - reads_at_last_change_,
                                             erased_ranges_.droppable());
        if (!job_) return false;
        restart_read_count(); // even if the job fails, so that a retry needs as many reads again
        return true;
    }

    // Verifies about `bytes` of newly written blocks, so that their first read can skip that work. Returns whether more
    // remain.
    Result<bool> check_ahead(std::size_t bytes) KVILT_REQUIRES(maintainer_lock) {
        return state_.tables->check_ahead(bytes);
    }

    // If nothing has been written since the last flush, trims the spare WAL segments to a sixteenth of the total
    // SSTable size.
    void release_spare_segments() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        state_.epochs.collect();
        release_spare_segments(std::unique_lock(state_.writer));
    }

    // A non-blocking variant for the worker, which calls it often. Does nothing if a writer holds the lock, since a
    // store that is taking writes should keep its spare segments.
    void try_release_spare_segments() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        state_.epochs.collect();
        if (std::unique_lock lock(state_.writer, std::try_to_lock); lock) release_spare_segments(std::move(lock));
    }

    // Abandons unfinished jobs and deletes their uninstalled outputs.
    void abandon() noexcept KVILT_REQUIRES(maintainer_lock) {
        flush_.reset();
        job_.reset();
    }

    const auto& current() const KVILT_REQUIRES(maintainer_lock) { return *state_.tables->current(); }

private:
    static constexpr std::size_t spare_bytes_min = 1 << 20;

    using Tables = typename TablesOf<P>::type;

    Duration now() const { return state_.disk.environment.clock->monotonic_time(); }
    void retry_later() KVILT_REQUIRES(maintainer_lock) { retry_at_ = retry_at_.value_or(now() + 30s); }

    // The last time that reclaim_space() fell short.
    struct Shortfall {
        CommitCursor commits{};
        std::uint64_t erased_bytes = 0; // by the commits since then
        Sequence oldest_snapshot = 0;
        std::size_t free_bytes = 0;
        Duration until{}; // records expire, and other snapshots end
    };

    [[KVILT_COLD]] void note_attempt(bool fell_short) KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        bool changes_by_itself = state_.snapshots.any();
        for (const TableFile& file : current().files()) changes_by_itself |= file.deadlines.first != 0;
        const Duration lasts = !fell_short ? 0s : changes_by_itself ? 1s : WriteActivity::rest_after;
        shortfall_.erased_bytes = 0;
        shortfall_.oldest_snapshot = state_.snapshots.oldest();
        shortfall_.free_bytes = state_.space.free_share_bytes();
        shortfall_.until = now() + lasts;
    }

    // Whether too little has changed since the last shortfall. Otherwise a program that alternates between erases and
    // rejected puts would have a file rewritten for each erased key. A compaction that has started since may hold the
    // very space that a write needs.
    [[KVILT_COLD]] bool is_futile() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        if (job_ || now() >= shortfall_.until || state_.snapshots.oldest() != shortfall_.oldest_snapshot ||
            state_.space.free_share_bytes() > shortfall_.free_bytes)
            return false;
        const detail::MutexLock lock(state_.writer);
        const std::uint64_t enough =
            state_.space.has_waiting_erase() ? 1 : table_bytes() / (current().files().size() + 1) / 16 + 1;
        std::uint64_t bytes = shortfall_.erased_bytes;
        const auto matters = [&, &tables = current()](const LogRecord& record) {
            typename Tables::Found old;
            bytes += record.bytes();
            if (state_.tables->find(tables, record.key(), sequence_max, old).value_or(false))
                bytes += LogRecord::bytes_for(old.record);
            // On a ring node, each erase comes with small puts, or is one.
            const bool is_put = record.kind() == RecordKind::put && state_.options.node_device == nullptr;
            return is_put || record.kind() == RecordKind::range_tombstone || bytes >= enough;
        };
        if (bytes >= enough || commits_since(state_, shortfall_.commits, ~std::size_t{0}, matters) != Changes::none)
            return false;
        shortfall_.erased_bytes = bytes;
        return true;
    }

    // The fixed cost of a job, which keeps a store from syncing files for every few erases.
    std::uint64_t job_bytes() const noexcept { return state_.options.memtable.bytes_max / 64; }

    // Reclamation and the other compactions take turns, so that neither can starve.
    [[KVILT_NOINLINE]] void plan_job(bool everything) KVILT_REQUIRES(maintainer_lock) {
        const auto snapshots = state_.snapshots.list();
        const RangeTombstonesPtr erased = erased_ranges_.droppable();
        for (int turn = 0; turn < 2 && !job_; ++turn) {
            if (std::exchange(reclaims_next_, !reclaims_next_) && !everything) {
                table::detail::ReclaimTerms terms{activity_ != Activity::busy, job_bytes()};
                if (activity_ == Activity::resting) terms.job_bytes = 0; // no more erases are coming
                if constexpr (P::durable) terms.merge_bytes_max = state_.space.free_share_bytes() / 2;
                if (space_merge_started_) terms.merge_bytes_max = 0; // it has failed
                job_ = state_.tables->plan_reclamation(snapshots, terms, erased);
                if (job_ && job_->proves_room()) space_merge_started_ = true;
            } else {
                if constexpr (has_fill_compaction<P>)
                    if (!everything && fill_.plan(state_, job_, snapshots, erased)) continue;
                job_ = state_.tables->plan(current(), snapshots, everything, erased);
                if (job_ && merges_without_room_ != 0 && !everything) fit_job_to_disk();
            }
        }
    }

    // The part of compact_overdue() that even a large store needs, if all of its processes are short-lived.
    Result<void> merge_small_files() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        constexpr std::size_t slices_max = 32; // then finish the current job and leave the rest to later
        for (std::size_t slice = 0; job_ || slice < slices_max; ++slice) {
            if constexpr (P::lsm)
                if (!job_) job_ = state_.tables->plan_small_files(state_.snapshots.list(), erased_ranges_.droppable());
            if (!job_) break;
            KVILT_TRY(compact_slice(slice_bytes));
        }
        return {};
    }

    // Whether merging all runs would free more than `bytes` of overwritten records, and enough to be worth rewriting
    // the store.
    bool merge_frees(std::size_t bytes) KVILT_REQUIRES(maintainer_lock) {
        const std::uint64_t garbage = state_.tables->garbage().overwritten_bytes;
        return garbage > bytes && garbage > table_bytes() / 8;
    }

    // Called for a new job after a compaction had no room. Merging the runs a part at a time still keeps their number
    // down, and needs room for only twice that part. If it fails too, nothing is tried until the disk has more room or
    // a few more memtables have been flushed. Once reads suffer, the runs are merged in pairs, within the headroom.
    [[KVILT_COLD]] void fit_job_to_disk() KVILT_REQUIRES(maintainer_lock) {
        const std::size_t free = measure_space();
        if (free / 2 > table_bytes()) return;
        const auto snapshots = state_.snapshots.list();
        if (merges_without_room_ > 1 && free <= free_at_last_merge_ + free_at_last_merge_ / 4) {
            job_.reset();
            if constexpr (P::lsm)
                if (current().runs() > 32 && !std::exchange(pair_started_, true))
                    job_ = state_.tables->plan_pair(snapshots, free / 8 * 7, erased_ranges_.droppable());
            return;
        }
        free_at_last_merge_ = free;
        if (free < table_bytes() / 3) return; // each part rewrites the oldest run
        auto part = state_.tables->plan_partial_merge(current(), snapshots, free / 3, erased_ranges_.droppable());
        if (part) job_ = std::move(part);
    }

    // Counts bytes rather than flushes, because a full disk causes many small ones.
    void allow_merges_again([[maybe_unused]] std::size_t flushed_bytes) noexcept KVILT_REQUIRES(maintainer_lock) {
        pair_started_ = false;
        if constexpr (P::durable) {
            flushed_since_retry_bytes_ += flushed_bytes;
            if (flushed_since_retry_bytes_ / 4 < state_.space.memtable_bytes_max()) return;
            flushed_since_retry_bytes_ = 0;
            merges_without_room_ = std::min(merges_without_room_, 1U);
        }
    }

    bool compaction_overdue() const KVILT_REQUIRES(maintainer_lock) {
        return state_.manifest().state().most_runs_in_a_level() > 12; // LevelDB's level-0 stop-writes trigger
    }

    // An unreadable sector blocks compaction just like a bad checksum, but an I/O error may be transient. It therefore
    // counts as corruption only once compaction debt has built up. A full device is exempt, because it already stops
    // writes.
    [[KVILT_COLD]] std::unexpected<Error> compaction_failed(Error error) KVILT_REQUIRES(maintainer_lock) {
        constexpr std::uint64_t debt_memtables_max = 16;
        const std::uint64_t debt = debt_bytes(current()) / state_.options.memtable.bytes_max;
        if (error == Errc::full) ++merges_without_room_;
        const bool passes = error == Errc::full || os::is_transient(error.os_code);
        if (!passes && debt >= debt_memtables_max) state_.health.note_damage(error);
        return state_.health.note_if_damage(std::move(error));
    }

    // Called when the runs change, since reads of the previous runs no longer justify a compaction.
    void restart_read_count() noexcept KVILT_REQUIRES(maintainer_lock) {
        if constexpr (counts_reads<P>) reads_at_last_change_ = state_.epochs.reads();
    }

    // `lock` holds the writer lock. Thread-safety analysis cannot track a lock that is passed as an argument.
    void release_spare_segments(std::unique_lock<typename State<P>::WriterMutex> lock) KVILT_UNCHECKED {
        if (state_.log->active() != 0 && activity_ != Activity::resting) return;
        state_.free_ready();
        state_.log->limit_spare_bytes(std::max<std::size_t>(spare_bytes_min, table_bytes() / 16));
        if constexpr (P::durable) { // otherwise only the next WAL segment would resize the reserve
            const std::size_t needed = ReservedSpace::bytes_for_erases(table_bytes() + state_.log->disk_bytes()) +
                                       state_.manifest_reserve_bytes();
            if (state_.space.keeps_headroom() && state_.reserved_space.bytes() / 2 > needed)
                state_.reserved_space.shrink(needed, state_.disk);
        }
        lock.unlock();
        if constexpr (P::durable) state_.log->remove_freed();
    }

    // Drops the files that range tombstones cover entirely, and the tombstones that no longer cover anything.
    Result<void> drop_erased_files() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        const RangeTombstonesPtr droppable = erased_ranges_.droppable();
        if (droppable == nullptr || droppable == without_effect_) return {};
        auto found = state_.tables->find_erased(current(), *droppable);
        if (found.files.empty() && found.obsolete_tombstones.empty()) {
            without_effect_ = droppable;
            return {};
        }
        return commit_edit({.tables = {.added = {}, .removed = std::move(found.files)},
                            .obsolete_tombstones = std::move(found.obsolete_tombstones)},
                           nullptr);
    }

    // Whether a step of reclaim_space() succeeded, or failed only for lack of space and left the store writable.
    bool may_continue(const Result<void>& done) const noexcept {
        return state_.health.healthy() && (done || done.error() == Errc::full);
    }

    // Deletes the reserve and every unused file.
    void release_space() KVILT_EXCLUDES(writer_lock) {
        KVILT_ASSERT(state_.space.state() == SpaceState::reclaiming); // otherwise writes would take the space
        state_.epochs.collect();
        const detail::MutexLock lock(state_.writer);
        state_.free_ready();
        state_.reserved_space.shrink(0, state_.disk, *state_.log);
    }

    // Runs the pending flushes, the running compaction and a merge of all runs, until `wanted_bytes` are free.
    [[KVILT_COLD]] Result<void> merge_until(std::size_t wanted_bytes) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        for (bool has_planned = false;; has_planned = true) {
            if (auto flushed = flush_all(); !may_continue(flushed)) return flushed;
            while (!has_free(wanted_bytes) && job_) KVILT_TRY(compact_slice(slice_bytes));
            survey_all(activity_);
            if (has_planned || job_ || has_free(wanted_bytes) || !merge_frees(0)) return {};
            job_ = state_.tables->plan_for_space(current(), state_.snapshots.list(), erased_ranges_.droppable());
        }
    }

    // Refills the oldest run after purges have thinned it out, if that takes only a few passes. Later merges then
    // replace its records instead of adding to them, and so fit in the headroom.
    [[KVILT_COLD]] Result<void> merge_in_parts() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        for (std::size_t free = measure_space(); free >= table_bytes() / 3; free = measure_space()) {
            const std::size_t part_bytes = free / 9 * 8 > table_bytes() ? free : free / 3;
            job_ = state_.tables->plan_partial_merge(current(), state_.snapshots.list(), part_bytes,
                                                     erased_ranges_.droppable());
            if (!job_) break;
            while (job_) KVILT_TRY(compact_slice(slice_bytes));
        }
        return {};
    }

    // Each attempt to reclaim space flushes the few records since the last one. Their files and manifest entries would
    // use up the headroom, and no purge removes them.
    [[KVILT_COLD]] Result<void> merge_tiny_runs() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        if constexpr (P::lsm)
            while ((job_ = state_.tables->plan_pair(state_.snapshots.list(),
                                                    std::min<std::size_t>(measure_space() / 4, 32_KiB),
                                                    erased_ranges_.droppable())))
                while (job_) KVILT_TRY(compact_slice(slice_bytes));
        return {};
    }

    [[KVILT_COLD]] Result<void> flush_and_purge(Writer<P>& writer, std::optional<std::size_t> wanted_bytes)
        KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        if (job_) retry_later();
        abandon();
        Result<void> done = sync_memtables();
        for (bool again = done.has_value(); again;) {
            release_space();
            done = flush_memtables(writer);
            if (!may_continue(done)) break;
            const std::size_t bytes_before = table_bytes();
            if (auto purged = purge_files(wanted_bytes); !purged) done = std::move(purged);
            if (done || !may_continue(done)) break;
            again = table_bytes() < bytes_before;
            if constexpr (P::keeps_history) again = again || state_.log->drop_history();
        }
        return done;
    }

    [[KVILT_COLD]] Result<void> sync_memtables() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        KVILT_TRY(state_.health.check_writable());
        const Sequence published = state_.published.load();
        if (state_.shard_group != nullptr) {
            KVILT_TRY(state_.shard_group.load()->make_durable());
        } else {
            const std::lock_guard lock(state_.syncer);
            KVILT_TRY(state_.sync_log());
        }
        // Jobs may now apply the tombstones up to here, so a later one that is not durable must not replace them.
        const detail::MutexLock lock(state_.writer);
        KVILT_ASSERT(state_.published.load() == published);
        state_.active->first_range_tombstone = sequence_max;
        synced_ = published;
        return {};
    }

    [[KVILT_COLD]] Result<void> flush_memtables(Writer<P>& writer) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        for (bool froze = false;; froze = true) {
            for (std::size_t left = frozen_count(); left > 0; --left) {
                KVILT_TRY(flush_oldest());
                release_space();
            }
            if (froze) return {};
            const detail::MutexLock lock(state_.writer);
            if (writer.may_freeze()) KVILT_TRY(writer.freeze());
        }
    }

    // Purges the oldest runs first, so that the tombstones in newer runs have nothing left to hide when their turn
    // comes. With `wanted_bytes`, it starts with the files that are mostly garbage, and skips those with hardly any.
    [[KVILT_COLD]] Result<void> purge_files(std::optional<std::size_t> wanted_bytes) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        const auto& in_manifest = state_.manifest().state().range_tombstones;
        const RangeTombstonesPtr erased =
            erased_ranges_.droppable_until(std::max(synced_, in_manifest.empty() ? 0 : in_manifest.back().sequence));
        if (erased != nullptr) // no tombstone is removed here, because some may still cover records in a memtable
            if (auto found = state_.tables->find_erased(current(), *erased); !found.files.empty())
                KVILT_TRY(commit_edit({.tables = {.added = {}, .removed = std::move(found.files)}}, nullptr));
        const UnflushedWrites<P> durable(state_, synced_);
        Result<void> done;
        const std::vector<TableFile> files = state_.tables->files(current());
        LeanVector<double> shares(files.size());
        for (const double share_min : {0.5, 0.125, 0.0}) {
            for (std::size_t at = files.size(); at-- > 0;) {
                const std::uint64_t number = files[at].number;
                if (wanted_bytes && (share_min == 0.5 || files[at].tombstones != 0)) // they may have become garbage
                    shares[at] = state_.tables->garbage_share(number, state_.snapshots.list(), erased, &durable);
                if (wanted_bytes && shares[at] <= share_min) continue;
                if (has_free(wanted_bytes)) break;
                auto step = purge(number, erased, &durable);
                if (!may_continue(step)) return step;
                if (!step) done = std::move(step);
            }
            if (!wanted_bytes || has_free(wanted_bytes)) break;
        }
        KVILT_TRY(drop_erased_files());
        release_space();
        return done;
    }

    Result<void> purge(std::uint64_t number, const RangeTombstonesPtr& erased,
                       const table::detail::Unflushed* durable = nullptr) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        KVILT_ASSERT(!job_); // a purge could remove its inputs
        auto edit = state_.tables->purge(number, state_.snapshots.list(), erased, durable);
        if (!edit) return compaction_failed(std::move(edit).error());
        return edit->empty() ? Result<void>() : commit_edit({.tables = std::move(*edit)}, nullptr);
    }

    Result<void> compact_and_flush(bool everything) KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        KVILT_TRY(compact_slice(slice_bytes, everything));
        return flush_all();
    }

    std::size_t table_bytes() const {
        const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
        return static_cast<std::size_t>(state_.tables->stats(*state_.current_view().tables).bytes);
    }

    std::size_t frozen_count() const {
        const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
        return state_.current_view().frozen;
    }

    MemTableInstance<P>* oldest_frozen() const {
        const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
        const SuperVersion<P>& view = state_.current_view();
        return view.frozen == 0 ? nullptr : view.oldest;
    }

    static std::vector<SegmentNumber> freed_by(const MemTableInstance<P>& memtable) {
        if constexpr (P::durable)
            return memtable.segments;
        else
            return {};
    }

    // Appends the edit to the manifest and then applies it in memory. Memory is allocated up front, so that the second
    // step cannot fail. `flushed` is the memtable that the edit flushes, or null.
    Result<void> commit_edit(ManifestEdit edit, MemTableInstance<P>* flushed) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        KVILT_ASSERT(!state_.options.read_only);
        KVILT_ASSERT(!edit.sequence || *edit.sequence <= state_.published.load());
        auto prepared = state_.tables->prepare(edit.tables);
        auto next = std::make_unique<SuperVersion<P>>();
        state_.prepare_to_free(flushed == nullptr ? std::vector<SegmentNumber>() : flushed->segments, 3);
        const std::vector<Sequence> obsolete_tombstones = edit.obsolete_tombstones;
        auto recorded = state_.manifest().append(std::move(edit));
        if (!recorded) return edit_failed(std::move(recorded).error(), prepared);
        install(std::move(prepared), std::move(next), flushed, obsolete_tombstones);
        state_.epochs.collect();
        return {};
    }

    // A store that keeps headroom has to accept erases on a full disk. It therefore stays writable if the manifest
    // merely had no room for the edit, for example because a cursor keeps the replaced files on disk.
    [[KVILT_COLD]] Result<void> edit_failed(Error error, const typename Tables::Prepared& prepared)
        KVILT_REQUIRES(maintainer_lock) {
        bool stays_writable = error == Errc::full && !state_.manifest().broken();
        if constexpr (P::durable) stays_writable = stays_writable && state_.space.keeps_headroom();
        if (os::is_transient(error.os_code)) stays_writable = !state_.manifest().broken();
        if (!stays_writable) return state_.health.enter_read_only(std::move(error));
        state_.tables->discard(prepared);
        return std::unexpected(std::move(error));
    }

    // Publishes a SuperVersion with the new SSTables and without the flushed memtable.
    void install(typename Tables::Prepared prepared, std::unique_ptr<SuperVersion<P>> next,
                 MemTableInstance<P>* flushed, const std::vector<Sequence>& obsolete_tombstones)
        KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        const auto* previous = state_.tables->current();
        without_effect_ = nullptr;
        ReclaimEpoch previous_birth_epoch = 0;
        {
            const detail::MutexLock lock(state_.writer);
            *next = state_.current_view();
            KVILT_ASSERT(next->tables == previous);
            KVILT_ASSERT(flushed == nullptr || (flushed == next->oldest && next->frozen != 0)); // oldest first
            previous_birth_epoch = next->tables_birth_epoch;
            next->tables = state_.tables->install(std::move(prepared));
            next->tables_birth_epoch = state_.epochs.now();
            if (!obsolete_tombstones.empty()) ErasedRanges<P>::remove(next->range_tombstones, obsolete_tombstones);
            if (flushed != nullptr) {
                for (next->oldest = next->active; next->oldest->older != flushed;) next->oldest = next->oldest->older;
                --next->frozen;
            }
            state_.publish_view(std::move(next));
        }
        state_.epochs.retire_delete(previous_birth_epoch, const_cast<typename Tables::Version*>(previous));
        if (flushed == nullptr) return;
        for (const SegmentNumber number : flushed->segments) state_.retire_segment(number, flushed->birth_epoch);
        state_.epochs.retire_delete(flushed->birth_epoch, flushed);
    }

    State<P>& state_;
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<has_fill_compaction<P>, FillCompaction<P>, NoFillCompaction> fill_{};
    ErasedRanges<P> erased_ranges_{state_};
    std::unique_ptr<typename Tables::template Flush<FlushSource<P>>> flush_ KVILT_GUARDED_BY(maintainer_lock){};
    MemTableInstance<P>* flushing_ KVILT_GUARDED_BY(maintainer_lock) = nullptr; // the memtable that flush_ writes
    std::unique_ptr<typename Tables::Job> job_ KVILT_GUARDED_BY(maintainer_lock){};
    Sequence synced_ KVILT_GUARDED_BY(maintainer_lock) = 0;              // records up to here are known to be durable
    bool space_merge_started_ KVILT_GUARDED_BY(maintainer_lock) = false; // and no compaction has finished since
    unsigned merges_without_room_ KVILT_GUARDED_BY(maintainer_lock) = 0; // in a row; see fit_job_to_disk()
    std::size_t free_at_last_merge_ KVILT_GUARDED_BY(maintainer_lock) = 0;
    std::size_t flushed_since_retry_bytes_ KVILT_GUARDED_BY(maintainer_lock) = 0;
    bool pair_started_ KVILT_GUARDED_BY(maintainer_lock) = false; // and no job has finished since
    Shortfall shortfall_ KVILT_GUARDED_BY(maintainer_lock){};
    Activity activity_ KVILT_GUARDED_BY(maintainer_lock) = Activity::busy;
    std::optional<Duration> retry_at_ KVILT_GUARDED_BY(maintainer_lock){};
    bool reclaims_next_ KVILT_GUARDED_BY(maintainer_lock) = false;
    std::uint64_t wasted_bytes_ KVILT_GUARDED_BY(maintainer_lock) = 0;      // by scans, on dead keys in the memtables
    RangeTombstonesPtr without_effect_ KVILT_GUARDED_BY(maintainer_lock){}; // on the current files
    std::size_t flushed_bytes_ KVILT_GUARDED_BY(maintainer_lock) = 0;
    typename P::Threads::template Atomic<std::size_t> flushed_permille_{0};
    std::uint64_t reads_at_last_change_ KVILT_GUARDED_BY(maintainer_lock) = 0;
    std::uint64_t reads_before_ KVILT_GUARDED_BY(maintainer_lock) = 0; // as of the last compact_for_reads()
    Sequence written_before_ KVILT_GUARDED_BY(maintainer_lock) = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
