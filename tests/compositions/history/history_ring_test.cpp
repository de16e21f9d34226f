// The random history on stores with several shards on one node: rings, slots and ranges.
#include <kvilt/kvilt.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("radix trees sharded by a ring of unequal nodes answer a random history as a map does") {
    history::check<RingOfTrees>({.memtable = {.bytes_max = 64_KiB},
                                 .log = {.segment_bytes_min = 4_KiB},
                                 .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
                                 .partition = {.nodes = {{}, {.capacity = 2}, {}}}});
}

TEST_CASE("radix trees sharded by a ring, with merged scans, answer a random history as a map does") {
    history::check<RingOfTrees>({.memtable = {.bytes_max = 64_KiB},
                                 .log = {.segment_bytes_min = 4_KiB},
                                 .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
                                 .partition = {.nodes = 4}});
}

TEST_CASE("skip lists in memory sharded by slots, with merged scans, answer a random history as a map does") {
    history::check<SlotsInMemory>({.log = {.segment_bytes_min = 4_KiB}, .partition = {.nodes = 5}});
}

TEST_CASE("radix trees in four ranges on two nodes answer a random history as a map does") {
    history::check<RangeShards<Tree>>({.memtable = {.bytes_max = 64_KiB},
                                       .log = {.segment_bytes_min = 4_KiB},
                                       .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
                                       .partition = {.splits = {"a", "aaa", "b"}, .nodes = 2}});
}
