// The registry of MVCC snapshots.
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>

#include <algorithm>
#include <optional>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The two coordinates that determine what a reader sees: a sequence number, and the time used for TTL checks.
struct Moment {
    Sequence sequence = 0;
    Deadline time = 0; // always 0 in a store without TTLs

    bool reached_by(const Moment& reader) const noexcept { return sequence <= reader.sequence && time <= reader.time; }
    Moment earliest(const Moment& other) const noexcept {
        return {std::min(sequence, other.sequence), std::min(time, other.time)};
    }
    Moment latest(const Moment& other) const noexcept {
        return {std::max(sequence, other.sequence), std::max(time, other.time)};
    }
};

// A snapshot is just a sequence number: it sees, for each key, the newest version at or below that sequence. Explicit
// snapshots, scans and transactions all register here. Thread-safe under threads::Many.
//
// 1. A new snapshot always gets the current published sequence. add() can only duplicate an existing registration.
// 2. Writers, flushes, compactions and the cleaner keep every version that a registered snapshot can see. VersionChains
//    describes how the memtable does this.
// 3. A writer can check for snapshots without taking the mutex. take() stores `taking` in `newest_` before it loads
//    `published`, and a writer stores `published` before it loads `newest_`. All four accesses are seq_cst. So either
//    the writer sees the snapshot, or the snapshot sees the new records and does not need the versions that they
//    replace.
template <ThreadsTag Threads>
class Snapshots {
public:
    using Mark = Sequence; // the position at which a snapshot reads

    static Moment moment_of(Mark at) noexcept { return {at}; }

    // Returns true if a reader would see a value when `record` is the newest version of a key.
    [[KVILT_ALWAYS_INLINE]] static bool shows(const Record& record) noexcept {
        return record.cell.kind == RecordKind::put;
    }
    [[KVILT_ALWAYS_INLINE]] static bool shows(const Record& record, Mark) noexcept { return shows(record); }

    // Returns true if the record acts as a tombstone for every reader that sees it.
    [[KVILT_ALWAYS_INLINE]] static bool hides(const LogRecord& record) noexcept {
        return record.kind() == RecordKind::tombstone;
    }

    // Registers a snapshot at the published sequence and returns that sequence. See invariant 3 for the ordering.
    Sequence take(const typename Threads::template Atomic<Sequence>& published) {
        const detail::MutexLock lock(mutex_);
        newest_.store(taking, std::memory_order_seq_cst);
        const Sequence at = published.load(std::memory_order_seq_cst);
        KVILT_ASSERT(live_.empty() || live_.back() <= at);
        live_.push_back(at); // `published` never decreases, so live_ stays sorted
        newest_.store(at, std::memory_order_seq_cst);
        return at;
    }

    // Adds another reference to a sequence that is already registered.
    void add(Sequence at) {
        const detail::MutexLock lock(mutex_);
        KVILT_ASSERT(std::binary_search(live_.begin(), live_.end(), at)); // invariant 1
        live_.insert(std::lower_bound(live_.begin(), live_.end(), at), at);
    }

    void release(Sequence at) noexcept {
        const detail::MutexLock lock(mutex_);
        KVILT_ASSERT(std::binary_search(live_.begin(), live_.end(), at)); // or another snapshot would lose its data
        live_.erase(std::lower_bound(live_.begin(), live_.end(), at));
        newest_.store(live_.empty() ? 0 : live_.back(), std::memory_order_seq_cst);
    }

    // Returns true if some snapshot lies in [older, newer), and so needs a version with sequence `older` that was
    // superseded at `newer`.
    bool needed(Sequence older, Sequence newer) const {
        if (newest_.load(std::memory_order_seq_cst) < older) return false;
        const detail::MutexLock lock(mutex_);
        const auto first = std::lower_bound(live_.begin(), live_.end(), older);
        return first != live_.end() && *first < newer;
    }

    // Returns true if there may be a snapshot that is at or after `older` but before `newer`.
    bool any_between(const Moment& older, const Moment& newer) const { return needed(older.sequence, newer.sequence); }

    // Returns the lowest registered sequence, or the maximum Sequence if there are no snapshots.
    Sequence oldest() const {
        const detail::MutexLock lock(mutex_);
        return live_.empty() ? ~Sequence{0} : live_.front();
    }

    // Returns the registered sequences, sorted and deduplicated. Any later snapshot will be at or above the sequence
    // that is currently published.
    std::vector<Sequence> list() const {
        const detail::MutexLock lock(mutex_);
        std::vector<Sequence> unique;
        for (const Sequence at : live_)
            if (unique.empty() || unique.back() != at) unique.push_back(at);
        return unique;
    }

    bool any() const noexcept { return newest_.load(std::memory_order_seq_cst) != 0; }
    std::size_t count() const {
        const detail::MutexLock lock(mutex_);
        return live_.size();
    }

private:
    static constexpr Sequence taking = ~Sequence{0};

    mutable detail::CheckedMutex<typename Threads::Mutex> mutex_;
    typename Threads::template Atomic<Sequence> newest_{0};
    std::vector<Sequence> live_ KVILT_GUARDED_BY(mutex_); // sorted
};

KVILT_PRECOMPILED(Snapshots<threads::One>);
KVILT_PRECOMPILED(Snapshots<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::detail::engine
