// Runs the random history on in-memory stores, where cleaning keeps the number of segments small. One store uses the
// reference memtable.
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/reference_memtable.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("the in-memory reference memtable matches std::map") {
    history::check<Store<memtable::Reference>>({.log = {.segment_bytes_min = 4_KiB}});
}

TEST_CASE("an in-memory radix tree matches std::map") {
    history::check<ArtInMemory>({.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 256_KiB}});
}

TEST_CASE("range-sharded concurrent skip lists in memory match std::map") {
    history::check<RangeShards<SharedInMemory>>(
        {.log = {.segment_bytes_min = 4_KiB}, .partition = {.splits = {std::string("\0\1", 2), "a", "aaaaa"}}});
}
