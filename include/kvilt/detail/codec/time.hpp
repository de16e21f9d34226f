// Stores std::chrono durations and time points as their tick counts. Avoids including <chrono>, which is slow to
// compile.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/scalars.hpp>

#include <concepts>
#include <utility>

namespace kvilt::typed {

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
using CountOf = decltype(typed::count_of(std::declval<const T&>()));

template <Time T>
constexpr T from_count(CountOf<T> count) noexcept {
    if constexpr (DurationLike<T>)
        return T(count);
    else
        return T(typename T::duration(count));
}

} // namespace kvilt::typed
