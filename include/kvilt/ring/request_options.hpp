// Per-write options for replicated stores.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/policy.hpp>
#include <kvilt/core/write_options.hpp>

#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

/// The options of an erase on a replicated store, and of the operations of Counters and Sets.
using RingWriteOptions = BasicWriteOptions<false, true>;

template <class Conflict>
struct PutCheckOf {
    using type = NoWriteCheck;
};
template <class Conflict>
    requires requires { typename Conflict::PutCheck; }
struct PutCheckOf<Conflict> {
    using type = typename Conflict::PutCheck;
};

// Converts put options to erase options, or the reverse, or WriteOptions to either. A backend must accept both types
// for both puts and erases.
template <class Wanted, class Given>
decltype(auto) as_ring_options(const Given& options) {
    if constexpr (std::is_same_v<Wanted, Given>)
        return (options);
    else if constexpr (std::is_same_v<Given, WriteOptions>)
        return Wanted{.sync = options.sync};
    else
        return Wanted{.context = options.context, .level = options.level, .sync = options.sync};
}

/// The options of a put on a replicated store. They include a TTL if the conflict policy supports one.
template <class Conflict>
using RingPutOptions =
    BasicWriteOptions<Conflict::provides.has(Capability::expires), true, typename detail::PutCheckOf<Conflict>::type>;

} // namespace kvilt::inline KVILT_ABI::detail

#include <kvilt/detail/core/restore_macros.def>
