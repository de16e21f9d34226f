// Concurrency tests for stores without SSTables during log cleaning.
#include <kvilt/kvilt.hpp>

#include "../../stores.hpp"
#include "threads.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("concurrent readers see atomic batches and no stale values during log cleaning") {
    threads_test::stress<SharedHashLog>({.log = {.segment_bytes_min = 4_KiB}});
}

// Readers use the files' own pages here, and cleaning reuses those files.
TEST_CASE("concurrent readers see atomic batches and no stale values while a mapped log is cleaned") {
    threads_test::stress<SharedExpiringLog>({.log = {.segment_bytes_min = 4_KiB}}, 500);
}
