// Rate-limits bulk copies between nodes to protect request latency, and cancels them when the ring closes.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/env/clock.hpp>

#include <atomic>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Limits a thread to a 50% duty cycle: it sleeps for as long as it has worked. Not copyable, because a copy would sleep
// for the same work again.
class Throttle {
public:
    explicit Throttle(const std::atomic<bool>& closing) : closing_(closing) {}
    Throttle(const Throttle&) = delete;

    // Starts measuring work. Without a clock, the throttle never sleeps.
    void begin(Clock* clock) {
        clock_ = clock;
        if (clock_ != nullptr) began_us_ = to_us(clock_->monotonic_time());
    }

    // Call this after each slice of work. Errc::closed: the ring is closing, and the caller must stop.
    Result<void> pace() {
        if (closing_.load()) return failure(Errc::closed, "copy data", "the store is being closed");
        if (clock_ == nullptr) return {};
        const std::uint64_t worked_us = to_us(clock_->monotonic_time()) - began_us_;
        if (worked_us < slice_us_min) return {};
        clock_->sleep_for(from_us(worked_us));
        began_us_ = to_us(clock_->monotonic_time());
        return {};
    }

private:
    static constexpr std::uint64_t slice_us_min = 10'000; // shorter slices are not worth a context switch

    Clock* clock_ = nullptr;
    const std::atomic<bool>& closing_;
    std::uint64_t began_us_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
