// The counters and sizes that every store reports.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// A point-in-time copy of a store's counters and sizes. For a sharded store, the numbers are summed over all shards.
///
/// Counts of events, such as `flushes`, start at zero each time the store is opened.
struct Stats {
    /// The number of keys in the active and frozen memtables. With SSTables, this includes tombstones.
    std::uint64_t memtable_keys = 0;
    /// The memory used by the memtable indexes.
    std::uint64_t memtable_bytes = 0;
    /// The number of full memtables that are waiting to be flushed.
    std::uint64_t frozen_memtables = 0;
    /// The memory used by log segments, including spare segments.
    std::uint64_t log_bytes = 0;
    /// The disk space used by the write-ahead log (WAL), including space reserved for log cleaning.
    std::uint64_t log_disk_bytes = 0;
    /// The size of the live records in the log, for a store without SSTables.
    std::uint64_t live_bytes = 0;
    /// The memory used by old versions that snapshots can still see, for a store without SSTables.
    std::uint64_t snapshot_bytes = 0;
    /// The number of SSTables.
    std::uint64_t sstables = 0;
    /// The number of sorted runs. A lookup may have to search each of them.
    std::uint64_t runs = 0;
    /// The total size of the SSTables on disk.
    std::uint64_t sstable_bytes = 0;
    /// The number of entries in the SSTables, including tombstones and old versions.
    std::uint64_t sstable_entries = 0;
    /// The number of tombstones in the SSTables.
    std::uint64_t sstable_tombstones = 0;
    /// An estimate of the bytes that compaction must rewrite to catch up.
    std::uint64_t compaction_debt_bytes = 0;
    /// The memory used by the block cache, including the filters and indexes of the SSTables.
    std::uint64_t cache_bytes = 0;
    /// The number of block reads served from the block cache.
    std::uint64_t cache_hits = 0;
    /// The number of block reads that missed the block cache.
    std::uint64_t cache_misses = 0;
    /// The number of open snapshots and scans, including the short scans that the background worker occasionally runs.
    std::uint64_t snapshots = 0;
    /// The sequence number of the latest commit.
    std::uint64_t sequence = 0;
    /// The number of memtable flushes completed.
    std::uint64_t flushes = 0;
    /// The number of compactions completed.
    std::uint64_t compactions = 0;
    /// The number of log segments that log cleaning has reclaimed.
    std::uint64_t cleaned_segments = 0;
    /// The number of times that a write had to wait for a flush, a compaction or log cleaning.
    std::uint64_t stalls = 0;
    /// The size of the torn write that recovery discarded from the end of the WAL when the store was opened.
    std::uint64_t recovery_bytes_cut = 0;
    /// The number of shards that these statistics cover.
    std::uint64_t shards = 1;
    /// False if the store, or any of its shards, is read-only or closed.
    bool writable = true;
    /// Describes any corruption that has been found, or else the failure of the latest background work. Empty if there
    /// is neither.
    std::string last_error{};

    /// Returns the disk space used by the WAL and the SSTables.
    std::uint64_t disk_bytes() const noexcept { return log_disk_bytes + sstable_bytes; }
    /// Returns the memory used by the memtables, the log, old versions and the block cache.
    std::uint64_t memory_bytes() const noexcept { return memtable_bytes + log_bytes + snapshot_bytes + cache_bytes; }

    /// Calls `visit(name, value)` for each numeric field of `self`, in the order of their declaration.
    template <class Self, class Visitor>
    static void for_each(Self& self, Visitor visit);

    /// Adds the statistics of another shard to these.
    KVILT_DECL void add(const Stats& other);

    /// Formats the statistics as text, with one "name value" line per field.
    KVILT_DECL std::string to_string() const;

    /// Formats the statistics in the Prometheus text format, as gauges whose names start with `prefix`.
    KVILT_DECL std::string prometheus(std::string_view prefix = "kvilt_") const;

    /// Writes to_string() to `stream`.
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Stats& stats) {
        stream << stats.to_string();
        return stream;
    }
};

/// @cond
namespace detail {

// Reflection would make every store 1.5 % slower to compile, so only a test uses it, to check this table.
inline constexpr struct StatsField {
    const char* name;
    std::uint64_t Stats::* value;
} stats_fields[] = {
    {"memtable_keys", &Stats::memtable_keys},
    {"memtable_bytes", &Stats::memtable_bytes},
    {"frozen_memtables", &Stats::frozen_memtables},
    {"log_bytes", &Stats::log_bytes},
    {"log_disk_bytes", &Stats::log_disk_bytes},
    {"live_bytes", &Stats::live_bytes},
    {"snapshot_bytes", &Stats::snapshot_bytes},
    {"sstables", &Stats::sstables},
    {"runs", &Stats::runs},
    {"sstable_bytes", &Stats::sstable_bytes},
    {"sstable_entries", &Stats::sstable_entries},
    {"sstable_tombstones", &Stats::sstable_tombstones},
    {"compaction_debt_bytes", &Stats::compaction_debt_bytes},
    {"cache_bytes", &Stats::cache_bytes},
    {"cache_hits", &Stats::cache_hits},
    {"cache_misses", &Stats::cache_misses},
    {"snapshots", &Stats::snapshots},
    {"sequence", &Stats::sequence},
    {"flushes", &Stats::flushes},
    {"compactions", &Stats::compactions},
    {"cleaned_segments", &Stats::cleaned_segments},
    {"stalls", &Stats::stalls},
    {"recovery_bytes_cut", &Stats::recovery_bytes_cut},
    {"shards", &Stats::shards},
};

} // namespace detail

template <class Self, class Visitor>
void Stats::for_each(Self& self, Visitor visit) {
    for (const detail::StatsField& field : detail::stats_fields) visit(field.name, self.*field.value);
}
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/stats.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
