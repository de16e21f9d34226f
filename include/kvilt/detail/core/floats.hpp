// Floating-point operations whose results do not depend on how the program is compiled.
//
// These headers are compiled with the user's flags. With -ffast-math, the compiler assumes that there are no NaNs,
// infinities or negative zeros, and replaces divisions with multiplications. In addition, any library in the process
// can make the CPU treat subnormal numbers as zero (FTZ and DAZ). Stored bytes and the placement of keys must be the
// same in every program, so the code that determines them works on bits, or calls these functions.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

#include <bit>
#include <cstdint>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

// Returns `bits`, and keeps the optimizer from turning tests of them back into floating-point comparisons.
template <class Bits>
constexpr Bits opaque(Bits bits) noexcept {
    if (!std::is_constant_evaluated()) KVILT_OPAQUE(bits);
    return bits;
}

inline constexpr std::uint64_t double_sign = std::uint64_t{1} << 63;
inline constexpr std::uint64_t double_infinity = 0x7ff0'0000'0000'0000;
inline constexpr std::uint32_t float_infinity = 0x7f80'0000;

constexpr std::uint64_t bits_of(const double& number) noexcept { return opaque(std::bit_cast<std::uint64_t>(number)); }

constexpr bool is_nan(const double& number) noexcept { return (bits_of(number) & ~double_sign) > double_infinity; }

// Returns the correctly rounded quotient.
inline double divide(double dividend, double divisor) noexcept {
    return std::bit_cast<double>(bits_of(dividend)) / std::bit_cast<double>(bits_of(divisor));
}

// These two conversions preserve subnormal floats.
inline double to_double(float number) noexcept {
    const std::uint64_t bits = opaque(std::bit_cast<std::uint32_t>(number));
    if ((bits & float_infinity) != 0) return number;
    const double magnitude = static_cast<double>(bits & 0x7f'ffff) * 0x1p-149;
    return std::bit_cast<double>(bits_of(magnitude) | (bits << 32 & double_sign));
}
inline float to_float(double number) noexcept {
    const std::uint64_t magnitude = bits_of(number) & ~double_sign;
    if (magnitude >= std::bit_cast<std::uint64_t>(0x1p-126)) return static_cast<float>(number);
    const auto mantissa = static_cast<std::uint64_t>(KVILT_MATH(llrint)(std::bit_cast<double>(magnitude) * 0x1p149));
    return std::bit_cast<float>(static_cast<std::uint32_t>(mantissa | (bits_of(number) & double_sign) >> 32));
}

} // namespace kvilt::inline KVILT_ABI::detail
