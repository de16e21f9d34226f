// A store backed by an etcd cluster, with the same API as kvilt::Store. <kvilt/kvilt.hpp> does not include this header.
//
//     using Config = kvilt::assemble<kvilt::remote::Etcd>;
//     auto config = Config::open({.endpoints = {"10.0.0.1:2379", "10.0.0.2:2379"}, .prefix = "shop/"}).value();
//
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/remote/etcd/change_feed.hpp>
#include <kvilt/detail/remote/etcd/transaction.hpp>
#include <kvilt/remote/store.hpp>

#include <string_view>

namespace kvilt::remote {

/// Selects etcd as a remote engine: `kvilt::assemble<kvilt::remote::Etcd>`.
///
/// Reads and writes are linearizable, and an acknowledged write is on disk on a majority of the servers. A read at
/// level::one is served by a single server and may return a stale value.
struct Etcd {
    /// The connection settings, such as the endpoints and the key prefix.
    using Options = etcd::Options;
    /// The implementation that talks to the servers.
    using Backend = etcd::Backend;
    /// The engine's name in messages.
    static constexpr std::string_view name = "remote::Etcd";
};

} // namespace kvilt::remote

namespace kvilt {

namespace detail {

template <class S>
struct CanSubscribe;
template <>
struct CanSubscribe<RemoteStore<remote::Etcd>> {
    using Feed = remote::etcd::ChangeFeed;
};

} // namespace detail

// etcd's overloads of the functions in <kvilt/changes.hpp>. See docs/guides/change_feed.md.

/// Opens a feed that delivers the commits made to an etcd store after `position`, or from now on if it is empty.
///
/// Each put, erase, batch and transaction is one Commit, and commits arrive in revision order. An expired value is
/// reported as an erase a few seconds after it expires. Subscribing reads the whole store once, to verify that its
/// contents at `position` match what the subscriber has seen.
///
/// @retval Errc::gap etcd has compacted the changes after `position` or was restored from a backup, or `position` came
///     from a different cluster. The feed's `next()` can fail this way too. Use copy_and_subscribe() to start over.
/// @retval Errc::invalid_argument `position` is malformed.
/// @retval Errc::unavailable No server could be reached in time.
/// @retval Errc::io The server rejected the request.
/// @retval Errc::closed The store is closed.
[[nodiscard]] inline Result<remote::etcd::ChangeFeed> subscribe(RemoteStore<remote::Etcd>& store, Bytes position = {}) {
    KVILT_TRY(detail::BackendAccess::check(store));
    using remote::etcd::ChangeFeed;
    const remote::etcd::PrefixedKeys& keys = detail::BackendAccess::backend(store).keys();
    KVILT_TRY_ASSIGN(seen, position.empty() ? ChangeFeed::current_position(keys) : ChangeFeed::decode(position));
    if (!position.empty()) return ChangeFeed::open(detail::BackendAccess::ref(store), seen);
    KVILT_TRY_ASSIGN(entries, collections::read_open_entries(detail::BackendAccess::backend(store)));
    return ChangeFeed::open(detail::BackendAccess::ref(store), seen, std::move(entries));
}

/// Delivers the current contents of an etcd store, then returns a feed for the commits that follow.
///
/// The contents are passed to `use(const Commit&)` in chunks, each a commit made up of puts. Only the last chunk has a
/// position. `use` can return `void`, or a `Result<void>` whose error aborts the copy and is returned.
///
/// @retval Errc::gap etcd compacted the revision while it was being copied. Start over.
/// @retval Errc::unavailable No server could be reached in time.
/// @retval Errc::io The server rejected the request.
/// @retval Errc::closed The store is closed.
template <class Use>
[[nodiscard]] Result<remote::etcd::ChangeFeed> copy_and_subscribe(RemoteStore<remote::Etcd>& store, Use&& use) {
    constexpr std::size_t part_bytes = 256_KiB;
    KVILT_TRY(detail::BackendAccess::check(store));
    const remote::etcd::Backend& backend = detail::BackendAccess::backend(store);
    const detail::RunningCallback running(&backend);
    KVILT_TRY_ASSIGN(seen, remote::etcd::ChangeFeed::current_position(backend.keys()));
    const Deadline now = backend.now();
    Batch records;
    detail::InitialCopy chunks(remote::etcd::ChangeFeed::encode(seen));
    const auto copy_pair = [&](remote::etcd::Scan& rows) -> Result<void> {
        if (remote::etcd::deadline_of(rows.stored().lease) > now) records.add({.key = rows.key(), .cell = rows.cell()});
        return records.bytes().size() >= part_bytes ? chunks.pass_on(records, {}, use) : Result<void>();
    };
    KVILT_TRY_ASSIGN(digest, remote::etcd::ChangeFeed::read_content(backend.keys(), seen.revision, copy_pair));
    seen.digest = digest;
    KVILT_TRY(chunks.pass_on(records, remote::etcd::ChangeFeed::encode(seen), use));
    return remote::etcd::ChangeFeed::open(detail::BackendAccess::ref(store), seen);
}

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
