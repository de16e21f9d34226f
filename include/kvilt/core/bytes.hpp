// Byte strings, their size limits, and literals for sizes.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// A non-owning view of a byte string.
///
/// Keys are ordered like `std::string_view`: lexicographically by unsigned byte, with a prefix before any longer key.
using Bytes = std::string_view;

/// The maximum size of a key: 64 KiB.
inline constexpr std::size_t key_bytes_max = 64 * 1024;
/// The maximum size of an encoded value: 1 GiB.
inline constexpr std::size_t value_bytes_max = std::size_t{1} << 30;
/// The maximum size of a batch or transaction, including record headers: 2 GiB.
inline constexpr std::size_t batch_bytes_max = std::size_t{1} << 31;

namespace ext {

/// The maximum size, in bytes, of the internal prefix that a replicated store adds to each key.
inline constexpr std::size_t key_prefix_bytes_max = 16;
/// The maximum size, in bytes, of the version stamp that a conflict policy stores with a value.
inline constexpr std::size_t stamp_bytes_max = (std::size_t{1} << 15) - 1;

} // namespace ext

namespace detail {

/// Rounds `value` up to a multiple of `power_of_two`.
constexpr std::size_t round_up(std::size_t value, std::size_t power_of_two) noexcept {
    return (value + power_of_two - 1) & ~(power_of_two - 1);
}

} // namespace detail

inline namespace literals {
/// Converts kibibytes to bytes: `4_KiB` is 4,096.
consteval std::size_t operator""_KiB(unsigned long long n) { return static_cast<std::size_t>(n) << 10; }
/// Converts mebibytes to bytes: `1_MiB` is 1,048,576.
consteval std::size_t operator""_MiB(unsigned long long n) { return static_cast<std::size_t>(n) << 20; }
/// Converts gibibytes to bytes: `1_GiB` is 1,073,741,824.
consteval std::size_t operator""_GiB(unsigned long long n) { return static_cast<std::size_t>(n) << 30; }
} // namespace literals

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
