// A store backed by a Redis Cluster or a single Redis server. Link with hiredis and OpenSSL (the CMake component
// `redis`).
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/os/target.hpp>

#ifndef KVILT_HAS_SOCKETS
#error "kvilt: stores on Redis need Linux or macOS; on Windows, use a store on local disks"
#else

#include <kvilt/detail/remote/redis/backend.hpp>
#include <kvilt/remote/store.hpp>

namespace kvilt::inline KVILT_ABI::remote {

namespace redis::detail {

/// The ext::Engine of remote::Redis.
struct Engine {
    using Backend = detail::Backend;                          ///< The implementation that talks to the servers.
    using Options = redis::Options;                           ///< The connection settings.
    static constexpr std::string_view name = "remote::Redis"; ///< The engine's name in messages.
};

} // namespace redis::detail

/// A store on Redis. Redis keeps all data in memory, which suits sessions, caches and feeds.
///
///     auto sessions = kvilt::remote::Redis::open({.endpoints = {"10.0.0.1:6379"}, .prefix = "shop/"}).value();
///
/// Keys and values are stored unchanged apart from a key prefix, so other Redis clients can read them. Text in braces
/// is a hash tag: "{ann}.cart" and "{ann}.orders" are placed in the same hash slot. Table rows with the same partition
/// key also share a slot.
///
/// Redis replicates asynchronously, so a failover can lose recently acknowledged writes. Reads and `compare_and_set()`
/// then see the older values. The option `replicas_min` reduces this risk.
///
/// Ordered scans, snapshots and general batches are not available. TTLs have millisecond resolution. Requires Redis 6.2
/// or later; see the Redis Cluster Specification at redis.io for the underlying guarantees.
using Redis = RemoteStore<redis::detail::Engine>;

} // namespace kvilt::inline KVILT_ABI::remote

#endif

#include <kvilt/detail/core/restore_macros.def>
