// The options of a single write, for every kind of store.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/deadline.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>

namespace kvilt::inline KVILT_ABI {

namespace detail {

// Placeholders for the options that a write does not take. Setting one produces a diagnostic that says why.
template <bool replicated>
struct NeedsTtl {
    NeedsTtl() = default;
    template <class Time>
    constexpr NeedsTtl(const Time&) { // NOLINT: must convert implicitly from any time type
        static_assert(std::is_void_v<Time> || replicated,
                      "kvilt: this write cannot have a TTL. TTLs apply to puts in a store with conflict::Expiring: "
                      "add that policy to the store.");
        static_assert(std::is_void_v<Time> || !replicated,
                      "kvilt: on a ring, a TTL can only be set on a put, and requires conflict::LastWriteWins, "
                      "conflict::VectorClock or replication::LeaderFollower.");
    }
};
struct NeedsReplicas {
    NeedsReplicas() = default;
    template <class Value>
    constexpr NeedsReplicas(const Value&) { // NOLINT: must convert implicitly from a context or a level
        static_assert(std::is_void_v<Value>, "kvilt: this write cannot have a context or a consistency level. They "
                                             "apply to the puts and erases of a replicated store.");
    }
};

struct NoWriteCheck {};

} // namespace detail

/// The TTL of a value that never expires. You can pass it as `expires_in`, and `ttl()` can return it.
inline constexpr std::chrono::microseconds forever = std::chrono::microseconds::max();

namespace detail {

/// Returns the time from `now` until `deadline`: zero if it has passed, or `forever` for `no_deadline`.
constexpr std::chrono::microseconds ttl_until(Deadline deadline, Deadline now) noexcept {
    if (deadline == no_deadline) return forever;
    return std::chrono::microseconds(static_cast<std::int64_t>(deadline - std::min(deadline, now)));
}

} // namespace detail

/// The options of a write, such as `{.sync = true}` or `{.expires_in = 30min}`.
///
/// Every store and collection names the instances that it takes `PutOptions` and `EraseOptions`. Setting a field that
/// does not apply to the write is a compile-time error.
///
/// `expires_in` and `expires_at` accept any `std::chrono` unit. If both are set, the earlier expiry applies. A time in
/// the past makes the key expire immediately. A time too distant to represent in microseconds, such as
/// `seconds::max()`, means that the value never expires.
///
/// @tparam expires Whether the write can have a time to live (TTL).
/// @tparam replicated Whether the write can have a context and a consistency level.
/// @tparam Check An empty type whose constructor may reject the write at compile time, as conflict::Crdt does for puts.
template <bool expires, bool replicated, class Check = detail::NoWriteCheck>
struct alignas(8) BasicWriteOptions { // aligned so that one instruction clears the placeholders and `sync`
    /// How long the value lives, measured from the time of the write.
    std::conditional_t<expires, std::optional<Duration>, detail::NeedsTtl<replicated>> expires_in{};

    /// The wall-clock time at which the value expires.
    std::conditional_t<expires, std::optional<WallTime>, detail::NeedsTtl<replicated>> expires_at{};

    /// The context returned by an earlier `fetch()` of this key. The write replaces the values that the fetch returned.
    /// Used with conflict::VectorClock and conflict::Version. The write fails with `Errc::invalid_argument` if the
    /// context came from a different key, or if the conflict policy has no contexts.
    std::conditional_t<replicated, std::string, detail::NeedsReplicas> context{};

    /// How many replicas must acknowledge the write; ConsistencyLevel::standard by default. Waiting for more replicas
    /// makes the write safer, but increases latency and tolerates fewer unavailable nodes.
    std::conditional_t<replicated, ConsistencyLevel, detail::NeedsReplicas> level{};

    /// If true, the write is durable against power loss when the call returns, regardless of the log's `sync` option.
    /// So are all earlier writes to a local store, even if this call finds nothing to write. On a ring, each replica
    /// syncs before it acknowledges. Inside a transaction, the option makes the commit durable. A store without a
    /// write-ahead log (WAL) returns Errc::invalid_option.
    bool sync = false;

    /// Not an option: constructing it runs the compile-time check.
    Check check{};

    /// Returns true if either `expires_in` or `expires_at` is set.
    bool has_deadline() const noexcept
        requires expires
    {
        return expires_in || expires_at;
    }

    /// Returns the expiry time in microseconds since the Unix epoch, given the store's current time `now`.
    Deadline deadline(Deadline now) const noexcept
        requires expires
    {
        Deadline earliest = expires_in ? detail::deadline_after(*expires_in, now) : no_deadline;
        // Clamp the deadline to at least 1, because FileDeadlines uses 0 to mean "no deadline".
        if (expires_at)
            earliest =
                std::min(earliest, std::max<Deadline>(detail::deadline_after(expires_at->time_since_epoch(), 0), 1));
        return earliest;
    }
};

/// The options of erases and batches, and of puts in a store without replication or TTLs.
using WriteOptions = BasicWriteOptions<false, false>;

namespace detail {

/// The options of a put in a store with TTLs and without replication.
using ExpiringWriteOptions = BasicWriteOptions<true, false>;

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
