// Simulates strict quorums whose coordinators have skewed clocks, so that the last writer may not win.
#include <kvilt/conflict/last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2>>;

TEST_CASE("blocking read repair does not make quorums linearizable under clock skew") {
    ring::expect_violation<Ring>({.make =
                                      [](std::uint64_t seed) {
                                          auto options = ring::without_faults<Ring>(seed);
                                          options.setting.replication.read_repair = ReadRepair::before;
                                          options.skew_max = 40ms;
                                          return options;
                                      },
                                  .promise = ring::only_linearizable,
                                  .seeds = 300},
                                 30);
}

TEST_CASE("under clock skew and all faults quorums are regular in stamp order and converge") {
    ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                     .promise = ring::regular,
                                     .seeds = 1'000});
}
