// Checks how long open() waits for a store that is already open.
#pragma once

#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <chrono>
#include <functional>
#include <optional>

namespace lock_wait {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

// A clock that calls `act` in a sleep, when the time is `due`.
class CallbackClock final : public Clock {
public:
    CallbackClock(Clock& clock, Duration due, std::function<void()> act)
        : clock_(clock), due_(due), act_(std::move(act)) {}

    std::chrono::microseconds monotonic_time() const override { return clock_.monotonic_time(); }
    WallTime wall_time() const override { return clock_.wall_time(); }
    void sleep_for(Duration duration) override {
        clock_.sleep_for(duration);
        if (clock_.monotonic_time() >= due_) act_();
    }

private:
    Clock& clock_;
    Duration due_;
    std::function<void()> act_;
};

template <class S>
void check_timeout() {
    MemoryWorld world;
    std::optional<S> first = S::open("store", {}, world.environment()).value();
    CallbackClock clock(world.clock(), world.clock().monotonic_time() + 30ms, [&] { first.reset(); });
    Environment environment = world.environment();
    environment.clock = &clock;

    const auto begin = clock.monotonic_time();
    CHECK(S::open("store", {}, environment).error() == Errc::locked);
    CHECK(S::open("store", {.lock_timeout = -1s}, environment).error() == Errc::locked);
    CHECK(clock.monotonic_time() == begin);
    CHECK(S::open("store", {.lock_timeout = 20'500us}, environment).error() == Errc::locked);
    CHECK(clock.monotonic_time() == begin + 20'500us);
    CHECK(S::open("store", {.lock_timeout = std::chrono::hours::max()}, environment));
    CHECK(clock.monotonic_time() < begin + 35ms);
}

} // namespace lock_wait
