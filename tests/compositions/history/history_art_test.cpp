// Runs the random history on stores with radix trees and SSTables.
#include <kvilt/kvilt.hpp>
#if __has_include(<lz4.h>)
#include <kvilt/table/compression_lz4.hpp>
#endif

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("a radix tree with a mapped WAL and SSTables matches std::map") {
    history::check<Tree>({.memtable = {.bytes_max = 64_KiB},
                          .log = {.segment_bytes_min = 4_KiB},
                          .table = {.file_bytes_max = 64_KiB, .level_bytes_base = 128_KiB}});
}

TEST_CASE("a radix tree with a written WAL and leveled SSTables with Bloom filters matches std::map") {
    history::check<Levels>({.memtable = {.bytes_max = 64_KiB, .entries_max = 100},
                            .log = {.segment_bytes_min = 4_KiB},
                            .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB}});
}

#if __has_include(<lz4.h>)
TEST_CASE("range-sharded radix trees with buffered WALs and tiered LZ4 SSTables match std::map") {
    using Tiers = table::Lsm<compaction::Tiered, compression::Lz4, reads::Cached>;
    history::check<Store<memtable::Art<threads::Many>, log::Buffered, Tiers, partition::Range>>(
        {.memtable = {.bytes_max = 64_KiB},
         .log = {.segment_bytes_min = 4_KiB},
         .table = {.file_bytes_max = 64_KiB, .level_bytes_base = 64_KiB, .cache_bytes_max = 64_KiB},
         .partition = {.splits = {"a", "aaaaaaaa", "p"}}});
}
#endif
