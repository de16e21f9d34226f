// Options of each write of a replicated store.
#pragma once

#include <kvilt/core/consistency_level.hpp>

#include <string>
#include <type_traits>

namespace kvilt {

namespace detail {

// Stands for an option that only puts on a ring with conflict::ExpiringLastWriteWins have. It takes no space.
template <int number>
struct NeedsExpiringRing {
    NeedsExpiringRing() = default;
    template <class Time>
    constexpr NeedsExpiringRing(const Time&) { // NOLINT: it must take any time
        static_assert(std::is_void_v<Time>,
                      "kvilt: on a ring only values that are put with conflict::ExpiringLastWriteWins can expire. "
                      "Include <kvilt/expiry.hpp> and add this policy to the store.");
    }
};

} // namespace detail

// `context` is that of the fetch whose values the write replaces. Errc::invalid_argument: that fetch read another key.
struct RingWriteOptions {
    [[no_unique_address]] detail::NeedsExpiringRing<0> expires_in{};
    [[no_unique_address]] detail::NeedsExpiringRing<1> expires_at{};
    std::string context{};
    ConsistencyLevel level = ConsistencyLevel::standard;
    bool sync = false; // each copy that counts survives power loss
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

// A backend accepts its put options and its erase options for either call.
template <class Wanted, class Given>
decltype(auto) as_ring_options(const Given& options) {
    if constexpr (std::is_same_v<Wanted, Given>)
        return (options);
    else
        return Wanted{.level = options.level, .sync = options.sync};
}
} // namespace detail

// The options of a put: RingWriteOptions, or those of a conflict policy whose values may expire.
template <class Conflict>
using RingPutOptions = typename detail::RingPutOptionsOf<Conflict>::type;

} // namespace kvilt
