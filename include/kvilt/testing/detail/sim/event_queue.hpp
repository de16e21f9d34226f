// The source of virtual time in a simulation. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/namespaces.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The event loop of a discrete-event simulation, and its only clock.
///
/// Events run in order of time, and events with equal times run in the order in which they were added. An event may add
/// or cancel other events. Times are in microseconds from the start of the simulation. Not thread-safe.
class EventQueue {
public:
    /// The function that an event runs.
    using Action = std::function<void()>;

    /// A handle to a scheduled event. A default-constructed timer refers to no event.
    struct Timer {
        std::uint64_t time_us = 0; ///< The time at which the event is due.
        std::uint64_t number = 0;  ///< The insertion number, counting from 1.
        /// Compares timers in the order in which their events run.
        friend auto operator<=>(const Timer&, const Timer&) = default;
    };

    EventQueue() = default;
    EventQueue(const EventQueue&) = delete; // not movable: actions refer to it
    EventQueue& operator=(const EventQueue&) = delete;

    /// Returns the current virtual time.
    std::uint64_t now_us() const noexcept { return now_us_; }

    /// Schedules `action` for `time_us`. A time in the past is treated as now, so the action runs after the events that
    /// are already due.
    Timer at(std::uint64_t time_us, Action action) {
        const Timer timer{time_us < now_us_ ? now_us_ : time_us, ++inserted_};
        events_.emplace(timer, std::move(action));
        return timer;
    }
    /// Schedules `action` to run `delay_us` microseconds from now.
    Timer after(std::uint64_t delay_us, Action action) { return at(now_us_ + delay_us, std::move(action)); }

    /// Cancels an event. Returns false if it has already started or been cancelled.
    bool cancel(Timer timer) { return events_.erase(timer) != 0; }

    /// Returns the number of events that are waiting to run.
    std::size_t pending() const noexcept { return events_.size(); }
    /// Returns the number of events that have run.
    std::uint64_t happened() const noexcept { return happened_; }

    /// Advances the time to the next event and runs it. Returns false if there is none.
    bool run_one() {
        if (events_.empty()) return false;
        auto next = events_.extract(events_.begin());
        now_us_ = next.key().time_us;
        ++happened_;
        next.mapped()();
        return true;
    }

    /// Runs all events that are due by `time_us`, including newly added ones, and then advances the time to `time_us`.
    void run_until(std::uint64_t time_us) {
        while (!events_.empty() && events_.begin()->first.time_us <= time_us) run_one();
        if (now_us_ < time_us) now_us_ = time_us;
    }

    /// Runs events until the queue is empty or `events_max` events have run.
    ///
    /// @return false if events remain, for example because a timer keeps rescheduling itself.
    bool run(std::size_t events_max = 10'000'000) {
        for (std::size_t n = 0; n < events_max; ++n)
            if (!run_one()) return true;
        return events_.empty();
    }

private:
    std::map<Timer, Action> events_{};
    std::uint64_t now_us_ = 0;
    std::uint64_t inserted_ = 0;
    std::uint64_t happened_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
