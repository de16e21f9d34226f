// The write options of a store without replication.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <type_traits>

namespace kvilt {

namespace detail {

// An empty placeholder for a TTL option. Setting it produces a diagnostic that points to conflict::Expiring.
template <int number>
struct NeedsExpiry {
    NeedsExpiry() = default;
    template <class Time>
    constexpr NeedsExpiry(const Time&) { // NOLINT: must convert implicitly from any time type
        static_assert(std::is_void_v<Time>,
                      "kvilt: this write cannot have a TTL. TTLs apply to puts in a store with conflict::Expiring: "
                      "include <kvilt/expiry.hpp> and add that policy to the store.");
    }
};

} // namespace detail

/// The options of erases and batches, and of puts in a store without replication or TTLs.
struct WriteOptions {
    /// A placeholder; setting it is a compile-time error. TTLs need conflict::Expiring and ExpiringWriteOptions.
    [[no_unique_address]] detail::NeedsExpiry<0> expires_in{};
    /// A placeholder like `expires_in`; setting it is a compile-time error.
    [[no_unique_address]] detail::NeedsExpiry<1> expires_at{};
    /// If true, the write is durable against power loss when the call returns, regardless of the log's `sync` option.
    /// So are all earlier writes to a local store, even if this call finds nothing to write. Inside a transaction, the
    /// option makes the commit durable. A store without a write-ahead log (WAL) returns Errc::invalid_option.
    bool sync = false;
};

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
