// Reopens simulated rings with a different replication factor. The new replicas are built under all faults, while
// clients use the ring and its membership changes.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>

#include "ring_churn_bugs.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <std::size_t N, class Conflict = conflict::LastWriteWins<>, QuorumMode mode = QuorumMode::linearizable>
using Copies = churn::Of<Conflict, replication::Quorum<N, N / 2 + 1, N / 2 + 1, mode>>;

template <class Ring, std::size_t former>
ring::Options<Ring> with_faults(std::uint64_t seed) {
    auto options =
        churn::with_faults<Ring>(seed, {.nodes = std::max(former, Ring::Parts::Replication::replication_factor) + 1});
    options.previous_replication_factor = former;
    if (seed % 2 == 0) options.moves_max = 12; // the ring soon has all replicas, and then may lose disks again
    return options;
}

template <class Ring, std::size_t former>
void expect_no_violation(std::string (*promise)(const sim::RingVerdict&)) {
    const sim::RingTally tally =
        ring::expect_no_violation<Ring>({.make = with_faults<Ring, former>, .promise = promise, .seeds = 100});
    if (tally.runs < 50) return;
    CHECK(tally.joins > tally.runs / 2);
    CHECK(tally.moved_shards > 12 * tally.runs);
}

} // namespace

TEST_CASE("single keys are linearizable while the replication factor grows from three to five") {
    expect_no_violation<Copies<5>, 3>(ring::linearizable);
}

TEST_CASE("single keys are linearizable while the replication factor grows from one to three") {
    expect_no_violation<Copies<3>, 1>(ring::linearizable);
}

TEST_CASE("single keys are linearizable after the replication factor drops from five to three") {
    expect_no_violation<Copies<3>, 5>(ring::linearizable);
}

TEST_CASE("planted bug: nodes serve added replicas they have not fetched") {
    using Ring = Copies<3>;
    planted::change_fetched = [](planted::Legs& legs) {
        for (detail::ring::RepairLeg& leg : legs) leg.shards.clear();
    };
    ring::expect_violation<Ring>({.make = with_faults<Ring, 1>, .promise = ring::safe, .seeds = 200});
    planted::change_fetched = nullptr;
}

TEST_CASE("no sibling is lost while the replication factor grows from one to three") {
    expect_no_violation<Copies<3, conflict::VectorClock<>, QuorumMode::strict>, 1>(ring::keeps_siblings);
}
