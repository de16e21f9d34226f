// Simulates a leader-based ring whose nodes join, leave, die and are replaced under all faults.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/replication/leader_follower.hpp>

#include "ring_churn.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <class Partition>
using Led = churn::Of<conflict::Overwrite, replication::LeaderFollower<3>, Partition>;
using LedFive = ring::Exactly<conflict::Overwrite, replication::LeaderFollower<5>, partition::Slots<12>>;

// Several shards have one leader, also after the members have changed.
struct Grouped : partition::Slots<12> {
    static constexpr std::size_t units = 4;
};

// Followers quickly miss more writes than a leader keeps in memory, and catch-up pages are small.
template <class Ring>
ring::Options<Ring> with_faults(std::uint64_t seed) {
    auto options = churn::with_faults<Ring>(seed, {.nodes = Ring::Parts::Replication::replication_factor + 1});
    options.setting.replication.log_bytes_min = seed % 3 * 32_KiB; // from one write per group to a few
    options.setting.replication.catch_up_page_bytes = 1 + seed % 90;
    return options;
}

template <class Ring>
void expect_no_violation(std::uint64_t seeds) {
    const sim::RingTally tally =
        ring::expect_no_violation<Ring>({.make = with_faults<Ring>, .promise = ring::linearizable, .seeds = seeds});
    if (tally.runs < 50) return;
    CHECK(tally.joins > tally.runs / 2);
    CHECK(tally.leaves > tally.runs / 10);
    CHECK(tally.removals > tally.runs / 10);
    CHECK(tally.moved_shards > 5 * tally.runs);
}

} // namespace

TEST_CASE("a leader-based ring is linearizable per key during membership changes") {
    expect_no_violation<Led<partition::Slots<12>>>(200);
    expect_no_violation<Led<partition::Ring<3>>>(40);
}

TEST_CASE("shards that share a leader are linearizable per key during membership changes") {
    expect_no_violation<Led<Grouped>>(200);
}

TEST_CASE("a leader-based ring with five replicas is linearizable per key during membership changes") {
    expect_no_violation<LedFive>(100);
}
