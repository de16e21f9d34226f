// Crash tests for a hash memtable with SSTables and a buffered WAL, for SSTables without a WAL, and for a background
// worker.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("a buffered WAL with SSTables recovers a prefix that includes every synced write") {
    using Hashed = Store<memtable::Hash<>, log::Buffered, table::Lsm<>>;
    campaign::crash<Hashed>({.store = {.memtable = {.entries_max = 24},
                                       .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                       .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}

TEST_CASE("SSTables without a WAL keep flushed writes and atomic batches") {
    using Flushed = Store<memtable::Art<>, log::None, table::Lsm<>>;
    campaign::crash<Flushed>(
        {.store = {.memtable = {.entries_max = 16}, .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}

TEST_CASE("a store is crash-safe at every step of its background worker") {
    using Events = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<compaction::Tiered, reads::Cached>>;
    campaign::crash<Events>(
        {.store = {.memtable = {.entries_max = 12},
                   .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                   .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB, .merge_after_reads = 8}}});
}
