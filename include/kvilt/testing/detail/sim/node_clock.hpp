// The clock of a simulated node: virtual time plus the skew that the nemesis injects. See docs/design/testing.md.
#pragma once

#include <kvilt/env/clock.hpp>
#include <kvilt/testing/detail/sim/event_queue.hpp>

#include <cstdint>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// A simulated node's clock. Skew affects only the wall clock. The queue must outlive this object. Not thread-safe.
class NodeClock final : public Clock {
public:
    explicit NodeClock(const EventQueue& queue, WallTime start = WallTime(1'700'000'000s)) noexcept
        : queue_(queue), wall_start_us_(to_us(start)) {}

    std::chrono::microseconds monotonic_time() const override { return from_us(queue_.now_us()); }
    WallTime wall_time() const override {
        return WallTime(saturating_add(from_us(wall_start_us_ + queue_.now_us()), skew_));
    }
    // Returns immediately, because time advances only between events.
    void sleep_for(Duration) override {}

    // Adds to the skew of the wall clock. A later call with the opposite amount undoes it.
    void jump(Duration amount) noexcept { skew_ = saturating_add(skew_, amount); }

private:
    static Duration saturating_add(Duration a, Duration b) noexcept {
        std::int64_t sum = 0;
        if (!detail::sum_overflows<std::int64_t>(a.count(), b.count(), sum)) return Duration(sum);
        return a.count() > 0 ? Duration::max() : Duration::min();
    }

    const EventQueue& queue_;
    std::uint64_t wall_start_us_;
    Duration skew_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
