// Injects I/O faults into a store with a buffered WAL and into a store with SSTables but no WAL.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("a buffered WAL with SSTables keeps synced writes under any I/O fault") {
    using Hashed = Store<memtable::Hash<>, log::Buffered, table::Lsm<>>;
    campaign::fail<Hashed>({.store = {.memtable = {.entries_max = 12},
                                      .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                      .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}

TEST_CASE("SSTables without a WAL keep flushed writes under any I/O fault") {
    using Flushed = Store<memtable::Art<>, log::None, table::Lsm<>>;
    campaign::fail<Flushed>(
        {.store = {.memtable = {.entries_max = 12}, .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}}});
}
