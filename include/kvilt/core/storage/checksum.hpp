// File checksums and key hashes, both based on an inlined copy of XXH3 from the xxHash library.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>

#ifndef XXH_INLINE_ALL
/// @cond
#define XXH_INLINE_ALL
/// @endcond
#endif
#include <xxhash.h>

namespace kvilt::inline KVILT_ABI {

namespace ext {

/// Returns the 64-bit XXH3 checksum of `bytes`. To chain checksums, pass the previous result as `seed`.
inline std::uint64_t checksum64(Bytes bytes, std::uint64_t seed) noexcept {
    return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

} // namespace ext

/// Returns the hash of a key that filters and partitioners use. It is part of the on-disk format and must not change.
inline std::uint64_t hash_key(Bytes key) noexcept { return XXH3_64bits(key.data(), key.size()); }

namespace ext {

/// Mixes two numbers into one with the SplitMix64 finalizer, for example to derive a seed.
constexpr std::uint64_t mix(std::uint64_t a, std::uint64_t b = 0) noexcept {
    std::uint64_t x = a + 0x9e3779b97f4a7c15ULL * (b + 1);
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ULL;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebULL;
    return x ^ (x >> 31);
}

} // namespace ext

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
