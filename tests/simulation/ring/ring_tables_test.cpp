// Simulates a linearizable ring whose nodes flush and compact constantly.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/table/lsm.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using Ring = ring::Exactly<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>,
                           partition::Ring<1>, table::Lsm<>>;

namespace {

ring::Options<Ring> with_faults(std::uint64_t seed) {
    auto options = ring::with_faults<Ring>(seed);
    options.setting.engine.memtable.entries_max = 6;
    options.setting.engine.table = {.file_bytes_max = 4_KiB, .level_bytes_base = 4_KiB, .block_bytes = 512};
    options.clients.keys = 6;
    options.clients.operations = 20;
    options.clients.value_bytes = 100;
    return options;
}

} // namespace

TEST_CASE("single keys are linearizable over SSTables under all faults") {
    const auto tally =
        ring::expect_no_violation<Ring>({.make = with_faults, .promise = ring::linearizable, .seeds = 400});
    if (tally.runs >= 100) CHECK(tally.damages > tally.runs / 10);
}
