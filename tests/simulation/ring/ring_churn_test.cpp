// Simulates nodes that join, leave, die and are replaced under all faults. Clients may see failed requests, but no
// other effect.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>

#include "ring_churn.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <class Ring>
void expect_no_violation(std::uint64_t seeds, std::string (*promise)(const sim::RingVerdict&)) {
    const sim::RingTally tally =
        ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return churn::with_faults<Ring>(seed); },
                                         .promise = promise,
                                         .seeds = seeds});
    if (tally.runs < 50) return;
    CHECK(tally.joins > tally.runs / 2);
    CHECK(tally.leaves > tally.runs / 10);
    CHECK(tally.removals > tally.runs / 10);
    CHECK(tally.moved_shards > 5 * tally.runs);
    CHECK(tally.purged_keys > 0);
}

} // namespace

TEST_CASE("single keys are linearizable during membership changes") {
    using Ring = churn::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
    expect_no_violation<Ring>(200, ring::linearizable);
}

TEST_CASE("strict quorums are regular during membership changes") {
    using Ring = churn::Of<conflict::LastWriteWins<clocks::ProcessWide>, replication::Quorum<3, 2, 2>>;
    expect_no_violation<Ring>(200, ring::regular);
}

TEST_CASE("no sibling is lost during membership changes") {
    using Ring = churn::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2>, partition::Ring<3>>;
    expect_no_violation<Ring>(200, ring::keeps_siblings);
}

TEST_CASE("sloppy quorums converge during membership changes") {
    using Ring =
        churn::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>, partition::Ring<3>>;
    expect_no_violation<Ring>(200, ring::converges);
}
