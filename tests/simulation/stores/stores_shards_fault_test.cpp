// Injects I/O faults into sharded stores.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("range shards keep atomic batches and acknowledged writes under any I/O fault") {
    using Ranges = Store<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Range>;
    campaign::fail<Ranges>({.store = {.memtable = {.entries_max = 8},
                                      .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                      .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB},
                                      .partition = {.splits = {"h", "p"}}},
                            .actions = 40});
}

TEST_CASE("hash shards without SSTables keep atomic batches and acknowledged writes under any I/O fault") {
    using Hashed = Store<memtable::Art<>, log::Written, table::None, partition::HashMod>;
    campaign::fail<Hashed>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}, .partition = {.shards = 3}},
         .actions = 40,
         .value_bytes_max = 24'000});
}
