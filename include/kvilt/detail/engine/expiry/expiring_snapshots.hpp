// The snapshots of a store whose records may expire: each reads at a sequence and at a time.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/expiry/expiry_clock.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

namespace kvilt::engine {

// What a flush or compaction must know: the snapshots, and the time until which records have expired for all readers.
struct ExpiringReadPoints : std::vector<Sequence> {
    Deadline expired_until = 0;
};

// Thread-safe under threads::Many. The base has the sequences.
template <ThreadsTag Threads>
class ExpiringSnapshots : public Snapshots<Threads> {
    using Base = Snapshots<Threads>;

public:
    struct Mark {
        Sequence sequence = 0;
        Deadline now = 0;
        Deadline* first_deadline = nullptr; // lowered to that of each value that is found here; for transactions
        operator Sequence() const noexcept { return sequence; } // NOLINT: most readers need only this
    };

    static Moment moment_of(const Mark& at) noexcept { return {at.sequence, at.now}; }

    // Call it before all others.
    void use(std::shared_ptr<ExpiryClock<Threads>> clock) noexcept { clock_ = std::move(clock); }
    ExpiryClock<Threads>& clock() const noexcept { return *clock_; }

    Deadline now() const { return clock_->now(); }

    // Whether a reader finds a value in the newest cell of a key: now, or at a mark.
    [[gnu::always_inline]] bool shows(const Cell& cell) const {
        if (cell.kind != Kind::put) return false;
        return cell.stamp.empty() || DeadlineStamp::read(cell) > now();
    }
    [[gnu::always_inline]] static bool shows(const Cell& cell, const Mark& at) noexcept {
        if (cell.kind != Kind::put) return false;
        const Deadline deadline = DeadlineStamp::read(cell);
        if (deadline <= at.now) return false;
        if (at.first_deadline != nullptr) *at.first_deadline = std::min(*at.first_deadline, deadline);
        return true;
    }

    // Whether the record hides older versions from all readers, and shows none a value.
    bool hides(const LogRecord& record) const {
        if (record.kind() == Kind::tombstone) return true;
        return !record.stamp().empty() && DeadlineStamp::read(record.cell()) <= expired_until();
    }

    Mark take(const typename Threads::template Atomic<Sequence>& published) {
        const detail::MutexLock lock(times_mutex_);
        times_.reserve(times_.size() + 1);
        const Mark mark{Base::take(published), now()};
        times_.push_back(mark.now); // time only grows, so this stays sorted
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

    // Lets a mark read at a later time. So marks in several engines can have the same one.
    void move(Mark& mark, Deadline now) noexcept {
        const detail::MutexLock lock(times_mutex_);
        times_.erase(std::lower_bound(times_.begin(), times_.end(), mark.now));
        times_.insert(std::lower_bound(times_.begin(), times_.end(), now), now); // where there was room before
        mark.now = now;
    }

    // Whether a snapshot may have reached `older` but not `newer`.
    bool any_between(const Moment& older, const Moment& newer) const {
        if (Base::any_between(older, newer)) return true;
        const detail::MutexLock lock(times_mutex_);
        const auto first = std::lower_bound(times_.begin(), times_.end(), older.time);
        return first != times_.end() && *first < newer.time;
    }

    // What has expired at this time is absent for every reader, present or later.
    Deadline expired_until() const {
        const detail::MutexLock lock(times_mutex_);
        return times_.empty() ? now() : times_.front();
    }

    ExpiringReadPoints list() const {
        const Deadline until = expired_until(); // first: later snapshots read later
        return {Base::list(), until};
    }

    // While it exists, expired_until() does not grow.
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
    std::shared_ptr<ExpiryClock<Threads>> clock_{};
    [[no_unique_address]] mutable detail::CheckedMutex<typename Threads::Mutex> times_mutex_{};
    std::vector<Deadline> times_ KVILT_GUARDED_BY(times_mutex_){}; // of all registered marks, sorted
};

} // namespace kvilt::engine
