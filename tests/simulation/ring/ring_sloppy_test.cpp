// Simulates sloppy quorums, which are always writable and eventually consistent but give reads no guarantee.
#include <kvilt/conflict/last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>>;

namespace {

ring::Options<Ring> cut(std::uint64_t seed) {
    auto options = ring::without_faults<Ring>(seed, 5);
    options.maintenance_interval = 3ms;
    using enum sim::Fault::Kind;
    options.faults = sim::Nemesis({.seed = seed,
                                   .nodes = 5,
                                   .duration = 200ms,
                                   .faults = 8,
                                   .fault_duration_min = 5ms,
                                   .fault_duration_max = 60ms,
                                   .kinds = {cut_both, cut_one_way, split}})
                         .schedule();
    return options;
}

} // namespace

TEST_CASE("sloppy quorums are not even regular when links are cut") {
    ring::expect_violation<Ring>(
        {.make = cut, .promise = [](const ring::RingVerdict& verdict) { return verdict.irregular; }, .seeds = 500}, 20);
}

TEST_CASE("sloppy quorums converge after all faults have ended") {
    ring::expect_no_violation<Ring>({.make = cut, .promise = ring::converges, .seeds = 500});
    ring::expect_no_violation<Ring>({.make =
                                         [](std::uint64_t seed) {
                                             auto options = ring::with_faults<Ring>(seed, 5);
                                             options.faults = sim::ring_faults(seed, 5, 0);
                                             options.bit_flips = 0;
                                             return options;
                                         },
                                     .promise = ring::converges,
                                     .seeds = 500});
}
