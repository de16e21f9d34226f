// The snapshot registry for stores with TTLs, in which each snapshot has a time as well as a sequence number.
// docs/decisions/0031-treat-records-with-an-expired-ttl-as-tombstones.md
#pragma once

#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/expiry/expiry_clock.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Tracks snapshot times, while the base class tracks their sequences. Thread-safe under threads::Many.
template <ThreadsTag Threads, class TtlClock = ExpiryClock<Threads>>
class ExpiringSnapshots : public Snapshots<Threads> {
    using Base = Snapshots<Threads>;

public:
    struct Mark {
        Sequence sequence = 0;
        Deadline now = 0;
        Deadline* first_deadline = nullptr; // for transactions: tracks the earliest deadline of any value read
        operator Sequence() const noexcept { return sequence; } // NOLINT: most readers need only the sequence
    };

    static Moment moment_of(const Mark& at) noexcept { return {at.sequence, at.now}; }

    // Must be called before any other method.
    void use(std::shared_ptr<TtlClock> clock) noexcept { clock_ = std::move(clock); }
    TtlClock& clock() const noexcept { return *clock_; }

    Deadline now() const { return clock_->now(); }
    [[KVILT_ALWAYS_INLINE]] Deadline deadline_of(const Record& record) const noexcept {
        return read_deadline(clock_->format(), record);
    }

    // Returns true if a reader would see a value when `record` is the newest version of a key. The first overload reads
    // at the current time, and the second at a snapshot.
    [[KVILT_ALWAYS_INLINE]] bool shows(const Record& record) const {
        if (record.cell.kind != RecordKind::put) return false;
        const Deadline deadline = deadline_of(record);
        return deadline == no_deadline || !confirm_expired(deadline, now());
    }
    [[KVILT_ALWAYS_INLINE]] bool shows(const Record& record, const Mark& at) const noexcept {
        if (record.cell.kind != RecordKind::put) return false;
        const Deadline deadline = deadline_of(record);
        if (confirm_expired(deadline, at.now)) return false;
        if (at.first_deadline != nullptr) *at.first_deadline = std::min(*at.first_deadline, deadline);
        return true;
    }

    // Returns true if the record acts as a tombstone for every reader that sees it.
    bool hides(const LogRecord& record) const {
        if (record.kind() == RecordKind::tombstone) return true;
        const Deadline deadline = deadline_of(record.record());
        return deadline != no_deadline && confirm_expired(deadline, expired_until());
    }

    Mark take(const typename Threads::template Atomic<Sequence>& published) {
        const detail::MutexLock lock(times_mutex_);
        times_.reserve(times_.size() + 1);
        const Mark mark{Base::take(published), now()};
        times_.push_back(mark.now); // time never decreases, so times_ stays sorted
        return mark;
    }
    void add(const Mark& mark) {
        const detail::MutexLock lock(times_mutex_);
        times_.reserve(times_.size() + 1);
        Base::add(mark);
        times_.insert(std::lower_bound(times_.begin(), times_.end(), mark.now), mark.now);
    }
    void release(const Mark& mark) noexcept {
        const detail::MutexLock lock(times_mutex_);
        Base::release(mark);
        times_.erase(std::lower_bound(times_.begin(), times_.end(), mark.now));
    }

    // Moves a snapshot to a later time, or to that of another snapshot, so that several snapshots can share one time.
    void move(Mark& mark, Deadline now) noexcept {
        const detail::MutexLock lock(times_mutex_);
        times_.erase(std::lower_bound(times_.begin(), times_.end(), mark.now));
        times_.insert(std::lower_bound(times_.begin(), times_.end(), now), now); // cannot allocate after the erase
        mark.now = now;
    }

    // Returns true if there may be a snapshot that is at or after `older` but before `newer`.
    bool any_between(const Moment& older, const Moment& newer) const {
        if (Base::any_between(older, newer)) return true;
        const detail::MutexLock lock(times_mutex_);
        const auto first = std::lower_bound(times_.begin(), times_.end(), older.time);
        return first != times_.end() && *first < newer.time;
    }

    // Returns a time such that any record with a deadline at or before it has expired for all current and future
    // readers.
    Deadline expired_until() const {
        const detail::MutexLock lock(times_mutex_);
        return times_.empty() ? now() : times_.front();
    }

    // Never writes or waits for the device.
    ExpiringReadPoints list() const {
        // Read this before listing the snapshots. A snapshot taken in between has a later time, so `until` stays valid.
        const Deadline until = expired_until();
        const auto persist = [](void* clock, Deadline time) { static_cast<TtlClock*>(clock)->persist(time); };
        return {Base::list(), until, clock_.get(), persist, clock_->format()};
    }

    // Keeps expired_until() from advancing during its lifetime.
    class TimeHold {
    public:
        explicit TimeHold(ExpiringSnapshots& snapshots) : snapshots_(snapshots) {
            const detail::MutexLock lock(snapshots_.times_mutex_);
            time_ = snapshots_.now();
            snapshots_.times_.push_back(time_);
        }
        TimeHold(const TimeHold&) = delete;
        TimeHold& operator=(const TimeHold&) = delete;
        ~TimeHold() {
            const detail::MutexLock lock(snapshots_.times_mutex_);
            auto& times = snapshots_.times_;
            times.erase(std::lower_bound(times.begin(), times.end(), time_));
        }

    private:
        ExpiringSnapshots& snapshots_;
        Deadline time_ = 0;
    };

private:
    // May wait for a sync if it returns true.
    [[KVILT_ALWAYS_INLINE]] bool confirm_expired(Deadline deadline, Deadline time) const noexcept {
        if (deadline > time) return false;
        clock_->persist(deadline);
        return true;
    }

    std::shared_ptr<TtlClock> clock_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable detail::CheckedMutex<typename Threads::Mutex> times_mutex_{};
    std::vector<Deadline> times_ KVILT_GUARDED_BY(times_mutex_){}; // the times of all registered snapshots, sorted
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
