// The storage engine: a single-node store of byte strings, assembled from the components in this directory.
//
// The engine has two modes. In an LSM store (P::tables), the log is a write-ahead log (WAL) and memtables are flushed
// to SSTables. In a log-only store, the log holds the data permanently, as in Bitcask, and a cleaner reclaims its
// space.
// docs/design/write_path.md, docs/design/read_path.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/compaction/maintenance_scheduler.hpp>
#include <kvilt/detail/engine/expiry/expiry.hpp>
#include <kvilt/detail/engine/live_files.hpp>
#include <kvilt/detail/engine/read/memtable_size.hpp>
#include <kvilt/detail/engine/read/reader.hpp>
#include <kvilt/detail/engine/read/scan.hpp>
#include <kvilt/detail/engine/recovery.hpp>
#include <kvilt/detail/engine/write/range_eraser.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <algorithm>
#include <concepts>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Selects whether a commit performs a requested WAL sync itself or leaves it to the caller. A caller that commits many
// frames, or that holds a lock, can sync once at the end.
enum class SyncBy : std::uint8_t { commit, caller };

template <class Local>
class OptimisticCommit;

// Implements the Backend concept (docs/design/backend.md). Thread-safe under threads::Many.
template <class P>
class Engine {
    static constexpr bool expires = P::expires;

public:
    using Policies = P;
    using Pin = typename Epochs<typename P::Threads>::Pin;
    using ReadPoint = typename SnapshotsOf<P>::Mark;
    using ScanCursor = Scan<P>;
    using PutOptions = BasicWriteOptions<expires, false>;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using Transaction = detail::TransactionBackend<Engine>;
    using Committer = OptimisticCommit<Engine>;
    static constexpr Capabilities provides =
        P::provides | Trait::multi_get | Capabilities{Capability::scans}.when(P::ordered);

    static Result<std::unique_ptr<Engine>> open(EngineOptions<P> options)
        requires(!P::on_disk)
    {
        if constexpr (expires) Expiry<P>::add_clock(options);
        KVILT_TRY_ASSIGN(state, open_in_memory<P>(std::move(options)));
        return start(std::move(state));
    }

    static Result<std::unique_ptr<Engine>> open(EngineOptions<P> options, const std::string& directory,
                                                const Environment& environment)
        requires P::on_disk
    {
        if constexpr (expires) Expiry<P>::add_clock(options, environment);
        KVILT_TRY_ASSIGN(recovery, Recovery<P>::begin(std::move(options), directory, environment));
        KVILT_TRY_ASSIGN(state, recovery.finish());
        return start(std::move(state));
    }

    // Used by the router to construct shards; the router then calls start_timers(). All other callers use open().
    explicit Engine(std::unique_ptr<State<P>> state)
        : state_(std::move(state)), writer_(*state_), maintenance_(*state_, writer_), reader_(*state_),
          expiry_(*state_, writer_, maintenance_) {
        if (!state_->options.read_only) maintenance_.start();
    }
    Engine(const Engine&) = delete;
    Engine& operator=(const Engine&) = delete;

    // Fails if periodic work needs a thread and none can be created.
    Result<void> start_timers() {
        if constexpr (expires) KVILT_TRY(expiry_.start());
        return maintenance_.start_timer();
    }

    // ---- writing

    template <class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    [[KVILT_ALWAYS_INLINE]] Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options,
                                               const SchemaChecks&... schema_checks) {
        const Cell cell{.kind = value ? RecordKind::put : RecordKind::tombstone, .value = value.value_or(Bytes())};
        if constexpr (TtlOptions<Options>) {
            KVILT_TRY_ASSIGN(deadline, value ? deadline_of(options) : no_deadline);
            const DeadlineStamp stamp(deadline);
            return write_record({.key = key, .cell = {cell.kind, stamp.bytes(), cell.value}}, {.sync = options.sync},
                                schema_checks...);
        } else {
            return write_record({.key = key, .cell = cell}, options, schema_checks...);
        }
    }

    template <class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    Result<bool> write(Bytes key, std::optional<Bytes> desired, const Equals& condition, const Options& options,
                       const SchemaChecks&... schema_checks) {
        std::optional<Deadline> deadline;
        if constexpr (TtlOptions<Options>)
            if (options.has_deadline()) {
                KVILT_TRY_ASSIGN(chosen, deadline_of(options));
                deadline = chosen;
            }
        const Bytes value = desired.value_or(Bytes());
        KVILT_TRY(check_sizes(key.size(), value.size()));
        bool equal = false;
        Deadline current = no_deadline;
        const auto compare = [&]() -> Result<bool> {
            if (!(schema_checks.holds() && ...)) [[unlikely]]
                return detail::SchemaCheck::stale();
            detail::Comparison found{condition.value};
            KVILT_TRY(found.read(*this, key));
            equal = found.equal;
            if constexpr (expires) current = found.deadline;
            return equal;
        };
        const auto append_desired = [&]() KVILT_REQUIRES(writer_lock) {
            const DeadlineStamp stamp(expires && desired ? deadline.value_or(current) : no_deadline);
            const RecordKind kind = desired ? RecordKind::put : RecordKind::tombstone;
            return append({.key = key, .cell = {.kind = kind, .stamp = stamp.bytes(), .value = value}});
        };
        const std::size_t bytes =
            LogRecord::bytes_for(expires ? DeadlineStamp::bytes_max : 0, key.size(), value.size());
        const bool grows = desired.has_value() && !is_catalogue_update(key, value);
        if constexpr (P::tables && P::durable)
            if (desired.has_value() && !grows) state_->space.announce_drop();
        KVILT_TRY(commit_frame(bytes, grows, compare, append_desired, {.sync = options.sync}));
        if (!equal && syncs({.sync = options.sync})) KVILT_TRY(sync_unwritten());
        return equal;
    }

    // Writes a metadata record for the ring node that owns this engine. These records are few and small, and each one
    // replaces its predecessor, so like erases they are exempt from the memory budget and the headroom. A record that
    // `is_routine` can recur without end, and therefore leaves the last part of the reserve to the others.
    Result<void> put_metadata(Bytes key, Bytes value, bool is_routine = false) {
        const Record record{.key = key, .cell = {.kind = RecordKind::put, .value = value}};
        const auto write = [&]() KVILT_REQUIRES(writer_lock) { return append(record); };
        return commit_for_node<SyncBy::commit>(LogRecord::bytes_for(record), false, !is_routine, write);
    }

    // Commits `count` LogRecords without syncing them. Their keys may exceed the user limit. See Writer::prepare() for
    // `grows`, and put_metadata() for `is_metadata`.
    Result<void> commit_unsynced(Bytes records, std::size_t count, bool grows, bool is_metadata) {
        const auto write = [&]() KVILT_REQUIRES(writer_lock) {
            return writer_.append(FrameKind::records, records.size(), count,
                                  [&](char* at, Sequence first) { Writer<P>::copy_numbered(at, records, first); });
        };
        return commit_for_node<SyncBy::caller>(records.size(), grows, is_metadata, write);
    }

    // Does everything that a ring node's write of `body_bytes` would do to find room, but writes nothing.
    Result<void> make_room(std::size_t body_bytes, bool grows) {
        grows = needs_headroom(grows);
        const auto prepare = [&]() KVILT_REQUIRES(writer_lock) { return writer_.prepare(body_bytes, grows); };
        const auto commits = [&]() KVILT_REQUIRES(writer_lock) -> Result<bool> {
            if constexpr (!P::tables && !P::evicting)
                if (grows) KVILT_TRY(writer_.cleaner().expect_put(body_bytes));
            return false;
        };
        return commit_or_expire<SyncBy::caller>(body_bytes, prepare, commits, [] { return Result<LogPosition>(); }, {});
    }

    // Returns the argument for Writer::prepare() on a ring node, which a ReserveScope overrides.
    static bool needs_headroom(bool grows) noexcept { return grows && ReserveScope::current() == ReserveScope::none; }

    Result<void> commit(const Batch& batch, Always, const WriteOptions& options) {
        KVILT_TRY(batch.check());
        if (batch.empty()) return options.sync ? sync_unwritten() : Result<void>();
        KVILT_TRY(begin_range_tombstones_for(batch));
        const auto write = [&]() KVILT_REQUIRES(writer_lock) { return writer_.append(batch); };
        return commit_frame(batch.bytes().size(), batch.grows(), Always(), write, options);
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        return commit_if(batch, [&] { return detail::all_equal(*this, condition); }, options);
    }

    // Applies the batch if `check()`, which returns Result<bool>, yields true. Returns the result of the check.
    template <class Check>
    Result<bool> commit_if(const Batch& batch, Check&& check, const WriteOptions& options) {
        KVILT_TRY(batch.check());
        KVILT_TRY(check_sync(options));
        KVILT_TRY(begin_range_tombstones_for(batch));
        bool passed = false;
        const auto has_work = [&]() -> Result<bool> {
            KVILT_TRY_ASSIGN(verdict, check());
            passed = verdict;
            return passed && !batch.empty();
        };
        const auto write = [&]() KVILT_REQUIRES(writer_lock) { return writer_.append(batch); };
        KVILT_TRY(commit_frame(batch.bytes().size(), batch.grows(), has_work, write, options));
        return passed;
    }

    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options)
        requires P::erases_ranges
    {
        const auto entered = state_->exclusive_use.enter();
        return engine::erase_ranges(*this, ranges, options);
    }

    // ---- reading

    // The callback `use` is allowed to write to this engine.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        const auto entered = state_->exclusive_use.enter();
        const Pin pin(state_->epochs);
        UseIfLive<decltype(liveness_at(at.snapshot)), Use> use_record{std::forward<Use>(use), liveness_at(at.snapshot)};
        auto found = at.snapshot != nullptr ? reader_.find(pin, key, *at.snapshot, use_record)
                                            : reader_.find_newest(pin, key, use_record);
        maintenance_.after_read(pin);
        if (!found.ok()) return found;
        return use_record.live;
    }

    // The lookups are interleaved so that their cache misses overlap.
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        const auto entered = state_->exclusive_use.enter();
        const auto is_live = liveness_at(at.snapshot);
        const Sequence sequence = at.snapshot != nullptr ? Sequence(*at.snapshot) : 0;
        const Sequence* const snapshot = at.snapshot != nullptr ? &sequence : nullptr;
        for (std::size_t done = 0; done < keys.size(); done += interleaved_lookups_max) {
            const auto some = keys.subspan(done, std::min(interleaved_lookups_max, keys.size() - done));
            const Pin pin(state_->epochs);
            KVILT_TRY(reader_.find_each(pin, some, snapshot, [&](std::size_t n, const Record& record) {
                if (is_live(record)) use(done + n, record);
            }));
            maintenance_.after_read(pin);
        }
        return {};
    }

    // Reads the newest record of a key. A cheaper read() for ring nodes.
    template <class Use>
    [[KVILT_ALWAYS_INLINE]] Result<bool> read_newest(Bytes key, Use&& use) const
        requires(!expires)
    {
        const auto entered = state_->exclusive_use.enter();
        const Pin pin(state_->epochs);
        bool live = false;
        KVILT_TRY(reader_.find_newest(pin, key, [&](const Record& record) {
            live = state_->snapshots.shows(record);
            if (live) use(record);
        }));
        maintenance_.after_read(pin);
        return live;
    }

    Scan<P> cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        const auto entered = state_->exclusive_use.enter();
        if constexpr (counts_reads<P>) maintenance_.after_read(Pin(state_->epochs)); // accounts for earlier scans
        if constexpr (counts_reads<P> && P::ordered)
            if (state_->dead_keys.wants_attention()) maintenance_.wake();
        return Scan<P>(*state_, std::move(range), at.snapshot != nullptr ? std::optional(*at.snapshot) : std::nullopt,
                       keys);
    }

    ReadPoint take_snapshot() const {
        const auto entered = state_->exclusive_use.enter();
        return state_->snapshots.take(state_->published);
    }
    void release_snapshot(const ReadPoint& at) const noexcept {
        const auto entered = state_->exclusive_use.enter();
        state_->snapshots.release(at);
        state_->epochs.collect();
    }

    // ---- TTL

    // Returns the time against which deadlines are compared.
    Deadline now() const
        requires expires
    {
        return state_->snapshots.now();
    }

    // Returns the deadline for a value written now. The first deadline in a store changes its on-disk format.
    Result<Deadline> deadline_of(const PutOptions& options)
        requires expires
    {
        if (!options.has_deadline()) return no_deadline;
        if (!expiry_.enabled()) [[unlikely]] {
            KVILT_TRY(resume_if_disk_was_full());
            KVILT_TRY(expiry_.enable());
        }
        const Deadline time = now();
        const Deadline deadline = state_->snapshots.clock().deadline_of(options, time);
        if constexpr (P::on_disk) state_->snapshots.clock().note_deadline(time, deadline);
        return deadline;
    }

    // For ring nodes: see ReplicaClock, Expiry::latest_due() and Expiry::reclaim().
    ExpiryClockOf<P>& ttl_clock() const noexcept
        requires P::is_replica
    {
        return state_->snapshots.clock();
    }
    Deadline latest_expiry(Deadline limit, bool is_busy)
        requires P::is_replica
    {
        return expiry_.latest_due(limit, is_busy);
    }
    bool reclaim_expired()
        requires P::is_replica
    {
        return expiry_.reclaim();
    }

    // Marks the start and the end of the copy that fills a new ring node: see FillCompaction.
    void set_filling([[maybe_unused]] bool is_filling) {
        if constexpr (has_fill_compaction<P>) {
            if (is_filling) return maintenance_.maintainer().fill().begin();
            if (maintenance_.maintainer().fill().end()) maintenance_.wake();
        }
    }

    // Moves a snapshot to the latest commit, but keeps its time.
    void advance_snapshot(ReadPoint& at) const
        requires P::is_replica
    {
        ReadPoint later = take_snapshot();
        state_->snapshots.move(later, at.now);
        release_snapshot(std::exchange(at, later));
    }

    // See ExpiryClock::raise_to().
    Deadline raise_clock([[maybe_unused]] Deadline floor) {
        if constexpr (expires) return state_->snapshots.clock().raise_to(floor);
        return 0;
    }

    // See detail::clock_shift().
    std::int64_t clock_shift() const
        requires expires
    {
        static_cast<void>(now()); // notices a step of the system clock
        return static_cast<std::int64_t>(state_->snapshots.clock().shift());
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires expires
    {
        RemainingTtl left;
        KVILT_TRY(read(key, at, [&](const Record& record) {
            left = ttl_until(DeadlineStamp::read(record.cell), at.snapshot != nullptr ? at.snapshot->now : now());
        }));
        return left;
    }
    std::chrono::microseconds time_until(Deadline deadline) const
        requires expires
    {
        return ttl_until(deadline, now());
    }

    // ---- maintenance

    // Makes everything committed before the call durable.
    Result<void> sync()
        requires P::durable
    {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(resume_if_disk_was_full());
        const LogPosition end = state_->log->end();
        if (State<P>::must_not_wait() && !state_->is_marked(end)) return detail::would_wait();
        KVILT_TRY(sync_to(end));
        if (!State<P>::must_not_wait()) state_->retry_mark();
        return state_->check_present();
    }

    // Writes everything committed before the call to SSTables.
    Result<void> flush()
        requires P::tables
    {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(resume_if_disk_was_full());
        KVILT_TRY(state_->health.check_no_failure());
        {
            const detail::MutexLock lock(state_->maintainer);
            KVILT_TRY(flush_under_lock());
            maintenance_.maintainer().release_spare_segments();
        }
        maintenance_.wake(); // a compaction may be due
        return {};
    }

    // Compacts all SSTables into a single run or, in a log-only store, cleans every segment. Records that expired
    // before the call are dropped.
    Result<void> compact() {
        const auto entered = state_->exclusive_use.enter();
        [[maybe_unused]] const auto held = hold_time();
        return compact_all();
    }

    // Drops the obsolete records in `range`, which must not be empty. A log-only store cleans every segment.
    Result<void> compact_range([[maybe_unused]] const Range& range) {
        if constexpr (P::tables) {
            const auto entered = state_->exclusive_use.enter();
            [[maybe_unused]] const auto held = hold_time();
            KVILT_TRY(resume_if_disk_was_full());
            KVILT_TRY(state_->health.check_writable());
            detail::UniqueLock lock(state_->maintainer);
            auto done = memtables_affect(range) ? flush_under_lock() : Result<void>();
            if (done) done = maintenance_.maintainer().compact_range(range);
            if constexpr (P::durable)
                if (!done && done.error() == Errc::full && may_reclaim_space())
                    done = maintenance_.maintainer().reclaim_space(writer_);
            if (done) maintenance_.maintainer().release_spare_segments();
            lock.unlock();
            maintenance_.wake();
            return done;
        } else {
            return compact();
        }
    }

    // Estimates the bytes that `range`, which must not be empty, takes in the memtables and the SSTables.
    Result<std::uint64_t> approximate_size(const Range& range) const
        requires P::ordered
    {
        const auto entered = state_->exclusive_use.enter();
        const Pin pin(state_->epochs);
        const SuperVersion<P>& view = state_->current_view();
        Result<std::uint64_t> bytes = 0;
        if constexpr (P::tables) bytes = state_->tables->approximate_size(*view.tables, range);
        if (bytes.ok()) *bytes += memtable_bytes_in(view, range);
        return bytes;
    }

    Result<void> checkpoint(const std::string& directory)
        requires P::on_disk
    {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(flush_for_checkpoint());
        detail::UniqueLock maintaining(state_->maintainer);
        detail::UniqueLock writing(state_->writer);
        LiveFiles<P> files(*state_);
        writing.unlock();
        maintaining.unlock();
        return files.checkpoint(directory);
    }

    // Leaves a checkpoint less of the WAL to copy. With a WAL, the checkpoint also works if the store cannot write.
    Result<void> flush_for_checkpoint() {
        if constexpr (P::tables) {
            if (state_->options.read_only || (P::durable && !healthy())) return {};
            const detail::MutexLock lock(state_->maintainer);
            auto flushed = flush_under_lock();
            if (!flushed && !(P::durable && flushed.error() == Errc::full && healthy())) return flushed;
        }
        return {};
    }

    // Reads and verifies every file, and returns the number of bytes checked.
    Result<std::uint64_t> verify() const
        requires P::on_disk
    {
        const auto entered = state_->exclusive_use.enter();
        std::uint64_t bytes = 0;
        {
            const detail::MutexLock lock(state_->maintainer); // keeps the manifest file from being replaced
            KVILT_TRY_ASSIGN(manifest, Manifest::read(state_->disk.environment, state_->disk.directory));
            bytes += manifest.bytes();
        }
        if constexpr (P::durable) {
            const typename State<P>::SegmentPin reader(*state_);
            KVILT_TRY_ASSIGN(in_log, state_->log->verify());
            bytes += in_log;
        }
        if constexpr (P::tables) {
            detail::UniqueLock lock(state_->maintainer);
            const auto version = state_->tables->prepare({}).version; // an epoch pin would keep all later garbage too
            lock.unlock();
            KVILT_TRY_ASSIGN(in_tables, state_->tables->verify(*version));
            bytes += in_tables;
        }
        return bytes;
    }

    // Given a clock, returns empty statistics if the writer lock stays taken for 0.1 s, as it does on a hung disk.
    Stats stats(Clock* give_up_by = nullptr) const {
        const auto entered = state_->exclusive_use.enter();
        const std::optional<Error> last_error = maintenance_.last_error();
        Stats result;
        const Pin pin(state_->epochs);
        {
            if (give_up_by == nullptr) state_->writer.lock();
            for (int attempt = 0; give_up_by != nullptr && !state_->writer.try_lock(); ++attempt) {
                if (attempt == 200) return result;
                give_up_by->sleep_for(500us);
            }
            const detail::UniqueLock lock(state_->writer, std::adopt_lock);
            const SuperVersion<P>& view = state_->current_view();
            for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable)) {
                result.memtable_keys += memtable->index.count();
                result.memtable_bytes += memtable->index.bytes_used();
            }
            result.frozen_memtables = view.frozen;
            result.log_bytes = state_->log->memory_bytes();
            if constexpr (P::durable)
                result.log_disk_bytes = state_->log->disk_bytes() + state_->reserved_space.bytes();
            result.live_bytes = state_->live_bytes;
            result.snapshot_bytes = state_->copies.bytes();
        }
        if constexpr (P::tables) {
            const auto& version = *state_->current_view().tables;
            const TableStats tables = state_->tables->stats(version);
            result.sstables = tables.files;
            result.runs = tables.runs;
            result.sstable_bytes = tables.bytes;
            result.sstable_entries = tables.entries;
            result.sstable_tombstones = tables.tombstones;
            result.cache_bytes = tables.cache_bytes;
            result.cache_hits = tables.cache_hits;
            result.cache_misses = tables.cache_misses;
            result.compaction_debt_bytes = state_->tables->debt_bytes(version);
        }
        result.snapshots = state_->snapshots.count();
        result.sequence = state_->published.load();
        result.flushes = state_->counters.flushes.load();
        result.compactions = state_->counters.compactions.load();
        result.cleaned_segments = state_->counters.cleaned_segments.load();
        result.stalls = state_->counters.stalls.load();
        result.recovery_bytes_cut = state_->counters.bytes_cut.load();
        result.writable = state_->health.healthy();
        if (last_error) result.last_error = last_error->message();
        if (const auto damage = state_->health.check_no_damage(); !damage) result.last_error = damage.error().message();
        return result;
    }
    bool opened_read_only() const noexcept { return state_->options.read_only; }
    std::shared_ptr<void>& collections_in_use() noexcept { return state_->collections_in_use; }

    // Makes a read-only store writable again. After a failed write or sync, it first rewrites any data that may not be
    // durable to new files. After damage, it succeeds only if verify() now passes.
    Result<void> resume()
        requires P::on_disk
    {
        const auto entered = state_->exclusive_use.enter();
        if (state_->options.read_only) return state_->health.check_writable();
        if (P::durable && is_shard()) {
            // The router has just rewritten the failed logs together. A newer failure may involve other shards too.
            KVILT_TRY(state_->health.check_no_failure());
        } else if (const detail::MutexLock lock(state_->maintainer); !state_->health.check_no_failure()) {
            KVILT_TRY(state_->check_present());
            KVILT_TRY(rewrite_log());
            state_->health.clear_failure(); // must come last, so that nothing is appended to the old log
        }
        if (state_->health.check_no_damage()) return {};
        KVILT_TRY(verify());
        state_->health.clear_damage();
        return {};
    }

    // See detail::work_memory_of().
    const std::shared_ptr<WorkMemory>& work_memory() const noexcept { return state_->work_memory; }

    // Commits do this through Writer::prepare(). Other calls that need a writable store start with it.
    Result<void> resume_if_disk_was_full() { return engine::resume_after_full_disk(*state_, writer_); }

    // Detects a close() from inside a read callback or a codec, both of which run under an epoch pin.
    Result<void> check_may_close() const {
        if (state_->epochs.pinned_by_this_thread()) return detail::closed_by_callback();
        return {};
    }

    // On success, every acknowledged write is durable. No other method may be called afterwards.
    Result<void> close() {
        const auto entered = state_->exclusive_use.enter();
        if constexpr (expires) expiry_.stop();
        auto closed = close_files();
        if constexpr (expires)
            if (!is_shard()) expiry_.settle_clock();
        return closed;
    }

    // ---- shard access, so that generic code can treat an engine like a router with one shard

    static constexpr std::size_t engine_count() noexcept { return 1; }
    Engine& engine_at(std::size_t) noexcept { return *this; }
    static constexpr std::size_t shard_index(Bytes) noexcept { return 0; }

    // ---- engine status, for ring nodes, change feeds, bulk loads and backups

    // Returns the sequence of the newest record visible to readers.
    Sequence last_sequence() const noexcept { return state_->published.load(); }

    // Returns false only if no key of this unordered engine satisfies matches(Bytes). Writers wait meanwhile.
    template <class Matches>
    bool may_hold_key(Matches matches) const {
        if (P::tables) return last_sequence() != 0;
        bool found = false;
        const detail::MutexLock lock(state_->writer);
        state_->active->index.for_each(
            [&](const LogRecord* head) { found = found || (head->kind() == RecordKind::put && matches(head->key())); });
        return found;
    }

    // Returns the end of the last published commit. The lock is needed because a commit is logged before it is
    // published.
    LogPosition published_log_end() const KVILT_EXCLUDES(writer_lock) {
        const detail::MutexLock lock(state_->writer);
        return state_->log->end();
    }
    const StoreDirectoryOf<P>& disk() const noexcept { return state_->disk; }
    bool healthy() const noexcept { return state_->health.healthy(); }
    std::uint32_t failures() const noexcept { return state_->health.failures(); }
    Result<void> check_writable() const { return state_->health.check_writable(); }
    // Makes the engine read-only if its directory is gone.
    Result<void> check_present() { return state_->check_present(); }
    // Whether a put would have to look for space first, and may find none.
    bool device_full() const noexcept {
        return writer_.device_full() || rejects_puts() || (!healthy() && state_->health.failed_for_space());
    }
    bool rejects_puts() const noexcept { return writer_.rejects_puts(); }
    bool is_reclaiming() const noexcept { return maintenance_.is_reclaiming(); }
    std::size_t memtable_bytes_max() const noexcept { return writer_.memtable_bytes_max(); }

    // The size of all records, from counters alone. With SSTables, it includes garbage.
    std::uint64_t stored_bytes() const KVILT_EXCLUDES(writer_lock) {
        const detail::MutexLock lock(state_->writer);
        if constexpr (P::tables)
            return state_->tables->stats(*state_->current_view().tables).bytes + state_->active->log_bytes;
        else
            return state_->live_bytes;
    }

    // The free space that reclaiming needs, with a margin: for a flush, one rewritten SSTable and a new manifest.
    std::size_t room_to_reclaim()
        requires(P::is_replica && P::tables && P::durable)
    {
        const detail::MutexLock lock(state_->writer);
        const auto usage = writer_.usage();
        std::size_t bytes = usage.largest_table_bytes / 2 * 3 + usage.unflushed_bytes + 64_KiB;
        for (const TableFile& file : state_->current_view().tables->files())
            bytes += 2 * (file.key_first.size() + file.key_last.size());
        return bytes;
    }

    // Returns true if the WAL has more than two segments and their average size is at most `segment_bytes`.
    bool has_short_segments(std::size_t segment_bytes) const
        requires P::durable
    {
        const std::size_t segments = state_->log->segments().size();
        return segments > 2 && state_->log->disk_bytes() <= segments * segment_bytes;
    }

    // Applies a commit of another process to this read-only engine. `records` is the body of a verified frame, in
    // writable memory that outlives the engine. Returns false, and changes nothing, unless it is the very next commit.
    [[KVILT_COLD]] bool apply_foreign_commit(Bytes records)
        requires(P::tables && P::durable)
    {
        KVILT_ASSERT(state_->options.read_only); // a flush would look for the records in this engine's WAL
        const auto entered = state_->exclusive_use.enter();
        const detail::MutexLock lock(state_->writer);
        return writer_.index_and_publish(records);
    }

    // ---- the TTL marker of a node in a last-write-wins ring: see expiring_lww_format

    // Must be called before the engine serves requests.
    bool opened_as_expiring_lww() const noexcept { return engine::is_expiring_lww(state_->options.formats); }

    // The mark is durable on return. Does nothing in an engine with another conflict format.
    Result<void> mark_as_expiring_lww() {
        if constexpr (P::on_disk) {
            KVILT_TRY(state_->health.check_writable());
            const detail::MutexLock lock(state_->maintainer);
            ManifestState next = state_->manifest().state();
            if (engine::mark_expiring_lww(next.formats)) return state_->rewrite_manifest(next);
        }
        return {};
    }

    // ---- internals, for use only in detail/engine/ and detail/shards/ (enforced by tests/tidy)

    State<P>& state() noexcept { return *state_; }
    Writer<P>& writer() noexcept { return writer_; }
    MaintenanceScheduler<P>& maintenance() noexcept { return maintenance_; }
    ExpiryOf<P>& expiry() noexcept { return expiry_; }

    KVILT_EXCLUDES(writer_lock)
    Result<void> sync_to(LogPosition end)
        requires P::durable
    {
        const auto done = [&] { return state_->is_marked(end); };
        if (done()) return {};
        if constexpr (P::Threads::many) detail::SyncObserver::notify();
        [[maybe_unused]] const Stall<P> stall(*state_, StallCause::sync);
        if (!state_->syncer.lock_unless(done)) return {};
        const std::lock_guard lock(state_->syncer, std::adopt_lock);
        return state_->sync_log();
    }

    // Applies back-pressure after a commit that ends at `end`, and syncs the log if necessary.
    [[KVILT_ALWAYS_INLINE]] Result<void> after_commit(LogPosition end, std::size_t bytes, const WriteOptions& options)
        KVILT_EXCLUDES(writer_lock) {
        maintenance_.after_commit(bytes);
        if constexpr (P::durable)
            if (syncs(options)) return sync_to(end);
        return {};
    }

    // Returns true if a write with these options must be durable before it returns.
    bool syncs(const WriteOptions& options) const noexcept {
        if constexpr (P::durable)
            return options.sync || state_->options.log.sync == Sync::every_write;
        else
            return options.sync;
    }

    [[KVILT_ALWAYS_INLINE]] static Result<void> check_sync(const WriteOptions& options) {
        if (!P::durable && options.sync) return cannot_sync();
        return {};
    }

    // ---- committing

    template <std::same_as<detail::SchemaCheck>... SchemaChecks>
    Result<void> write_record(const Record& record, const WriteOptions& options, const SchemaChecks&... schema_checks) {
        KVILT_TRY(check_sizes(record.key.size(), record.cell.value.size()));
        const auto append_checked = [&]() KVILT_REQUIRES(writer_lock) -> Result<LogPosition> {
            if (!(schema_checks.holds() && ...)) [[unlikely]]
                return detail::SchemaCheck::stale();
            return append(record);
        };
        const bool grows = record.cell.kind == RecordKind::put;
        return commit_frame(LogRecord::bytes_for(record), grows, Always(), append_checked, options);
    }

    [[KVILT_ALWAYS_INLINE]] Result<LogPosition> append(const Record& record) KVILT_REQUIRES(writer_lock) {
        const auto fill = [&](char* at, Sequence first) {
            Record numbered = record;
            numbered.sequence = first;
            LogRecord::write(at, numbered);
        };
        const std::size_t bytes = LogRecord::bytes_for(record);
        // A hash index takes its cache miss while the record is being written to the log, instead of afterwards.
        if constexpr (requires(typename P::Index& index) { index.put(nullptr, index.prepare_put(record.key)); })
            return writer_.append(FrameKind::records, bytes, 1, fill, state_->active->index.prepare_put(record.key));
        else
            return writer_.append(FrameKind::records, bytes, 1, fill);
    }

    // Commits a frame whose body is known to be at most `body_bytes`. See Writer::prepare() for `grows`, and
    // commit_loop() for the callbacks. If the store is full, it drops expired records and retries.
    template <class Check, class Append>
    Result<void> commit_frame(std::size_t body_bytes, bool grows, Check check, Append append,
                              const WriteOptions& options) {
        const auto entered = state_->exclusive_use.enter();
        const auto prepare = [&]() KVILT_INLINE_LAMBDA KVILT_REQUIRES(writer_lock) {
            return writer_.prepare(body_bytes, grows);
        };
        return commit_or_expire<SyncBy::commit>(body_bytes, prepare, check, append, options);
    }

    template <SyncBy sync_by, class Prepare, class Check, class Append>
    [[KVILT_ALWAYS_INLINE]] Result<void> commit_or_expire(const std::size_t& body_bytes, const Prepare& prepare,
                                                          const Check& check, const Append& append,
                                                          const WriteOptions& options) {
        if constexpr (P::drops_expired)
            return expiry_.write(body_bytes,
                                 [&] { return commit_loop(body_bytes, prepare, check, append, options, sync_by); });
        else
            return commit_loop(body_bytes, prepare, check, append, options, sync_by);
    }

    // The write path. Every write goes through this function, except for cross-shard batches
    // (detail/shards/batch_writer.hpp).
    //
    //   prepare() -> Result<bool>         returns true if there is room for the frame; may set `body_bytes`
    //   check() -> Result<bool>           returns true if the commit should proceed
    //   append() -> Result<LogPosition>   appends the frame and returns its end
    //
    // 1. All three callbacks run under one hold of the writer lock, so no commit can come between a check and its
    //    append.
    // 2. If there is no room, the writer releases the lock, waits, and starts over. It cannot keep the lock, because
    //    making room requires the maintainer lock, which comes first in the lock order.
    // 3. check() runs only when there is room, so the commit never restarts after check() has returned true. check()
    //    may therefore release resources that the caller was holding, such as a snapshot.
    // 4. The frame is visible to readers as soon as it is appended. Back-pressure and the sync happen after the lock is
    //    released, so that concurrent writers can share a sync (see GroupCommitLock). If check() returns false, neither
    //    happens.
    // 5. If the sync fails, the frame is already visible. The write returns the error and the store becomes read-only.
    template <class Prepare, class Check, class Append>
    [[KVILT_ALWAYS_INLINE]] Result<void> commit_loop(const std::size_t& body_bytes, const Prepare& prepare,
                                                     [[maybe_unused]] const Check& check, const Append& append,
                                                     const WriteOptions& options, SyncBy sync_by)
        KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(check_sync(options));
        for (;;) {
            {
                if (!state_->writer.lock_with_backoff()) return detail::would_wait();
                detail::UniqueLock lock(state_->writer, std::adopt_lock);
                // Each Result ends at once, so that no later call forces the compiler to test it again.
                bool ready = false;
                if (auto prepared = prepare(); prepared.ok()) [[likely]]
                    ready = *prepared;
                else
                    return std::unexpected(std::move(prepared).error());
                if (ready) {
                    // Omitting the check at compile time keeps a plain put small enough to be inlined.
                    if constexpr (!std::same_as<Check, Always>) {
                        KVILT_TRY_ASSIGN(passed, check());
                        if (!passed) return {};
                    }
                    LogPosition end;
                    if (auto appended = append(); appended.has_value()) [[likely]]
                        end = *appended;
                    else
                        return std::unexpected(std::move(appended).error());
                    lock.unlock();
                    if (sync_by == SyncBy::commit) return after_commit(end, body_bytes + Frame::header_bytes, options);
                    maintenance_.after_commit(body_bytes + Frame::header_bytes);
                    return {};
                }
            }
            if (State<P>::must_not_wait()) return detail::would_wait();
            KVILT_TRY(maintenance_.wait_for_room());
        }
    }

private:
    // Returns a predicate that is true for cells that are neither tombstones nor expired. It is stateless without TTLs.
    auto liveness_at([[maybe_unused]] const ReadPoint* snapshot) const noexcept {
        if constexpr (P::drops_expired)
            return [this, snapshot](const Record& record) {
                return snapshot != nullptr ? state_->snapshots.shows(record, *snapshot)
                                           : state_->snapshots.shows(record);
            };
        else
            return [](const Record& record) { return record.cell.kind == RecordKind::put; };
    }

    // Forwards live records to `use`. This is a struct rather than a lambda, because a lambda would have to store a
    // pointer to each captured variable on every lookup.
    template <class IsLive, class Use>
    struct UseIfLive {
        void operator()(const Record& record) {
            live = is_live(record);
            if (live) use(record);
        }

        Use use; // a reference, unless the caller passed a temporary
        IsLive is_live;
        bool live = false;
    };

    // Completes a synced write that has written nothing. Its caller relies on the writes before it being durable.
    [[KVILT_COLD, KVILT_NOINLINE]] Result<void> sync_unwritten() {
        if constexpr (P::durable) {
            KVILT_TRY(state_->health.check_writable());
            return sync();
        } else {
            return cannot_sync();
        }
    }

    [[KVILT_COLD, KVILT_NOINLINE]] static std::unexpected<Error> cannot_sync() {
        return failure(Errc::invalid_option, "write",
                       "{.sync = true} requires a durable log; use log::Written instead of " +
                           std::string(P::LogKind::name));
    }

    static Result<std::unique_ptr<Engine>> start(std::unique_ptr<State<P>> state) {
        static_assert(Backend<Engine>);
        auto engine = std::make_unique<Engine>(std::move(state));
        KVILT_TRY(engine->start_timers());
        return engine;
    }

    template <SyncBy sync_by, class Append>
    Result<void> commit_for_node(std::size_t body_bytes, bool grows, bool is_metadata, Append append) {
        grows = needs_headroom(grows);
        const auto prepare = [&]() KVILT_REQUIRES(writer_lock) {
            return is_metadata ? writer_.prepare_metadata(body_bytes) : writer_.prepare(body_bytes, grows);
        };
        return commit_or_expire<sync_by>(body_bytes, prepare, Always(), append, {});
    }

    // Shards share one TTL clock, so the router rather than the engine saves it on close.
    bool is_shard() const noexcept { return state_->shard_group != nullptr; }

    Result<void> begin_range_tombstones_for([[maybe_unused]] const Batch& batch) {
        if constexpr (P::erases_ranges && P::on_disk)
            if (batch.erases_ranges()) {
                KVILT_TRY(resume_if_disk_was_full());
                return begin_range_tombstones(*state_);
            }
        return {};
    }

    auto hold_time() {
        if constexpr (P::drops_expired)
            return expiry_.hold_time();
        else
            return Absent();
    }

    static std::uint64_t memtable_bytes_in(const SuperVersion<P>& view, const Range& range) {
        std::uint64_t bytes = 0;
        for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable))
            bytes += MemTableSize<typename P::Index>(memtable->index).of(range);
        return bytes;
    }

    // Whether a memtable may hold a record or a range tombstone for `range`.
    bool memtables_affect([[maybe_unused]] const Range& range) const {
        if constexpr (P::ordered) {
            const Pin pin(state_->epochs);
            const SuperVersion<P>& view = state_->current_view();
            return view.range_tombstones != nullptr || memtable_bytes_in(view, range) != 0;
        }
        return true;
    }

    Result<void> compact_all() {
        KVILT_TRY(resume_if_disk_was_full());
        KVILT_TRY(state_->health.check_writable());
        if constexpr (P::tables) {
            {
                const detail::MutexLock lock(state_->maintainer);
                auto done = flush_under_lock();
                if (done) done = maintenance_.maintainer().compact_all();
                if constexpr (P::durable)
                    if (!done && done.error() == Errc::full && may_reclaim_space())
                        done = maintenance_.maintainer().reclaim_space(writer_);
                KVILT_TRY(done);
                maintenance_.maintainer().release_spare_segments();
            }
            maintenance_.wake(); // the worker verifies the new SSTables
            return {};
        } else {
            const detail::MutexLock lock(state_->maintainer);
            return maintenance_.clean_all();
        }
    }

    bool may_reclaim_space() KVILT_REQUIRES(maintainer_lock) {
        maintenance_.maintainer().measure_space();
        return state_->health.healthy() && state_->space.keeps_headroom();
    }

    // Whether a full disk has kept the store from writing since it was opened. The worker must have stopped.
    bool has_nothing_to_save() KVILT_UNCHECKED {
        if constexpr (P::durable) return state_->manifest().deferred() && state_->log->synced() >= state_->log->end();
        return false;
    }

    Result<void> close_files() {
        maintenance_.stop();
        if (state_->options.read_only) return {};
        if (!is_shard())
            if (auto resumed = resume_if_disk_was_full(); !resumed)
                return resumed.error() == Errc::full && has_nothing_to_save() ? Result<void>() : resumed;
        KVILT_TRY(state_->health.check_no_failure());
        if constexpr (P::tables && P::durable) flush_on_close();
        KVILT_TRY(seal_on_close());
        KVILT_TRY(state_->health.check_no_damage());
        return state_->check_present();
    }

    KVILT_REQUIRES(maintainer_lock)
    KVILT_EXCLUDES(writer_lock)
    Result<void> flush_under_lock()
        requires P::tables
    {
        KVILT_TRY(maintenance_.maintainer().flush_all()); // make room to freeze another memtable
        {
            const detail::MutexLock lock(state_->writer);
            KVILT_TRY(writer_.freeze());
        }
        return maintenance_.maintainer().flush_all();
    }

    Result<void> rewrite_log() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        if constexpr (P::durable) {
            return engine::rewrite_log(*state_, writer_);
        } else {
            KVILT_TRY(state_->manifest().rewrite(state_->manifest().state()));
            return flush_under_lock();
        }
    }

    // Spares the next open the replay of a long WAL. The WAL makes the flush optional, so a failure is ignored.
    [[KVILT_COLD]] void flush_on_close() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        const detail::MutexLock lock(state_->maintainer);
        detail::UniqueLock writing(state_->writer);
        const std::size_t bytes = writer_.usage().unflushed_bytes;
        // Each open also checks that the rest of the last segment is empty.
        const bool is_oversized =
            state_->log->room() > 2 * std::max(replay_bytes_max, state_->options.log.segment_bytes_min);
        writing.unlock();
        if ((bytes <= replay_bytes_max && !is_oversized) || !state_->health.healthy() || writer_.device_full()) return;
        KVILT_TRY_BLOCK {
            if (maintenance_.maintainer().measure_space() / 2 > bytes) static_cast<void>(flush_under_lock());
        }
        KVILT_CATCH(...) {}
    }

    // A closed store keeps enough of its reserve to open and erase keys after other programs have filled the disk. The
    // larger reserve that log cleaning needs is kept only if the disk is already getting full.
    std::size_t closed_reserve_bytes() const KVILT_REQUIRES(writer_lock) {
        const auto free = state_->disk.free_bytes();
        if (!free || state_->options.log.spare_bytes_max == 0) return 0;
        if (P::tables || *free / 16 < state_->live_bytes) return SpaceManager::unlimited;
        return ReservedSpace::bytes_for_erases(state_->live_bytes);
    }

    // A put that starts a segment allocates the reserve. But a short run may only have continued the last segment, and
    // erases may have used the reserve.
    void refill_closed_reserve() KVILT_REQUIRES(writer_lock) {
        if constexpr (P::tables) {
            state_->space.refill_reserve(writer_.usage());
        } else if (!is_shard() && state_->options.node_device == nullptr) { // shards and nodes must share the space
            state_->reserved_space.adopt(state_->disk);
            state_->reserved_space.refill(ReservedSpace::bytes_for_erases(0), state_->disk);
        }
    }

    // Seals the log and lists its segments in the manifest, so that recovery treats missing data as corruption rather
    // than as a torn tail. It edits the manifest without the maintainer lock, because the worker has stopped and no
    // other call may overlap close().
    Result<void> seal_on_close() KVILT_UNCHECKED {
        if constexpr (P::durable) {
            const detail::MutexLock lock(state_->writer);
            state_->epochs.collect();
            state_->free_ready(); // free segments first, so that the manifest does not list them
            auto& log = *state_->log;
            state_->reserved_space.shrink(closed_reserve_bytes(), state_->disk, log); // also deletes the spare files
            auto sealed = log.seal();
            if (!sealed) return state_->health.enter_read_only(std::move(sealed).error());
            // Closing another shard may sync this one, which must not write a mark after the seal.
            state_->marked.store(log.synced().packed());
            ManifestEdit edit{.unlisted_from = log.next_number()};
            for (const SegmentNumber number : log.segments())
                edit.sealed.push_back({number, static_cast<std::uint32_t>(log.used_bytes(number))});
            // After a run without writes, the manifest already holds this information, and the next open can keep it.
            Manifest& manifest = state_->manifest();
            const LogState& known = manifest.state().log;
            const bool same_next = log.next_number() == std::max(known.unlisted_from, known.reopened.number + 1);
            if (last_sequence() != 0 && !manifest.edited() && !manifest.broken() && same_next &&
                known.describes(edit.sealed))
                return {};
            auto appended = manifest.append(edit);
            if (appended && last_sequence() != 0 && closed_reserve_bytes() != 0) refill_closed_reserve();
            if (appended || appended.error() != Errc::full || manifest.broken()) return appended;
            state_->reserved_space.shrink(state_->reserved_space.bytes() / 2, state_->disk);
            return manifest.append(edit);
        } else if constexpr (P::tables) {
            return flush();
        } else {
            return {};
        }
    }

    std::unique_ptr<State<P>> state_;
    Writer<P> writer_;
    MaintenanceScheduler<P> maintenance_;
    Reader<P> reader_;
    [[KVILT_NO_UNIQUE_ADDRESS]] ExpiryOf<P> expiry_; // destroyed first: its timer uses the other members
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
