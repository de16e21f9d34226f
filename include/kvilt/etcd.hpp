// A store on etcd: the calls of kvilt::Store, answered by a cluster of servers. <kvilt/kvilt.hpp> does not include
// this.
//
//     using Config = kvilt::assemble<kvilt::remote::Etcd>;
//     auto config = Config::open({.endpoints = {"10.0.0.1:2379", "10.0.0.2:2379"}, .prefix = "shop/"}).value();
//
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/remote/etcd/change_feed.hpp>
#include <kvilt/detail/remote/etcd/transaction.hpp>
#include <kvilt/remote/store.hpp>

#include <string_view>

namespace kvilt::remote {

// Reads and writes are linearizable; with level::one, one server answers a read alone, which may return an older value.
// An acknowledged write is on the disks of most servers.
struct Etcd {
    using Options = etcd::Options;
    using Backend = etcd::Backend;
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

// These two are the calls of <kvilt/changes.hpp>, which has more for a commit. docs/guides/change_feed.md

// Subscribes to the changes of a store from `position` on, or from now on if it is empty. Each put, erase, batch and
// transaction is one commit, in the order of the cluster. A value that expires is erased some seconds later.
// Reads the whole store once, to check that its content at the position is what the subscriber has seen.
// Errc::gap, also from next(): etcd has compacted changes since the position, or was restored from a backup, or the
// position belongs to another cluster. Then call copy_and_subscribe().
[[nodiscard]] inline Result<remote::etcd::ChangeFeed> subscribe(RemoteStore<remote::Etcd>& store, Bytes position = {}) {
    KVILT_TRY(detail::BackendAccess::check(store));
    using remote::etcd::ChangeFeed;
    const remote::etcd::PrefixedKeys& keys = detail::BackendAccess::backend(store).keys();
    KVILT_TRY_ASSIGN(seen, position.empty() ? ChangeFeed::current_position(keys) : ChangeFeed::decode(position));
    return remote::etcd::ChangeFeed::open(detail::BackendAccess::ref(store), seen);
}

// Copies the present content of a store, and returns the feed of what comes after it. Calls use(const Commit&) with
// parts of the content, each as a commit of many puts; only the last one has a position. `use` may return a
// Result<void>, whose error ends the copy.
template <class Use>
[[nodiscard]] Result<remote::etcd::ChangeFeed> copy_and_subscribe(RemoteStore<remote::Etcd>& store, Use&& use) {
    constexpr std::size_t part_bytes = 256_KiB;
    KVILT_TRY(detail::BackendAccess::check(store));
    const remote::etcd::Backend& backend = detail::BackendAccess::backend(store);
    const detail::RunningCallback running(&backend);
    KVILT_TRY_ASSIGN(seen, remote::etcd::ChangeFeed::current_position(backend.keys()));
    const Deadline now = backend.now();
    Batch records;
    const auto copy_pair = [&](remote::etcd::Scan& rows) -> Result<void> {
        if (remote::etcd::deadline_of(rows.stored().lease) > now) records.add({.key = rows.key(), .cell = rows.cell()});
        return records.bytes().size() >= part_bytes ? pass_on(records, {}, use) : Result<void>();
    };
    KVILT_TRY_ASSIGN(digest, remote::etcd::ChangeFeed::read_content(backend.keys(), seen.revision, copy_pair));
    seen.digest = digest;
    KVILT_TRY(pass_on(records, remote::etcd::ChangeFeed::encode(seen), use));
    return remote::etcd::ChangeFeed::open(detail::BackendAccess::ref(store), seen);
}

} // namespace kvilt
