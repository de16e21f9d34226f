// Block compression for SSTables.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/compression.hpp>

#include <concepts>
#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::compression {

/// Stores blocks uncompressed. This is the default, and the only choice that works with reads::Mapped.
struct None {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "compression::None";
    /// Blocks are marked as uncompressed.
    static constexpr Kind kind = Kind::none;
    /// Always returns false, so that the block is stored as it is.
    static bool compress(Bytes, std::string&) noexcept { return false; }
    /// Always returns false, because this policy cannot read compressed blocks.
    static bool decompress(Bytes, char*, std::size_t) noexcept { return false; }
};

/// Chooses the algorithm at run time, through table::Options::compression, and reads every algorithm in
/// table::Options::codecs. Requires reads::Mixed or reads::Cached.
struct Selectable : None {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "compression::Selectable";
};

} // namespace kvilt::inline KVILT_ABI::compression

/// @cond
namespace kvilt::inline KVILT_ABI::detail {

// A block compression algorithm for table::Lsm. It must be stateless and thread-safe.
//
// A compression policy defines the constants `name` and `kind`, and two static functions:
//
// - `bool compress(Bytes from, std::string& to)` replaces the contents of `to` with the compressed block. If it
//   returns false, the block is stored uncompressed.
// - `bool decompress(Bytes from, char* to, std::size_t bytes)` returns true only if `from` decompresses to exactly
//   `bytes` bytes. It must handle arbitrary input safely.
template <class C>
concept CompressionPolicy = requires(Bytes from, std::string& packed, char* to, std::size_t bytes) {
    { C::name } -> std::convertible_to<std::string_view>;
    { C::kind } -> std::convertible_to<compression::Kind>;
    { C::compress(from, packed) } -> std::same_as<bool>;
    { C::decompress(from, to, bytes) } -> std::same_as<bool>;
};

// Returns the algorithms that the policy `C` can use. `chosen` applies only to Selectable, and may be null.
template <CompressionPolicy C>
constexpr const compression::Codecs& codecs_of([[maybe_unused]] const compression::Codecs* chosen) noexcept {
    if constexpr (C::kind != compression::Kind::none) return compression::Libraries<C>::codecs;
    return std::same_as<C, compression::Selectable> && chosen != nullptr ? *chosen : compression::Libraries<>::codecs;
}

} // namespace kvilt::inline KVILT_ABI::detail
/// @endcond

#include <kvilt/detail/core/restore_macros.def>
