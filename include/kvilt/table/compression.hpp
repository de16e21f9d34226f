// Block compression for SSTables.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>

#include <concepts>
#include <cstdint>
#include <string>

namespace kvilt::compression {

/// Identifies the algorithm that compressed a block. The numeric values are part of the SSTable format.
enum class Kind : std::uint8_t {
    none = 0, ///< The block is not compressed.
    lz4 = 1,  ///< The block is compressed with LZ4.
    zstd = 2, ///< The block is compressed with Zstandard.
};

/// The number of enumerators in Kind.
inline constexpr std::uint8_t kinds = 3;

/// Returns the lowercase name of an algorithm, such as `"lz4"`.
constexpr std::string_view name_of(Kind kind) noexcept {
    constexpr std::string_view names[] = {"none", "lz4", "zstd"};
    return names[static_cast<std::size_t>(kind)];
}

/// A block compression algorithm for table::Lsm. It must be stateless and thread-safe.
///
/// A compression policy defines the constants `name` and `kind`, and two static functions:
///
/// - `bool compress(Bytes from, std::string& to)` replaces the contents of `to` with the compressed block. If it
///   returns false, the block is stored uncompressed.
/// - `bool decompress(Bytes from, char* to, std::size_t bytes)` returns true only if `from` decompresses to exactly
///   `bytes` bytes. It must handle arbitrary input safely.
///
/// A policy that can also read blocks written by other algorithms additionally defines `bool reads(Kind kind)` and
/// `bool decompress(Kind kind, Bytes from, char* to, std::size_t bytes)`.
template <class C>
concept CompressionPolicy = requires(Bytes from, std::string& packed, char* to, std::size_t bytes) {
    { C::name } -> std::convertible_to<std::string_view>;
    { C::kind } -> std::convertible_to<Kind>;
    { C::compress(from, packed) } -> std::same_as<bool>;
    { C::decompress(from, to, bytes) } -> std::same_as<bool>;
};

/// Returns whether policy `C` can read blocks of the given kind. Every policy can read uncompressed blocks.
template <CompressionPolicy C>
bool reads(Kind kind) noexcept {
    if constexpr (requires { C::reads(kind); })
        return kind == Kind::none || C::reads(kind);
    else
        return kind == Kind::none || kind == C::kind;
}

/// Decompresses a block of the given kind into `to`, using policy `C`. Returns false unless the output is exactly
/// `bytes` bytes long. `C` must be able to read `kind`.
template <CompressionPolicy C>
bool decompress(Kind kind, Bytes from, char* to, std::size_t bytes) {
    if constexpr (requires { C::reads(kind); })
        return C::decompress(kind, from, to, bytes);
    else
        return C::decompress(from, to, bytes);
}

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

} // namespace kvilt::compression

#include <kvilt/detail/core/restore_macros.def>
