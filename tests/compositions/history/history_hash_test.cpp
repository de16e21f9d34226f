// Runs the random history on stores with hash memtables, which are sorted when they are flushed to SSTables.
#include <kvilt/kvilt.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

#if __has_include(<zstd.h>)
TEST_CASE("three hash tables with buffered WALs and leveled Zstandard SSTables match std::map") {
    history::check<ZstdShards>({.memtable = {.bytes_max = 64_KiB},
                                .log = {.segment_bytes_min = 4_KiB},
                                .table = {.file_bytes_max = 16_KiB, .level_bytes_base = 32_KiB, .merge_after_reads = 8},
                                .partition = {.shards = 3}});
}
#endif

TEST_CASE("a hash table with unfiltered tiered SSTables and no WAL matches std::map") {
    history::check<Store<memtable::Hash<>, log::None, table::Lsm<compaction::Tiered, filter::None, reads::Mapped>>>(
        {.memtable = {.bytes_max = 64_KiB, .entries_max = 50},
         .log = {.segment_bytes_min = 4_KiB},
         .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB, .block_bytes = 512}});
}
