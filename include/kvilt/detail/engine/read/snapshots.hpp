// The sequences at which snapshots and scans read. Flushes, compactions and the cleaner keep what these see.
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>

#include <algorithm>
#include <optional>
#include <vector>

namespace kvilt::engine {

// The two coordinates that decide what a reader sees: the last commit, and the time against which it checks TTLs.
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

// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class Snapshots {
public:
    using Mark = Sequence; // what a snapshot reads at

    static Moment moment_of(Mark at) noexcept { return {at}; }

    // Whether a reader finds a value in the newest cell of a key: now, or at a mark.
    [[gnu::always_inline]] static bool shows(const Cell& cell) noexcept { return cell.kind == Kind::put; }
    [[gnu::always_inline]] static bool shows(const Cell& cell, Mark) noexcept { return shows(cell); }

    // Whether the record hides older versions from all readers, and shows none a value.
    [[gnu::always_inline]] static bool hides(const LogRecord& record) noexcept {
        return record.kind() == Kind::tombstone;
    }

    // Registers the newest published sequence and returns it. We store `taking` before we load `published`; a writer
    // publishes before it loads `newest_`. So if a writer does not see our mark, we see what it has published, and need
    // none of the versions that it then removes.
    Sequence take(const typename Threads::template Atomic<Sequence>& published) {
        const detail::MutexLock lock(mutex_);
        newest_.store(taking, std::memory_order_seq_cst);
        const Sequence at = published.load(std::memory_order_seq_cst);
        live_.push_back(at); // published only grows, so this stays sorted
        newest_.store(at, std::memory_order_seq_cst);
        return at;
    }

    // Registers once more a sequence that is already registered.
    void add(Sequence at) {
        const detail::MutexLock lock(mutex_);
        live_.insert(std::lower_bound(live_.begin(), live_.end(), at), at);
    }

    void release(Sequence at) noexcept {
        const detail::MutexLock lock(mutex_);
        live_.erase(std::lower_bound(live_.begin(), live_.end(), at));
        newest_.store(live_.empty() ? 0 : live_.back(), std::memory_order_seq_cst);
    }

    // Whether a snapshot sees a record with sequence `older` whose next version has sequence `newer`: whether one reads
    // in [older, newer).
    bool needed(Sequence older, Sequence newer) const {
        if (newest_.load(std::memory_order_seq_cst) < older) return false;
        const detail::MutexLock lock(mutex_);
        const auto first = std::lower_bound(live_.begin(), live_.end(), older);
        return first != live_.end() && *first < newer;
    }

    // Whether a snapshot may have reached `older` but not `newer`.
    bool any_between(const Moment& older, const Moment& newer) const { return needed(older.sequence, newer.sequence); }

    // The lowest registered sequence, or the highest possible number if there is none.
    Sequence oldest() const {
        const detail::MutexLock lock(mutex_);
        return live_.empty() ? ~Sequence{0} : live_.front();
    }

    // Sorted and without duplicates. Later snapshots read at or above every sequence that is published now.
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

// What an engine has as its snapshots. If records may expire, <kvilt/expiry.hpp> gives it others.
template <class P>
struct SnapshotsOf {
    using type = Snapshots<typename P::Threads>;
};

KVILT_PRECOMPILED(Snapshots<threads::One>);
KVILT_PRECOMPILED(Snapshots<threads::Many>);

} // namespace kvilt::engine
