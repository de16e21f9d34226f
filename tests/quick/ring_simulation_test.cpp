// A short ring simulation. The long ones are in tests/simulation/ring.
#include "../simulation/ring/ring_campaign.hpp"

using namespace kvilt;

TEST_CASE("a simulated ring stays linearizable under node failures and network faults") {
    using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
    const auto tally =
        ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                         .promise = ring::linearizable,
                                         .seeds = 600});
    CHECK(tally.crashes > 0);
}
