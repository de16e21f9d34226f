// The interface for random numbers, which stores use for their identities and for seeds.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <cstdint>

namespace kvilt::inline KVILT_ABI {

/// The source of randomness for store identities and seeds; see Environment. Implementations must be thread-safe.
class Random {
public:
    Random() = default;
    Random(const Random&) = delete;
    Random& operator=(const Random&) = delete;
    virtual ~Random() = default;

    /// Returns 64 random bits.
    virtual std::uint64_t next() = 0;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
