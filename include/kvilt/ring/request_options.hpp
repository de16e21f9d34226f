// Per-write options for replicated stores.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/consistency_level.hpp>

#include <string>
#include <type_traits>

namespace kvilt {

namespace detail {

// A zero-size placeholder for a TTL option. Setting it produces a compile-time error that names the missing policy.
template <int number>
struct NeedsExpiringRing {
    NeedsExpiringRing() = default;
    template <class Time>
    constexpr NeedsExpiringRing(const Time&) { // must convert implicitly from any time type
        static_assert(std::is_void_v<Time>,
                      "kvilt: on a ring, a TTL can only be set on a put, and requires conflict::ExpiringLastWriteWins "
                      "(from <kvilt/expiry.hpp>), conflict::VectorClock or replication::LeaderFollower.");
    }
};

} // namespace detail

/// Options for an erase on a replicated store, or for a put if the store does not support TTLs.
struct RingWriteOptions {
    /// Setting a TTL is a compile-time error here. On a ring that supports TTLs, puts take ExpiringRingWriteOptions
    /// instead.
    [[no_unique_address]] detail::NeedsExpiringRing<0> expires_in{};

    /// Setting an expiry time is a compile-time error here, for the same reason as `expires_in`.
    [[no_unique_address]] detail::NeedsExpiringRing<1> expires_at{};

    /// The context returned by an earlier `fetch()` of this key. The write replaces the values that the fetch returned.
    /// Used with conflict::VectorClock and conflict::Version. The write fails with `Errc::invalid_argument` if the
    /// context came from a different key, or if the conflict policy has no contexts.
    std::string context{};

    /// How many replicas must acknowledge the write. Waiting for more replicas makes the write safer, but increases
    /// latency and tolerates fewer unavailable nodes.
    ConsistencyLevel level = ConsistencyLevel::standard;

    /// If true, each replica syncs its log before acknowledging, so that the write survives a power loss.
    bool sync = false;
};

namespace detail {
template <class Conflict>
struct RingPutOptionsOf {
    using type = RingWriteOptions;
};
template <class Conflict>
    requires requires { typename Conflict::PutOptions; }
struct RingPutOptionsOf<Conflict> {
    using type = typename Conflict::PutOptions;
};

// Converts put options to erase options, or the reverse. A backend must accept both types for both puts and erases.
template <class Wanted, class Given>
decltype(auto) as_ring_options(const Given& options) {
    if constexpr (std::is_same_v<Wanted, Given>)
        return (options);
    else
        return Wanted{.context = options.context, .level = options.level, .sync = options.sync};
}
} // namespace detail

/// The options of a put on a replicated store. This is `Conflict::PutOptions` if the conflict policy defines that type,
/// and RingWriteOptions otherwise.
template <class Conflict>
using RingPutOptions = typename detail::RingPutOptionsOf<Conflict>::type;

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
