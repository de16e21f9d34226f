// Schedules flushes, compactions and log cleaning, and throttles writers when they fall behind.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/compaction/maintainer.hpp>
#include <kvilt/detail/engine/gc/cleaner.hpp>
#include <kvilt/detail/engine/read/scan.hpp>
#include <kvilt/detail/engine/space/resume.hpp>
#include <kvilt/detail/engine/write/writer.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <memory>
#include <mutex>
#include <optional>

namespace kvilt::inline KVILT_ABI::detail::engine {

// An engine without SSTables has nothing to flush or compact.
template <class P>
struct MaintainerOf {
    struct type {
        explicit type(State<P>&) {}
    };
};
template <class P>
    requires P::tables
struct MaintainerOf<P> {
    using type = Maintainer<P>;
};

// All engines share this task type, because std::function is instantiated once for each callable type.
struct BoundTask {
    void operator()() const { run(context); }

    void (*run)(void*);
    void* context;
};

// Maintenance runs in bounded slices, either inline in the writers' calls (threads::One) or on a worker thread
// (threads::Many). A slice advances the flush of the oldest frozen memtable if there is one, and otherwise advances a
// compaction. An idle worker verifies new blocks and starts read-triggered compactions. docs/design/maintenance.md
// lists the reasons for each job.
//
// A small write can make much data obsolete, so an LSM store also looks for garbage once per second. The worker does so
// until the store rests, and the next write wakes it again. Without a worker, writers watch the clock.
//
// Once the space amplification goal is exceeded, merging all runs takes priority over other compactions, and writers
// are throttled. Once writes have paused, the worker applies a tighter goal. The merge also takes priority whenever
// overwritten records take more of the disk than is free.
//
// 1. Every slice holds the maintainer lock, which is taken before the writer lock. At most one flush and one compaction
//    are in progress, and the worker yields the lock to waiting threads between slices.
// 2. Flushes take priority, so a long compaction delays a flush by only one slice. Without a worker, a high compaction
//    debt also forces a compaction slice after a flush, so that compaction cannot starve.
// 3. Backpressure depends only on current sizes. As compaction debt or space amplification grows, writers run larger
//    slices (threads::One) or sleep longer (threads::Many).
// 4. When too many memtables are frozen, writers are paced by the progress of the flush. If they fill the active one
//    anyway, they stall until the oldest is flushed, and work on it themselves only while no worker does.
// 5. A failed slice changes no data. Its error is kept for last_error(), and the next slice retries the work. The
//    worker also retries by itself, at intervals that double.
// 6. Closing the store abandons unfinished jobs instead of waiting for them.
// 7. If the previous process only read the store, the worker starts on the first wake() instead of on open,
//    unless the store is large or has many tombstones.
// 8. While the worker's thread cannot be created, writers run the slices, last_error() reports the reason, and each
//    wake() tries again.
template <class P>
class MaintenanceScheduler {
public:
    static constexpr bool has_worker = P::Threads::many && P::on_disk;

    MaintenanceScheduler(State<P>& state, Writer<P>& writer) : state_(state), writer_(writer), maintainer_(state) {
        if constexpr (counts_reads<P>) reads_between_checks_ = state.tables->merge_after_reads();
    }
    ~MaintenanceScheduler() { stop(); }

    void start() {
        catch_up();
        if constexpr (has_worker) worker_deferred_.store(true);
        if constexpr (P::tables)
            start_ticks();
        else if constexpr (has_worker)
            if (!state_.disk.manifest->kept()) start_deferred_worker();
    }
    Result<void> start_timer() {
        if constexpr (has_worker && P::durable)
            if (state_.options.log.sync == Sync::interval && !state_.options.read_only) {
                KVILT_TRY(start_worker<&MaintenanceScheduler::sync_now>(timer_));
                timer_->tick_every(state_.options.log.sync_interval);
            }
        return {};
    }
    void stop() {
        stopping_.store(true);
        if constexpr (P::tables && has_worker) {
            const detail::MutexLock barrier(state_.maintainer); // from here on, the worker does not use worker_
        }
        timer_.reset();
        worker_deferred_.store(false);
        worker_.reset();
        if constexpr (P::tables) {
            const detail::MutexLock lock(state_.maintainer);
            maintainer_.abandon();
        }
    }

    // Runs the maintenance that earlier processes left undone, while the store is being opened. Normally writes drive
    // this work in slices, but a short-lived process exits before they complete. Errors are reported like those of a
    // slice.
    // docs/decisions/0053-reuse-the-last-wal-segment.md
    [[KVILT_COLD]] void catch_up() {
        if constexpr (P::on_disk) {
            if (!state_.health.healthy()) return;
            const detail::MutexLock lock(state_.maintainer);
            if (auto done = run_overdue_work(); !done) record_result(std::unexpected(std::move(done).error()));
        }
    }

    // Wakes the worker. Also used when work may be due even though nothing was written.
    void wake() const {
        if constexpr (has_worker)
            if (worker_deferred_.load() && !const_cast<MaintenanceScheduler&>(*this).start_deferred_worker()) return;
        if (worker_ == nullptr) return;
        wake_calls_.fetch_add(1);
        worker_->wake();
    }

    // Lets an idle engine without a worker do one slice of its work. Returns whether more is due.
    bool run_slice() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        const Result<bool> more = slice(worker_slice_bytes);
        record_result(more);
        return more.value_or(false);
    }

    auto& maintainer() noexcept { return maintainer_; }

    // Stalls a writer that found the memtables full, until this thread or another one has flushed the oldest of them.
    KVILT_EXCLUDES(maintainer_lock, writer_lock)
    Result<void> wait_for_room()
        requires P::tables
    {
        if (state_.gate.wait_if_turned_away()) return {};
        if (!state_.health.healthy()) return resume_after_full_disk(state_, writer_);
        note_stall();
        if constexpr (P::durable)
            if (state_.space.has_waiting_writes()) return wait_for_space();
        [[maybe_unused]] const Stall<P> stall(state_, StallCause::memtables_full);
        detail::UniqueLock lock(state_.maintainer, std::defer_lock);
        Result<bool> flushed = false;
        while (flushed.ok() && too_many_frozen()) {
            if (is_working_.load() || !lock.try_lock()) {
                state_.disk.environment.clock->sleep_for(100us);
                continue;
            }
            if (too_many_frozen()) flushed = maintainer_.flush_slice(4 * quantum_bytes);
            if (flushed.ok()) lock.unlock();
        }
        if (flushed.ok()) return {};
        if constexpr (P::durable)
            if (flushed.error() == Errc::full && state_.space.keeps_headroom()) {
                const detail::MutexLock writing(state_.writer);
                state_.space.note_flush_failed();
                return {}; // the retry waits for space
            }
        return std::unexpected(std::move(flushed).error());
    }

    // Whether writes are waiting for disk space to be reclaimed. Any thread may call this.
    bool is_reclaiming() const noexcept {
        if constexpr (P::tables && P::durable) return state_.space.has_waiting_writes();
        return is_cleaning_for_room_.load();
    }

    // Reclaims space for a write to another shard. That write reports the lack of space, so errors are ignored.
    void reclaim_for_other_shard(std::size_t wanted_bytes) KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        const detail::MutexLock lock(state_.maintainer);
        if (!maintainer_.has_free(wanted_bytes) && state_.space.keeps_headroom())
            static_cast<void>(maintainer_.reclaim_space(writer_, wanted_bytes));
    }

    // Stalls a writer that found the device full. Frees the segments that are already cleaned, or else cleans every
    // segment.
    [[KVILT_NOINLINE, KVILT_COLD]] Result<void> wait_for_room()
        requires(!P::tables)
    {
        if (state_.gate.wait_if_turned_away()) return {};
        if (!state_.health.healthy()) return resume_after_full_disk(state_, writer_);
        if constexpr (P::durable) {
            note_stall();
            [[maybe_unused]] const Stall<P> stall(state_, StallCause::device_full);
            const detail::MutexLock lock(state_.maintainer);
            const Raised cleaning(is_cleaning_for_room_);
            bool scanned = false;
            {
                const detail::MutexLock writing(state_.writer);
                scanned = writer_.cleaner().has_scanned();
            }
            return scanned ? release_cleaned() : clean_all();
        }
        return {};
    }

    // Cleans every segment. If the device fills up, frees the segments cleaned so far and continues.
    KVILT_REQUIRES(maintainer_lock)
    KVILT_EXCLUDES(writer_lock)
    Result<void> clean_all()
        requires(!P::tables)
    {
        SegmentNumber fresh = 0;
        for (;;) {
            Result<void> cleaned;
            std::size_t retired_bytes = 0;
            {
                const detail::MutexLock lock(state_.writer);
                cleaned = writer_.cleaner().clean_all(fresh);
                retired_bytes = state_.retired_bytes.load();
            }
            if (!cleaned && cleaned.error() != Errc::full) return cleaned;
            if constexpr (P::durable) KVILT_TRY(release_cleaned(cleaned ? fresh : 0));
            const detail::MutexLock lock(state_.writer);
            state_.free_ready();
            if (cleaned || state_.retired_bytes.load() >= retired_bytes) return cleaned; // else space was freed
        }
    }

    // Must be called after each commit.
    [[KVILT_ALWAYS_INLINE]] void after_commit(std::size_t bytes) KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        if constexpr (P::on_disk)
            if (due(bytes)) [[unlikely]]
                start_due_work(bytes);
    }
    [[KVILT_NOINLINE]] void start_due_work([[maybe_unused]] std::size_t bytes)
        KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        if constexpr (P::on_disk) {
            const std::size_t owed = owed_bytes_.load(std::memory_order_relaxed);
            bool is_tick = false;
            if constexpr (watches_clock) {
                is_tick = activity_.is_tick_due(now());
                due_bytes_ = std::min(owed + std::min(owed, clock_bytes), quantum_bytes);
            }
            if (!state_.work_pending.exchange(false) && std::max(owed, bytes) < quantum_bytes && !is_tick) return;
            owed_bytes_.store(0, std::memory_order_relaxed);
            if constexpr (P::tables) written_bytes_.fetch_add(owed, std::memory_order_relaxed);
            if constexpr (has_worker) {
                wake();
                if (worker_deferred_.load()) work_without_worker();
                if (state_.freeing_lags.load(std::memory_order_relaxed) && !State<P>::must_not_wait()) {
                    note_stall();
                    [[maybe_unused]] const Stall<P> stall(state_, StallCause::cleaning_behind);
                    record_result(slice(quantum_bytes));
                }
                throttle(bytes);
            } else {
                [[maybe_unused]] const Stall<P> stall(state_, StallCause::maintenance);
                if constexpr (watches_clock) due_bytes_ = is_tick ? 0 : clock_bytes;
                Result<bool> more = slice(slice_for_debt());
                // A trickle of writes pays for hardly any slices, so one write per tick may take as long as a sleep.
                if (is_tick && activity_.current() != Activity::busy)
                    for (const Duration start = now(); more.value_or(false) && to_us(now() - start) < sleep_us_max;)
                        more = slice(worker_slice_bytes);
                record_result(more);
            }
        }
    }

    // Must be called after each read, while its epoch is still pinned. Wakes the worker every reads_between_checks_
    // reads, so that it can consider a read-triggered compaction.
    [[KVILT_ALWAYS_INLINE]] void after_read(const typename Epochs<typename P::Threads>::Pin& pin) const {
        if constexpr (counts_reads<P>)
            if (reads_between_checks_ != 0 && pin.once_every(reads_between_checks_)) [[unlikely]]
                wake();
    }

    // The error from the last maintenance slice, if it failed. The next slice retries the work.
    std::optional<Error> last_error() const {
        const detail::MutexLock lock(error_mutex_);
        return last_error_;
    }

private:
    static constexpr std::size_t quantum_bytes = 64 << 10;
    static constexpr std::uint64_t sleep_us_max = 20'000;
    static constexpr Duration retry_interval_max = 64s;
    static constexpr bool watches_clock = P::tables && !has_worker;
    static constexpr std::size_t clock_bytes = 4 << 10; // the most that is written between two readings of the clock
    static constexpr std::size_t worker_slice_bytes = 1 << 20;
    static constexpr std::size_t check_slice_bytes = 256 << 10; // takes about 0.1 ms

    using Count = typename P::Threads::template Atomic<std::size_t>;
    using Flag = typename P::Threads::template Atomic<bool>;

    // Sets a flag for as long as it exists.
    struct Raised {
        explicit Raised(Flag& raised) noexcept : flag(raised) { flag.store(true); }
        ~Raised() { flag.store(false); }
        Flag& flag;
    };

    // Maintenance is due once per `quantum_bytes` written, and whenever something is waiting to be flushed or freed.
    // Concurrent updates to the byte count may be lost, which is harmless and cheaper than counting exactly.
    [[KVILT_ALWAYS_INLINE]] bool due(std::size_t bytes) {
        const std::size_t owed = owed_bytes_.load(std::memory_order_relaxed) + bytes;
        owed_bytes_.store(owed, std::memory_order_relaxed);
        return owed >= (watches_clock ? due_bytes_ : quantum_bytes) ||
               state_.work_pending.load(std::memory_order_relaxed);
    }

    Duration now() const { return state_.disk.environment.clock->monotonic_time(); }

    // No other thread can access the engine yet.
    [[KVILT_COLD]] void start_ticks() KVILT_UNCHECKED {
        const detail::MutexLock lock(state_.maintainer);
        activity_.start(now(), state_.published.load());
        if constexpr (has_worker) {
            const TableStats tables = state_.tables->stats(maintainer_.current());
            const bool has_tombstones = tables.tombstones + state_.active->erases > tables.entries / 16 ||
                                        state_.current_view().range_tombstones != nullptr;
            const bool may_waste_space = tables.bytes > (has_tombstones ? 1_MiB : 48_MiB / state_.options.shards);
            if ((!state_.manifest().kept() || may_waste_space) && start_deferred_worker())
                tick_every(WriteActivity::tick_interval);
            else
                state_.work_pending.store(true);
        }
    }

    [[KVILT_NOINLINE, KVILT_COLD]] Result<void> wait_for_space() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        [[maybe_unused]] const Stall<P> stall(state_, StallCause::device_full);
        detail::UniqueLock lock(state_.maintainer);
        detail::UniqueLock writing(state_.writer);
        if (!state_.space.has_waiting_writes()) return {}; // another writer has done the work
        const std::size_t wanted_bytes = state_.space.wanted_bytes();
        writing.unlock();
        if (auto done = maintainer_.reclaim_space(writer_, wanted_bytes); !done && done.error() != Errc::full)
            return state_.resumes_by_itself() ? Result<void>() : done;
        bool has_enough = waiting_writes_fit();
        // The other shards keep running, so a merge in one of them can take the space for a moment.
        for (int round = 0; round < 3 && state_.shard_group != nullptr && !has_enough; ++round) {
            lock.unlock(); // no thread may hold the maintainer locks of two shards here
            state_.shard_group.load()->reclaim_space(wanted_bytes);
            lock.lock();
            has_enough = waiting_writes_fit();
        }
        writing.lock();
        state_.space.release_waiting_writes(has_enough);
        return {};
    }

    bool waiting_writes_fit() KVILT_EXCLUDES(writer_lock) {
        const detail::MutexLock lock(state_.writer);
        return writer_.waiting_writes_fit();
    }

    void note_stall() noexcept { state_.counters.stalls.fetch_add(1, std::memory_order_relaxed); }

    bool too_many_frozen() const {
        const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
        return state_.current_view().frozen >= Writer<P>::frozen_max;
    }

    std::uint64_t debt_bytes() const {
        if constexpr (P::tables) {
            const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
            return maintainer_.debt_bytes(*state_.current_view().tables);
        } else
            return 0;
    }

    // The compaction debt, measured in memtables.
    std::uint64_t debt_in_memtables() const { return debt_bytes() / state_.options.memtable.bytes_max; }

    std::size_t slice_for_debt() const {
        const std::size_t for_space = space_excess_percent_.load(std::memory_order_relaxed) / 4;
        return quantum_bytes * (4 + static_cast<std::size_t>(debt_in_memtables()) + for_space);
    }

    // Delays a writer whose commit of `bytes` has completed a quantum. The delay for space grows quadratically: it is
    // 0.4 ms per quantum at 20 % over the goal, and 2.5 ms at 50 %.
    void throttle(std::size_t bytes) KVILT_EXCLUDES(writer_lock) {
        constexpr std::uint64_t debt_free = 8;
        constexpr std::uint64_t sleep_us_min = 4'000; // batch short delays, since each wakeup is costly and may be late
        const std::uint64_t quanta = std::max<std::size_t>(bytes / quantum_bytes, 1);
        const std::uint64_t excess = space_excess_percent_.load(std::memory_order_relaxed);
        const std::uint64_t for_debt = (std::max(debt_in_memtables(), debt_free) - debt_free) * 100;
        const std::uint64_t for_compaction = std::max(for_debt, quanta * excess * excess);
        if constexpr (P::tables) pace_by_flush(quanta);
        if (for_compaction == 0) return;
        const std::uint64_t us = owed_us_.load(std::memory_order_relaxed) + for_compaction;
        owed_us_.store(us < sleep_us_min ? us : 0, std::memory_order_relaxed);
        if (us < sleep_us_min) return;
        note_stall();
        [[maybe_unused]] const Stall<P> stall(state_, StallCause::compaction_behind);
        state_.disk.environment.clock->sleep_for(from_us(std::min(us, sleep_us_max)));
    }

    // While no further memtable can be frozen, writers get the first half of the active one at once, and three eighths
    // in step with the flush. The last eighth is for the time that its syncs take. This spreads the wait over many
    // writes, whatever the speed of the disk.
    void pace_by_flush(std::uint64_t quanta) KVILT_UNCHECKED {
        if (!is_working_.load() || !too_many_frozen() || !detail::lock_unless_stuck(state_.writer)) return;
        // A memtable is frozen only when its WAL segment ends, so it has at least the rest of that segment.
        const std::size_t used = state_.active->log_bytes + state_.active->index.bytes_used();
        const std::size_t capacity = std::max(writer_.memtable_bytes_max(), used + state_.log->room());
        state_.writer.unlock();
        const auto is_ahead = [&, filled = static_cast<double>(used) / static_cast<double>(capacity)] {
            return filled > 0.5 + 0.375 * maintainer_.flush_progress() && too_many_frozen();
        };
        if (!is_ahead()) return;
        note_stall();
        [[maybe_unused]] const Stall<P> stall(state_, StallCause::memtables_full);
        for (std::uint64_t us = 0; us < quanta * sleep_us_max && is_working_.load() && is_ahead(); us += 1'000)
            state_.disk.environment.clock->sleep_for(1ms);
    }

    // Uses the Writer without its lock, because no other thread can access the engine yet.
    KVILT_REQUIRES(maintainer_lock)
    KVILT_UNCHECKED
    Result<void> run_overdue_work()
        requires P::tables
    {
        if (writer_.device_full()) return {}; // a flush would fail, and waste the rest of the active segment
        const bool is_wasteful = !state_.manifest().kept() && maintainer_.looks_wasteful();
        if (is_wasteful) maintainer_.survey_all(Activity::light);
        if constexpr (P::durable) {
            if (maintainer_.measure_space() < writer_.usage().unflushed_bytes) return {}; // likewise
            // Writes that continue the last segment do not allocate the reserve, which a copied store may lack.
            if (state_.space.keeps_headroom() && state_.log->room() != 0 && !state_.manifest().kept())
                state_.space.refill_reserve(writer_.usage());
            if (writer_.memtable_full() || state_.log->fragmented() || state_.bytes_replayed_again > replay_bytes_max ||
                maintainer_.flush_is_worthwhile()) {
                KVILT_TRY(writer_.freeze());
                KVILT_TRY(maintainer_.flush_all());
                maintainer_.release_spare_segments();
            }
        }
        return maintainer_.compact_overdue(is_wasteful);
    }

    KVILT_REQUIRES(maintainer_lock)
    KVILT_EXCLUDES(writer_lock)
    Result<void> run_overdue_work()
        requires(!P::tables)
    {
        detail::UniqueLock lock(state_.writer);
        Cleaner<P>& cleaner = writer_.cleaner();
        if (!cleaner.overdue()) return {};
        const SegmentNumber fresh = state_.log->next_number();
        for (bool more = true; more;) {
            KVILT_TRY_ASSIGN(unfinished, cleaner.clean_overdue(fresh));
            more = unfinished;
            lock.unlock();
            KVILT_TRY(release_cleaned());
            lock.lock();
            state_.free_ready();
        }
        return {};
    }

    // Runs one bounded slice of maintenance. Returns whether more work remains.
    Result<bool> slice(std::size_t bytes) KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        const detail::MutexLock lock(state_.maintainer);
        state_.work_pending.store(false, std::memory_order_relaxed);
        if (state_.resumes_by_itself()) return false; // leave the free space to resuming
        if constexpr (P::tables) {
            if constexpr (P::ordered) find_empty_ranges();
            if (!stopping_.load()) KVILT_TRY(look_for_garbage());
            if (maintainer_.needs_survey() && !maintainer_.flush_due()) return !stopping_.load();
            const double excess = std::clamp(maintainer_.space_score(false) - 1, 0.0, 2.0);
            space_excess_percent_.store(static_cast<std::size_t>(100 * excess), std::memory_order_relaxed);
            if (maintainer_.flush_due()) {
                KVILT_TRY_ASSIGN(flushed, maintainer_.flush_slice(bytes));
                if (flushed) KVILT_TRY(maintainer_.drop_files_between_flushes());
                // Without a worker, a small memtable may fill up again before every slice, which would starve
                // compaction.
                constexpr std::uint64_t debt_max = 8;
                const bool on_worker = has_worker && !worker_deferred_.load();
                if (on_worker || !flushed || maintainer_.flush_due() || debt_in_memtables() < debt_max) return true;
            }
            if (stopping_.load()) return false; // do not delay closing; the compaction is picked again later
            if constexpr (P::durable) // a compaction must not take the space from a write that is making its last try
                if (state_.space.state() == SpaceState::exhausted) return false;
            KVILT_TRY(maintainer_.compact_for_space(activity_.current() >= Activity::paused));
            KVILT_TRY_ASSIGN(worked, maintainer_.compact_slice(bytes));
            return worked || maintainer_.needs_survey();
        } else if constexpr (P::durable) {
            if (P::erases_ranges && state_.range_tombstones() != nullptr && !stopping_.load()) {
                const detail::MutexLock writing(state_.writer);
                if (writer_.cleaner().sweep_ranges(256)) return true; // blocks writers for about 50 us
            }
            // Avoid taking the writer lock in release() if nothing was cleaned.
            if (state_.retired_bytes.load(std::memory_order_relaxed) != 0) KVILT_TRY(release_cleaned());
        }
        return false;
    }

    Result<void> look_for_garbage() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        const double memtables =
            static_cast<double>(written_bytes_.exchange(0)) / static_cast<double>(writer_.memtable_bytes_max());
        const bool is_tick = activity_.update(now(), state_.published.load(), memtables);
        maintainer_.survey(activity_.current(), is_tick);
        if (!maintainer_.flush_is_worthwhile()) return {};
        const detail::MutexLock writing(state_.writer);
        if (writer_.may_freeze()) KVILT_TRY(writer_.freeze());
        if constexpr (P::durable)
            if (activity_.current() != Activity::busy) { // the next memtable will not need large WAL files either
                state_.log->shrink_segments();
                state_.log->limit_spare_bytes(0);
            }
        return {};
    }

    Result<void> release_cleaned(SegmentNumber copied_to = 0) KVILT_REQUIRES(maintainer_lock)
        KVILT_EXCLUDES(writer_lock) {
        [[maybe_unused]] TaskTimer<P> timer(state_, BackgroundTask::cleaning);
        KVILT_TRY(writer_.cleaner().release(copied_to));
        timer.finish([] { return 0U; });
        return {};
    }

    // After a long series of erases, incrementally finds the extent of the erased key range, so that the first scan to
    // reach it does not have to step over every tombstone.
    void find_empty_ranges() {
        constexpr std::size_t keys_max = 4096; // takes a fraction of a millisecond
        const auto key = state_.empty_ranges.take_erased_key();
        if (!key) return;
        KVILT_TRY_BLOCK {
            Scan<P>::find_empty_range(state_, {*key, std::nullopt}, false, keys_max);
            Scan<P>::find_empty_range(state_, {{}, state_.empty_ranges.after(*key)}, true, keys_max);
        }
        KVILT_CATCH(const std::bad_alloc&) { // harmless: the scan steps over the tombstones instead
        }
    }

    void record_result(const Result<bool>& result) {
        if constexpr (Monitored<P>) state_.monitor.note_background(state_, result.ok() ? nullptr : &result.error());
        const detail::MutexLock lock(error_mutex_);
        if (result.ok())
            last_error_.reset();
        else
            last_error_ = result.error();
    }

    template <auto task>
    Result<void> start_worker(std::unique_ptr<Worker>& worker) {
        const auto run = [](void* context) {
            auto& self = *static_cast<MaintenanceScheduler*>(context);
            (self.*task)();
            self.report_events();
        };
        return detail::start_worker(worker, *state_.disk.environment.executor, BoundTask{run, this});
    }

    // Returns whether the worker has started. Any thread may call this, so worker_ must not be read until
    // worker_deferred_ is false.
    [[KVILT_NOINLINE]] bool start_deferred_worker() noexcept {
        const detail::MutexLock lock(error_mutex_);
        KVILT_TRY_BLOCK {
            if (!worker_deferred_.load()) return true;
            if (auto started = start_worker<&MaintenanceScheduler::work>(worker_))
                worker_deferred_.store(false);
            else
                last_error_ = std::move(started).error();
        }
        KVILT_CATCH(...) { last_error_ = Error{Errc::io, detail::os::no_memory, "start a background thread"}; }
        return !worker_deferred_.load();
    }

    // See invariant 8.
    [[KVILT_COLD, KVILT_NOINLINE]] void work_without_worker() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        if (State<P>::must_not_wait()) return;
        [[maybe_unused]] const Stall<P> stall(state_, StallCause::maintenance);
        if (const auto more = slice(slice_for_debt()); !more.ok()) record_result(more);
        if constexpr (P::durable) state_.log->remove_freed();
    }

    // Called by background threads while they hold no locks.
    void report_events() {
        if constexpr (Monitored<P>) state_.monitor.report_events(state_);
    }

    // The worker's main loop. Between slices, it yields to threads that are waiting for the maintainer lock.
    void work() {
        const std::size_t calls_before = wake_calls_.load();
        for ([[maybe_unused]] bool has_worked = false;; has_worked = true) {
            const auto more = worker_slice();
            record_result(more);
            report_events();
            if constexpr (P::tables)
                if (!more.ok() || !*more) schedule_ticks(!more.ok(), has_worked);
            if (!more.ok() || (!*more && !run_idle_work(calls_before))) return;
        }
    }

    Result<bool> worker_slice() {
        const Raised working(is_working_);
        while (state_.maintainer.has_waiters()) detail::os::yield();
        if constexpr (P::durable) {
            state_.log->remove_freed();
            state_.log->prepare_ahead(may_grow());
        }
        return slice(worker_slice_bytes);
    }

    // Whether the WAL may allocate another file. A store that uses log cleaning must stay within twice the size of its
    // live data, so it does not grow while cleaned segments are waiting to be freed.
    bool may_grow() const {
        if (const auto* const released = state_.released_on_disk(); released && released->load() != 0) return false;
        return P::tables ? !writer_.device_full() : state_.retired_bytes.load(std::memory_order_relaxed) == 0;
    }

    // Uses idle time for work that would otherwise slow down readers. Stops at the next write or wake(), so that it
    // does not compete with writers for the CPU. Returns whether it started a compaction.
    bool run_idle_work(std::size_t calls_before) KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        if constexpr (P::tables) {
            if (state_.resumes_by_itself()) return false;
            const std::size_t owed_before = owed_bytes_.load(std::memory_order_relaxed);
            {
                const detail::MutexLock lock(state_.maintainer);
                maintainer_.try_release_spare_segments();
            }
            for (Result<bool> more = true; more.ok() && *more;) {
                while (state_.maintainer.has_waiters()) detail::os::yield();
                if (stopping_.load() || wake_calls_.load() != calls_before) return false;
                if (owed_bytes_.load(std::memory_order_relaxed) != owed_before) return false;
                const detail::MutexLock lock(state_.maintainer);
                more = maintainer_.check_ahead(check_slice_bytes);
                if (!more.ok()) record_result(more);
            }
            state_.epochs.collect(); // free replaced data that readers were still using when the last jobs finished
            const detail::MutexLock lock(state_.maintainer);
            return reads_between_checks_ != 0 && maintainer_.compact_for_reads();
        }
        return false;
    }

    // Called when the worker runs out of work. It keeps ticking while an open snapshot may be holding garbage.
    void schedule_ticks(bool has_failed, bool has_worked) KVILT_EXCLUDES(maintainer_lock) {
        const detail::MutexLock lock(state_.maintainer);
        if (has_failed) return tick_every(std::clamp<Duration>(2 * interval_, 2s, retry_interval_max));
        if (activity_.current() == Activity::resting) state_.work_pending.store(true); // before the check for writes
        const Sequence published = state_.published.load();
        if (has_worked || !activity_.rests_at(published) || state_.snapshots.oldest() < published) quiet_since_ = now();
        // One more tick must follow the last job, and the release of the last snapshot.
        if (now() - quiet_since_ <= 2 * WriteActivity::tick_interval) return tick_every(WriteActivity::tick_interval);
        tick_every(maintainer_.owes_retry() && state_.health.healthy() ? retry_interval_max : Duration());
    }

    void tick_every(Duration interval) KVILT_REQUIRES(maintainer_lock) {
        if (!stopping_.load() && std::exchange(interval_, interval) != interval) worker_->tick_every(interval);
    }

    // The timer's task. It needs its own thread, because a compaction can keep the worker busy for a long time.
    void sync_now() {
        const std::lock_guard lock(state_.syncer);
        if (!state_.health.check_no_failure()) return;
        if (state_.is_marked(state_.log->end())) return state_.retry_mark();
        (void)state_.sync_log(); // a failure makes the store read-only, and each write reports it
    }

    State<P>& state_;
    Writer<P>& writer_;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename MaintainerOf<P>::type maintainer_;
    std::uint64_t reads_between_checks_ = 0; // 0: reads are not counted
    std::unique_ptr<Worker> worker_{};
    std::unique_ptr<Worker> timer_{}; // with Sync::interval
    Count owed_bytes_{0};
    Count owed_us_{0};
    Count space_excess_percent_{0}; // how far the space goal was exceeded at the last slice
    Count written_bytes_{0};        // since the last slice
    std::size_t due_bytes_ = 0;     // with watches_clock, the value of owed_bytes_ at which it is read next
    WriteActivity activity_{};      // guarded by the maintainer lock, unless there is only one thread
    Duration interval_ KVILT_GUARDED_BY(maintainer_lock){};
    Duration quiet_since_ KVILT_GUARDED_BY(maintainer_lock){};
    Flag is_working_{false};      // the worker is in a slice, and calls no user code
    mutable Count wake_calls_{0}; // the number of wake() calls
    Flag is_cleaning_for_room_{false};
    Flag stopping_{false};
    Flag worker_deferred_{false};
    // Also serializes start_deferred_worker().
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable detail::CheckedMutex<typename P::Threads::Mutex> error_mutex_{};
    std::optional<Error> last_error_ KVILT_GUARDED_BY(error_mutex_){};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
