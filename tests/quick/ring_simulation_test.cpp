// A short ring simulation. The long ones are in tests/simulation/ring.
#include <kvilt/conflict/version.hpp>

#include "../simulation/ring/ring_campaign.hpp"

using namespace kvilt;

TEST_CASE_TEMPLATE("a simulated ring stays linearizable under node failures and network faults", Ring,
                   ring::Exactly<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>,
                   ring::Exactly<conflict::Version, replication::LeaderFollower<3>>) {
    const auto tally =
        ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                         .promise = ring::linearizable,
                                         .seeds = 240});
    CHECK(tally.crashes > 0);
}
