// Included before everything else in a fuzz target. It makes every checksum the same constant, so that forged bytes
// reach the parsers behind the checksums. The library itself has no such switch.
#pragma once

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <cstddef>
#include <cstdint>

inline std::uint64_t constant_checksum(const void*, std::size_t, std::uint64_t) noexcept { return 1; }

#undef XXH3_64bits_withSeed
#define XXH3_64bits_withSeed constant_checksum
