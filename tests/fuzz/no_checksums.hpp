// Replaces every checksum with a constant, so that forged bytes reach the parsers behind the checksums. The library
// itself has no such switch. This header must precede all kvilt headers, so fuzz.cmake passes it on the compiler's
// command line.
#pragma once

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <cstddef>
#include <cstdint>

namespace fuzz {

// Set this while creating a collection: the numbers of its rows and indexes come from the same hash function.
inline bool real_checksums = false;

inline std::uint64_t checksum(const void* data, std::size_t size, std::uint64_t seed) noexcept {
    return real_checksums ? XXH3_64bits_withSeed(data, size, seed) : 1;
}

} // namespace fuzz

#undef XXH3_64bits_withSeed
#define XXH3_64bits_withSeed fuzz::checksum
