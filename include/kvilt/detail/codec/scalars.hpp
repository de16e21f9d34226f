// Converts numbers to unsigned integers of their stored width, preserving either their bits or their order.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/floats.hpp>

#include <bit>
#include <concepts>
#include <limits>
#include <string_view>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail::codec {

template <std::size_t bytes>
struct UnsignedOf;
template <>
struct UnsignedOf<1> {
    using type = std::uint8_t;
};
template <>
struct UnsignedOf<2> {
    using type = std::uint16_t;
};
template <>
struct UnsignedOf<4> {
    using type = std::uint32_t;
};
template <>
struct UnsignedOf<8> {
    using type = std::uint64_t;
};

// An enum whose underlying type is fixed, so that every stored number is a valid value.
template <class T>
concept FixedEnum = std::is_enum_v<T> && requires { T{std::underlying_type_t<T>{}}; };

template <class T>
concept Float = std::same_as<T, float> || std::same_as<T, double>;

// Excludes wchar_t and long double, whose sizes vary between platforms.
template <class T>
concept Scalar = (std::integral<T> && sizeof(T) <= 8 && !std::same_as<T, wchar_t>) || Float<T> || FixedEnum<T>;

// `long` has 32 bits on Windows and 64 elsewhere. It is always stored with 64, so that it has one schema.
template <class T>
inline constexpr std::size_t stored_bytes = std::is_same_v<T, long> || std::is_same_v<T, unsigned long> ? 8 : sizeof(T);
template <FixedEnum T>
inline constexpr std::size_t stored_bytes<T> = stored_bytes<std::underlying_type_t<T>>;

template <Scalar T>
using Bits = typename UnsignedOf<stored_bytes<T>>::type;

template <Scalar T>
constexpr Bits<T> to_bits(T value) noexcept {
    if constexpr (Float<T>)
        return std::bit_cast<Bits<T>>(value);
    else
        return static_cast<Bits<T>>(value);
}

template <Scalar T>
constexpr T from_bits(Bits<T> bits) noexcept {
    if constexpr (Float<T>)
        return std::bit_cast<T>(bits);
    else
        return static_cast<T>(bits);
}

template <Scalar T>
inline constexpr Bits<T> sign_bit = static_cast<Bits<T>>(Bits<T>{1} << (8 * stored_bytes<T> - 1));

// Whether the type sorts as a signed number. The signedness of char varies between platforms, so it always sorts as an
// unsigned byte, as it does in std::string.
template <class T>
constexpr bool sorts_signed() noexcept {
    if constexpr (std::is_enum_v<T>)
        return sorts_signed<std::underlying_type_t<T>>();
    else
        return std::is_signed_v<T> && !std::same_as<T, char>;
}

template <Float T>
inline constexpr auto infinity_bits =
    static_cast<Bits<T>>(sizeof(T) == 4 ? detail::float_infinity : detail::double_infinity);

// a < b if and only if to_sortable(a) < to_sortable(b). +0 and -0 map to the same number, and all NaNs map to a single
// number above infinity. Floats are never compared as floats: see floats.hpp.
template <Scalar T>
constexpr Bits<T> to_sortable(const T& value) noexcept {
    if constexpr (Float<T>) {
        const Bits<T> bits = detail::opaque(std::bit_cast<Bits<T>>(value));
        const Bits<T> magnitude = bits & ~sign_bit<T>;
        if (magnitude > infinity_bits<T>) return std::numeric_limits<Bits<T>>::max();
        if (magnitude == 0) return sign_bit<T>;
        return (bits & sign_bit<T>) != 0 ? static_cast<Bits<T>>(~bits) : static_cast<Bits<T>>(bits | sign_bit<T>);
    } else if constexpr (sorts_signed<T>()) {
        return static_cast<Bits<T>>(codec::to_bits(value) ^ sign_bit<T>);
    } else {
        return codec::to_bits(value);
    }
}

template <Scalar T>
constexpr T from_sortable(Bits<T> sorted) noexcept {
    if constexpr (Float<T>) {
        constexpr Bits<T> quiet_nan = infinity_bits<T> | infinity_bits<T> >> 1;
        if (sorted == std::numeric_limits<Bits<T>>::max()) return from_bits<T>(detail::opaque(quiet_nan));
        return from_bits<T>((sorted & sign_bit<T>) != 0 ? static_cast<Bits<T>>(sorted & ~sign_bit<T>)
                                                        : static_cast<Bits<T>>(~sorted));
    } else if constexpr (sorts_signed<T>()) {
        return from_bits<T>(static_cast<Bits<T>>(sorted ^ sign_bit<T>));
    } else {
        return from_bits<T>(sorted);
    }
}

template <class T>
inline constexpr bool is_bool = std::same_as<T, bool>;
template <FixedEnum T>
inline constexpr bool is_bool<T> = std::same_as<std::underlying_type_t<T>, bool>;

} // namespace kvilt::inline KVILT_ABI::detail::codec
