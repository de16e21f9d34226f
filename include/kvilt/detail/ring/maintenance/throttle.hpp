// Lets a thread that copies data between nodes leave most of the machine to requests, and end when the ring closes.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/env/clock.hpp>

#include <atomic>
#include <cstdint>

namespace kvilt::cluster {

// After each piece of work the thread sleeps as long as it has worked. Not copyable, because a copy would sleep
// for the same work again.
class Throttle {
public:
    Throttle() = default; // never sleeps
    Throttle(const Throttle&) = delete;
    Throttle& operator=(const Throttle&) = delete;

    // Work begins now. It does not sleep without a clock. `closing` ends it.
    void begin(Clock* clock, const std::atomic<bool>& closing) {
        clock_ = clock;
        closing_ = &closing;
        if (clock_ != nullptr) began_us_ = to_us(clock_->monotonic_time());
    }

    // Errc::closed: the work must end.
    Result<void> take() {
        if (closing_ != nullptr && closing_->load(std::memory_order_relaxed))
            return failure(Errc::closed, "copy data", "the store is being closed");
        if (clock_ == nullptr) return {};
        const std::uint64_t worked_us = to_us(clock_->monotonic_time()) - began_us_;
        if (worked_us < piece_us) return {};
        clock_->sleep_for(from_us(worked_us));
        began_us_ = to_us(clock_->monotonic_time());
        return {};
    }

private:
    static constexpr std::uint64_t piece_us = 10'000; // shorter ones are not worth a change of threads

    Clock* clock_ = nullptr;
    const std::atomic<bool>* closing_ = nullptr;
    std::uint64_t began_us_ = 0;
};

} // namespace kvilt::cluster
