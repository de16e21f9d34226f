// The state that the components of one engine share, and the locks that protect it.
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/expiry/expiring_snapshots.hpp>
#include <kvilt/detail/engine/health.hpp>
#include <kvilt/detail/engine/policies.hpp>
#include <kvilt/detail/engine/read/empty_ranges.hpp>
#include <kvilt/detail/engine/read/hazard_pointers.hpp>
#include <kvilt/detail/engine/read/skipped_keys.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>
#include <kvilt/detail/engine/space/space_manager.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/engine/write/backoff_mutex.hpp>
#include <kvilt/detail/engine/write/group_commit_lock.hpp>
#include <kvilt/detail/engine/write/version_copies.hpp>
#include <kvilt/detail/engine/write/waiter_counting_mutex.hpp>
#include <kvilt/detail/engine/write/write_gate.hpp>
#include <kvilt/detail/env/exclusive_use.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A memtable's index and the log segments that hold its records. The two are frozen and flushed as a unit.
template <class P>
struct MemTableInstance {
    MemTableInstance(const typename P::MemTable::Options& options, Epochs<typename P::Threads>& epochs,
                     ReclaimEpoch when)
        : index(options, epochs), birth_epoch(when) {}

    typename P::Index index;
    MemTableInstance* older = nullptr; // the next older memtable; read it through SuperVersion::older()
    std::vector<SegmentNumber> segments{};
    ReclaimEpoch birth_epoch;
    std::size_t log_bytes = 0;
    std::size_t erases = 0;       // the number of point tombstones written
    std::size_t erased_bytes = 0; // of those tombstones and of the records that they have replaced here
    Sequence before = 0;          // all of its records are newer than this
    Sequence highest = 0;
    Sequence first_range_tombstone = sequence_max; // since the store was opened
    bool has_parts = false;                        // contains parts of cross-shard batches
    bool has_range_tombstones = false;
};

// Placeholder for a component that this combination of policies does not have.
struct Absent {};

template <class P>
struct TablesOf {
    using type = Absent;
};
template <class P>
    requires(P::lsm && !P::drops_expired)
struct TablesOf<P> {
    using type = typename P::Table::template Tables<typename P::Threads>;
};
template <class P>
    requires(P::lsm && P::drops_expired)
struct TablesOf<P> {
    using type = typename P::Table::template ExpiringTables<typename P::Threads, ExpiringReadPoints>;
};
template <class P>
    requires(P::tables && !P::lsm)
struct TablesOf<P> {
    using type =
        table::detail::CustomTables<typename P::Table,
                                    std::conditional_t<P::drops_expired, ExpiringReadPoints, std::vector<Sequence>>>;
};

template <class P>
using SnapshotsOf = std::conditional_t<P::drops_expired, ExpiringSnapshots<typename P::Threads, ExpiryClockOf<P>>,
                                       Snapshots<typename P::Threads>>;

template <class P>
struct VersionOf {
    using type = const void;
};
template <class P>
    requires P::tables
struct VersionOf<P> {
    using type = const typename TablesOf<P>::type::Version;
};

// The sources that a read searches, from newest to oldest: the active memtable, the frozen memtables and the SSTables.
// As in RocksDB, a SuperVersion is immutable and is replaced as a whole. Only the active memtable's index changes.
template <class P>
struct SuperVersion {
    MemTableInstance<P>* active = nullptr;
    MemTableInstance<P>* oldest = nullptr; // the oldest frozen memtable, or `active` if none is frozen
    std::size_t frozen = 0;                // number of frozen memtables
    typename VersionOf<P>::type* tables = nullptr;
    ReclaimEpoch birth_epoch = 0;
    ReclaimEpoch tables_birth_epoch = 0;
    RangeTombstonesPtr range_tombstones{}; // LSM stores only: the tombstones that may cover a record in this view

    // Returns true if a range tombstone hides `record` from a reader at sequence `at`.
    [[KVILT_ALWAYS_INLINE]] bool hides(const Record& record, Sequence at) const noexcept {
        return range_tombstones != nullptr && range_tombstones->hides(record.key, record.sequence, at);
    }
    [[KVILT_NOINLINE, KVILT_COLD]] bool hides(const LogRecord& record, Sequence at) const noexcept {
        return hides(record.record(), at);
    }

    // Returns the next older memtable, or null if `memtable` is the oldest in this view.
    MemTableInstance<P>* older(const MemTableInstance<P>* memtable) const noexcept {
        return memtable == oldest ? nullptr : memtable->older;
    }
};

// Whether the engine counts reads that search more than one run. The worker uses the count to trigger compactions.
template <class P>
inline constexpr bool counts_reads = P::tables && P::Threads::many;

template <class P>
using StoreDirectoryOf = std::conditional_t<P::on_disk, StoreDirectory, Absent>;

// Lets one shard act on all shards of its store, which is necessary because a batch can span several of them.
class ShardGroup {
public:
    // Makes everything that any shard committed before the call durable.
    virtual Result<void> make_durable() = 0;
    // Lets the shards of an LSM store reclaim space, one after the other, until `wanted_bytes` are free.
    virtual void reclaim_space(std::size_t wanted_bytes) = 0;
    // Does the work of engine::resume_after_full_disk() for all shards together.
    virtual Result<void> resume_after_full_disk() = 0;

    // The disk space that the shards of a log-only store have released from their reserves, and still need.
    std::atomic<std::size_t> released_bytes{0};

protected:
    ~ShardGroup() = default;
};

// An LSM store flushes a longer WAL than this when it rests or is closed, or else when it has had to replay it a
// second time. A shorter one is kept, so that a program that writes little on each run does not leave an SSTable each
// time. docs/decisions/0053-reuse-the-last-wal-segment.md
inline constexpr std::size_t replay_bytes_max = 256_KiB;

// Statistics of the open store. The writer and the maintainer update them, and any thread may read them.
template <ThreadsTag Threads>
struct Counters {
    template <class T>
    using Atomic = typename Threads::template Atomic<T>;
    Atomic<std::uint64_t> flushes{0};
    Atomic<std::uint64_t> compactions{0};
    Atomic<std::uint64_t> cleaned_segments{0};
    Atomic<std::uint64_t> stalls{0};
    Atomic<std::uint64_t> bytes_cut{0}; // log bytes that the last recovery discarded
};

// The names by which annotations refer to State::maintainer and State::writer.
inline constexpr detail::LockRole maintainer_lock{};
inline constexpr detail::LockRole writer_lock{};

// Clang cannot resolve a lock that is passed as a template argument, so RoleMutex gets the roles through these types.
struct MaintainerRole {
    static const detail::LockRole& role() KVILT_RETURNS_LOCK(maintainer_lock) { return maintainer_lock; }
};
struct WriterRole {
    static const detail::LockRole& role() KVILT_RETURNS_LOCK(writer_lock) { return writer_lock; }
};

// Locking. The engine has four locks, listed in the order in which a thread must acquire them:
//
//   maintainer  Serializes flushes, compactions and manifest edits. It is held across I/O.
//   syncer      Serializes WAL syncs; see GroupCommitLock.
//   writer      Serializes commits, and all other changes to the log, the active memtable and the SuperVersion.
//   freeing     Protects the bookkeeping of segments that are waiting to be freed.
//
// 1. No lock is held while user code runs.
// 2. Point reads do not need any of these locks. A reader pins an epoch and then loads `view` and `published`. Objects
//    that it can reach are retired through `epochs`, so they outlive the pin.
// 3. A thread that needs the writer locks of several shards acquires them in ascending shard order.
//
// The writer lock is acquired by Engine and relied on by Writer, Cleaner and others, each through its own reference to
// this State. Clang's analysis cannot tell that these references alias, so annotations name the roles `writer_lock` and
// `maintainer_lock` instead of the mutexes. The analysis therefore catches a missing lock, but not a lock on the wrong
// shard. It also does not see inside the log and table policies, or check the lock order beyond KVILT_EXCLUDES.
template <class P>
struct State {
    using Threads = typename P::Threads;
    using WriterMutex = detail::RoleMutex<BackoffMutex<Threads>, WriterRole>;
    template <class T>
    using Atomic = typename Threads::template Atomic<T>;

    explicit State(EngineOptions<P> chosen) : options(std::move(chosen)) {
        if constexpr (P::is_replica)
            if (options.expiry.clock == nullptr) options.expiry.clock = std::make_shared<ExpiryClockOf<P>>();
        if constexpr (P::drops_expired) snapshots.use(options.expiry.clock);
        if constexpr (Monitored<P>) {
            monitor.use(options.monitor);
            if (monitor.is_on()) snapshots.use_monitor(monitor.shared());
        }
    }
    State(const State&) = delete;
    State& operator=(const State&) = delete;
    ~State() {
        // No synchronization is needed, because the worker has stopped and all readers have finished.
        const std::unique_ptr<SuperVersion<P>> last(view.load());
        while (last != nullptr && last->active != nullptr)
            delete std::exchange(last->active, last->older(last->active));
        delete range_tombstones_.load();
    }

    EngineOptions<P> options;
    detail::CreatorProcess creator{};
    [[KVILT_NO_UNIQUE_ADDRESS]] StoreDirectoryOf<P> disk{};
    // Null for a store with one shard. It is set once, before the first commit but after the worker has started.
    std::atomic<ShardGroup*> shard_group{nullptr};
    // Created on first use; see detail/collections/schema/collections_in_use.hpp.
    std::shared_ptr<void> collections_in_use{};
    Health<Threads> health{};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename MonitorOf<P>::type monitor{};
    typename MonitoredSnapshotsOf<P, SnapshotsOf<P>>::type snapshots{};
    EmptyRanges<Threads, SnapshotsOf<P>> empty_ranges{snapshots};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<P::ordered, NewerRanges, Absent> newer_ranges{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<P::ordered && P::tables, DeadKeys, Absent> dead_keys{};
    Counters<Threads> counters{};

    std::unique_ptr<typename P::Log> log{};
    std::unique_ptr<typename TablesOf<P>::type> tables{};
    [[KVILT_NO_UNIQUE_ADDRESS]] detail::CheckedMutex<typename Threads::Mutex> freeing{};
    std::vector<SegmentNumber> ready_segments KVILT_GUARDED_BY(freeing){};
    std::size_t retired_segments KVILT_GUARDED_BY(freeing) = 0; // retired, but not yet in ready_segments
    int segment_readers KVILT_GUARDED_BY(freeing) = 0;
    HazardPointers<Threads> hazard_pointers{};
    Epochs<Threads> epochs{}; // destroyed before the objects that its retired items refer to
    VersionCopies<Threads> copies{epochs};

    [[KVILT_NO_UNIQUE_ADDRESS]] detail::RoleMutex<WaiterCountingMutex<Threads>, MaintainerRole> maintainer{};
    [[KVILT_NO_UNIQUE_ADDRESS]] detail::CheckedMutex<GroupCommitLock<Threads>> syncer{};
    [[KVILT_NO_UNIQUE_ADDRESS]] WriterMutex writer{};
    WriteGate<Threads> gate{};

    Atomic<bool> work_pending{false};     // the next commit must run or wake maintenance
    Atomic<std::size_t> retired_bytes{0}; // size of cleaned segments not yet freed; written under `writer`
    Atomic<bool> freeing_lags{false};     // freeing has fallen behind, so writers must help
    Atomic<Sequence> published{0};        // readers see every record up to this sequence
    Atomic<bool> may_erase_ranges{false}; // the manifest allows range tombstones
    Atomic<SuperVersion<P>*> view{nullptr};
    Atomic<std::uint64_t> marked{0}; // a packed LogPosition, at most log->synced(); see is_marked()
    ReservedSpace reserved_space KVILT_GUARDED_BY(writer_lock){};
    using Space = std::conditional_t<P::tables && P::durable, SpaceManager, Absent>;
    Space space = make_space();
    // A log-only store never replaces its memtable, so its readers load this pointer without the lock.
    MemTableInstance<P>* active KVILT_GUARDED_BY(writer_lock) = nullptr;
    std::size_t live_bytes KVILT_GUARDED_BY(writer_lock) = 0; // log-only stores: live records plus frame headers
    // A tombstone in this segment or an earlier one may hide an old version that comes later in the log. See
    // Recovery::index_recovered().
    SegmentNumber stale_until = 0;
    std::size_t bytes_replayed_again = 0; // the part of the WAL that an earlier open or close had already listed
    // A sharded store uses only its first engine's, and a ring has its own.
    const std::shared_ptr<WorkMemory> work_memory = engine::make_work_memory(options);
    [[KVILT_NO_UNIQUE_ADDRESS]] detail::ExclusiveUse<Threads> exclusive_use{};

    // Returns the manifest of an open engine. Only recovery, which runs before the engine is shared, uses
    // `disk.manifest` directly.
    [[KVILT_ALWAYS_INLINE]] Manifest& manifest() KVILT_REQUIRES(maintainer_lock) { return *disk.manifest; }
    [[KVILT_ALWAYS_INLINE]] const Manifest& manifest() const KVILT_REQUIRES(maintainer_lock) { return *disk.manifest; }

    // Borrows the reserve if the disk is full. The caller must not hold the writer lock.
    Result<void> rewrite_manifest(const ManifestState& next) KVILT_REQUIRES(maintainer_lock) {
        auto written = manifest().rewrite(next);
        if constexpr (P::durable)
            if (!written && written.error() == Errc::full) {
                const detail::MutexLock writing(writer);
                ReservedSpace::remove_spares(*log);
                written = reserved_space.rewrite_manifest(next, disk);
            }
        return written;
    }

    // The room to reserve for a new manifest, which holds the first and last key of each SSTable twice. It is 0 unless
    // the keys are long or the files many. A ring node has Engine::room_to_reclaim() instead.
    std::size_t manifest_reserve_bytes() const KVILT_REQUIRES(writer_lock) {
        if (options.node_device != nullptr) return 0;
        std::size_t bytes = 0;
        for (const TableFile& file : current_view().tables->files())
            bytes += 2 * (file.key_first.size() + file.key_last.size() + 112);
        return bytes < 32_KiB ? 0 : round_up(bytes + bytes / 2, 32_KiB);
    }

    // Puts the store into read-only mode if its files have been deleted.
    Result<void> check_present() {
        if constexpr (P::on_disk)
            if (auto there = disk.check_present(); !there) return health.enter_read_only(std::move(there).error());
        return {};
    }

    // Whether a full disk or a transient failure has made the store read-only, so that each write first tries to
    // resume it. The former requires a file system that reports its free space.
    bool resumes_by_itself() const {
        if constexpr (P::on_disk)
            return !health.healthy() && (health.failed_transiently() ||
                                         (P::durable && health.failed_for_space() && disk.free_bytes().has_value()));
        return false;
    }

    // See ShardGroup::released_bytes. Null if this engine has its disk to itself.
    std::atomic<std::size_t>* released_on_disk() const noexcept {
        if (options.node_device != nullptr) return &options.node_device->released_bytes;
        return shard_group != nullptr ? &shard_group.load()->released_bytes : nullptr;
    }

    // Whether the calling thread must fail with would_wait() rather than wait for the device; see no_wait.hpp.
    static bool must_not_wait() noexcept {
        if constexpr (P::Threads::many && P::on_disk) return detail::NoWait::is_active();
        return false;
    }

    // Updates live_bytes after `record` has replaced `old` as the newest version of its key. `old` is null for a new
    // key.
    void count_live_bytes(const LogRecord& record, const LogRecord* old) noexcept KVILT_REQUIRES(writer_lock) {
        live_bytes += weight(record);
        if (old != nullptr) live_bytes -= weight(*old);
    }
    // Reverts count_live_bytes(). `previous` is the version that becomes the newest again, or null.
    void uncount_live_bytes(const LogRecord& record, const LogRecord* previous) noexcept KVILT_REQUIRES(writer_lock) {
        live_bytes -= weight(record);
        if (previous != nullptr) live_bytes += weight(*previous);
    }
    // Returns the record's contribution to live_bytes.
    static std::size_t weight(const LogRecord& record) noexcept {
        return record.kind() == RecordKind::put ? record.bytes() + Frame::header_bytes : 0;
    }

    // Returns the current SuperVersion. The load is seq_cst so that it is ordered after the reader's epoch pin.
    const SuperVersion<P>& current_view() const noexcept { return *view.load(std::memory_order_seq_cst); }

    // Syncs the commits made so far in segment `from` and all later segments, then records the synced position in the
    // log and in the manifest.
    KVILT_EXCLUDES(writer_lock)
    Result<void> sync_log(SegmentNumber from = 0)
        requires P::durable
    {
        auto synced = disk.manifest->sync_kept(); // first, because recovery trusts the log's marks
        if (synced) synced = log->sync(from);
        if (!synced) return health.enter_read_only(std::move(synced).error());
        detail::UniqueLock lock(writer);
        log->mark_synced();
        const LogPosition durable = log->synced();
        const MarkedSegment mark = mark_for(durable);
        lock.unlock();
        disk.manifest->mark_synced(mark);
        for (std::uint64_t known = marked.load(); known < durable.packed();)
            if (marked.compare_exchange_weak(known, durable.packed())) break;
        return {};
    }

    // Writes the manifest's mark again if that failed. An idle store has no next commit that would do so.
    void retry_mark() const noexcept
        requires P::durable
    {
        disk.manifest->mark_synced({});
    }

    // Returns the manifest's mark for a log that is durable up to `end`. The lock keeps the segment from being freed.
    MarkedSegment mark_for(LogPosition end) const KVILT_REQUIRES(writer_lock) {
        if (end.offset == 0) // nothing of this segment is durable, but all of the previous one is
            end = {end.number - 1, static_cast<std::uint32_t>(log->used_bytes(end.number - 1))};
        return {end.number, end.offset, static_cast<std::uint32_t>(log->capacity_bytes(end.number))};
    }

    // Returns whether a sync up to `end` may be acknowledged. The log's own position is not enough, because it advances
    // before the marks are written, and also when a segment is freed or rewritten.
    bool is_marked(LogPosition end) const noexcept { return end.packed() <= marked.load(); }

    // Creates the first memtable and publishes a SuperVersion that contains it. Needs no lock, because the state is
    // not shared yet.
    void publish_first_view() KVILT_UNCHECKED {
        auto first = std::make_unique<SuperVersion<P>>();
        active = first->active = first->oldest = new_memtable();
        if constexpr (P::tables) first->tables = tables->current();
        first->tables_birth_epoch = epochs.now();
        publish_view(std::move(first));
    }

    // Installs `next` and retires the previous SuperVersion.
    void publish_view(std::unique_ptr<SuperVersion<P>> next) KVILT_REQUIRES(writer_lock) {
        KVILT_ASSERT(next->active == active);
        KVILT_ASSERT((next->frozen == 0) == (next->oldest == next->active));
        next->birth_epoch = epochs.now();
        SuperVersion<P>* old = view.exchange(next.release(), std::memory_order_seq_cst);
        if (old != nullptr) epochs.retire_delete(old->birth_epoch, old);
    }

    // For a log-only store, returns the range tombstones that may cover a record in the index, or null. The result is
    // valid while the epoch is pinned. Call this before searching the index. Otherwise a reader could find a covered
    // record and then miss the tombstone, which is removed once its records have left the index.
    const RangeTombstonesPtr* range_tombstones() const noexcept {
        return range_tombstones_.load(std::memory_order_seq_cst);
    }
    void set_range_tombstones(std::unique_ptr<RangeTombstonesPtr> next) noexcept KVILT_REQUIRES(writer_lock) {
        RangeTombstonesPtr* const old = range_tombstones_.exchange(next.release(), std::memory_order_seq_cst);
        if (old != nullptr) epochs.retire_delete(0, old);
    }

    // Preallocates memory so that the next `segments` calls to retire_segment() and `others` calls to epochs.retire()
    // cannot throw. It reserves extra because other threads may use some of the capacity first.
    void reserve_to_retire(std::size_t segments, std::size_t others = 0) KVILT_EXCLUDES(freeing) {
        constexpr std::size_t taken_meanwhile = Threads::many ? 64 : 0;
        epochs.reserve(segments + others + taken_meanwhile);
        const detail::MutexLock lock(freeing);
        ready_segments.reserve(ready_segments.size() + retired_segments + segments);
    }

    // Prepares to free segments whose records are safely stored elsewhere. A log with history archives them now, before
    // the manifest edit, so that a crash after the edit cannot lose them.
    void prepare_to_free(const std::vector<SegmentNumber>& numbers, std::size_t others = 0) {
        if constexpr (P::keeps_history) log->keep(numbers);
        reserve_to_retire(numbers.size(), others);
    }

    // Deletes old history of the change feed if it takes the room for merging SSTables of `table_bytes`. Thread-safe.
    void fit_history([[maybe_unused]] std::size_t table_bytes) {
        if constexpr (P::keeps_history && P::tables) {
            if (options.read_only || space.is_underestimated() || log->history().bytes() == 0) return;
            if (const auto free = disk.free_bytes()) log->fit_history(*free / options.shards, table_bytes);
        }
    }

    // Queues the segment to be freed once every reader that might see its records has finished.
    void retire_segment(SegmentNumber number, ReclaimEpoch birth_epoch = 0) KVILT_EXCLUDES(freeing) {
        {
            const detail::MutexLock lock(freeing);
            ++retired_segments;
        }
        epochs.retire(
            birth_epoch, this, reinterpret_cast<void*>(std::uintptr_t{number}), [](void* context, void* which) {
                auto& owner = *static_cast<State*>(context);
                const detail::MutexLock lock(owner.freeing);
                KVILT_ASSERT(owner.retired_segments > 0);
                --owner.retired_segments;
                owner.ready_segments.push_back(static_cast<SegmentNumber>(reinterpret_cast<std::uintptr_t>(which)));
            });
    }

    // Returns unreachable segments to the log, except for any that a scan still needs. In a multithreaded LSM store
    // the worker deletes the files later. Other stores delete them immediately, which keeps a log-only store within
    // twice the size of its live data.
    void free_ready() KVILT_REQUIRES(writer_lock) KVILT_EXCLUDES(freeing) {
        const detail::MutexLock lock(freeing);
        if (segment_readers != 0 || ready_segments.empty()) return;
        erase_where(ready_segments, [this](SegmentNumber number) {
            if constexpr (!P::tables) {
                if (hazard_pointers.any([&](const LogRecord* record) { return log->segment_of(record) == number; }))
                    return false;
                retired_bytes.fetch_sub(log->capacity_bytes(number));
            }
            log->free(number);
            return true;
        });
        if constexpr (P::durable) {
            if constexpr (Threads::many && P::tables)
                work_pending.store(true, std::memory_order_relaxed);
            else
                log->remove_freed();
        }
    }

    // Frees the segments that a finished scan was holding. Writers normally do this, but the store may be idle.
    void free_after_scan() noexcept KVILT_EXCLUDES(writer_lock, freeing) {
        if (must_not_wait()) return;
        KVILT_TRY_BLOCK {
            epochs.collect();
            if (detail::UniqueLock lock(freeing); ready_segments.empty()) return;
            const detail::MutexLock lock(writer);
            free_ready();
            if constexpr (P::durable) log->remove_freed();
        }
        KVILT_CATCH(const std::bad_alloc&) { // the next call to collect() will free them
        }
    }

    // Prevents all segments from being freed during its lifetime, including segments that no reader can reach.
    class SegmentPin {
    public:
        explicit SegmentPin(State& state) : state_(state) { add(1); }
        SegmentPin(const SegmentPin&) = delete;
        SegmentPin& operator=(const SegmentPin&) = delete;
        ~SegmentPin() { add(-1); }

    private:
        void add(int by) noexcept {
            const detail::MutexLock lock(state_.freeing);
            state_.segment_readers += by;
            KVILT_ASSERT(state_.segment_readers >= 0);
        }
        State& state_;
    };

    // Allocates a memtable. The caller must put it in the next SuperVersion, which then owns it.
    MemTableInstance<P>* new_memtable() {
        auto* const memtable = new MemTableInstance<P>(options.memtable, epochs, epochs.now());
        memtable->before = published.load(std::memory_order_relaxed);
        return memtable;
    }

private:
    Space make_space() noexcept KVILT_UNCHECKED {
        if constexpr (P::tables && P::durable) {
            return SpaceManager({.has_reserve = options.log.spare_bytes_max != 0,
                                 .memtable_bytes_max = options.memtable.bytes_max,
                                 .memtable_bytes_min = options.memtable_bytes_min,
                                 .shards = options.shards,
                                 .node_device = options.node_device.get()},
                                disk, reserved_space);
        } else {
            return {};
        }
    }

    Atomic<RangeTombstonesPtr*> range_tombstones_{nullptr};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
