// Durations and time points that callers pass in. Unlike those of std::chrono, they saturate instead of overflowing
// when they are converted from another unit.
#pragma once

#include <kvilt/core/storage/deadline.hpp>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <mutex> // has the clocks, and takes less time to compile than <chrono>
#include <ratio>
#include <type_traits>

namespace kvilt {

/// A `Unit` that any std::chrono::duration converts to implicitly.
///
/// The count is rounded to the nearest unit and clamped to [-count_max, count_max], so `seconds::max()` and
/// `hours::min()` mean "very long" and "long ago". NaN counts as count_max.
template <class Unit, std::int64_t count_max = std::numeric_limits<std::int64_t>::max()>
struct Saturated : Unit {
    constexpr Saturated() noexcept : Unit(0) {}
    constexpr explicit Saturated(std::int64_t units) noexcept : Unit(std::clamp(units, -count_max, count_max)) {}
    template <class Rep, class Period>
    constexpr Saturated(std::chrono::duration<Rep, Period> time) noexcept // NOLINT: as implicit as in std::chrono
        : Saturated(units_of<std::ratio_divide<Period, typename Unit::period>>(time.count())) {}

private:
    template <class Factor, class Rep>
    static constexpr std::int64_t units_of(Rep ticks) noexcept {
        if constexpr (std::is_integral_v<Rep> && Factor::den == 1) {
            std::int64_t units = 0;
            if (!__builtin_mul_overflow(ticks, Factor::num, &units)) return units;
            return ticks > 0 ? count_max : -count_max;
        } else {
            const long double units = static_cast<long double>(ticks) * static_cast<long double>(Factor::num) /
                                      static_cast<long double>(Factor::den);
            constexpr auto limit = static_cast<long double>(count_max);
            if (!(units < limit)) return count_max;
            if (units <= -limit) return -count_max;
            return static_cast<std::int64_t>(units < 0 ? units - 0.5L : units + 0.5L);
        }
    }
};

/// The type of every option and argument that is a length of time. It accepts any std::chrono::duration, but no bare
/// number: `{.lock_timeout = 100ms}`.
///
/// The resolution is one microsecond, and the range is 292,000 years in either direction. Unless the option says
/// otherwise, a negative value counts as zero.
using Duration = Saturated<std::chrono::microseconds>;

/// A time to live (TTL). Anything beyond 292,000 years is `forever`.
using Ttl = Duration;

/// The longest time that a call may take. At most 100 years, so that a clock in nanoseconds can add two of them.
using Timeout = Saturated<std::chrono::milliseconds, std::int64_t{100} * 365 * 24 * 3600 * 1000>;

/// A wall-clock time. Any time point of std::chrono::system_clock converts to it implicitly, also one after the year
/// 2262, where system_clock::time_point ends.
struct WallTime : std::chrono::time_point<std::chrono::system_clock, std::chrono::microseconds> {
    WallTime() = default;
    constexpr explicit WallTime(Duration since_epoch) noexcept : time_point(duration(since_epoch.count())) {}
    template <class Unit>
    constexpr WallTime(std::chrono::time_point<std::chrono::system_clock, Unit> time) noexcept // NOLINT: as above
        : WallTime(Duration(time.time_since_epoch())) {}
};

/// The time at which a value expires.
using ExpiryTime = WallTime;

inline namespace literals {
using namespace std::chrono_literals; // 100ms comes with 64_MiB
} // namespace literals

// Inside the library, and on disk, times are unsigned microseconds. These functions convert at the public interface.
// No result exceeds 2^63 - 1, so the sum of two never wraps; negative times become 0.
constexpr std::uint64_t to_us(std::chrono::microseconds time) noexcept {
    const std::int64_t us = time.count();
    return us < 0 ? 0 : static_cast<std::uint64_t>(us);
}
constexpr std::uint64_t to_us(WallTime time) noexcept { return to_us(time.time_since_epoch()); }
constexpr Duration from_us(std::uint64_t us) noexcept {
    constexpr std::uint64_t us_max = std::numeric_limits<std::int64_t>::max();
    return Duration(static_cast<std::int64_t>(us < us_max ? us : us_max));
}

// The deadline of a value with this TTL at `now`. Every deadline but no_deadline fits into std::chrono::microseconds.
constexpr Deadline deadline_after(Ttl ttl, Deadline now) noexcept {
    const Deadline deadline = now + static_cast<Deadline>(std::max<std::int64_t>(ttl.count(), 0));
    return deadline < static_cast<Deadline>(Ttl::max().count()) ? deadline : no_deadline;
}

// The time of the system's clock.
inline Deadline system_time() noexcept {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return static_cast<Deadline>(std::chrono::floor<std::chrono::microseconds>(now).count());
}

} // namespace kvilt
