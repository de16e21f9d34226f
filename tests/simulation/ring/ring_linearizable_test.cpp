// Simulates a linearizable ring under all faults, with a correct WAL and with a WAL that acknowledges too early.
#include <kvilt/conflict/last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;

TEST_CASE("single keys are linearizable under all faults") {
    const auto tally =
        ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                         .promise = ring::linearizable,
                                         .seeds = 4'000});
    if (tally.runs < 1'000) return;
    CHECK(tally.unknown > tally.runs / 2);
    CHECK(tally.crashes > tally.runs);
    CHECK(tally.rebuilds > tally.runs / 5);
    CHECK(tally.damages > tally.runs / 5);
    CHECK(tally.hints_delivered > tally.runs / 5);
    CHECK(tally.repaired > tally.runs / 5);
    CHECK(tally.purged_keys > tally.runs / 50);
    ring::expect_slow_disks(tally);
}

TEST_CASE("single keys are linearizable even if gossip often declares live nodes dead") {
    const auto tally = ring::expect_no_violation<Ring>(
        {.make =
             [](std::uint64_t seed) {
                 auto options = ring::with_faults<Ring>(seed);
                 options.gossip = detail::ring::SwimOptions::every(2ms); // many round trips take longer
                 options.gossip->helpers = options.gossip->suspicion_periods = 0;
                 options.gossip->health_max = 1;
                 return options;
             },
         .promise = ring::linearizable,
         .seeds = 500});
    CHECK(tally.answered > tally.runs);
    const auto told =
        ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                         .promise = ring::linearizable,
                                         .seeds = 200});
    // More operations fail as unavailable, because a coordinator that gives up on too many nodes finds no majority.
    CHECK(tally.failed * told.runs > 2 * told.failed * tally.runs);
}

TEST_CASE("single keys are linearizable with gossip-based failure detection") {
    const auto tally = ring::expect_no_violation<Ring>({.make =
                                                            [](std::uint64_t seed) {
                                                                auto options = ring::with_faults<Ring>(seed);
                                                                options.gossip = detail::ring::SwimOptions::every(2ms);
                                                                return options;
                                                            },
                                                        .promise = ring::linearizable,
                                                        .seeds = 500});
    CHECK(tally.answered > tally.runs);
}

TEST_CASE("gossip spreads that a node is down and that it is back") {
    ring::Options<Ring> options = ring::without_faults<Ring>(1, 3);
    options.gossip = detail::ring::SwimOptions::every(2ms);
    options.faults = {{.kind = sim::Fault::Kind::crash, .start_us = 20'000, .end_us = 200'000, .node = {1}},
                      {.kind = sim::Fault::Kind::clock_skew, .start_us = 380'000, .end_us = 400'000, .node = {0}}};
    ring::Simulation<Ring> simulation(options);
    int checks = 0;
    for (const std::uint32_t other : {0u, 2u}) {
        const auto check_at = [&](std::uint64_t time_us, bool down) {
            simulation.queue().at(time_us, [&simulation, &checks, other, down] {
                CHECK(simulation.nodes()[other].detector().liveness({1}) == (down ? Liveness::dead : Liveness::alive));
                ++checks;
            });
        };
        check_at(19'000, false);
        check_at(150'000, true);
        check_at(350'000, false);
    }
    CHECK(simulation.run() == "");
    CHECK(simulation.heal() == "");
    CHECK(checks == 6);
}

TEST_CASE("a WAL that acknowledges before syncing loses writes in a crash") {
    ring::expect_violation<Ring>({.make =
                                      [](std::uint64_t seed) {
                                          auto options = ring::with_faults<Ring>(seed);
                                          options.setting.engine.log.sync = Sync::never;
                                          return options;
                                      },
                                  .promise = ring::only_linearizable,
                                  .seeds = 1'500});
}

TEST_CASE("a ring simulation is deterministic for a given seed") {
    const auto hash_of = [](std::uint64_t seed) {
        ring::Simulation<Ring> simulation(ring::with_faults<Ring>(seed));
        CHECK(simulation.run() == "");
        CHECK(simulation.heal() == "");
        return simulation.network().hash().value();
    };
    for (std::uint64_t seed = 1; seed <= 20; ++seed) CHECK(hash_of(seed) == hash_of(seed));
    CHECK(hash_of(1) == 14459348543643937986u);
    CHECK(hash_of(2) == 3938027422696371872u);
}
