// The conflict policy that adds TTLs to an unreplicated store.
// See docs/policies/conflict.md and docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/detail/env/system_clock.hpp>

#include <algorithm>
#include <optional>

namespace kvilt::inline KVILT_ABI {

namespace conflict {

/// Options for conflict::Expiring. Set them through the `.conflict` field of the store's options.
struct ExpiringOptions {
    /// The clock that an in-memory store uses for TTLs, or null for the system clock. It must outlive the store.
    /// On-disk stores use the clock of their Environment, and fail to open with Errc::invalid_option if this is set.
    const Clock* clock = nullptr;
};

/// Adds a per-key time to live (TTL) to conflict::Overwrite.
///
/// A value that is written with a TTL or an expiry time reads as absent once its deadline has passed, and its space is
/// reclaimed automatically. The deadline takes 8 bytes per record; values without one have no overhead. On a ring
/// without leaders, use conflict::LastWriteWins or conflict::VectorClock instead. A ring with leaders always
/// supports TTLs, and treats this policy as conflict::Overwrite.
struct Expiring {
    /// Selects the clock for an in-memory store.
    using Options = ExpiringOptions;
    /// This policy fills the conflict slot.
    static constexpr Slot slot = Slot::conflict;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::Expiring";

    /// The same format as conflict::Overwrite, so you can add TTLs to an existing store. The store records an
    /// additional format marker when the first value with a deadline is written.
    static constexpr std::string_view format = "overwrite";

    /// Values can have a TTL.
    static constexpr Capabilities provides{Capability::expires};
    /// Writes are totally ordered: the later write always wins.
    static constexpr bool total_order = true;
    /// Records need no stamp unless they have a deadline.
    static constexpr std::size_t stamp_bytes = 0;
    /// Always succeeds, because there is nothing to check.
    static Result<void> validate(const Options&) { return {}; }

    /// Returns the clock that an in-memory store uses if ExpiringOptions::clock is null.
    static const Clock& system_clock() {
        static const detail::SystemClock clock;
        return clock;
    }
};

} // namespace conflict

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
