// A store backed by PostgreSQL. Link with libpq 14 or later (the CMake component `postgres`).
// docs/guides/postgres.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/os/target.hpp>

#ifndef KVILT_HAS_SOCKETS
#error "kvilt: stores on PostgreSQL need Linux or macOS; on Windows, use a store on local disks"
#else

#include <kvilt/detail/remote/postgres/driver.hpp>
#include <kvilt/remote/driver_store.hpp>

namespace kvilt::inline KVILT_ABI::remote {

/// A store on PostgreSQL 13 or later, which programs on many machines can share. Its `Options` are postgres::Options.
///
///     kvilt::Database db = kvilt::remote::Postgres::open("postgresql://app@db1,db2/shop").value();
///
/// Reads and writes are linearizable, transactions are serializable, and an acknowledged write is on the primary's disk
/// and on its synchronous standbys. A commit whose connection fails is completed on a new one, exactly once, even
/// after a failover. It fails with Errc::outcome_unknown only if no primary confirms it within
/// `request_timeout`. Reads may then see it before the standbys have it.
///
/// A key can have at most postgres::key_bytes_max bytes, which also limits the keys of rows and index entries. Every
/// open scan, snapshot and transaction holds a connection. There is no change feed.
using Postgres = DriverStore<postgres::detail::Driver>;

} // namespace kvilt::inline KVILT_ABI::remote

#endif

#include <kvilt/detail/core/restore_macros.def>
