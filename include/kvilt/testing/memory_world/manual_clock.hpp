// A clock that only moves when a test moves it.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/env/clock.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <atomic>

namespace kvilt::inline KVILT_ABI::testing {

/// A Clock for tests. Thread-safe.
class ManualClock final : public Clock {
public:
    /// Starts at monotonic time 0 and wall-clock time `start`, which defaults to a date in November 2023.
    explicit ManualClock(WallTime start = WallTime(1'700'000'000s)) noexcept : wall_offset_us_(detail::to_us(start)) {}

    std::chrono::microseconds monotonic_time() const override { return detail::from_us(now_us_); }
    WallTime wall_time() const override { return WallTime(detail::from_us(now_us_ + wall_offset_us_)); }
    /// Advances the clock and returns immediately.
    void sleep_for(Duration duration) override { advance(duration); }

    /// Moves both the monotonic and the wall-clock time forward. They stop at `Duration::max()`.
    void advance(Duration duration) noexcept {
        std::uint64_t now_us = now_us_;
        while (
            !now_us_.compare_exchange_weak(now_us, detail::to_us(detail::from_us(now_us + detail::to_us(duration))))) {
        }
    }
    /// Sets the wall clock, forwards or backwards, without moving the monotonic clock.
    void set_wall_time(WallTime time) noexcept { wall_offset_us_ = detail::to_us(time) - now_us_; }

    std::uint64_t boot_id() const override { return boot_id_; }
    /// Copies the current time from `other`, to simulate the clock of a new process. If `restarted` is true, this
    /// simulates a reboot as well: the monotonic time starts again at 0 and boot_id() changes.
    void continue_from(const ManualClock& other, bool restarted) noexcept {
        now_us_ = restarted ? 0 : other.now_us_.load();
        boot_id_ = other.boot_id_ + (restarted ? 1 : 0);
        set_wall_time(other.wall_time());
    }

private:
    std::atomic<std::uint64_t> now_us_{0};
    std::atomic<std::uint64_t> wall_offset_us_;
    std::atomic<std::uint64_t> boot_id_{1};
};

} // namespace kvilt::inline KVILT_ABI::testing

#include <kvilt/detail/core/restore_macros.def>
