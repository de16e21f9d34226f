// The later write wins, and a value may have a deadline. Include <kvilt/expiry.hpp>, which has all that it needs.
// docs/policies/conflict.md, docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/detail/core/deadline.hpp>
#include <kvilt/detail/core/duration.hpp>
#include <kvilt/detail/env/posix_clock.hpp>

#include <algorithm>
#include <condition_variable> // has the clocks, and takes less time to compile than <chrono>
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

namespace conflict {

struct ExpiringOptions {
    const Clock* clock = nullptr; // of a store in memory; null: that of the system. Others use their environment's
};

// As Overwrite, and a value that is written with a deadline is absent from then on. Its space returns by itself.
// Stamp: u64 deadline, or nothing for a value without one.
// Provides: total_order, expires. Needs: nothing; a rule refuses it for replicas.
struct Expiring {
    using Options = ExpiringOptions;
    static constexpr Slot slot = Slot::conflict;
    static constexpr std::string_view name = "conflict::Expiring";
    // That of a store in which nothing has expired yet. From the first deadline on the store has one more format.
    static constexpr std::string_view format = "overwrite";
    static constexpr Capabilities provides{Capability::total_order, Capability::expires};
    static constexpr Capabilities needs{};
    static constexpr bool total_order = true;
    static constexpr std::size_t stamp_bytes = 0; // at least
    static Result<void> validate(const Options&) { return {}; }

    using PutOptions = ExpiringWriteOptions;

    static const Clock& system_clock() {
        static const PosixClock clock;
        return clock;
    }

    // `deadline` as the time that is left at `now`.
    static std::chrono::microseconds ttl(Deadline deadline, Deadline now) noexcept {
        if (deadline == no_deadline) return forever;
        const Deadline left = deadline - std::min(deadline, now);
        return std::chrono::microseconds(static_cast<std::int64_t>(left));
    }
};

} // namespace conflict

} // namespace kvilt
