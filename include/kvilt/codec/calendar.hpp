// Key and value codecs for the calendar types of <chrono>: year, month, day, weekday, year_month, month_day,
// year_month_day and local_time. Durations and system_clock time points need no extra header.
// docs/guides/codecs.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/codec/schema_text.hpp>
#include <kvilt/detail/codec/stored_as.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <tuple>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::codec {

// Each calendar type is stored as a struct with one field, and no two of them use the same field name. A collection
// therefore cannot be opened with the wrong calendar type. Invalid dates, such as 30 February, are stored as they are.
template <class T>
struct Calendar;

template <class T>
concept CalendarType = requires { typename Calendar<T>::Stored; };

constexpr std::int16_t number_of(std::chrono::year year) noexcept { return static_cast<std::int16_t>(int{year}); }
constexpr std::uint8_t number_of(std::chrono::month month) noexcept {
    return static_cast<std::uint8_t>(unsigned{month});
}
constexpr std::uint8_t number_of(std::chrono::day day) noexcept { return static_cast<std::uint8_t>(unsigned{day}); }

template <>
struct Calendar<std::chrono::year> {
    struct Stored {
        std::int16_t year;
    };
    static Stored to_stored(std::chrono::year year) noexcept { return {number_of(year)}; }
    static auto from_stored(Stored stored) noexcept { return std::chrono::year(stored.year); }
};

template <>
struct Calendar<std::chrono::month> {
    struct Stored {
        std::uint8_t month;
    };
    static Stored to_stored(std::chrono::month month) noexcept { return {number_of(month)}; }
    static auto from_stored(Stored stored) noexcept { return std::chrono::month(stored.month); }
};

template <>
struct Calendar<std::chrono::day> {
    struct Stored {
        std::uint8_t day;
    };
    static Stored to_stored(std::chrono::day day) noexcept { return {number_of(day)}; }
    static auto from_stored(Stored stored) noexcept { return std::chrono::day(stored.day); }
};

template <>
struct Calendar<std::chrono::weekday> {
    struct Stored {
        std::uint8_t weekday; // as in ISO 8601: Monday is 1 and Sunday is 7
    };
    static Stored to_stored(std::chrono::weekday day) noexcept {
        return {static_cast<std::uint8_t>(day.iso_encoding())};
    }
    static auto from_stored(Stored stored) noexcept { return std::chrono::weekday(stored.weekday); }
};

template <>
struct Calendar<std::chrono::year_month> {
    struct Stored {
        std::tuple<std::int16_t, std::uint8_t> year_month;
    };
    static Stored to_stored(std::chrono::year_month date) noexcept {
        return {{number_of(date.year()), number_of(date.month())}};
    }
    static auto from_stored(const Stored& stored) noexcept {
        const auto [year, month] = stored.year_month;
        return std::chrono::year(year) / std::chrono::month(month);
    }
};

template <>
struct Calendar<std::chrono::month_day> {
    struct Stored {
        std::tuple<std::uint8_t, std::uint8_t> month_day;
    };
    static Stored to_stored(std::chrono::month_day date) noexcept {
        return {{number_of(date.month()), number_of(date.day())}};
    }
    static auto from_stored(const Stored& stored) noexcept {
        const auto [month, day] = stored.month_day;
        return std::chrono::month(month) / std::chrono::day(day);
    }
};

template <>
struct Calendar<std::chrono::year_month_day> {
    struct Stored {
        std::tuple<std::int16_t, std::uint8_t, std::uint8_t> year_month_day;
    };
    static Stored to_stored(std::chrono::year_month_day date) noexcept {
        return {{number_of(date.year()), number_of(date.month()), number_of(date.day())}};
    }
    static auto from_stored(const Stored& stored) noexcept {
        const auto [year, month, day] = stored.year_month_day;
        return std::chrono::year(year) / std::chrono::month(month) / std::chrono::day(day);
    }
};

template <DurationLike Duration>
struct Calendar<std::chrono::local_time<Duration>> {
    struct Stored {
        Duration local_time;
    };
    static Stored to_stored(std::chrono::local_time<Duration> time) noexcept { return {time.time_since_epoch()}; }
    static auto from_stored(Stored stored) noexcept { return std::chrono::local_time<Duration>(stored.local_time); }
};

template <CalendarType T>
struct ValuePart<T> : StoredAsPart<T, Calendar<T>> {};

template <CalendarType T>
struct KeyPart<T> {
    using Stored = typename Calendar<T>::Stored;
    static void append(std::string& to, const T& key) { KeyPart<Stored>::append(to, Calendar<T>::to_stored(key)); }
    static bool read(coding::Reader& from, T& key) {
        Stored stored{};
        const bool good = KeyPart<Stored>::read(from, stored);
        key = Calendar<T>::from_stored(stored);
        if constexpr (std::same_as<T, std::chrono::weekday>)
            if (stored.weekday == 0) return false; // Sunday is stored as 7
        return good;
    }
};

template <CalendarType T>
struct KeySchema<T> : KeySchema<typename Calendar<T>::Stored> {};

} // namespace kvilt::inline KVILT_ABI::detail::codec
/// @endcond

#include <kvilt/detail/core/restore_macros.def>
