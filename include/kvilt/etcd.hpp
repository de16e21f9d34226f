// A store backed by an etcd cluster. Link with gRPC (the CMake component `etcd`).
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/os/target.hpp>

#ifndef KVILT_HAS_SOCKETS
#error "kvilt: stores on etcd need Linux or macOS; on Windows, use a store on local disks"
#else

#include <kvilt/detail/remote/etcd/driver.hpp>
#include <kvilt/remote/driver_store.hpp>

namespace kvilt::inline KVILT_ABI::remote {

/// A store on etcd, with the same API as kvilt::Store. Its `Options` are etcd::Options.
///
///     auto config = kvilt::remote::Etcd::open({.endpoints = {"10.0.0.1:2379"}, .prefix = "shop/"}).value();
///
/// Reads and writes are linearizable, and an acknowledged write is on disk on a majority of the servers. A read at
/// level::one is served by a single server and may return a stale value. subscribe() opens a change feed.
using Etcd = DriverStore<etcd::detail::Driver>;

} // namespace kvilt::inline KVILT_ABI::remote

#endif

#include <kvilt/detail/core/restore_macros.def>
