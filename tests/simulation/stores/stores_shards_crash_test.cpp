// Crash tests for sharded stores. Each shard must recover a prefix of its commits, and a cross-shard batch must survive
// on all of its shards or on none.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("range shards keep atomic batches and synced writes") {
    using Ranges = Store<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Range>;
    campaign::crash<Ranges>({.store = {.memtable = {.entries_max = 12},
                                       .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                       .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB},
                                       .partition = {.splits = {"h", "p"}}},
                             .actions = 100});
}

TEST_CASE("hash shards without SSTables keep atomic batches and synced writes") {
    using Hashed = Store<memtable::Art<>, log::Written, table::None, partition::HashMod>;
    campaign::crash<Hashed>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}, .partition = {.shards = 3}},
         .actions = 100,
         .value_bytes_max = 24'000});
}

TEST_CASE("ranges that share nodes and hash ring shards keep atomic batches and synced writes") {
    using Ranges = Store<memtable::Art<>, log::Mapped, table::None, partition::Range>;
    campaign::crash<Ranges>({.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB},
                                       .partition = {.splits = {"c", "h", "p"}, .nodes = 2}},
                             .actions = 60});
    using Ring = Store<memtable::Art<>, log::Mapped, table::None, partition::ScatterGather<partition::Ring<>>>;
    campaign::crash<Ring>({.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}}, .actions = 60});
}
