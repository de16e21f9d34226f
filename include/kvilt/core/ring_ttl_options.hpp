// The put options of a ring with TTLs.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/ttl_options.hpp>

#include <optional>
#include <string>

namespace kvilt {

/// Options for a single put on a ring that supports TTLs, such as `{.expires_in = 30min}`.
///
/// Rings with leaders, conflict::VectorClock or conflict::ExpiringLastWriteWins take these options. If both
/// `expires_in` and `expires_at` are set, the earlier deadline applies.
struct ExpiringRingWriteOptions {
    /// The TTL of the value, measured from the coordinator's current time.
    std::optional<Ttl> expires_in{};
    /// The wall-clock time at which the value expires.
    std::optional<ExpiryTime> expires_at{};
    /// The context returned by an earlier `fetch()` of this key; see RingWriteOptions::context.
    std::string context{};
    /// How many replicas must acknowledge the write; see RingWriteOptions::level.
    ConsistencyLevel level = ConsistencyLevel::standard;
    /// If true, each replica syncs its log before acknowledging, so that the write survives a power loss.
    bool sync = false;

    /// Returns whether `expires_in` or `expires_at` is set.
    bool has_deadline() const noexcept { return expires_in || expires_at; }

    /// Returns the deadline of the value, given the coordinator's current time, or `no_deadline` if it never expires.
    Deadline deadline(Deadline now) const noexcept {
        return ExpiringWriteOptions{.expires_in = expires_in, .expires_at = expires_at}.deadline(now);
    }
};

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
