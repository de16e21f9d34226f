// Simulates power loss and process crashes during log cleaning in stores without SSTables.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;

TEST_CASE("a hash index over a mapped log with cleaning is crash-safe") {
    using Bitcask = Store<memtable::Hash<>, log::Mapped>;
    campaign::crash<Bitcask>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}}, .value_bytes_max = 24'000});
}

TEST_CASE("an ordered index over a written log with cleaning is crash-safe") {
    using Config = Store<memtable::Art<>, log::Written>;
    campaign::crash<Config>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}}, .value_bytes_max = 24'000});
}

TEST_CASE("large values that log cleaning leaves in place are crash-safe") {
    using Bitcask = Store<memtable::Hash<>, log::Mapped>; // a value is large from 64 KiB on
    campaign::crash<Bitcask>(
        {.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}}, .value_bytes_max = 90'000});
}
