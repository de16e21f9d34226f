// Gives collections access to a store's backend, and checks at compile time that it has the capabilities they need.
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
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

template <class S>
inline constexpr bool ordered = Has<S, Capability::scans>;
template <class S>
inline constexpr bool on_disk = Has<S, Capability::durable> || Has<S, Capability::sstables>;

// Whether the backend supports conditional multi-key commits. Leaderless rings, Redis and DualStore do not.
template <class Backend>
concept CommitsRows = Provides<Backend, Trait::conditional_batches>;

// Whether this is a ring that cannot check a condition when it writes.
template <class Store>
inline constexpr bool is_per_key_ring =
    Has<Store, Capability::replicated> && !Has<Store, Capability::conditional_writes>;

// Whether this is the backend of a transaction, which buffers all writes until it commits. Behind type erasure, that is
// known only at run time.
template <class Backend>
constexpr bool in_transaction(const Backend& backend) noexcept {
    return detail::actual_capabilities(backend).has(Trait::in_transaction);
}
template <class Backend>
concept AlwaysInTransaction = Provides<Backend, Trait::in_transaction>;
template <class Backend>
concept MayBeInTransaction =
    AlwaysInTransaction<Backend> || Provides<Backend, Trait::type_erased, Capability::transactions>;

// Whether the store behind this backend can be one in which every call is a round trip.
template <class Backend>
concept MayBeRemote = Provides<Backend, Trait::remote> || Provides<Backend, Trait::type_erased>;

template <class Backend>
constexpr bool is_remote(const Backend& backend) noexcept {
    return detail::actual_capabilities(backend).has(Trait::remote);
}

// Reads `keys` in a transaction on a remote store, so that reading them one by one afterwards costs no round trips.
template <class Backend>
Result<void> prefetch(const Backend& transaction, std::span<const std::string> keys) {
    const std::vector<Bytes> wanted(keys.begin(), keys.end());
    return detail::read_many(transaction, wanted, {}, [](std::size_t, const Record&) {});
}

using detail::shard_count;
using detail::shard_cursor;
using detail::shard_index;

template <class Backend>
auto scan_all(const Backend& backend, Range range, ReadAtOf<Backend> at = {}) {
    return backend.cursor(std::move(range), at, KeySpace::all);
}
// Scans the shard that holds the key `placed`, or every shard if `all` is true.
template <bool all, class Backend>
auto scan_placed(const Backend& backend, Bytes placed, Range range, ReadAtOf<Backend> at = {}) {
    if constexpr (all)
        return collections::scan_all(backend, std::move(range), at);
    else
        return collections::shard_cursor(backend, collections::shard_index(backend, placed), std::move(range), at);
}

// How the reads of a collection count inside transact(). A snapshot can only have been taken before the transaction.
template <class S>
inline constexpr detail::Access read_access = is_snapshot<S> ? detail::Access::other : detail::Access::read;

// Whether the store is a ring with the CRDT conflict policy, where every write is a counter or set operation.
template <class S>
concept HoldsCrdts = requires(Bytes item) { BackendOf<S>::Ring::Conflict::insert(item); };

// Instantiated first, so that its message is the first compiler error.
template <class S>
struct CanHoldCollections {
    using CheckedBackend = BackendOf<S>; // refuses anything but a store
    static_assert(!HoldsCrdts<S>,
                  "kvilt: every value in a store with conflict::Crdt is a counter or a set, so it cannot hold maps or "
                  "tables: use kvilt::Counters or kvilt::Sets, or conflict::VectorClock with a merge function.");
    static_assert(!Has<S, Capability::evicting>,
                  "kvilt: a cache cannot hold maps or tables, because it could evict their catalogue. Use another "
                  "memtable, or store plain keys in the cache.");
    static_assert(!Has<S, Trait::type_erased> || Has<S, Capability::conditional_writes>,
                  "kvilt: maps and tables need a BasicDatabase with Capability::conditional_writes or "
                  "Capability::transactions.");
};

// The first base class of Map, so that these messages are the first compiler errors.
template <class Key, class Value>
struct NeedsPlainTypes {
    template <class T>
    static constexpr bool is_plain = std::is_object_v<T> && !std::is_const_v<T> && !IsStringView<T>;
    static_assert(is_plain<Key> && is_plain<Value>,
                  "kvilt: a map returns copies of its keys and values, so their types cannot be const, void, "
                  "references or views. Use std::string for text, and bool as the value of a set.");
};

// Returns `all`, after checking that the store can run a query across all shards.
template <class S, bool all>
consteval bool needs_order() {
    static_assert(
        !all || ordered<S>,
        "kvilt: the partitions of this store are unordered, so a query must specify the first key field. To query "
        "across partitions, wrap the partition policy, as in partition::ScatterGather<partition::Ring<>>.");
    return all;
}

// Instantiated by read-modify-write and multi-row operations, which only rings with leaders support.
template <class S>
struct NeedsOneStore {
    static_assert(
        !is_per_key_ring<S>,
        "kvilt: this operation needs compare-and-set or a multi-key commit, which this ring does not support: use "
        "update(key, merge, change) with vector clocks, put() with the context from fetch(), or a ring such as "
        "presets::Mirrored or presets::DynamoDb.");
};

// Returns the result of a put or erase that has been made as a commit.
template <class Backend, class Options>
typename Backend::WriteResult committed([[maybe_unused]] const Backend& backend,
                                        [[maybe_unused]] const Options& options) {
    if constexpr (Provides<Backend, Capability::replicated, Trait::conditional_batches>)
        return backend.summary_of(options.level);
    else
        return {};
}

// Returns the options of an erase of many rows, which has neither a consistency level nor a context.
template <class Options>
Result<WriteOptions> without_level(const Options& options) {
    if constexpr (std::same_as<decltype(options.level), ConsistencyLevel>)
        if (options.level != ConsistencyLevel::standard || !options.context.empty())
            return failure(Errc::invalid_argument, "erase rows", "this call takes no level and no context: omit them");
    return WriteOptions{.sync = options.sync};
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
