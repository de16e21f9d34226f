// The last step of a bulk load: ingests a separately written sorted run into the store.
// docs/decisions/0035-bulk-load-by-writing-sstables-with-reserved-sequence-numbers.md
#pragma once

#include <kvilt/detail/core/call_policy.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Returns Errc::exists if any key starts with one of `prefixes`, which identify the tables that have indexes.
template <class P>
Result<void> check_absent(const Engine<P>& engine, std::span<const std::string> prefixes) {
    if constexpr (P::ordered)
        for (const std::string& one : prefixes) {
            auto rows = engine.cursor(prefix(one), {}, KeySpace::all);
            if (rows.next())
                return failure(
                    Errc::exists, "bulk load",
                    "a table with indexes must be empty before a bulk load: use put(), or load into a new table");
            KVILT_TRY(rows.status());
        }
    return {};
}

// For steps that leave something to clean up if they run out of memory, or if a user's FileSystem throws.
template <class Step>
Result<void> without_exceptions(Step step) {
    KVILT_TRY_BLOCK { return step(); }
    KVILT_CATCH(...) { return detail::caught_error("bulk load", Errc::full); }
}

// Installs one run (see detail/table/bulk_run.hpp). Its records become visible atomically and are newer than all
// earlier writes. Reads check memtables before SSTables, so the memtables must be flushed first. Most of their data is
// flushed while writes continue; writers stall only for the small remainder and for the manifest edit.
template <class P, class Run>
    requires P::tables
class RunInstaller {
public:
    // The run is installed only if no key in the store starts with one of the `absent` prefixes.
    RunInstaller(Engine<P>& engine, Run& run, std::span<const std::string> absent)
        : state_(engine.state()), engine_(engine), run_(run), absent_(absent) {}

    using Group = std::vector<std::unique_ptr<RunInstaller>>; // in shard order

    // Installs the runs of several engines at one point in time. `record_all` runs with the locks of all of them, and
    // must call record() for each. If it fails, it must undo() those that have succeeded.
    //
    // Returns false if the caller must retry, because concurrent writers have reached a run's sequence numbers or
    // written a key that must be absent. Returns Errc::exists if such a key already exists. An error leaves the store
    // unchanged. The analysis cannot follow the containers of locks.
    template <class RecordAll>
    static Result<bool> install(const Group& all, RecordAll record_all) KVILT_UNCHECKED {
        std::vector<std::unique_lock<decltype(State<P>::maintainer)>> maintaining;
        for (const auto& one : all) {
            KVILT_TRY(one->state_.health.check_writable());
            maintaining.emplace_back(one->state_.maintainer);
            KVILT_TRY(one->flush_most());
            one->seen_ = CommitCursor::at(one->state_.log->end());
            one->seen_.seen = one->state_.published.load();
            KVILT_TRY(check_absent(one->engine_, one->absent_));
        }
        KVILT_TRY_ASSIGN(writing, stop_writers(all));
        for (const auto& one : all) {
            KVILT_TRY(one->state_.health.check_writable());
            if (one->state_.published.load() >= one->run_.sequence_lowest()) return false;
            if (!one->absent_.empty() && !one->still_absent(one->seen_)) return false;
        }
        KVILT_TRY(commit(all, record_all));
        writing.clear();
        for (const auto& one : all) one->retire();
        maintaining.clear();
        for (const auto& one : all) one->compact();
        return true;
    }

    Result<void> record() KVILT_REQUIRES(maintainer_lock, writer_lock) {
        auto recorded = engine::without_exceptions(
            [&manifest = state_.manifest(), this] { return manifest.append(std::move(change_)); });
        may_be_listed_ = recorded || state_.manifest().broken();
        // If the edit may be on disk, later writes would get lower sequences.
        if (!recorded && may_be_listed_) state_.health.reject_writes_after(recorded.error());
        return recorded;
    }

    // Restores the manifest and deletes the new files. After an error, the caller must make the engine read-only, and
    // resume() restores the manifest.
    Result<void> undo() KVILT_REQUIRES(maintainer_lock, writer_lock) {
        if (may_be_listed_) {
            Manifest& manifest = state_.manifest();
            manifest.defer(std::move(before_));
            KVILT_TRY(engine::without_exceptions([&] { return manifest.rewrite(manifest.state()); }));
            may_be_listed_ = false;
        }
        discard();
        return {};
    }

private:
    using Tables = typename TablesOf<P>::type;
    using WriterLocks = std::vector<std::unique_lock<typename State<P>::WriterMutex>>;

    // Returns all writer locks at a time when no memtable is frozen. Unchecked for the same reason as install().
    static Result<WriterLocks> stop_writers(const Group& all) KVILT_UNCHECKED {
        WriterLocks writing;
        for (const auto& one : all) writing.emplace_back(one->state_.writer);
        for (;;) {
            std::size_t frozen = 0;
            for (const auto& one : all) frozen += one->state_.current_view().frozen;
            if (frozen == 0) return writing;
            writing.clear();
            // Without the gates, writers that outpace the flushes would keep this loop running forever.
            if constexpr (P::Threads::many)
                for (const auto& one : all) one->turn_ = one->state_.gate.close(std::chrono::seconds(5 * all.size()));
            Result<void> flushed = engine::without_exceptions([&]() KVILT_UNCHECKED -> Result<void> {
                for (const auto& one : all) KVILT_TRY(one->engine_.maintenance().maintainer().flush_all());
                return {};
            });
            for (const auto& one : all) {
                writing.emplace_back(one->state_.writer);
                if constexpr (P::Threads::many) one->state_.gate.open(one->turn_);
            }
            KVILT_TRY(std::move(flushed));
        }
    }

    template <class RecordAll>
    static Result<void> commit(const Group& all, RecordAll record_all) KVILT_REQUIRES(maintainer_lock, writer_lock) {
        [[maybe_unused]] TaskTimer<P> timer(all.front()->state_, BackgroundTask::load); // measures the write stall
        std::uint64_t bytes = 0;
        Result<void> done;
        for (const auto& one : all) {
            if (done) done = engine::without_exceptions([&]() KVILT_UNCHECKED { return one->prepare(); });
            bytes += one->change_.tables.bytes_written();
        }
        if (done) done = record_all();
        for (const auto& one : all) done ? one->publish() : one->discard();
        if (done) timer.finish([&] { return bytes; });
        return done;
    }

    // Whether no commit after `seen` has written a key with one of the `absent` prefixes.
    bool still_absent(CommitCursor& seen) const KVILT_REQUIRES(writer_lock) {
        const auto affects = [this](const LogRecord& record) {
            return std::any_of(absent_.begin(), absent_.end(),
                               [&](const std::string& prefix) { return record.key().starts_with(prefix); });
        };
        return commits_since(state_, seen, ~std::size_t{0}, affects) == Changes::none;
    }

    Result<void> flush_most() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        auto& maintainer = engine_.maintenance().maintainer();
        KVILT_TRY(maintainer.flush_all()); // flush first, because the number of frozen memtables is limited
        {
            const detail::MutexLock writing(state_.writer);
            KVILT_TRY(engine_.writer().freeze());
        }
        return maintainer.flush_all();
    }

    // Requires that no memtable is frozen. A single manifest edit adds both the run and the flushed active memtable,
    // and a single SuperVersion publishes them together with a new memtable. If the old memtable accepted later writes,
    // a scan that started earlier could see those writes but not the run.
    Result<void> prepare() KVILT_REQUIRES(maintainer_lock, writer_lock) {
        before_ = state_.manifest().state();
        memtable_ = state_.active;
        KVILT_TRY(state_.log->end_segment());
        TableEdit edit;
        if (memtable_->index.count() != 0) {
            FlushSource<P> source(state_, *memtable_);
            auto flushed = state_.tables->flush(source, state_.snapshots.list());
            if (!flushed) return state_.health.note_if_damage(std::move(flushed).error());
            edit = std::move(*flushed);
        }
        run_.release_to(edit);
        prepared_ = state_.tables->prepare(edit);
        next_ = std::make_unique<SuperVersion<P>>(state_.current_view());
        state_.prepare_to_free(memtable_->segments, 3);
        fresh_.reset(state_.new_memtable());
        change_ = {.sequence = run_.sequence_highest(), .tables = std::move(edit)};
        change_.range_tombstones = ErasedRanges<P>(state_).committed_until(memtable_->highest);
        if constexpr (P::durable) change_.freed = memtable_->segments;
        return {};
    }

    void discard() KVILT_REQUIRES(maintainer_lock) {
        if (prepared_ && !may_be_listed_) state_.tables->discard(*prepared_);
        prepared_.reset();
    }

    void publish() KVILT_REQUIRES(maintainer_lock, writer_lock) {
        state_.empty_ranges.note_load();
        tables_ = state_.tables->current();
        tables_birth_epoch_ = next_->tables_birth_epoch;
        next_->tables = state_.tables->install(std::move(*prepared_));
        next_->tables_birth_epoch = state_.epochs.now();
        next_->active = next_->oldest = state_.active = fresh_.release();
        state_.publish_view(std::move(next_));
        // Publish the sequence number last, so that any reader that uses it also finds the run. Older readers skip the
        // run.
        state_.published.store(run_.sequence_highest(), std::memory_order_seq_cst);
    }

    // Compacts on the calling thread if there are too many runs. A series of small loads can add runs faster than the
    // worker compacts them, and without a worker, maintenance runs only in calls like this. A failed compaction is
    // retried later.
    void compact() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        constexpr std::size_t runs_max = 16;
        auto& maintainer = engine_.maintenance().maintainer();
        KVILT_TRY_BLOCK {
            for (Result<bool> more = true; more.ok() && *more;) {
                const detail::MutexLock maintaining(state_.maintainer); // writers can flush between slices
                if (MaintenanceScheduler<P>::has_worker && maintainer.current().runs() <= runs_max) break;
                more = maintainer.compact_slice(Maintainer<P>::slice_bytes);
            }
        }
        KVILT_CATCH(...) {} // retried later, like any other failure
        engine_.maintenance().wake();
    }

    // Retires the Version, memtable and WAL segments that the new SuperVersion no longer references.
    void retire() {
        state_.epochs.retire_delete(tables_birth_epoch_, const_cast<typename Tables::Version*>(tables_));
        for (const SegmentNumber number : memtable_->segments) state_.retire_segment(number, memtable_->birth_epoch);
        state_.epochs.retire_delete(memtable_->birth_epoch, memtable_);
        state_.epochs.collect();
    }

    State<P>& state_;
    Engine<P>& engine_;
    Run& run_;
    std::span<const std::string> absent_;
    CommitCursor seen_{};    // the commits that check_absent() has covered
    std::uint64_t turn_ = 0; // at the write gate
    ManifestState before_{};
    ManifestEdit change_{};
    bool may_be_listed_ = false; // the manifest's file may hold `change_`
    std::optional<typename Tables::Prepared> prepared_{};
    std::unique_ptr<SuperVersion<P>> next_{};
    std::unique_ptr<MemTableInstance<P>> fresh_{};
    MemTableInstance<P>* memtable_ = nullptr; // the memtable that was active before the run was installed
    const typename Tables::Version* tables_ = nullptr;
    ReclaimEpoch tables_birth_epoch_ = 0;
};

// Starts a run whose SSTables are written to the engine's directory but stay invisible until they are installed.
template <class Run, class P>
std::unique_ptr<Run> begin_run(Engine<P>& engine, bool direct_io) {
    return std::make_unique<Run>(*engine.state().tables, direct_io);
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
