// Encodes an argument as a key of a given type, so that 7 finds the key std::uint64_t{7} and "ann" finds
// std::string("ann"). A codec cannot do this alone, because it deduces the key type from the argument.
#pragma once

#include <kvilt/codec/key_codec.hpp>

#include <cstdint>
#include <optional>
#include <ratio>
#include <string>
#include <tuple>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::codec {

// The field types of a composite key, as a std::tuple.
template <class T>
struct MembersOf;
template <class... Ts>
struct MembersOf<std::tuple<Ts...>> {
    using type = std::tuple<Ts...>;
};
template <class A, class B>
struct MembersOf<std::pair<A, B>> {
    using type = std::tuple<A, B>;
};
template <StructOfKeyParts T>
struct MembersOf<T> {
    using type = decltype(with_members<T>([]<class... M>(M...) { return std::tuple<typename M::type...>(); }));
};

template <class T>
concept CompositeKey = !UserKey<T> && requires { typename MembersOf<T>::type; };

template <class T>
inline constexpr bool is_tuple = false;
template <class... Ts>
inline constexpr bool is_tuple<std::tuple<Ts...>> = true;
template <class A, class B>
inline constexpr bool is_tuple<std::pair<A, B>> = true;

template <class T>
inline constexpr bool is_optional = false;
template <class T>
inline constexpr bool is_optional<std::optional<T>> = true;

// The type of the value in a nullable key part, or T itself. See KeyPart<std::optional<T>> for the encoding.
template <class T>
struct Nullable : std::false_type {
    using Value = T;
};
template <class T>
    requires(!UserKey<std::optional<T>>)
struct Nullable<std::optional<T>> : std::true_type {
    using Value = T;
};

// Whether a tuple can be the value of a single field of type T.
template <class T>
inline constexpr bool takes_tuple = CompositeKey<T> || UserKey<T>;
template <class T>
    requires Nullable<T>::value
inline constexpr bool takes_tuple<T> = takes_tuple<typename T::value_type>;
template <WrapsKey T>
inline constexpr bool takes_tuple<T> = takes_tuple<typename KeyWrapper<T>::Inner>;

// Calls append(std::string&) to extend `to`. A user's codec gets an empty string, because it might assign to it.
template <class T, class Append>
[[KVILT_ALWAYS_INLINE]] inline void append_with_codec(std::string& to, Append append) {
    if constexpr (BuiltInKeyCodec<T> || requires { requires std::same_as<typename KeyCodec<T>::OnlyAppends, T>; }) {
        append(to);
    } else {
        std::string own;
        append(own);
        if (to.empty())
            to = std::move(own);
        else
            to += own;
    }
}

// Appends the bytes that start each whole key of type T that starts with `text`.
template <HasPrefixes T>
void append_key_prefix(std::string& to, std::string_view text) {
    if constexpr (std::same_as<T, std::string>)
        to.append(text);
    else
        codec::append_with_codec<T>(to, [&](std::string& bytes) { KeyCodec<T>::append_prefix(bytes, text); });
}

template <class T>
concept PartHasPrefixes = HasPrefixes<typename Nullable<T>::Value>;

// Like append_key_prefix(), for one part of a key. An empty optional starts with no text, not even with "".
template <PartHasPrefixes T>
void append_part_prefix(std::string& to, std::string_view text) {
    if (Nullable<T>::value) to.push_back('\1');
    std::string beginning;
    codec::append_key_prefix<typename Nullable<T>::Value>(beginning, text);
    append_unterminated(to, beginning);
}

// Whether an argument is within the range of the key type. If one field of a composite key is out of range, the
// functions below append only the fields before it.
enum class Fit : std::uint8_t { exact, below_all, above_all };

template <class T, class Argument>
Fit fit_part(std::string& to, const Argument& argument);

// Unlike TimePoint, this includes std::chrono::local_time.
template <class T>
concept HasEpoch = requires(const T& time) {
    { time.time_since_epoch() } -> DurationLike;
};

template <class T>
struct CheckedKey;
template <class T>
inline constexpr bool is_checked_key = false;
template <class T>
inline constexpr bool is_checked_key<CheckedKey<T>> = true;

// Appends the leading fields of a T.
template <CompositeKey T, class... Arguments>
Fit fit_first_members(std::string& to, const Arguments&... arguments) {
    using Members = typename MembersOf<T>::type;
    static_assert(sizeof...(Arguments) <= std::tuple_size_v<Members>,
                  "kvilt: there are more arguments than the key has fields.");
    Fit fit = Fit::exact;
    [&]<std::size_t... n>(std::index_sequence<n...>) {
        static_cast<void>(
            (((fit = codec::fit_part<std::tuple_element_t<n, Members>>(to, arguments)) == Fit::exact) && ...));
    }(std::index_sequence_for<Arguments...>());
    return fit;
}

// Converts `argument` to a T, or returns an empty optional if it is out of range. Only integers and times can fail.
template <class T, class Argument>
std::optional<T> convert_key(const Argument& argument) {
    if constexpr (std::integral<T> && std::integral<Argument>) {
        const T converted = static_cast<T>(argument);
        if (static_cast<Argument>(converted) != argument || (converted < T{}) != (argument < Argument{}))
            return std::nullopt;
        return converted;
    } else if constexpr (std::same_as<T, double> && std::same_as<Argument, float>) {
        return detail::to_double(argument);
    } else if constexpr (std::same_as<T, float> && std::same_as<Argument, double>) {
        return detail::to_float(argument);
    } else if constexpr (Float<T> && std::is_arithmetic_v<Argument>) {
        return static_cast<T>(argument);
    } else {
        // T{argument} rejects narrowing.
        constexpr bool converts = std::convertible_to<const Argument&, T> && requires { T{argument}; };
        static_assert(converts, "kvilt: this argument cannot be converted to the key type.");
        if constexpr (converts && HasEpoch<T> && HasEpoch<Argument>) {
            if (!codec::convert_key<decltype(T{argument}.time_since_epoch())>(argument.time_since_epoch()))
                return std::nullopt;
        } else if constexpr (converts && HasEpoch<Argument> && !UserKey<T> && std::convertible_to<T, Argument>) {
            if (Argument(T{argument}) != argument) return std::nullopt; // the year of a date has only 16 bits
        } else if constexpr (Time<T> && Time<Argument>) {
            if constexpr (std::integral<CountOf<T>>) { // one tick of the argument is then a whole number of T's ticks
                constexpr auto ticks = std::ratio_divide<typename Argument::period, typename T::period>::num;
                CountOf<T> count{};
                if (detail::product_overflows(codec::count_of(argument), ticks, count)) return std::nullopt;
            }
        }
        if constexpr (converts)
            return T{argument};
        else
            return std::nullopt;
    }
}

// Returns whether an argument that convert_key() has rejected is below or above the range of the key type.
template <class Argument>
Fit side_of(const Argument& argument) {
    if constexpr (std::integral<Argument> || DurationLike<Argument> || HasEpoch<Argument>)
        if (argument < Argument{}) return Fit::below_all;
    return Fit::above_all;
}

// An integer or a time of any type, converted to T, that remembers whether it was out of range.
template <class T>
struct CheckedKey {
    template <std::integral Argument>
    CheckedKey(Argument argument) // NOLINT: implicit, to accept an integer in braces
        : value(static_cast<T>(argument)),
          fit(codec::convert_key<T>(argument) ? Fit::exact : codec::side_of(argument)) {}

    T value;
    Fit fit;
};
template <class T>
    requires DurationLike<T> || HasEpoch<T>
struct CheckedKey<T> {
    CheckedKey() = default;
    template <class Argument>
        requires(!is_checked_key<Argument>) && std::convertible_to<const Argument&, T>
    CheckedKey(const Argument& argument) // NOLINT: implicit, to accept a time in braces
        : value(codec::convert_key<T>(argument).value_or(T())),
          fit(codec::convert_key<T>(argument) ? Fit::exact : codec::side_of(argument)) {}

    T value{};
    Fit fit = Fit::exact;
};

// The parameter type for a braced key argument such as get({1, 300}), whose type C++ cannot deduce. The key type itself
// is not used, because the constructors of std::pair and std::tuple would silently wrap an out-of-range integer around,
// and the lookup would find the wrong key.
template <class T>
struct BracedKeyOf {
    using type = T;
};
template <class T>
using BracedKey = typename BracedKeyOf<T>::type;
template <class T>
    requires((std::integral<T> || DurationLike<T> || HasEpoch<T>) && !UserKey<T>)
struct BracedKeyOf<T> {
    using type = CheckedKey<T>;
};
template <class... Ts>
    requires(!UserKey<std::tuple<Ts...>>)
struct BracedKeyOf<std::tuple<Ts...>> {
    using type = std::tuple<BracedKey<Ts>...>;
};
template <class A, class B>
    requires(!UserKey<std::pair<A, B>>)
struct BracedKeyOf<std::pair<A, B>> {
    using type = std::pair<BracedKey<A>, BracedKey<B>>;
};

// Appends `argument` as a key part of type T. Pairs, tuples and optionals are converted field by field, because their
// own conversions would let integers wrap around.
template <class T, class Argument>
Fit fit_part(std::string& to, const Argument& argument) {
    if constexpr (std::same_as<T, Argument>) {
        codec::append_key_part(to, argument);
    } else if constexpr (WrapsKey<T>) {
        std::string bytes;
        const Fit fit = KeyWrapper<T>::fit(bytes, argument);
        fit == Fit::exact ? append_escaped(to, bytes) : append_unterminated(to, bytes);
        return fit;
    } else if constexpr (is_checked_key<Argument>) {
        return argument.fit == Fit::exact ? codec::fit_part<T>(to, argument.value) : argument.fit;
    } else if constexpr (std::same_as<T, std::string> && BytesLike<Argument>) {
        append_escaped(to, Bytes(argument));
    } else if constexpr (CompositeKey<T> && is_tuple<Argument>) {
        static_assert(std::tuple_size_v<Argument> == std::tuple_size_v<typename MembersOf<T>::type>,
                      "kvilt: this tuple does not have the same number of fields as the key.");
        return std::apply([&](const auto&... members) { return codec::fit_first_members<T>(to, members...); },
                          argument);
    } else if constexpr (CompositeKey<T> && is_tuple<T> && std::is_arithmetic_v<Argument>) {
        return codec::fit_part<T>(to, std::tuple(argument));
    } else if constexpr (Nullable<T>::value && is_optional<Argument>) {
        return argument ? codec::fit_part<T>(to, *argument) : codec::fit_part<T>(to, T());
    } else if constexpr (Nullable<T>::value &&
                         (std::is_arithmetic_v<Argument> || DurationLike<Argument> || HasEpoch<Argument> ||
                          is_tuple<Argument> || BytesLike<Argument> || WrapsKey<Argument>)) {
        to.push_back('\1'); // see KeyPart<std::optional<T>>
        return codec::fit_part<typename T::value_type>(to, argument);
    } else {
        const std::optional<T> converted = codec::convert_key<T>(argument);
        if (!converted) return codec::side_of(argument);
        codec::append_key_part(to, *converted);
    }
    return Fit::exact;
}

// Appends `argument` as a whole key of type T.
template <class T, class Argument>
Fit fit_key(std::string& to, const Argument& argument) {
    if constexpr (std::same_as<T, std::string> && BytesLike<Argument>) {
        to.append(Bytes(argument));
    } else if constexpr (WrapsKey<T>) {
        return KeyWrapper<T>::fit(to, argument);
    } else if constexpr (std::same_as<T, std::string> || UserKey<T>) {
        const std::optional<T> converted = codec::convert_key<T>(argument);
        if (!converted) return codec::side_of(argument);
        codec::append_with_codec<T>(to, [&](std::string& bytes) { KeyCodec<T>::append(bytes, *converted); });
    } else {
        return codec::fit_part<T>(to, argument);
    }
    return Fit::exact;
}

// These two functions return false if the argument is out of range for the key type.
template <class T, class Argument>
bool append_part_as(std::string& to, const Argument& argument) {
    return codec::fit_part<T>(to, argument) == Fit::exact;
}
template <class T, class Argument>
bool append_key_as(std::string& to, const Argument& argument) {
    return codec::fit_key<T>(to, argument) == Fit::exact;
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
