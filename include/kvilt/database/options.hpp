// The options of Database::open(). They name no policy; for all others, open a DefaultStore and convert it.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>

#include <cstddef>

namespace kvilt {

struct Environment;

/// Options of Database::open().
struct DatabaseOptions {
    /// Whether every write survives power loss, as if it had `{.sync = true}`. Each commit then waits for the device.
    /// Without it, writes survive a crash of the process.
    bool sync_every_write = false;
    /// The size at which the memtable is flushed to an SSTable, in bytes; at least 64 KiB. A larger one means less
    /// compaction, but more memory and a longer recovery.
    std::size_t memtable_bytes_max = 64_MiB;
    /// Opens the store for reading only. open() fails while a writer has the store open.
    bool read_only = false;
    /// Creates the store if it does not exist. Ignored if `read_only` is set.
    bool create = true;
    /// How long open() waits for another store to release the directory lock. With 0, open() fails immediately.
    Duration lock_timeout{};
    /// The files, clock and threads to use, whose parts must outlive the database; null for the system's own. Tests
    /// can pass the environment of a MemoryWorld.
    const Environment* environment = nullptr;
};

} // namespace kvilt
