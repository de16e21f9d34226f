// Runs the random history on stores that place several shards on one node, using hash rings, slots and ranges.
#include <kvilt/kvilt.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("radix trees on a hash ring of weighted nodes match std::map") {
    history::check<RingOfTrees>({.memtable = {.bytes_max = 64_KiB},
                                 .log = {.segment_bytes_min = 4_KiB},
                                 .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
                                 .partition = {.nodes = {{}, {.capacity = 2}, {}}}});
}

TEST_CASE("radix trees on a hash ring with merged scans match std::map") {
    history::check<RingOfTrees>({.memtable = {.bytes_max = 64_KiB},
                                 .log = {.segment_bytes_min = 4_KiB},
                                 .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
                                 .partition = {.nodes = 4}});
}

TEST_CASE("slot-sharded skip lists in memory with merged scans match std::map") {
    history::check<SlotsInMemory>({.log = {.segment_bytes_min = 4_KiB}, .partition = {.nodes = 5}});
}

TEST_CASE("radix trees in four ranges on two nodes match std::map") {
    history::check<RangeShards<Tree>>({.memtable = {.bytes_max = 64_KiB},
                                       .log = {.segment_bytes_min = 4_KiB},
                                       .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
                                       .partition = {.splits = {"a", "aaa", "b"}, .nodes = 2}});
}
