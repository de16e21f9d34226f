// The random history on stores with several shards on one node: rings, slots and ranges, with and without merged scans.
#include <kvilt/kvilt.hpp>

#include "history.hpp"

using namespace kvilt;

TEST_CASE("radix trees sharded by a ring answer a random history as a map does") {
    history::check<Store<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Ring<>>>(
        {.memtable = {.bytes_max = 64_KiB},
         .log = {.segment_bytes_min = 4_KiB},
         .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
         .partition = {.nodes = {{}, {.capacity = 2}, {}}}});
}

TEST_CASE("radix trees sharded by a ring, with merged scans, answer a random history as a map does") {
    history::check<Store<memtable::Art<>, log::Mapped, table::Lsm<>, partition::ScatterGather<partition::Ring<>>>>(
        {.memtable = {.bytes_max = 64_KiB},
         .log = {.segment_bytes_min = 4_KiB},
         .table = {.file_bytes_max = 32_KiB, .level_bytes_base = 64_KiB},
         .partition = {.nodes = 4}});
}

TEST_CASE("skip lists in memory sharded by slots, with merged scans, answer a random history as a map does") {
    history::check<
        Store<memtable::SkipList<threads::Many>, log::None, table::None, partition::ScatterGather<partition::Slots<>>>>(
        {.log = {.segment_bytes_min = 4_KiB}, .partition = {.nodes = 5}});
}

TEST_CASE("radix trees in four ranges on two nodes answer a random history as a map does") {
    history::check<Store<memtable::Art<threads::Many>, log::Written, table::None, partition::Range>>(
        {.log = {.segment_bytes_min = 4_KiB}, .partition = {.splits = {"a", "aaa", "b"}, .nodes = 2}});
}
