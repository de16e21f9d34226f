// The duration and time point types of the public API. Unlike std::chrono types, they saturate instead of overflowing
// when converted from another unit.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <ratio>
#include <type_traits>

namespace kvilt::inline KVILT_ABI {

namespace ext {

/// A `std::chrono` duration that saturates instead of overflowing. Any other duration converts to it implicitly.
///
/// The count is rounded to the nearest unit and clamped to [-count_max, count_max], so `seconds::max()` and
/// `hours::min()` are safe to pass. NaN is treated as `count_max`.
template <class Unit, std::int64_t count_max = std::numeric_limits<std::int64_t>::max()>
struct Saturated : Unit {
    /// Creates a zero duration.
    constexpr Saturated() noexcept : Unit(0) {}
    /// Creates a duration of `units` ticks, clamped to the allowed range.
    constexpr explicit Saturated(std::int64_t units) noexcept : Unit(std::clamp(units, -count_max, count_max)) {}
    /// Converts from any `std::chrono` duration, rounding and clamping as needed.
    template <class Rep, class Period>
    constexpr Saturated(std::chrono::duration<Rep, Period> time) noexcept // NOLINT: implicit, like std::chrono
        : Saturated(units_of<std::ratio_divide<Period, typename Unit::period>>(time.count())) {}

private:
    template <class Factor, class Rep>
    static constexpr std::int64_t units_of(Rep ticks) noexcept {
        if constexpr (std::is_integral_v<Rep> && Factor::den == 1) {
            std::int64_t units = 0;
            if (!detail::product_overflows(ticks, Factor::num, units)) return units;
            return ticks > 0 ? count_max : -count_max;
        } else {
            if constexpr (std::is_floating_point_v<Rep>)
                if (detail::is_nan(static_cast<double>(ticks))) return count_max;
            const long double units = static_cast<long double>(ticks) * static_cast<long double>(Factor::num) /
                                      static_cast<long double>(Factor::den);
            constexpr auto limit = static_cast<long double>(count_max);
            if (units >= limit) return count_max;
            if (units <= -limit) return -count_max;
            return static_cast<std::int64_t>(units < 0 ? units - 0.5L : units + 0.5L);
        }
    }
};

} // namespace ext

/// The type of duration options and arguments, as in `{.lock_timeout = 100ms}`.
///
/// It accepts any `std::chrono` duration, but not a bare number. The resolution is one microsecond, and the range is
/// about 292,000 years in either direction. Unless an option says otherwise, a negative value is treated as zero.
using Duration = ext::Saturated<std::chrono::microseconds>;

/// A time limit for a call, in milliseconds. It is capped at 100 years, so that the sum of two timeouts cannot overflow
/// when converted to nanoseconds.
using Timeout = ext::Saturated<std::chrono::milliseconds, std::int64_t{100} * 365 * 24 * 3600 * 1000>;

/// A wall-clock time with microsecond resolution.
///
/// Any `std::chrono::system_clock` time point converts to it implicitly, including times after the year 2262, which
/// `system_clock::time_point` itself cannot represent.
struct WallTime : std::chrono::time_point<std::chrono::system_clock, std::chrono::microseconds> {
    /// Creates a time point at the Unix epoch.
    WallTime() = default;
    /// Creates a time point from its offset from the Unix epoch.
    constexpr explicit WallTime(Duration since_epoch) noexcept : time_point(duration(since_epoch.count())) {}
    /// Converts from a system clock time point of any resolution.
    template <class Unit>
    constexpr WallTime(std::chrono::time_point<std::chrono::system_clock, Unit> time) noexcept // NOLINT: as above
        : WallTime(Duration(time.time_since_epoch())) {}
};

inline namespace literals {
using namespace std::chrono_literals; // so that one using-directive enables both 100ms and 64_MiB
} // namespace literals

namespace detail {

/// Converts a duration to unsigned microseconds, the representation used inside the library and on disk.
///
/// Negative durations become 0. The result is at most 2^63 - 1, so the sum of two results cannot overflow.
constexpr std::uint64_t to_us(std::chrono::microseconds time) noexcept {
    const std::int64_t us = time.count();
    return us < 0 ? 0 : static_cast<std::uint64_t>(us);
}
/// Converts a wall-clock time to microseconds since the Unix epoch. Earlier times become 0.
constexpr std::uint64_t to_us(WallTime time) noexcept { return to_us(time.time_since_epoch()); }
/// Converts unsigned microseconds to a Duration, saturating at the largest Duration.
constexpr Duration from_us(std::uint64_t us) noexcept {
    constexpr std::uint64_t us_max = std::numeric_limits<std::int64_t>::max();
    return Duration(static_cast<std::int64_t>(us < us_max ? us : us_max));
}

/// Returns the expiry time of a value written at `now` with the given TTL, or `no_deadline` if it is out of range.
constexpr Deadline deadline_after(Duration ttl, Deadline now) noexcept {
    const Deadline deadline = now + static_cast<Deadline>(std::max<std::int64_t>(ttl.count(), 0));
    return deadline < static_cast<Deadline>(Duration::max().count()) ? deadline : no_deadline;
}

/// Returns the system clock's current time in microseconds since the Unix epoch.
inline Deadline system_time() noexcept {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return static_cast<Deadline>(std::chrono::floor<std::chrono::microseconds>(now).count());
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
