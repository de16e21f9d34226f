// Many threads on a hash table over a written log, whose segments are cleaned.
#include <kvilt/kvilt.hpp>

#include "../../stores.hpp"
#include "threads.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("many threads see complete batches and never an older value over a log that is cleaned") {
    threads_test::stress<SharedHashLog>({.log = {.segment_bytes_min = 4_KiB}});
}
