// Simulates power loss and process crashes at every call and commit of an LSM store.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("a mapped WAL with SSTables is crash-safe") {
    using Ledger = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;
    campaign::crash<Ledger>({.store = {.memtable = {.entries_max = 24},
                                       .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                       .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}

TEST_CASE("incremental compaction is crash-safe") {
    using Ledger = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;
    campaign::crash<Ledger>({.store = {.memtable = {.entries_max = 12},
                                       .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                       .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 4_KiB}}});
}

TEST_CASE("a written WAL with leveled SSTables is crash-safe") {
    using Levels =
        Store<memtable::Art<>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>>;
    campaign::crash<Levels>({.store = {.memtable = {.entries_max = 24},
                                       .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                       .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}
