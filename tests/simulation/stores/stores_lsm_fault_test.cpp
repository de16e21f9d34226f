// Injects I/O faults into LSM stores.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("a mapped WAL with SSTables keeps acknowledged writes under any I/O fault") {
    using Ledger = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;
    campaign::fail<Ledger>({.store = {.memtable = {.entries_max = 12},
                                      .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                      .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}

TEST_CASE("incremental compaction keeps acknowledged writes under any I/O fault") {
    using Ledger = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;
    campaign::fail<Ledger>({.store = {.memtable = {.entries_max = 12},
                                      .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                      .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 4_KiB}}});
}

TEST_CASE("a written WAL with leveled SSTables keeps acknowledged writes under any I/O fault") {
    using Levels =
        Store<memtable::Art<>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>>;
    campaign::fail<Levels>({.store = {.memtable = {.entries_max = 12},
                                      .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                      .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}
