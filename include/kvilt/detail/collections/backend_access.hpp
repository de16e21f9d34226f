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
        if constexpr (on_disk<S>) KVILT_TRY(creator_.check_is_current());
        return RunningTransaction::check_none(
            detail::identity_of(*backend), "write",
            "write through the argument of the function, as in t.in(map).put(key, value)");
    }

private:
    detail::CreatorProcess creator_{};
};

// Checked before all else, so that the compiler begins with the sentence.
template <class S>
struct CanHoldMaps {
    static_assert(!S::template has<Capability::replicated>,
                  "kvilt: a store with replicas has no maps, and cannot rename or drop its tables, because this needs "
                  "compare-and-set. Use a kvilt::Table, or a store without replicas.");
    static_assert(!S::template has<Capability::evicting>,
                  "kvilt: a cache has no maps and tables, because it could evict the list of their names. "
                  "Use another memtable, or the typed keys of the cache.");
};

// Whether a write of this store must name the version that it replaces.
template <class S>
concept WritesNameVersions =
    S::template has<Capability::total_order> && BackendOf<S>::Ring::Conflict::needs_current_value;

template <class S>
struct CanHoldTables {
    static constexpr bool replicated = S::template has<Capability::replicated>;
    static_assert(!WritesNameVersions<S>,
                  "kvilt: rows are written without naming the version that they replace, which conflict::Version "
                  "refuses. Use conflict::Overwrite or conflict::LastWriteWins.");
    static_assert(!replicated || S::template has<Capability::total_order>,
                  "kvilt: tables do not show concurrent values, so a store with replicas needs a conflict policy that "
                  "keeps one: conflict::LastWriteWins, for example.");
    static_assert(!S::template has<Capability::evicting>,
                  "kvilt: a cache has no maps and tables, because it could evict the list of their names. "
                  "Use another memtable, or the typed keys of the cache.");
};

// Whether a query asks all shards.
template <class S, bool all>
consteval bool needs_order() {
    static_assert(!all || ordered<S>,
                  "kvilt: this store keeps its partitions in no order, so a query must name the first member. Use "
                  "memtable::Art, and for hashed shards partition::ScatterGather.");
    return all;
}

// Base of the checks in calls that change a row depending on what it is.
template <class S>
struct NeedsOneStore {
    static_assert(
        !S::template has<Capability::replicated>,
        "kvilt: the tables of a ring have put, erase, get, contains, query and scan. The other calls need "
        "compare-and-set or a snapshot, which a ring does not have. If only one thread changes the row, get() "
        "it and put() the new one; otherwise take a store without replicas.");
};

} // namespace collections

} // namespace kvilt
