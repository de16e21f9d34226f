// Crash recovery, which runs every time an engine is opened from a directory.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/read/interleaved_lookup.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Creates the state of an in-memory store, which has nothing to recover.
template <class P>
    requires(!P::on_disk)
Result<std::unique_ptr<State<P>>> open_in_memory(EngineOptions<P> options) {
    KVILT_TRY(apply_budget<P>(options));
    auto state = std::make_unique<State<P>>(std::move(options));
    KVILT_TRY_ASSIGN(log, P::Log::open({}, state->options.log));
    state->log = std::move(log);
    state->publish_first_view();
    return state;
}

// Recovery has two phases. begin() locks the directory, reads the manifest and scans the log. finish() opens the
// SSTables, replays the log into a memtable, makes the log writable and writes a new manifest. Between the two, the
// shards of a store agree on how much of each log to keep (see ShardOpener).
//
// 1. Recovery restores a prefix of the commit order that includes every synced commit. It discards a torn tail, but
//    reports missing data that is known to have been synced as corruption (see RecoveryAnalysis).
// 2. A frame is replayed entirely or not at all, which makes batches atomic.
// 3. begin() does not change the files of an existing store, and a read-only open changes nothing at all.
// 4. Recovered frames are made durable before the new manifest lists them and before the engine accepts writes.
// 5. Leftover files are deleted only after the new manifest is durable, so a crash during recovery is itself
//    recoverable.
// 6. If the new manifest would be identical to the existing one, recovery keeps that manifest and syncs nothing. The
//    first WAL sync or manifest edit makes up for this (see Manifest::sync_kept()).
// 7. If the disk has no room for steps 4 and 5 even with the reserve, the store opens for reading. The first write that
//    finds room completes those steps (see resume_after_full_disk()). So does a subscription, which needs the timeline.
template <class P>
    requires P::on_disk
class Recovery {
public:
    // Runs the first phase.
    static Result<Recovery> begin(EngineOptions<P> options, const std::string& directory,
                                  const Environment& environment) {
        if constexpr (P::tables)
            if (environment.files != nullptr)
                fit_defaults_to_memory<P>(options, environment.files->memory_limit_bytes());
        KVILT_TRY(apply_budget<P>(options));
        Recovery recovery(std::move(options), directory, environment);
        KVILT_TRY(recovery.lock_and_read());
        KVILT_TRY(recovery.open_log());
        return recovery;
    }

    const LogScan& scan() const noexcept { return scan_; }

    // Discards the log from `position` onwards.
    void truncate(LogPosition position) { scan_.truncate(position); }

    const ManifestState& manifest_state() const noexcept { return state_->disk.manifest->state(); }

    // Continues with `rest`, a copy of manifest_state() that may have fewer SSTables. The others become leftovers.
    void drop_tables(ManifestState rest) noexcept {
        if (rest.tables.size() != manifest_state().tables.size()) disk().manifest->defer(std::move(rest));
    }

    // Returns an upper bound on the sequences that have been flushed to SSTables.
    Sequence flushed() const noexcept { return state_->disk.manifest->state().sequence; }

    // Calls `visit(const Frame&)`, which returns Result<void>, for each surviving frame in commit order.
    template <class Visit>
    Result<void> visit(Visit visit) {
        return state_->log->replay(scan_, visit);
    }

    // Runs the second phase, and returns the state of an engine that is ready for use.
    Result<std::unique_ptr<State<P>>> finish() {
        if constexpr (P::expires)
            if (has_format(state_->options.formats, expiry_format))
                KVILT_TRY(state_->snapshots.clock().open(*disk().environment.files, disk().directory,
                                                         state_->options.read_only));
        KVILT_TRY(open_tables());
        state_->publish_first_view();
        scan_.tolerates_full_disk = may_defer() && state_->options.shards == 1;
        if constexpr (P::is_replica && P::durable) KVILT_TRY(drop_superseded_segments());
        KVILT_TRY(replay());
        if constexpr (P::tables) // version 0.1.0 gave an SSTable its final name before the manifest listed it
            if (disk().manifest->has_duplicate_frames())
                KVILT_TRY(state_->tables->check_leftovers(state_->published.load()));
        if (state_->options.read_only)
            state_->health.reject_writes(
                {Errc::read_only, 0, "write", "the store was opened with {.read_only = true}"});
        else
            KVILT_TRY(finish_recovery());
        if constexpr (P::durable) state_->marked.store(state_->log->synced().packed()); // the manifest lists that much
        return std::move(state_);
    }

private:
    Recovery(EngineOptions<P> options, std::string directory, const Environment& environment)
        : state_(std::make_unique<State<P>>(std::move(options))) {
        state_->disk.environment = environment;
        state_->disk.directory = std::move(directory);
    }

    StoreDirectory& disk() noexcept { return state_->disk; }

    Result<void> lock_and_read() {
        Formats& formats = state_->options.formats;
        if constexpr (P::is_replica) formats.emplace_back(replica_format, "2");
        const std::size_t always = formats.size(); // the formats added below are recorded only on first use
        if constexpr (P::expires) formats.emplace_back(expiry_format, "1");
        if constexpr (P::erases_ranges) formats.emplace_back(range_tombstone_format, "1");
        KVILT_TRY_ASSIGN(known, open_store_directory(disk(), state_->options, formats));
        for (std::size_t at = formats.size(); at-- > always;)
            if (!known || !has_format(disk().manifest->state().formats, formats[at].first.c_str()))
                formats.erase(formats.begin() + static_cast<std::ptrdiff_t>(at));
        if (known && is_expiring_lww(disk().manifest->state().formats)) mark_expiring_lww(formats);
        if (known) return {};
        is_new_store_ = true;
        auto made = Manifest::create(disk().environment, disk().directory, {.formats = state_->options.formats});
        if (!made) return std::unexpected(std::move(made).error());
        disk().manifest = std::move(*made);
        return {};
    }

    Result<void> open_log() {
        const LogContext context{.environment = disk().environment,
                                 .directory = disk().directory,
                                 .identity = disk().manifest->identity(),
                                 .read_only = state_->options.read_only,
                                 .segment_bytes_cap = segment_bytes_cap(),
                                 .is_new_store = is_new_store_};
        KVILT_TRY_ASSIGN(log, P::Log::open(context, state_->options.log));
        state_->log = std::move(log);
        if constexpr (P::durable) {
            const LogState& listed = disk().manifest->state().log;
            KVILT_TRY_ASSIGN(found, state_->log->scan(listed));
            state_->bytes_replayed_again = listed.reopened.offset;
            for (const SealedSegment& segment : listed.sealed) state_->bytes_replayed_again += segment.end;
            scan_ = std::move(found);
            state_->counters.bytes_cut.store(scan_.bytes_cut);
        }
        return {};
    }

    // Caps a segment at half the memtable size, so that the memtable is frozen close to its size limit.
    std::size_t segment_bytes_cap() const noexcept {
        if constexpr (P::tables)
            return state_->options.memtable.bytes_max / 2;
        else
            return ~std::size_t{0};
    }

    // Releases before 0.29 did not record the deadlines in a replica's SSTables. Those files count as expired, so each
    // is rewritten once, provided that the ring has used TTLs by then.
    std::vector<TableFile> listed_tables() {
        std::vector<TableFile> files = disk().manifest->state().tables;
        if constexpr (P::is_replica)
            if (state_->snapshots.clock().has_unlisted_deadlines.load() &&
                !has_format(disk().manifest->state().formats, replica_format))
                for (TableFile& file : files) file.deadlines = {1, 1};
        return files;
    }

    Result<void> open_tables() {
        if constexpr (P::tables) {
            const TableContext context{.environment = disk().environment,
                                       .directory = disk().directory,
                                       .identity = disk().manifest->identity(),
                                       .read_only = state_->options.read_only};
            KVILT_TRY_ASSIGN(tables, TablesOf<P>::type::open(context, state_->options.table, listed_tables()));
            state_->tables = std::move(tables);
        }
        return {};
    }

    // A ring node overwrites the same few records at every start. If its disk has no room for a flush, those starts
    // would use up the reserve. So small segments whose records have all been overwritten become leftovers.
    Result<void> drop_superseded_segments() {
        if (state_->options.read_only || disk().free_bytes().value_or(1_MiB) >= 1_MiB || scan_.segments.empty())
            return {};
        std::map<Bytes, std::pair<Sequence, SegmentNumber>> newest;
        std::set<SegmentNumber> needed{scan_.segments.back().number};
        for (const SealedSegment& segment : scan_.segments)
            if (segment.end > 64_KiB) needed.insert(segment.number);
        KVILT_TRY(visit([&](const Frame& frame) -> Result<void> {
            frame.for_each([&](LogRecord& record) {
                if (record.kind() == RecordKind::range_tombstone) return void(needed.insert(frame.position.number));
                if (needed.contains(frame.position.number) && !newest.contains(record.key())) return;
                if (auto& known = newest[record.key()]; known.first <= record.sequence())
                    known = {record.sequence(), frame.position.number};
            });
            return {};
        }));
        for (const auto& [key, version] : newest) needed.insert(version.second);
        std::erase_if(scan_.segments, [&](const SealedSegment& segment) { return !needed.contains(segment.number); });
        return {};
    }

    // There are no readers yet, so records can be indexed without regard to the published sequence. No other thread
    // has the state either, so replay() and its helpers do not take the writer lock.
    Result<void> replay() KVILT_UNCHECKED {
        Sequence highest = flushed();
        if constexpr (P::tables) range_tombstones_ = disk().manifest->state().range_tombstones;
        if constexpr (P::durable) {
            PrefetchQueue recovered(state_->active->index, [this](LogRecord& record) { index_recovered(&record); });
            KVILT_TRY(state_->log->replay(scan_, [&](const Frame& frame) KVILT_UNCHECKED -> Result<void> {
                bool descriptor = frame.kind == FrameKind::part;
                std::size_t& erases = state_->active->erases;
                state_->active->has_parts = state_->active->has_parts || descriptor;
                frame.for_each([&](LogRecord& record) {
                    if (std::exchange(descriptor, false)) return;
                    highest = std::max(highest, record.sequence());
                    if constexpr (P::erases_ranges)
                        if (record.kind() == RecordKind::range_tombstone) return recover_range_tombstone(record);
                    erases += record.kind() == RecordKind::tombstone;
                    recovered.add(record);
                });
                state_->active->log_bytes += Frame::header_bytes + frame.records.size();
                return {};
            }));
            recovered.flush();
            state_->active->segments = state_->log->segments();
        }
        if (highest > sequence_plausible_max)
            return failure(Errc::corruption, "open store",
                           "the manifest or the log has an impossible sequence number: salvage() the store");
        state_->active->highest = highest;
        state_->published.store(highest);
        state_->may_erase_ranges.store(has_format(state_->options.formats, range_tombstone_format) ||
                                       has_format(state_->options.formats, replica_format));
        if (!range_tombstones_.empty()) {
            auto all = std::make_unique<RangeTombstonesPtr>(
                set_of_recovered(std::move(range_tombstones_), disk().manifest->state().range_tombstones.size()));
            if constexpr (P::tables)
                state_->view.load()->range_tombstones = std::move(*all);
            else
                state_->set_range_tombstones(std::move(all));
        }
        return {};
    }

    void recover_range_tombstone(const LogRecord& record) KVILT_UNCHECKED {
        state_->active->has_range_tombstones = true;
        // Keep the list sorted: the cleaner may have copied this tombstone past a newer one.
        std::size_t at = range_tombstones_.size();
        while (at > 0 && range_tombstones_[at - 1].sequence >= record.sequence()) --at;
        if (at < range_tombstones_.size() && range_tombstones_[at].sequence == record.sequence()) return;
        range_tombstones_.emplace(range_tombstones_.begin() + static_cast<std::ptrdiff_t>(at), record);
    }

    // Adds a recovered record to the index. In an LSM store the log is in sequence order, so the last record of a key
    // wins. In a log-only store the cleaner has moved records, so the highest sequence wins. If the sequences are
    // equal, the cleaner's copy wins, because it is in the newer segment. The cleaner of kvilt 0.1.0 also copied old
    // versions that snapshots needed, so such a version can be in a later segment than the tombstone that hides it.
    // `stale_until` keeps that tombstone from being freed before the version.
    void index_recovered(LogRecord* record) KVILT_UNCHECKED {
        auto& index = state_->active->index;
        record->set_older(nullptr);
        if constexpr (P::tables)
            index.put(record);
        else {
            LogRecord* head = index.find(record->key());
            if (head == nullptr || head->sequence() < record->sequence()) {
                index.put(record);
                state_->count_live_bytes(*record, head);
                record->set_older(nullptr);
            } else if (head->sequence() == record->sequence()) {
                index.replace(head, record);
            } else if (head->kind() == RecordKind::tombstone) {
                state_->stale_until = state_->log->segment_of(record);
            }
        }
    }

    // Whether invariant 7 applies.
    bool may_defer() { return P::durable && !state_->options.read_only && disk().free_bytes().has_value(); }

    Result<void> defer(ManifestState next) {
        disk().manifest->defer(std::move(next));
        state_->health.reject_writes_after({Errc::full, detail::os::no_space, "open store", disk().directory});
        return {};
    }

    // No other thread has the state yet, so this uses the reserve without the writer lock.
    Result<void> finish_recovery() KVILT_UNCHECKED {
        KVILT_ASSERT(!state_->options.read_only); // invariant 3
        ManifestState next = disk().manifest->state();
        next.formats = state_->options.formats;
        if constexpr (P::is_replica) next.tables = listed_tables();
        // A log with history starts a new timeline on every open, so there is always something to write.
        bool is_new_timeline = false;
        if constexpr (P::keeps_history) is_new_timeline = state_->log->begin_timeline(state_->published.load());
        scan_.recorded = !is_new_timeline && state_->published.load() != 0 && next.log.describes(scan_.segments);
        next.log = {};
        if constexpr (P::durable) {
            KVILT_TRY_ASSIGN(sealed, state_->log->finish_recovery(scan_));
            next.log.sealed = std::move(sealed);
            next.log.unlisted_from = state_->log->next_number();
            if (scan_.tolerates_full_disk && state_->log->synced() < state_->log->end()) return defer(std::move(next));
            next.log.reopened = state_->log->reopen_last();
            if (next.log.reopened.number != 0) {
                next.log.sealed.pop_back();
                next.log.unlisted_from = next.log.reopened.number;
            }
        }
        auto written = scan_.recorded && disk().manifest->keep(next) ? Result<void>() : disk().manifest->rewrite(next);
        if constexpr (P::keeps_history)
            while (!written && written.error() == Errc::full && state_->log->drop_history())
                written = disk().manifest->rewrite(next);
        if constexpr (P::durable) {
            if (!written && written.error() == Errc::full)
                written = state_->reserved_space.rewrite_manifest(next, disk());
            if (!written && written.error() == Errc::full && may_defer()) return defer(std::move(next));
        }
        KVILT_TRY(written);
        if constexpr (P::keeps_history) {
            auto saved = state_->log->save_timeline();
            if (!saved && saved.error() == Errc::full && state_->reserved_space.bytes() != 0) {
                state_->reserved_space.shrink(state_->reserved_space.bytes() / 2, disk());
                saved = state_->log->save_timeline();
            }
            if (!saved && saved.error() == Errc::full && may_defer()) return defer(std::move(next));
            KVILT_TRY(saved);
        }
        if constexpr (P::durable) state_->log->remove_leftovers();
        if constexpr (P::tables) state_->tables->remove_leftovers();
        return {};
    }

    std::unique_ptr<State<P>> state_;
    LogScan scan_{};
    bool is_new_store_ = false;
    std::vector<RangeTombstone> range_tombstones_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
