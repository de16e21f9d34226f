// Real time, for threads that wait for each other. The clock of an Environment may be simulated, so it cannot do that.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <algorithm>
#include <condition_variable>
#include <cstdint>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Microseconds since an arbitrary point in the past.
inline std::uint64_t steady_us() noexcept {
    return to_us(Duration(std::chrono::steady_clock::now().time_since_epoch()));
}

// Measures a wait, without the time for which the process was suspended or starved. Must be polled often.
class PolledStopwatch {
public:
    explicit PolledStopwatch(std::uint64_t now_us) noexcept : polled_us_(now_us) {}

    std::uint64_t elapsed_us(std::uint64_t now_us) noexcept {
        elapsed_us_ += std::min(now_us - polled_us_, step_us_max);
        polled_us_ = now_us;
        return elapsed_us_;
    }

private:
    static constexpr std::uint64_t step_us_max = 200'000;

    std::uint64_t polled_us_;
    std::uint64_t elapsed_us_ = 0;
};

// Waits for a notification, or until steady_us() reaches `until_us`. May return early.
inline void wait_until(std::condition_variable& changed, std::unique_lock<std::mutex>& lock, std::uint64_t until_us) {
    constexpr std::uint64_t wait_us_max = 1'000'000'000; // a longer wait could overflow the clock
    if (const std::uint64_t now_us = steady_us(); now_us < until_us)
        changed.wait_for(lock, std::chrono::microseconds(std::min(until_us - now_us, wait_us_max)));
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
