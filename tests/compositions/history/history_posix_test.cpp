// Runs the random history on real files, with the system's clock, threads and random source.
#include <kvilt/kvilt.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;
using history::World;

TEST_CASE("a radix tree with a mapped WAL and SSTables matches std::map on real files") {
    history::check<Tree>({.memtable = {.bytes_max = 256_KiB},
                          .log = {.segment_bytes_min = 4_KiB},
                          .table = {.file_bytes_max = 128_KiB, .level_bytes_base = 256_KiB}},
                         World::posix);
}

TEST_CASE("a hash table over a mapped log matches std::map on real files") {
    history::check<test_stores::MappedHashLog>({.log = {.segment_bytes_min = 4_KiB}}, World::posix);
}

#if __has_include(<zstd.h>)
TEST_CASE("three hash tables with buffered WALs and compressed leveled SSTables match std::map on real files") {
    history::check<ZstdShards>({.memtable = {.bytes_max = 256_KiB},
                                .log = {.segment_bytes_min = 4_KiB},
                                .table = {.file_bytes_max = 128_KiB, .level_bytes_base = 256_KiB},
                                .partition = {.shards = 3}},
                               World::posix);
}
#endif

TEST_CASE("range-sharded hash tables over written logs match std::map on real files") {
    history::check<RangeShards<SharedHashLog>>({.log = {.segment_bytes_min = 4_KiB}, .partition = {.splits = {"aaaa"}}},
                                               World::posix);
}
