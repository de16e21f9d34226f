// The options of Database::open(). For policy-specific options, open a DefaultStore and convert it to a Database.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>

#include <cstddef>

namespace kvilt {

struct Environment;

/// Options for Database::open().
struct DatabaseOptions {
    /// If true, every write is durable against power loss, as if it had `{.sync = true}`.
    ///
    /// Each commit then waits for the disk. If false, writes still survive a process crash.
    bool sync_every_write = false;
    /// The size in bytes at which the memtable is flushed to an SSTable. Must be at least 64 KiB.
    ///
    /// A larger memtable reduces compaction work, but uses more memory and lengthens recovery.
    std::size_t memtable_bytes_max = 64_MiB;
    /// A budget in bytes for the memtables and the WAL segments, of at least 1 MiB, or 0 for no budget.
    ///
    /// It caps the memtable at a twelfth of the budget. SSTables are read through the kernel's page cache, which the
    /// budget does not cover.
    std::size_t memory_bytes_max = 0;
    /// If true, opens the store for reading only. This fails with Errc::locked while a writer has the store open,
    /// and keeps writers from opening it. To read concurrently with a writer, use open_secondary().
    bool read_only = false;
    /// If true, creates the store if it does not exist. Ignored if `read_only` is set.
    bool create = true;
    /// If true, opening fails with Errc::exists if the store already exists. The check and the creation are atomic.
    bool error_if_exists = false;
    /// How long to wait for another store to release the directory lock. By default, opening fails immediately.
    /// Waiting stores get the lock in the order of their arrival.
    Duration lock_timeout{};
    /// The file system, clock and executor to use, or null for the system's. They must outlive the database.
    ///
    /// Tests can pass the environment of a MemoryWorld.
    const Environment* environment = nullptr;
};

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
