// Runs the random history on stores without SSTables, under constant log cleaning.
#include <kvilt/kvilt.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("a hash table over a mapped log matches std::map") {
    history::check<test_stores::MappedHashLog>({.log = {.segment_bytes_min = 4_KiB}});
}

TEST_CASE("range-sharded hash tables over written logs match std::map") {
    history::check<RangeShards<SharedHashLog>>(
        {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 128_KiB}, .partition = {.splits = {"aaa"}}});
}

TEST_CASE("three skip lists over written logs match std::map") {
    history::check<HashedLogs>({.log = {.segment_bytes_min = 4_KiB, .spare_bytes_max = 0}, .partition = {.shards = 3}});
}

TEST_CASE("a skip list over a buffered log matches std::map") {
    history::check<BufferedLog>({.log = {.segment_bytes_min = 4_KiB, .spare_bytes_max = 0}});
}
