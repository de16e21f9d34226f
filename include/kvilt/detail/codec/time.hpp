// Stores std::chrono durations and time points as their tick counts. Avoids including <chrono>, which is slow to
// compile.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/scalars.hpp>

#include <concepts>
#include <cstdint>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::codec {

template <class T>
concept DurationLike = requires(const T& duration) {
    requires Scalar<typename T::rep>;
    { duration.count() } -> std::same_as<typename T::rep>;
    T::period::num;
};

// A time point of a clock with the Unix epoch, such as std::chrono::system_clock. A steady clock restarts at boot, so
// its time points would be meaningless to a later process.
template <class T>
concept TimePoint = requires(const T& time) {
    { time.time_since_epoch() } -> DurationLike;
    T::clock::from_time_t(0);
};

template <class T>
concept Time = DurationLike<T> || TimePoint<T>;

template <Time T>
constexpr auto count_of(const T& time) noexcept {
    if constexpr (DurationLike<T>)
        return time.count();
    else
        return time.time_since_epoch().count();
}

template <Time T>
using CountOf = decltype(codec::count_of(std::declval<const T&>()));

template <Time T>
constexpr T from_count(CountOf<T> count) noexcept {
    if constexpr (DurationLike<T>)
        return T(count);
    else
        return T(typename T::duration(count));
}

// The tick types on which standard libraries disagree. system_clock counts nanoseconds in libstdc++ and microseconds in
// libc++. Days and longer units have 64 bits in libstdc++ and 32 in libc++. Each can be read as its counterpart.
enum class LibraryTicks : std::uint8_t { nano, micro, wide_days, narrow_days, none };

// Classifies ticks of `num` / `den` seconds that are counted in a signed integer.
constexpr LibraryTicks library_ticks(std::intmax_t num, std::intmax_t den, std::size_t bytes) noexcept {
    if (num == 1 && den == 1'000'000'000 && bytes == 8) return LibraryTicks::nano;
    if (num == 1 && den == 1'000'000 && bytes == 8) return LibraryTicks::micro;
    if (num >= 86'400 && den == 1 && bytes >= 4)
        return bytes == 8 ? LibraryTicks::wide_days : LibraryTicks::narrow_days;
    return LibraryTicks::none;
}

// Converts a count from the counterpart of `to`. It rounds down, and keeps min() and max(), which stand for "always"
// and "never". Returns false if the result is out of range.
constexpr bool convert_ticks(std::int64_t& count, LibraryTicks to) noexcept {
    const bool is_limit = count == INT64_MIN || count == INT64_MAX;
    if (to == LibraryTicks::nano) return is_limit || !detail::product_overflows(count, 1'000, count);
    if (to == LibraryTicks::micro && !is_limit) count = count / 1'000 - (count % 1'000 < 0);
    if (to != LibraryTicks::narrow_days) return true;
    if (is_limit) count = count < 0 ? INT32_MIN : INT32_MAX;
    return count >= INT32_MIN && count <= INT32_MAX;
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
