// What a collection knows of a store: the backend behind it, and which calls that backend has.
#pragma once

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/collections/store_traits.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/front/backend_access.hpp>

#include <optional>
#include <type_traits>
#include <utility>

namespace kvilt {

namespace collections {

template <class S>
inline constexpr bool ordered =
    S::template has<Capability::ordered_keys> && S::template has<Capability::ordered_placement>;
template <class S>
inline constexpr bool on_disk = S::template has<Capability::durable> || S::template has<Capability::tables>;

// Whether a backend can commit several keys on a condition. Rings, Redis and a DualStore cannot.
template <class Backend>
concept CommitsRows = Provides<Backend, Capability::conditional_batches>;

// The backend of a transaction, which keeps all writes until its commit.
template <class Backend>
concept InTransaction = Provides<Backend, Capability::in_transaction>;

using detail::shard_count;
using detail::shard_cursor;
using detail::shard_index;

template <class Backend>
auto scan_all(const Backend& backend, Range range, ReadAtOf<Backend> at = {}) {
    return backend.cursor(std::move(range), at, KeySpace::all);
}
// Scans the shard of `placed`, or `all`.
template <bool all, class Backend>
auto scan_placed(const Backend& backend, Bytes placed, Range range, ReadAtOf<Backend> at = {}) {
    if constexpr (all)
        return scan_all(backend, std::move(range), at);
    else
        return shard_cursor(backend, shard_index(backend, placed), std::move(range), at);
}

// Part of each object that writes to a collection.
template <class S>
class WriteGuard {
public:
    // Errc::closed: the store was closed, or belongs to the parent process. Errc::invalid_argument: the function of a
    // transact() has called, and `backend` is not that of its transaction.
    Result<void> check(const detail::BackendRef<BackendOf<S>>& backend) const {
        KVILT_TRY(backend.check());
        if constexpr (on_disk<S> || S::template has<Capability::type_erased>) KVILT_TRY(creator_.check_is_current());
        return detail::RunningTransaction::check_none(
            detail::identity_of(*backend), "write",
            "write through the argument of the function, as in t.in(map).put(key, value)");
    }

private:
    detail::CreatorProcess creator_{};
};

// The conflict policy of a ring whose writes are operations on counters and sets.
template <class S>
concept HoldsCrdts = requires(Bytes item) { BackendOf<S>::Ring::Conflict::insert(item); };

// Instantiated first, so that its message is the first compiler error.
template <class S>
struct CanHoldCollections {
    static_assert(!HoldsCrdts<S>,
                  "kvilt: every value of a store with conflict::Crdt is a counter or a set, so it has no maps and "
                  "tables: use kvilt::Counters or kvilt::Sets, or conflict::VectorClock with a merge function.");
    static_assert(!S::template has<Capability::evicting>,
                  "kvilt: a cache has no maps and tables, because it could evict the list of their names. "
                  "Use another memtable, or the cache's own keys.");
    static_assert(!S::template has<Capability::type_erased> || S::template has<Capability::conditional_writes>,
                  "kvilt: maps and tables need a BasicDatabase with Capability::conditional_writes or "
                  "Capability::transactions.");
};

// Whether a query asks all shards.
template <class S, bool all>
consteval bool needs_order() {
    static_assert(!all || ordered<S>,
                  "kvilt: this store keeps its partitions in no order, so a query must name the first member. Wrap "
                  "a hashing partition policy, as in partition::ScatterGather<partition::Ring<>>.");
    return all;
}

// For operations that change a row depending on what it is, or many rows at once.
template <class S>
struct NeedsOneStore {
    static_assert(
        !S::template has<Capability::replicated>,
        "kvilt: this operation needs compare-and-set or a commit over several keys, which a ring does not "
        "have: fetch() the value and put() or erase() it with that context, or use a store without replicas.");
};

} // namespace collections

} // namespace kvilt
