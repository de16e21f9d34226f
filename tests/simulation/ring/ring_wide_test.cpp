// Simulates other replication factors and quorum sizes, weighted nodes, several lost disks and clock resets.
// KVILT_STORM makes the runs longer.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/table/lsm.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <std::size_t N, std::size_t R, std::size_t W>
using Linear = ring::Of<conflict::LastWriteWins<>, replication::Quorum<N, R, W, QuorumMode::linearizable>>;
using OverTables = ring::Exactly<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>,
                                 partition::Ring<1>, table::Lsm<>>;
using LedFive = ring::Exactly<conflict::Overwrite, replication::LeaderFollower<5>, partition::Slots<12>>;
using Siblings = ring::Exactly<conflict::VectorClock<>, replication::Quorum<5, 3, 3>>;

template <class Ring>
ring::Options<Ring> storm(std::uint64_t seed) {
    auto options = Ring::Parts::Replication::replication_factor > 3 ? ring::wide<Ring>(seed, {2, 1, 1, 1, 3, 1, 1})
                                                                    : ring::wide<Ring>(seed, {2, 1, 1, 3});
    if constexpr (Ring::Parts::P::tables) {
        options.setting.engine.memtable.entries_max = 6;
        options.setting.engine.table = {.file_bytes_max = 4_KiB, .level_bytes_base = 4_KiB, .block_bytes = 512};
    }
    return options;
}

template <class Ring>
void expect_no_violation(std::uint64_t seeds, std::string (*promise)(const sim::RingVerdict&)) {
    const sim::RingTally tally =
        ring::expect_no_violation<Ring>({.make = storm<Ring>, .promise = promise, .seeds = seeds});
    if (tally.runs < 50) return;
    CHECK(tally.crashes > tally.runs);
    CHECK(tally.rebuilds > tally.runs / 2);
}

} // namespace

TEST_CASE_TEMPLATE("single keys are linearizable with other replication factors and ring sizes", Ring, OverTables,
                   Linear<5, 3, 3>, Linear<4, 2, 3>, Linear<2, 1, 2>) {
    expect_no_violation<Ring>(100, ring::linearizable);
}

TEST_CASE("single keys are linearizable with leaders and five replicas") {
    expect_no_violation<LedFive>(50, ring::linearizable);
}

TEST_CASE("no sibling is lost with five replicas on seven nodes") {
    expect_no_violation<Siblings>(100, ring::keeps_siblings);
}
