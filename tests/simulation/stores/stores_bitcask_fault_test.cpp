// Injects I/O faults into stores without SSTables.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("a hash index over a mapped log keeps acknowledged writes under any I/O fault") {
    using Bitcask = Store<memtable::Hash<>, log::Mapped>;
    campaign::fail<Bitcask>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}}, .value_bytes_max = 24'000});
}

TEST_CASE("an ordered index over a written log keeps acknowledged writes under any I/O fault") {
    using Config = Store<memtable::Art<>, log::Written>;
    campaign::fail<Config>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}}, .value_bytes_max = 24'000});
}
