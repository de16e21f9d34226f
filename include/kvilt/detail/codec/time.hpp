// Durations and points in time of std::chrono as keys and values: the count that they consist of. Does not include the
// header of std::chrono, which takes long to compile.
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

// Of a clock that counts from 1970 on, as std::chrono::system_clock does. A steady clock begins anew with the machine,
// so its times mean nothing to a later process.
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
using CountOf = decltype(count_of(std::declval<const T&>()));

template <Time T>
constexpr T from_count(CountOf<T> count) noexcept {
    if constexpr (DurationLike<T>)
        return T(count);
    else
        return T(typename T::duration(count));
}

} // namespace kvilt::typed
