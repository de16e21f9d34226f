// Options of each write and read of a replicated store.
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

// `context` is that of the fetch whose values the write replaces.
struct RingWriteOptions {
    [[no_unique_address]] detail::NeedsExpiringRing<0> expires_in{};
    [[no_unique_address]] detail::NeedsExpiringRing<1> expires_at{};
    std::string context{};
    ConsistencyLevel level = ConsistencyLevel::standard;
    bool sync = false; // each copy that counts survives power loss
};

struct RingReadOptions {
    ConsistencyLevel level = ConsistencyLevel::standard;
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
} // namespace detail

// The options of a put: RingWriteOptions, or those of a conflict policy whose values may expire.
template <class Conflict>
using RingPutOptions = typename detail::RingPutOptionsOf<Conflict>::type;

} // namespace kvilt
