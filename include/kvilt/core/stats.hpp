// Statistics of a store, to print, to monitor and to test against.
#pragma once

#include <kvilt/detail/core/platform.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvilt {

// Statistics of one engine, or the sums over all shards. A copy: later events do not change it.
struct Stats {
    std::uint64_t memtable_keys = 0;  // distinct keys, in active and frozen ones; with tables also erased keys
    std::uint64_t memtable_bytes = 0; // of the indexes
    std::uint64_t frozen_memtables = 0;
    std::uint64_t log_bytes = 0; // in memory: all segments, spare ones included
    std::uint64_t log_disk_bytes = 0;
    std::uint64_t live_bytes = 0;     // of live records in the log, in stores without tables
    std::uint64_t snapshot_bytes = 0; // memory for old versions that snapshots see, in stores without tables
    std::uint64_t tables = 0;
    std::uint64_t runs = 0;
    std::uint64_t table_bytes = 0;
    std::uint64_t table_entries = 0; // tombstones and old versions included
    std::uint64_t table_tombstones = 0;
    std::uint64_t compaction_debt_bytes = 0;
    std::uint64_t cache_bytes = 0;
    std::uint64_t cache_hits = 0;
    std::uint64_t cache_misses = 0;
    std::uint64_t snapshots = 0; // and scans, also a short one that the background worker makes now and then
    std::uint64_t sequence = 0;  // of the last commit
    std::uint64_t flushes = 0;
    std::uint64_t compactions = 0;
    std::uint64_t cleaned_segments = 0;
    std::uint64_t stalls = 0;
    std::uint64_t recovery_bytes_cut = 0; // torn tail that the last opening dropped
    std::uint64_t shards = 1;
    bool writable = true;
    std::string last_error{}; // of background work; empty if the last piece succeeded and none has met damage

    std::uint64_t disk_bytes() const noexcept { return log_disk_bytes + table_bytes; }
    std::uint64_t memory_bytes() const noexcept { return memtable_bytes + log_bytes + snapshot_bytes + cache_bytes; }

    // Calls visit(name, value) for each number.
    template <class Self, class Visitor>
    static void for_each(Self& self, Visitor visit) {
        visit("memtable_keys", self.memtable_keys);
        visit("memtable_bytes", self.memtable_bytes);
        visit("frozen_memtables", self.frozen_memtables);
        visit("log_bytes", self.log_bytes);
        visit("log_disk_bytes", self.log_disk_bytes);
        visit("live_bytes", self.live_bytes);
        visit("snapshot_bytes", self.snapshot_bytes);
        visit("tables", self.tables);
        visit("runs", self.runs);
        visit("table_bytes", self.table_bytes);
        visit("table_entries", self.table_entries);
        visit("table_tombstones", self.table_tombstones);
        visit("compaction_debt_bytes", self.compaction_debt_bytes);
        visit("cache_bytes", self.cache_bytes);
        visit("cache_hits", self.cache_hits);
        visit("cache_misses", self.cache_misses);
        visit("snapshots", self.snapshots);
        visit("sequence", self.sequence);
        visit("flushes", self.flushes);
        visit("compactions", self.compactions);
        visit("cleaned_segments", self.cleaned_segments);
        visit("stalls", self.stalls);
        visit("recovery_bytes_cut", self.recovery_bytes_cut);
    }

    // Adds the numbers of another shard.
    KVILT_DECL void add(const Stats& other);

    // Returns one line "name value" for each number.
    KVILT_DECL std::string to_string() const;

    // Returns the text format of Prometheus. All metrics are gauges, and their names begin with `prefix`.
    KVILT_DECL std::string prometheus(std::string_view prefix = "kvilt_") const;

    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Stats& stats) {
        stream << stats.to_string();
        return stream;
    }
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/stats.ipp>
#endif
