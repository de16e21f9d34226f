// Virtual time for a simulation: a queue of events ordered by time. A simulation has one queue and no other clock.
// docs/design/testing.md
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>

namespace kvilt::sim {

// Events run in the order of (time, insertion), and may add and cancel other events. For one thread.
class EventQueue {
public:
    using Action = std::function<void()>;

    // Identifies an event; a default-constructed one identifies none.
    struct Timer {
        std::uint64_t time_us = 0;
        std::uint64_t number = 0; // number of the insertion, from 1
        friend auto operator<=>(const Timer&, const Timer&) = default;
    };

    EventQueue() = default;
    EventQueue(const EventQueue&) = delete; // not movable: actions refer to it
    EventQueue& operator=(const EventQueue&) = delete;

    std::uint64_t now_us() const noexcept { return now_us_; }

    // An event whose time has passed runs next, but after all others that are due.
    Timer at(std::uint64_t time_us, Action action) {
        const Timer timer{time_us < now_us_ ? now_us_ : time_us, ++inserted_};
        events_.emplace(timer, std::move(action));
        return timer;
    }
    Timer after(std::uint64_t delay_us, Action action) { return at(now_us_ + delay_us, std::move(action)); }

    // Returns false if the event has run, is running, or was cancelled.
    bool cancel(Timer timer) { return events_.erase(timer) != 0; }

    std::size_t pending() const noexcept { return events_.size(); }
    std::uint64_t happened() const noexcept { return happened_; }

    // Runs the next event. Returns false if there is none.
    bool run_one() {
        if (events_.empty()) return false;
        auto next = events_.extract(events_.begin());
        now_us_ = next.key().time_us;
        ++happened_;
        next.mapped()();
        return true;
    }

    // Runs all events up to `time_us`, including those added meanwhile, and then sets the time to `time_us`.
    void run_until(std::uint64_t time_us) {
        while (!events_.empty() && events_.begin()->first.time_us <= time_us) run_one();
        if (now_us_ < time_us) now_us_ = time_us;
    }

    // Runs events until none is left, but at most `events_max`. Returns false if some are left, for example because a
    // timer restarts itself for ever.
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

} // namespace kvilt::sim
