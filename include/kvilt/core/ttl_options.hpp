// The write options of a store with TTLs. This header includes no policy, so that Database can use it.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/deadline.hpp>

#include <algorithm>
#include <optional>

namespace kvilt {

/// The TTL of a value that never expires. You can pass it as `expires_in`, and `ttl()` can return it.
inline constexpr std::chrono::microseconds forever = std::chrono::microseconds::max();

/// Returns the time from `now` until `deadline`: zero if it has passed, or `forever` for `no_deadline`.
constexpr std::chrono::microseconds ttl_until(Deadline deadline, Deadline now) noexcept {
    if (deadline == no_deadline) return forever;
    return std::chrono::microseconds(static_cast<std::int64_t>(deadline - std::min(deadline, now)));
}

/// The options of a write with a time to live (TTL): `{.expires_in = 30min}` or `{.expires_at = time}`.
///
/// Both fields accept any `std::chrono` unit. If both are set, the earlier expiry applies. A time in the past makes the
/// key expire immediately. A time too distant to represent in microseconds, such as `seconds::max()`, means that the
/// value never expires.
struct ExpiringWriteOptions {
    /// How long the value lives, measured from the time of the write.
    std::optional<Ttl> expires_in{};
    /// The wall-clock time at which the value expires.
    std::optional<ExpiryTime> expires_at{};
    /// If true, the write is durable against power loss when the call returns. See WriteOptions::sync.
    bool sync = false;

    /// Returns true if either `expires_in` or `expires_at` is set.
    bool has_deadline() const noexcept { return expires_in || expires_at; }

    /// Returns the expiry time in microseconds since the Unix epoch, given the store's current time `now`.
    Deadline deadline(Deadline now) const noexcept {
        Deadline earliest = expires_in ? deadline_after(*expires_in, now) : no_deadline;
        // Clamp the deadline to at least 1, because FileDeadlines uses 0 to mean "no deadline".
        if (expires_at)
            earliest = std::min(earliest, std::max<Deadline>(deadline_after(expires_at->time_since_epoch(), 0), 1));
        return earliest;
    }
};

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
