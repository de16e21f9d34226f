// A storage engine for keys and values as bytes. It combines the parts in engine/ behind the calls that a Store makes.
// docs/design/write_path.md, docs/design/read_path.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/checkpoint.hpp>
#include <kvilt/detail/engine/compaction/maintenance_scheduler.hpp>
#include <kvilt/detail/engine/read/reader.hpp>
#include <kvilt/detail/engine/read/scan.hpp>
#include <kvilt/detail/engine/recovery.hpp>
#include <kvilt/detail/engine/write/range_eraser.hpp>

#include <algorithm>
#include <concepts>
#include <condition_variable> // has the durations, and takes less time to compile than <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// Selects whether a commit performs a requested WAL sync itself or leaves it to the caller. A caller that commits many
// frames, or that holds a lock, syncs once afterwards.
enum class SyncBy : std::uint8_t { commit, caller };

template <class Local>
class OptimisticCommit;

// The TTL part of an engine. It is empty unless records can expire; detail/engine/expiry/expiry.hpp supplies it for
// that case, so other stores do not compile it.
template <class P>
class Expiry {
public:
    static constexpr bool supplied = false;
    using PutOptions = WriteOptions;

    Expiry(State<P>&, Writer<P>&, MaintenanceScheduler<P>&) noexcept {}
};

// A Backend: see docs/design/backend.md. Thread-safe under threads::Many.
template <class P>
class Engine {
    static constexpr bool expires = P::expires;

public:
    using Policies = P;
    using Pin = typename Epochs<typename P::Threads>::Pin;
    using ReadPoint = typename SnapshotsOf<P>::type::Mark;
    using ScanCursor = Scan<P>;
    using PutOptions = typename Expiry<P>::PutOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using Transaction = detail::TransactionBackend<Engine>;
    using Committer = OptimisticCommit<Engine>;
    static constexpr Capabilities provides =
        P::provides | Capabilities{Capability::ordered_placement, Capability::multi_get};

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

    // For a shard, whose router calls expiry().start(). Others use open().
    explicit Engine(std::unique_ptr<State<P>> state)
        : state_(std::move(state)), writer_(*state_), maintenance_(*state_, writer_), reader_(*state_),
          expiry_(*state_, writer_, maintenance_) {
        if (!state_->options.read_only) maintenance_.start();
    }
    Engine(const Engine&) = delete;
    Engine& operator=(const Engine&) = delete;

    // ---- writing

    template <class Options = PutOptions, std::same_as<detail::Fence>... Fences>
    [[gnu::always_inline]] Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options,
                                              const Fences&... fences) {
        const Cell cell{.kind = value ? Kind::put : Kind::tombstone, .value = value.value_or(Bytes())};
        if constexpr (TtlOptions<Options>) {
            KVILT_TRY_ASSIGN(deadline, value ? deadline_of(options) : no_deadline);
            const DeadlineStamp stamp(deadline);
            return write_record({.key = key, .cell = {cell.kind, stamp.bytes(), cell.value}}, {.sync = options.sync},
                                fences...);
        } else {
            return write_record({.key = key, .cell = cell}, options, fences...);
        }
    }

    template <class Options = PutOptions, std::same_as<detail::Fence>... Fences>
    Result<bool> write(Bytes key, std::optional<Bytes> desired, const Equals& condition, const Options& options,
                       const Fences&... fences) {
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
            if (!(fences.holds() && ...)) [[unlikely]]
                return detail::Fence::stale();
            detail::Comparison found{condition.value};
            KVILT_TRY(found.read(*this, key));
            equal = found.equal;
            if constexpr (expires) current = found.deadline;
            return equal;
        };
        const auto append_desired = [&] {
            const DeadlineStamp stamp(expires && desired ? deadline.value_or(current) : no_deadline);
            const Kind kind = desired ? Kind::put : Kind::tombstone;
            return append({.key = key, .cell = {.kind = kind, .stamp = stamp.bytes(), .value = value}});
        };
        const std::size_t bytes =
            LogRecord::bytes_for(expires ? DeadlineStamp::bytes_max : 0, key.size(), value.size());
        KVILT_TRY(commit_frame(bytes, desired.has_value(), compare, append_desired, {.sync = options.sync}));
        return equal;
    }

    // Writes a record about the owner of the engine, a node of cluster/. Such records are few and small, and each
    // replaces the one before, so they may exceed the memory budget, as erases may.
    Result<void> put_metadata(Bytes key, Bytes value) {
        const Record record{.key = key, .cell = {.kind = Kind::put, .value = value}};
        const std::size_t bytes = LogRecord::bytes_for(record);
        const auto write = [&] { return append(record); };
        return or_in_reserve(commit_frame(bytes, false, Always(), write, {}), bytes, write);
    }

    // Commits `count` LogRecords, whose keys may be longer than those of users, without syncing them. For `grows` see
    // Writer::prepare(), and for `is_metadata` see put_metadata().
    Result<void> commit_unsynced(Bytes records, std::size_t count, bool grows, bool is_metadata) {
        bool had_room = false;
        const auto write = [&] {
            had_room = true;
            return writer_.append(FrameKind::records, records.size(), count,
                                  [&](char* at, Sequence first) { Writer<P>::copy_numbered(at, records, first); });
        };
        auto written = commit_frame<SyncBy::caller>(records.size(), grows, Always(), write, {});
        if (!had_room && is_metadata) [[unlikely]]
            written = or_in_reserve(std::move(written), records.size(), write);
        return written;
    }

    Result<void> commit(const Batch& batch, Always, const WriteOptions& options) {
        KVILT_TRY(batch.check());
        if (batch.empty()) return {};
        KVILT_TRY(begin_range_tombstones_for(batch));
        const auto write = [&] { return writer_.append(batch); };
        return commit_frame(batch.bytes().size(), batch.grows(), Always(), write, options);
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        return commit_if(batch, [&] { return kvilt::detail::all_equal(*this, condition); }, options);
    }

    // Applies the batch if check() returns true, as a Result<bool>. Returns whether it did. See commit_frame().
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
        const auto write = [&] { return writer_.append(batch); };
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

    // `use` may write to this engine.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        const auto entered = state_->exclusive_use.enter();
        const Pin pin(state_->epochs);
        UseIfLive<decltype(liveness_at(at.snapshot)), Use> use_record{std::forward<Use>(use), liveness_at(at.snapshot)};
        auto found = at.snapshot != nullptr ? reader_.find(pin, key, *at.snapshot, use_record)
                                            : reader_.find_newest(pin, key, use_record);
        maintenance_.after_read(pin);
        if (!found) return found;
        return use_record.live;
    }

    // Without a snapshot, it overlaps the cache misses of several lookups.
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        const auto entered = state_->exclusive_use.enter();
        if (at.snapshot != nullptr) return kvilt::detail::read_one_by_one(*this, keys, at, use);
        for (std::size_t done = 0; done < keys.size(); done += interleaved_lookups_max) {
            const auto some = keys.subspan(done, std::min(interleaved_lookups_max, keys.size() - done));
            const Pin pin(state_->epochs);
            KVILT_TRY(reader_.find_newest_of(pin, some, [&](std::size_t n, const Record& record) {
                if (state_->snapshots.shows(record.cell)) use(done + n, record);
            }));
            maintenance_.after_read(pin);
        }
        return {};
    }

    // For the nodes of a ring, which take no snapshots and check deadlines themselves: reads the newest record.
    template <class Use>
    [[gnu::always_inline]] Result<bool> read_newest(Bytes key, Use&& use) const
        requires(!expires)
    {
        const auto entered = state_->exclusive_use.enter();
        const Pin pin(state_->epochs);
        bool live = false;
        KVILT_TRY(reader_.find_newest(pin, key, [&](const Record& record) {
            live = record.cell.kind == Kind::put;
            if (live) use(record);
        }));
        maintenance_.after_read(pin);
        return live;
    }

    Scan<P> cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        const auto entered = state_->exclusive_use.enter();
        if constexpr (counts_reads<P>) maintenance_.after_read(Pin(state_->epochs)); // counts the scans before this one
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

    // The time against which deadlines are compared.
    Deadline now() const
        requires expires
    {
        return state_->snapshots.now();
    }

    // The deadline of a value that is written now. The first deadline changes the format of a store on disk.
    Result<Deadline> deadline_of(const PutOptions& options)
        requires expires
    {
        if (!options.has_deadline()) return no_deadline;
        if (!expiry_.enabled()) [[unlikely]]
            KVILT_TRY(expiry_.enable());
        return options.deadline(now());
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires expires
    {
        RemainingTtl left;
        KVILT_TRY(read(key, at, [&](const Record& record) {
            left =
                P::Conflict::ttl(DeadlineStamp::read(record.cell), at.snapshot != nullptr ? at.snapshot->now : now());
        }));
        return left;
    }
    std::chrono::microseconds time_until(Deadline deadline) const
        requires expires
    {
        return P::Conflict::ttl(deadline, now());
    }

    // ---- maintenance

    // When it returns, everything committed before the call survives power loss.
    Result<void> sync()
        requires P::durable
    {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(sync_to(state_->log->end()));
        return state_->check_present();
    }

    // When it returns, everything committed before the call is in tables.
    Result<void> flush()
        requires P::tables
    {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(state_->health.check_no_failure());
        {
            const detail::MutexLock lock(state_->maintainer);
            KVILT_TRY(flush_under_lock());
            maintenance_.maintainer().release_spare_segments();
        }
        maintenance_.wake(); // a compaction may be due
        return {};
    }

    // Compacts all tables into one run. Without tables: cleans every segment. Drops what has expired before the call.
    Result<void> compact() {
        const auto entered = state_->exclusive_use.enter();
        if constexpr (expires) {
            const auto held = expiry_.hold_time();
            return compact_all();
        } else {
            return compact_all();
        }
    }

    Result<void> checkpoint(const std::string& directory)
        requires P::on_disk
    {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(checkpoint_data(directory));
        if constexpr (expires)
            if (!is_shard()) return expiry_.copy_clock(directory);
        return {};
    }

    // Reads and checks every byte on disk. Returns their number.
    Result<std::uint64_t> verify() const
        requires P::on_disk
    {
        const auto entered = state_->exclusive_use.enter();
        std::uint64_t bytes = 0;
        {
            const detail::MutexLock lock(state_->maintainer); // its holder may replace the manifest file
            KVILT_TRY_ASSIGN(manifest, Manifest::read(state_->disk.environment, state_->disk.directory));
            bytes += manifest.bytes();
        }
        if constexpr (P::durable) {
            const typename State<P>::SegmentPin reader(*state_);
            KVILT_TRY_ASSIGN(in_log, state_->log->verify());
            bytes += in_log;
        }
        if constexpr (P::tables) {
            const Pin pin(state_->epochs);
            KVILT_TRY_ASSIGN(in_tables, state_->tables->verify(*state_->current_view().tables));
            bytes += in_tables;
        }
        return bytes;
    }

    Stats stats() const {
        const auto entered = state_->exclusive_use.enter();
        const std::optional<Error> last_error = maintenance_.last_error();
        Stats result;
        const Pin pin(state_->epochs);
        {
            const detail::MutexLock lock(state_->writer);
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
            result.tables = tables.files;
            result.runs = tables.runs;
            result.table_bytes = tables.bytes;
            result.table_entries = tables.entries;
            result.table_tombstones = tables.tombstones;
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

    // After a failed write or sync: writes to new files what may not be durable. Then the store accepts writes again.
    // After damage it does so only if verify() finds none any more.
    Result<void> resume()
        requires P::on_disk
    {
        const auto entered = state_->exclusive_use.enter();
        if (state_->options.read_only) return state_->health.check_writable();
        if (const detail::MutexLock lock(state_->maintainer); !state_->health.check_no_failure()) {
            KVILT_TRY(state_->check_present());
            KVILT_TRY(rewrite_log());
            state_->health.clear_failure(); // last, because nothing may be appended to the old log
        }
        if (state_->health.check_no_damage()) return {};
        KVILT_TRY(verify());
        state_->health.clear_damage();
        return {};
    }

    // A point read runs its callback, or a codec, under an epoch pin.
    Result<void> check_may_close() const {
        if (state_->epochs.pinned_by_this_thread()) return kvilt::detail::closed_by_callback();
        return {};
    }

    // If it succeeds, everything acknowledged is durable. No member may be called afterwards.
    Result<void> close() {
        const auto entered = state_->exclusive_use.enter();
        if constexpr (expires) expiry_.stop();
        auto closed = close_files();
        if constexpr (expires)
            if (!is_shard()) expiry_.settle_clock();
        return closed;
    }

    // ---- the engines of a store, for code that works on an engine and on a router alike

    static constexpr std::size_t engine_count() noexcept { return 1; }
    Engine& engine_at(std::size_t) noexcept { return *this; }
    static constexpr std::size_t shard_index(Bytes) noexcept { return 0; }

    // ---- the condition of the engine, for the nodes of a ring, change feeds, bulk loads and backups

    // The sequence of the last record that readers see.
    Sequence last_sequence() const noexcept { return state_->published.load(); }
    LogPosition log_end() const noexcept { return state_->log->end(); }
    const StoreDirectoryOf<P>& disk() const noexcept { return state_->disk; }
    bool healthy() const noexcept { return state_->health.healthy(); }
    Result<void> check_writable() const { return state_->health.check_writable(); }
    // Makes the engine read-only if its directory is gone.
    Result<void> check_present() { return state_->check_present(); }
    bool device_full() const noexcept { return writer_.device_full(); }

    // Whether the WAL has more than two segments, whose average size is at most `segment_bytes`.
    bool has_short_segments(std::size_t segment_bytes) const
        requires P::durable
    {
        const std::size_t segments = state_->log->segments().size();
        return segments > 2 && state_->log->disk_bytes() <= segments * segment_bytes;
    }

    // ---- only for detail/engine/ and detail/shards/, which tests/tidy checks

    State<P>& state() noexcept { return *state_; }
    Writer<P>& writer() noexcept { return writer_; }
    MaintenanceScheduler<P>& maintenance() noexcept { return maintenance_; }
    Expiry<P>& expiry() noexcept { return expiry_; }

    KVILT_EXCLUDES(state_->writer)
    Result<void> sync_to(LogPosition end)
        requires P::durable
    {
        const auto done = [&] { return state_->log->synced() >= end; };
        if (done()) return {};
        [[maybe_unused]] const Stall<P> stall(*state_, StallCause::sync);
        if (!state_->syncer.lock_unless(done)) return {};
        const std::lock_guard lock(state_->syncer, std::adopt_lock);
        return state_->sync_log();
    }

    // Does what follows a commit that ends at `end`. The caller has released the writer lock.
    [[gnu::always_inline]] Result<void> after_commit(LogPosition end, std::size_t bytes, const WriteOptions& options)
        KVILT_EXCLUDES(state_->writer) {
        maintenance_.after_commit(bytes);
        if constexpr (P::durable)
            if (syncs(options)) return sync_to(end);
        return {};
    }

    // Whether a write with these options must survive power loss when it returns.
    bool syncs(const WriteOptions& options) const noexcept {
        if constexpr (P::durable)
            return options.sync || state_->options.log.sync == Sync::every_write;
        else
            return options.sync;
    }

    [[gnu::always_inline]] static Result<void> check_sync(const WriteOptions& options) {
        if (!P::durable && options.sync) return cannot_sync();
        return {};
    }

    // ---- committing

    template <std::same_as<detail::Fence>... Fences>
    Result<void> write_record(const Record& record, const WriteOptions& options, const Fences&... fences) {
        KVILT_TRY(check_sizes(record.key.size(), record.cell.value.size()));
        const auto append_fenced = [&]() -> Result<LogPosition> {
            if (!(fences.holds() && ...)) [[unlikely]]
                return detail::Fence::stale();
            return append(record);
        };
        const bool grows = record.cell.kind == Kind::put;
        return commit_frame(LogRecord::bytes_for(record), grows, Always(), append_fenced, options);
    }

    [[gnu::always_inline]] Result<LogPosition> append(const Record& record) {
        return writer_.append(FrameKind::records, LogRecord::bytes_for(record), 1, [&](char* at, Sequence first) {
            Record numbered = record;
            numbered.sequence = first;
            LogRecord::write(at, numbered);
        });
    }

    // Commits a frame whose size is known in advance: at most `body_bytes`. For `grows` see Writer::prepare(), and for
    // check() and append() see commit_loop(). If the store is full, expired records make room.
    template <SyncBy sync_by = SyncBy::commit, class Check, class Append>
    Result<void> commit_frame(std::size_t body_bytes, bool grows, Check check, Append append,
                              const WriteOptions& options) {
        const auto entered = state_->exclusive_use.enter();
        const auto prepare = [&]() __attribute__((always_inline)) { return writer_.prepare(body_bytes, grows); };
        if constexpr (expires)
            return expiry_.write(body_bytes,
                                 [&] { return commit_loop(body_bytes, prepare, check, append, options, sync_by); });
        else
            return commit_loop(body_bytes, prepare, check, append, options, sync_by);
    }

    // The commit protocol of one engine. Every write takes this path, except a batch that spans shards
    // (detail/shards/batch_writer.hpp) and metadata that is written into the reserve of a full device.
    //   prepare() -> Result<bool>         whether there is room for the frame; it may set `body_bytes`
    //   check() -> Result<bool>           whether to commit
    //   append() -> Result<LogPosition>   appends the frame and returns its end
    //
    // 1. All three run in one hold of the writer lock, so no other commit comes between a check and its append.
    // 2. Without room, the writer waits without the writer lock, because making room takes the maintainer lock, which
    //    precedes it in the lock order. Then it starts over.
    // 3. check() runs only once there is room. So after it has returned true the commit never starts over, and check()
    //    may release what the caller has held until then, such as a snapshot.
    // 4. Readers see the frame as soon as it is appended. Back-pressure and the sync follow after the lock is released,
    //    so that concurrent writers share one sync (group commit). A commit that check() declines causes neither.
    // 5. An error from the sync comes after the frame has become visible. The store is then read-only.
    template <class Prepare, class Check, class Append>
    [[gnu::always_inline]] Result<void> commit_loop(const std::size_t& body_bytes, const Prepare& prepare,
                                                    [[maybe_unused]] const Check& check, const Append& append,
                                                    const WriteOptions& options, SyncBy sync_by) {
        const auto entered = state_->exclusive_use.enter();
        KVILT_TRY(check_sync(options));
        for (;;) {
            {
                detail::UniqueLock lock(state_->writer);
                KVILT_TRY_ASSIGN(ready, prepare());
                if (ready) {
                    if constexpr (!std::same_as<Check, Always>) { // keeps a put small enough to be inlined
                        KVILT_TRY_ASSIGN(passed, check());
                        if (!passed) return {};
                    }
                    KVILT_TRY_ASSIGN(end, append());
                    lock.unlock();
                    if (sync_by == SyncBy::commit) return after_commit(end, body_bytes + Frame::header_bytes, options);
                    maintenance_.after_commit(body_bytes + Frame::header_bytes);
                    return {};
                }
            }
            KVILT_TRY(maintenance_.wait_for_room());
        }
    }

private:
    // Returns a predicate that tells whether a cell is neither a tombstone nor expired. Without TTLs it has no state.
    auto liveness_at([[maybe_unused]] const ReadPoint* snapshot) const noexcept {
        if constexpr (expires)
            return [this, snapshot](const Cell& cell) {
                return snapshot != nullptr ? state_->snapshots.shows(cell, *snapshot) : state_->snapshots.shows(cell);
            };
        else
            return [](const Cell& cell) { return cell.kind == Kind::put; };
    }

    // Passes a live record on to `use`. Not a closure, which would store a pointer to each member on every lookup.
    template <class IsLive, class Use>
    struct UseIfLive {
        void operator()(const Record& record) {
            live = is_live(record.cell);
            if (live) use(record);
        }

        Use use; // a reference, unless the caller has passed a temporary
        IsLive is_live;
        bool live = false;
    };

    [[gnu::cold, gnu::noinline]] static std::unexpected<Error> cannot_sync() {
        return failure(Errc::invalid_option, "write",
                       "{.sync = true} needs a log that can sync; choose log::Mapped instead of " +
                           std::string(P::LogKind::name));
    }

    static std::unique_ptr<Engine> start(std::unique_ptr<State<P>> state) {
        static_assert(Backend<Engine>);
        auto engine = std::make_unique<Engine>(std::move(state));
        if constexpr (expires) engine->expiry().start();
        return engine;
    }

    // If the engine has refused metadata with `ended`, tries Writer::prepare_in_reserve() and appends it.
    template <class Append>
    Result<void> or_in_reserve(Result<void> ended, [[maybe_unused]] std::size_t body_bytes,
                               [[maybe_unused]] Append append) {
        if constexpr (P::tables && P::durable) {
            if (ended || (ended.error() != Errc::full && ended.error() != Errc::read_only)) return ended;
            detail::UniqueLock lock(state_->writer);
            if (!writer_.prepare_in_reserve(body_bytes)) return ended;
            KVILT_TRY_ASSIGN(end, append());
            lock.unlock();
            return syncs({}) ? sync_to(end) : Result<void>();
        }
        return ended;
    }

    // Shards share one clock, which their router copies and settles.
    bool is_shard() const noexcept { return state_->shard_group != nullptr; }

    Result<void> begin_range_tombstones_for([[maybe_unused]] const Batch& batch) {
        if constexpr (P::erases_ranges && P::on_disk)
            if (batch.erases_ranges()) return begin_range_tombstones(*state_);
        return {};
    }

    Result<void> compact_all() {
        KVILT_TRY(state_->health.check_writable());
        if constexpr (P::tables) {
            {
                const detail::MutexLock lock(state_->maintainer);
                KVILT_TRY(flush_under_lock());
                KVILT_TRY(maintenance_.maintainer().compact_all());
                maintenance_.maintainer().release_spare_segments();
            }
            maintenance_.wake(); // the worker checks the new tables
            return {};
        } else {
            const detail::MutexLock lock(state_->maintainer);
            return maintenance_.clean_all();
        }
    }

    Result<void> checkpoint_data(const std::string& directory)
        requires P::on_disk
    {
        if constexpr (P::tables) {
            const detail::MutexLock lock(state_->maintainer);
            if (!state_->options.read_only) KVILT_TRY(flush_under_lock());
            return checkpoint_tables(*state_, state_->disk.resolve_user_path(directory));
        } else
            return checkpoint_log(*state_, state_->disk.resolve_user_path(directory));
    }

    Result<void> close_files() {
        maintenance_.stop();
        if (state_->options.read_only) return {};
        KVILT_TRY(state_->health.check_no_failure());
        KVILT_TRY(seal_on_close());
        KVILT_TRY(state_->health.check_no_damage());
        return state_->check_present();
    }

    KVILT_REQUIRES(state_->maintainer)
    Result<void> flush_under_lock()
        requires P::tables
    {
        KVILT_TRY(maintenance_.maintainer().flush_all()); // first: only a few memtables may be frozen at a time
        {
            const detail::MutexLock lock(state_->writer);
            KVILT_TRY(writer_.freeze());
        }
        return maintenance_.maintainer().flush_all();
    }

    Result<void> rewrite_log() KVILT_REQUIRES(state_->maintainer) {
        KVILT_TRY(state_->disk.manifest->rewrite(state_->disk.manifest->state()));
        if constexpr (P::durable) {
            const detail::MutexLock syncing(state_->syncer);
            const detail::MutexLock writing(state_->writer);
            KVILT_TRY(state_->log->rewrite_to_new_file());
            return writer_.begin_segment();
        } else {
            return flush_under_lock();
        }
    }

    // Seals the log and lists its segments in the manifest: if one is missing later it was lost, not torn by a crash.
    Result<void> seal_on_close() {
        if constexpr (P::durable) {
            const detail::MutexLock lock(state_->writer);
            state_->epochs.collect();
            state_->free_ready(); // a freed segment must not be listed
            auto& log = *state_->log;
            state_->reserved_space.shrink(0, state_->disk, log); // a closed store needs none, nor spare files
            auto sealed = log.seal();
            if (!sealed) return state_->health.enter_read_only(std::move(sealed).error());
            ManifestEdit edit{.unlisted_from = log.next_number()};
            for (const SegmentNumber number : log.segments())
                edit.sealed.push_back({number, static_cast<std::uint32_t>(log.used_bytes(number))});
            return state_->disk.manifest->append(edit);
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
    [[no_unique_address]] Expiry<P> expiry_; // destroyed first: its timer uses the other members
};

} // namespace kvilt::engine
