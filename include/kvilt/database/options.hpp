// The options of Database::open(). For policy-specific options, see default_store_options().
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/compression.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/core/callbacks/stored_callback.hpp>

#include <cstddef>
#include <optional>

namespace kvilt::inline KVILT_ABI {

struct Environment;
struct Event;

namespace detail {

// A placeholder for the name that LevelDB and RocksDB give to DatabaseOptions::create.
struct MisnamedCreate {
    MisnamedCreate() = default;
    template <class Flag>
    constexpr MisnamedCreate(const Flag&) { // NOLINT: must convert implicitly from a bool
        static_assert(sizeof(Flag) == 0, "kvilt: this option is called create, and is true by default.");
    }
};

} // namespace detail

/// Options for Database::open().
struct DatabaseOptions {
    /// If true, every write is durable against power loss, as if it had `{.sync = true}`.
    ///
    /// Each commit then waits for the disk. If false, writes still survive a process crash.
    bool sync_every_write = false;
    /// If positive, a background thread syncs the WAL at this interval, which bounds the writes that a power loss can
    /// lose. It must not be negative, and has no effect with `sync_every_write`.
    Duration sync_interval{};
    /// The size in bytes at which the memtable is flushed to an SSTable. Must be at least 64 KiB.
    ///
    /// A larger memtable reduces compaction work, but uses more memory and lengthens recovery.
    std::size_t memtable_bytes_max = 64_MiB;
    /// A budget in bytes for the memtables, WAL, block cache and bulk loads, of at least 1 MiB. With 0, the sizes left
    /// at their defaults are fitted into half of the container's or machine's memory.
    ///
    /// It caps the memtable at a twelfth of the budget, and `cache_bytes_max` at a quarter. The SSTables' indexes can
    /// exceed it, and it does not cover the kernel's page cache.
    std::size_t memory_bytes_max = 0;
    /// The algorithm that compresses new SSTables, which must be one of compression::Linked.
    ///
    /// If it is not set, the database uses the algorithm of its newest SSTable, or none if it has no SSTable yet.
    /// Existing SSTables keep their algorithm until a compaction, or compact(), rewrites them. Compression saves disk
    /// space, but a read that misses the cache has to decompress a block of 16 KiB.
    std::optional<compression::Kind> compression{};
    /// The memory in bytes for the verified blocks, filters and indexes of SSTables, at least 64 KiB.
    ///
    /// A read that misses this cache makes a system call, so raise it for data that fits in memory. Indexes (about 1%
    /// of the data) stay in memory even if they exceed it. On POSIX systems, see the note on descriptors at
    /// reads::Cached.
    std::size_t cache_bytes_max = 64_MiB;
    /// If true, files are memory-mapped, which speeds up reads and, on ext4 and NTFS, unsynced writes, but trusts the
    /// disk. Data is then verified only on its first read, so later damage can yield wrong bytes, and an unreadable
    /// sector or a removed drive ends the process with `SIGBUS` instead of yielding Errc::io.
    ///
    /// Only the blocks of compressed SSTables then use `cache_bytes_max`. The store does not record this option.
    bool map_files = false;
    /// If true, turns on the change feed for subscribe(), unless `read_only` is set.
    ///
    /// The store records this, so the feed stays on however it is opened later, even with false, until
    /// discard_history() turns it off.
    /// While the feed is on, old WAL segments stay on disk, and each open for writing syncs a small file.
    bool change_feed = false;
    /// The disk space in bytes for the history of the change feed. Subscribers that fall further behind get
    /// Errc::history_unavailable. Less is kept if the store needs the space. The history can exceed the limit by one
    /// WAL segment if a commit is larger than half of the limit, or the limit is below an eighth of the memtable or 1
    /// MiB.
    ///
    /// The store records the limit while its feed is on: if this is not set, it keeps its last one, or uses 1 GiB.
    std::optional<std::size_t> history_bytes_max{};
    /// If true, collects latencies, stalls and errors for metrics_of(). This takes about 70 KiB of memory.
    bool metrics = false;
    /// The function to call for each Event, such as a flush, a stall or a background error. Implies `metrics`.
    ///
    /// Monitored describes on which threads it runs and what it may do. `<kvilt/monitoring/event.hpp>` defines Event.
    detail::StoredCallback<const Event&> on_event{};
    /// If true, opens the store for reading only. This fails with Errc::locked while a writer has the store open,
    /// and keeps writers from opening it. To read concurrently with a writer, use open_secondary().
    bool read_only = false;
    /// If true, creates the store if it does not exist. Ignored if `read_only` is set.
    bool create = true;
    /// @cond
    detail::MisnamedCreate create_if_missing{};
    /// @endcond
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

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
