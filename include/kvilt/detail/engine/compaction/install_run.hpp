// The last step of a bulk load: ingests a separately written sorted run into the store.
// docs/decisions/0035-bulk-load-by-writing-sstables-with-reserved-sequence-numbers.md
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <utility>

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

    // Returns false if the caller must retry, because concurrent writers have reached the run's sequence numbers or
    // written a key that must be absent. Returns Errc::exists if such a key already exists. An error leaves the store
    // unchanged.
    Result<bool> install() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        KVILT_TRY(state_.health.check_writable());
        {
            const detail::MutexLock maintaining(state_.maintainer);
            KVILT_TRY(flush_most());
            CommitCursor seen = CommitCursor::at(state_.log->end());
            seen.seen = state_.published.load();
            KVILT_TRY(check_absent(engine_, absent_));
            detail::UniqueLock writing(state_.writer);
            while (state_.current_view().frozen != 0) {
                writing.unlock();
                [[maybe_unused]] std::uint64_t turn = 0;
                // Without the gate, writers that outpace the flushes would keep this loop running forever.
                if constexpr (P::Threads::many) turn = state_.gate.close(std::chrono::seconds(5));
                auto flushed = engine_.maintenance().maintainer().flush_all();
                writing.lock();
                if constexpr (P::Threads::many) state_.gate.open(turn);
                KVILT_TRY(std::move(flushed));
            }
            if (state_.published.load() >= run_.sequence_lowest()) return false;
            if (!absent_.empty() && !still_absent(seen)) return false;
            KVILT_TRY(install_alone());
            writing.unlock();
            retire();
        }
        compact();
        return true;
    }

private:
    using Tables = typename TablesOf<P>::type;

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
    Result<void> install_alone() KVILT_REQUIRES(maintainer_lock, writer_lock) {
        [[maybe_unused]] TaskTimer<P> timer(state_, BackgroundTask::load); // measures the write stall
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
        const std::uint64_t bytes = edit.bytes_written();
        auto prepared = state_.tables->prepare(edit);
        auto next = std::make_unique<SuperVersion<P>>(state_.current_view());
        state_.prepare_to_free(memtable_->segments, 3);
        std::unique_ptr<MemTableInstance<P>> fresh(state_.new_memtable());
        ManifestEdit change{.sequence = run_.sequence_highest(), .tables = std::move(edit)};
        change.range_tombstones = ErasedRanges<P>(state_).committed_until(memtable_->highest);
        if constexpr (P::durable) change.freed = memtable_->segments;
        Result<void> recorded;
        KVILT_TRY_BLOCK { recorded = state_.manifest().append(std::move(change)); }
        KVILT_CATCH(const std::bad_alloc&) { // the edit may be on disk, and later writes would get lower sequences
            recorded = failure(Errc::full, "bulk load", {}, detail::os::no_memory);
        }
        if (!recorded) {
            if (state_.manifest().broken()) return state_.health.enter_read_only(std::move(recorded).error());
            state_.tables->discard(prepared);
            return recorded;
        }
        state_.empty_ranges.note_load();
        tables_ = state_.tables->current();
        tables_birth_epoch_ = next->tables_birth_epoch;
        next->tables = state_.tables->install(std::move(prepared));
        next->tables_birth_epoch = state_.epochs.now();
        next->active = next->oldest = state_.active = fresh.release();
        state_.publish_view(std::move(next));
        // Publish the sequence number last, so that any reader that uses it also finds the run. Older readers skip the
        // run.
        state_.published.store(run_.sequence_highest(), std::memory_order_seq_cst);
        timer.finish([&] { return bytes; });
        return {};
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
        KVILT_CATCH(const std::bad_alloc&) {} // retried later, like any other failure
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
