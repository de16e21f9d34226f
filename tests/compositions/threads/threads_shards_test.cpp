// Checks that concurrent readers see cross-shard batches atomically.
#include <kvilt/kvilt.hpp>

#include "../../stores.hpp"
#include "threads.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("concurrent readers see atomic batches and no stale values across shards") {
    threads_test::stress<HashShards<SharedTree>>(
        {.memtable = {.bytes_max = 64_KiB},
         .log = {.segment_bytes_min = 4_KiB},
         .table = {.file_bytes_max = 64_KiB, .level_bytes_base = 128_KiB, .merge_after_reads = 8},
         .partition = {.shards = 3}});
}
