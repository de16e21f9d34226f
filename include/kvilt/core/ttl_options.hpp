// Options of each write to a store with TTLs. Includes no policy, so that a Database can offer them.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/deadline.hpp>

#include <algorithm>
#include <optional>

namespace kvilt {

// As .expires_in: the value does not expire. As a result of ttl(): it has no deadline.
inline constexpr std::chrono::microseconds forever = std::chrono::microseconds::max();

/// Options of a write with a TTL: {.expires_in = 30min}, or {.expires_at = time}. With both, the earlier one counts.
///
/// Both take any unit of std::chrono. A time that has passed makes the key absent at once. One that is too far away to
/// count in microseconds, such as seconds::max(), means that the value does not expire.
struct ExpiringWriteOptions {
    std::optional<Ttl> expires_in{};
    std::optional<ExpiryTime> expires_at{};
    bool sync = false; // as in WriteOptions

    bool has_deadline() const noexcept { return expires_in || expires_at; }

    // `now` is the time of the store.
    Deadline deadline(Deadline now) const noexcept {
        Deadline earliest = expires_in ? deadline_after(*expires_in, now) : no_deadline;
        // 0 means "none" in FileDeadlines, so the earliest deadline is 1.
        if (expires_at)
            earliest = std::min(earliest, std::max<Deadline>(deadline_after(expires_at->time_since_epoch(), 0), 1));
        return earliest;
    }
};

} // namespace kvilt
