// All data of one engine, for the parts of the engine that work on it.
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/gc/reserved_space.hpp>
#include <kvilt/detail/engine/health.hpp>
#include <kvilt/detail/engine/policies.hpp>
#include <kvilt/detail/engine/read/empty_ranges.hpp>
#include <kvilt/detail/engine/read/hazard_pointers.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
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

namespace kvilt::engine {

// A memtable: an index, and the log segments that its records are in. They are frozen and flushed together.
template <class P>
struct MemTableInstance {
    MemTableInstance(const typename P::MemTable::Options& options, Epochs<typename P::Threads>& epochs,
                     ReclaimEpoch when)
        : index(options, epochs), birth_epoch(when) {}

    typename P::Index index;
    MemTableInstance* older = nullptr; // the one that was frozen before this was made; see SuperVersion::older()
    std::vector<SegmentNumber> segments{};
    ReclaimEpoch birth_epoch;
    std::size_t log_bytes = 0;
    Sequence highest = 0;
    bool has_parts = false; // of batches over several shards
    bool has_range_tombstones = false;
};

// Stands for a part that the composition does not have.
struct Absent {};

template <class P>
struct TablesOf {
    using type = Absent;
};
template <class P>
    requires(P::tables && !P::expires) // otherwise <kvilt/expiry.hpp> chooses them
struct TablesOf<P> {
    using type = typename P::Table::template Tables<typename P::Threads>;
};

template <class P>
struct VersionOf {
    using type = const void;
};
template <class P>
    requires P::tables
struct VersionOf<P> {
    using type = const typename TablesOf<P>::type::Version;
};

// Where a read looks, newest first: the active memtable, the frozen ones, the tables. Immutable, except for the active
// index.
template <class P>
struct SuperVersion {
    MemTableInstance<P>* active = nullptr;
    MemTableInstance<P>* oldest = nullptr; // the active one, or the last of the frozen ones
    std::size_t frozen = 0;                // number of frozen memtables
    typename VersionOf<P>::type* tables = nullptr;
    ReclaimEpoch birth_epoch = 0;
    ReclaimEpoch tables_birth_epoch = 0;
    RangeTombstonesPtr range_tombstones{}; // with tables: those that may hide a record in this view

    // Whether a reader at `at` must not see the record, although it has found it.
    [[gnu::always_inline]] bool hides(const Record& record, Sequence at) const noexcept {
        return range_tombstones != nullptr && range_tombstones->hides(record.key, record.sequence, at);
    }
    [[gnu::noinline, gnu::cold]] bool hides(const LogRecord& record, Sequence at) const noexcept {
        return hides(record.record(), at);
    }

    // The memtable that was frozen before `memtable`, or null if that is the oldest of this view.
    MemTableInstance<P>* older(const MemTableInstance<P>* memtable) const noexcept {
        return memtable == oldest ? nullptr : memtable->older;
    }
};

// Whether reads that search several runs are counted. The worker then merges runs that are read often.
template <class P>
inline constexpr bool counts_reads = P::tables && P::Threads::many;

template <class P>
using StoreDirectoryOf = std::conditional_t<P::on_disk, StoreDirectory, Absent>;

// All shards of a store, whose batches may span several of them.
class ShardGroup {
public:
    // When it returns, everything that any shard had committed before the call survives power loss.
    virtual Result<void> make_durable() = 0;

protected:
    ~ShardGroup() = default;
};

// Statistics of the running store. The writer and the maintainer update them, any thread reads them.
template <ThreadsTag Threads>
struct Counters {
    template <class T>
    using Atomic = typename Threads::template Atomic<T>;
    Atomic<std::uint64_t> flushes{0};
    Atomic<std::uint64_t> compactions{0};
    Atomic<std::uint64_t> cleaned_segments{0};
    Atomic<std::uint64_t> stalls{0};
    Atomic<std::uint64_t> bytes_cut{0}; // by the last recovery
};

// A thread takes locks in this order: maintainer, syncer, writer, freeing. No lock is held while code of the user runs.
template <class P>
struct State {
    using Threads = typename P::Threads;
    using Mutex = detail::CheckedMutex<typename Threads::Mutex>;
    template <class T>
    using Atomic = typename Threads::template Atomic<T>;

    explicit State(EngineOptions<P> chosen) : options(std::move(chosen)) {
        if constexpr (P::expires) snapshots.use(options.expiry.clock);
        if constexpr (Monitored<P>) {
            monitor.use(options.monitor);
            snapshots.use_monitor(monitor.shared());
        }
    }
    State(const State&) = delete;
    State& operator=(const State&) = delete;
    ~State() {
        const std::unique_ptr<SuperVersion<P>> last(
            view.load()); // after the worker has stopped and every reader has left
        while (last != nullptr && last->active != nullptr)
            delete std::exchange(last->active, last->older(last->active));
        delete range_tombstones_.load();
    }

    EngineOptions<P> options;
    detail::CreatorProcess creator{};
    [[no_unique_address]] StoreDirectoryOf<P> disk{};
    ShardGroup* shard_group = nullptr; // null for a store with one shard
    std::shared_ptr<void>
        collections_in_use{}; // for detail/collections/schema/collections_in_use.hpp; null until it is needed
    Health<Threads> health{};
    [[no_unique_address]] mutable typename MonitorOf<P>::type monitor{};
    typename MonitoredSnapshotsOf<P, typename SnapshotsOf<P>::type>::type snapshots{};
    EmptyRanges<Threads, typename SnapshotsOf<P>::type> empty_ranges{snapshots};
    Counters<Threads> counters{};

    std::unique_ptr<typename P::Log> log{};
    std::unique_ptr<typename TablesOf<P>::type> tables{};
    [[no_unique_address]] Mutex freeing{};
    std::vector<SegmentNumber> ready_segments KVILT_GUARDED_BY(freeing){};
    std::size_t retired_segments KVILT_GUARDED_BY(freeing) = 0; // retired but not in ready_segments yet
    int segment_readers KVILT_GUARDED_BY(freeing) = 0;
    HazardPointers<Threads> hazard_pointers{};
    Epochs<Threads> epochs{}; // destroyed before the objects that its retired items refer to
    VersionCopies<Threads> copies{epochs};

    [[no_unique_address]] detail::CheckedMutex<WaiterCountingMutex<Threads>> maintainer{};
    [[no_unique_address]] detail::CheckedMutex<GroupCommitLock<Threads>> syncer{};
    [[no_unique_address]] Mutex writer{};
    WriteGate<Threads> gate{};

    Atomic<bool> work_pending{false};     // a memtable is frozen, or segments wait to be freed
    Atomic<std::size_t> retired_bytes{0}; // of segments that are cleaned but not free yet; changed with `writer` held
    Atomic<bool> freeing_lags{false};     // so many cleaned segments wait that writers must help to free them
    Atomic<Sequence> published{0};        // readers see every record up to this sequence
    Atomic<bool> may_erase_ranges{false}; // the manifest says that the store may have range tombstones
    Atomic<SuperVersion<P>*> view{nullptr};
    ReservedSpace<Threads> reserved_space{}; // without tables, or in a ring; for the writer only
    MemTableInstance<P>* active = nullptr;   // for the writer only
    std::size_t live_bytes = 0;              // of live records with their frames, without tables; for the writer only
    SegmentNumber stale_until = 0;           // up to here, a version may follow the tombstone that hides it
    [[no_unique_address]] kvilt::detail::ExclusiveUse<Threads> exclusive_use{};

    // Makes the store read-only if its files were deleted.
    Result<void> check_present() {
        if constexpr (P::on_disk)
            if (auto there = disk.check_present(); !there) return health.enter_read_only(std::move(there).error());
        return {};
    }

    // `record` is now the newest version of its key; before it was `old`, or null if there was none.
    void count_live_bytes(const LogRecord& record, const LogRecord* old) noexcept {
        live_bytes += weight(record);
        if (old != nullptr) live_bytes -= weight(*old);
    }
    // Undoes count_live_bytes(): the newest version is `former` again, or null if there was none.
    void uncount_live_bytes(const LogRecord& record, const LogRecord* former) noexcept {
        live_bytes -= weight(record);
        if (former != nullptr) live_bytes += weight(*former);
    }
    // What a record adds to live_bytes.
    static std::size_t weight(const LogRecord& record) noexcept {
        return record.kind() == Kind::put ? record.bytes() + Frame::header_bytes : 0;
    }

    // Where every reader starts. The load is seq_cst, so that it comes after the reader has announced its pin.
    const SuperVersion<P>& current_view() const noexcept { return *view.load(std::memory_order_seq_cst); }

    // Makes durable what was committed before the call in segment `from` and later ones, and marks in the log how far
    // it is synced. The caller does not hold the writer lock.
    KVILT_EXCLUDES(writer)
    Result<void> sync_log(SegmentNumber from = 0)
        requires P::durable
    {
        auto synced = log->sync(from);
        if (!synced) return health.enter_read_only(std::move(synced).error());
        const detail::MutexLock lock(writer);
        log->mark_synced();
        return {};
    }

    // Creates the first memtable.
    void publish_first_view() {
        auto first = std::make_unique<SuperVersion<P>>();
        active = first->active = first->oldest = new_memtable();
        if constexpr (P::tables) first->tables = tables->current();
        first->tables_birth_epoch = epochs.now();
        publish_view(std::move(first));
    }

    // The caller holds the writer lock.
    void publish_view(std::unique_ptr<SuperVersion<P>> next) {
        next->birth_epoch = epochs.now();
        SuperVersion<P>* old = view.exchange(next.release(), std::memory_order_seq_cst);
        if (old != nullptr) epochs.retire_delete(old->birth_epoch, old);
    }

    // Without tables: the range tombstones that may hide a record in the index, or null. Valid as long as the pin. Load
    // them before you look into the index: they leave after what they hide.
    const RangeTombstonesPtr* range_tombstones() const noexcept {
        return range_tombstones_.load(std::memory_order_seq_cst);
    }
    // The caller holds the writer lock.
    void set_range_tombstones(std::unique_ptr<RangeTombstonesPtr> next) noexcept {
        RangeTombstonesPtr* const old = range_tombstones_.exchange(next.release(), std::memory_order_seq_cst);
        if (old != nullptr) epochs.retire_delete(0, old);
    }

    // Allocates memory for that many calls of retire_segment() and `others` of epochs.retire(), so that these do not
    // throw. It allocates more, because other threads may use some of it meanwhile.
    void reserve_to_retire(std::size_t segments, std::size_t others = 0) KVILT_EXCLUDES(freeing) {
        constexpr std::size_t taken_meanwhile = Threads::many ? 64 : 0;
        epochs.reserve(segments + others + taken_meanwhile);
        const detail::MutexLock lock(freeing);
        ready_segments.reserve(ready_segments.size() + retired_segments + segments);
    }

    // Prepares for freeing segments whose records are safe elsewhere. A log with history keeps them now, so that no
    // crash can lose them after the manifest edit.
    void prepare_to_free(const std::vector<SegmentNumber>& numbers, std::size_t others = 0) {
        if constexpr (requires { log->keep(numbers); }) log->keep(numbers);
        reserve_to_retire(numbers.size(), others);
    }

    // Frees the segment when the last reader that may see its records has left.
    void retire_segment(SegmentNumber number, ReclaimEpoch birth_epoch = 0) KVILT_EXCLUDES(freeing) {
        {
            const detail::MutexLock lock(freeing);
            ++retired_segments;
        }
        epochs.retire(
            birth_epoch, this, reinterpret_cast<void*>(std::uintptr_t{number}), [](void* context, void* which) {
                auto& owner = *static_cast<State*>(context);
                const detail::MutexLock lock(owner.freeing);
                --owner.retired_segments;
                owner.ready_segments.push_back(static_cast<SegmentNumber>(reinterpret_cast<std::uintptr_t>(which)));
            });
    }

    // Returns segments to the log that no reader sees any more, except those that a scan still needs. The caller holds
    // the writer lock. The worker removes the files later, if there is one; but a store that is cleaned removes them at
    // once, to stay within twice its live data.
    void free_ready() KVILT_EXCLUDES(freeing) {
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

    // Frees what a scan has kept until now: without writers, nothing else would free it. The caller holds no lock.
    void free_after_scan() noexcept KVILT_EXCLUDES(writer, freeing) {
        KVILT_TRY_BLOCK {
            epochs.collect();
            if (detail::UniqueLock lock(freeing); ready_segments.empty()) return;
            const detail::MutexLock lock(writer);
            free_ready();
            if constexpr (P::durable) log->remove_freed();
        }
        KVILT_CATCH(const std::bad_alloc&) { // the next call of collect() frees it
        }
    }

    // While one exists, no segment is freed, not even one whose records no reader sees any more.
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
        }
        State& state_;
    };

    // For a view that is published next: the views own the memtables.
    MemTableInstance<P>* new_memtable() { return new MemTableInstance<P>(options.memtable, epochs, epochs.now()); }

private:
    Atomic<RangeTombstonesPtr*> range_tombstones_{nullptr};
};

} // namespace kvilt::engine
