// The random history on stores in memory, where cleaning keeps the number of segments small. One of them uses the
// reference memtable.
#include <kvilt/kvilt.hpp>
#include <kvilt/memtable/reference.hpp>

#include "../matrix.hpp"
#include "history.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("the reference memtable in memory answers a random history as a map does") {
    history::check<Store<memtable::Reference>>({.log = {.segment_bytes_min = 4_KiB}});
}

TEST_CASE("a radix tree in memory answers a random history as a map does") {
    history::check<ArtInMemory>({.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 256_KiB}});
}

TEST_CASE("skip lists for many threads in memory, sharded by range, answer a random history as a map does") {
    history::check<RangeShards<SharedInMemory>>(
        {.log = {.segment_bytes_min = 4_KiB}, .partition = {.splits = {std::string("\0\1", 2), "a", "aaaaa"}}});
}
