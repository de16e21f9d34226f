// The later write wins, and a value may have a deadline. Include <kvilt/expiry.hpp>, which has all that it needs.
// docs/policies/conflict.md, docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/ttl_options.hpp>
#include <kvilt/detail/env/posix_clock.hpp>

#include <algorithm>
#include <condition_variable> // has the clocks, and takes less time to compile than <chrono>
#include <optional>

namespace kvilt {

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
        static const kvilt::detail::PosixClock clock;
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
