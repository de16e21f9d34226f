// Shows that with five replicas, R = 2 and W = 4, a read cannot trust two matching replies.
#include <kvilt/conflict/last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<5, 2, 4, QuorumMode::linearizable>>;

ring::Options<Ring> without_faults(std::uint64_t seed) { return ring::without_faults<Ring>(seed, 5); }

} // namespace

TEST_CASE("reads from two of five replicas are linearizable if each read writes back") {
    ring::expect_no_violation<Ring>({.make = without_faults, .promise = ring::linearizable, .seeds = 400});
    ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed, 5); },
                                     .promise = ring::linearizable,
                                     .seeds = 400});
}

TEST_CASE("reads from two of five replicas are not linearizable if two matching replies suffice") {
    planted::bug = planted::Bug::agreement_is_enough;
    // Coordinators with wrong failure detectors ask different replicas each time.
    ring::expect_violation<Ring>({.make =
                                      [](std::uint64_t seed) {
                                          auto options = without_faults(seed);
                                          for (std::uint32_t node = 0; node < 5; ++node)
                                              options.faults.push_back({.kind = sim::Fault::Kind::wrong_detector,
                                                                        .end_us = 200'000,
                                                                        .node = {node}});
                                          return options;
                                      },
                                  .promise = ring::only_linearizable,
                                  .seeds = 1'000});
    planted::bug = planted::Bug::none;
}
