// The clock interface that stores use, so that tests can replace the clock.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI {

/// The source of time for a store; see Environment. Implementations must be thread-safe.
class Clock {
public:
    Clock() = default;
    Clock(const Clock&) = delete;
    Clock& operator=(const Clock&) = delete;
    virtual ~Clock() = default;

    /// Returns the time since an arbitrary point in the past. It never decreases.
    virtual std::chrono::microseconds monotonic_time() const = 0;
    /// Returns the wall-clock time, which may jump in either direction. Stores clamp times before 1970 to 1970.
    virtual WallTime wall_time() const = 0;
    /// Blocks the calling thread for at least `duration`.
    virtual void sleep_for(Duration duration) = 0;

    /// Identifies the current boot of the machine, or returns 0 if it is unknown. Two processes that get the same
    /// number can compare their monotonic_time().
    virtual std::uint64_t boot_id() const { return 0; }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
