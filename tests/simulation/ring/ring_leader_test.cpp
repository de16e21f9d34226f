// Checks that a leader-based ring keeps a single order of writes per key through faults and leader changes.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/replication/leader_follower.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using Fate = sim::detail::RingNetwork::Fate;

namespace {

using Majority = ring::Of<conflict::Overwrite, replication::LeaderFollower<3, Ack::majority>>;
using Async = ring::Of<conflict::Overwrite, replication::LeaderFollower<3, Ack::async>>;
using Pair = ring::Exactly<conflict::Overwrite, replication::LeaderFollower<2, Ack::majority>>;
using Versioned = ring::Exactly<conflict::Version, replication::LeaderFollower<3, Ack::majority>>;

// Followers quickly miss more writes than a leader keeps in memory, and catch-up pages are small.
template <class Ring>
ring::Options<Ring> with_faults(std::uint64_t seed, std::size_t nodes) {
    auto options = ring::with_faults<Ring>(seed, nodes);
    options.setting.replication.log_bytes_min = seed % 3 * 32_KiB; // from one write per group to a few
    options.setting.replication.catch_up_page_bytes = 1 + seed % 90;
    if constexpr (std::is_same_v<Ring, Versioned>) options.clients.operations *= 3; // most of its writes conflict
    return options;
}

template <class Ring>
ring::Campaign<Ring> campaign(std::uint64_t seeds, std::size_t nodes, std::string (*promise)(const sim::RingVerdict&)) {
    return {.make = [nodes](std::uint64_t seed) { return with_faults<Ring>(seed, nodes); },
            .promise = promise,
            .seeds = seeds};
}

template <class Ring>
void expect_no_violation(std::uint64_t seeds, std::size_t nodes, std::string (*promise)(const sim::RingVerdict&)) {
    const sim::RingTally tally = ring::expect_no_violation(campaign<Ring>(seeds, nodes, promise));
    if (tally.runs < 200) return;
    CHECK(tally.unknown > tally.runs / 2);
    CHECK(tally.crashes > tally.runs / 2);
    CHECK(tally.rebuilds > tally.runs / 10);
    CHECK(tally.repaired > tally.runs);
    if constexpr (!std::is_same_v<Ring, Async>) // its writes are done before any follower replies
        CHECK(tally.background_catch_ups > tally.runs / 20);
    ring::expect_slow_disks(tally);
}

std::string all_kept(const sim::RingVerdict& verdict) {
    return ring::first_violation({&verdict.failed, &verdict.diverged, &verdict.unlinearizable, &verdict.irregular,
                                  &verdict.resurrected, &verdict.lost});
}

} // namespace

TEST_CASE("with Ack::majority single keys are linearizable under all faults and replicas converge") {
    expect_no_violation<Majority>(1'000, 3, all_kept);
    expect_no_violation<Majority>(600, 4, all_kept); // one of the four nodes has no replica of the key
}

TEST_CASE("without faults every write has a known outcome even when many clients race for the first leader") {
    const auto make = [](std::uint64_t seed) {
        auto options = ring::without_faults<Majority>(seed);
        options.link.tail_ppm = 0;
        options.clients = {.clients = 6, .operations = 3, .think_time_max = 500us};
        return options;
    };
    const sim::RingTally tally =
        ring::expect_no_violation<Majority>({.make = make, .promise = ring::linearizable, .seeds = 1'000});
    CHECK(tally.unknown == 0);
    CHECK(tally.failed == 0);
}

TEST_CASE("two replicas are linearizable if both must acknowledge and all nodes vote") {
    expect_no_violation<Pair>(600, 3, all_kept);
}

TEST_CASE("with versioned writes no acknowledged value is lost and no version is replaced twice") {
    expect_no_violation<Versioned>(600, 4, all_kept);
}

TEST_CASE("with Ack::async replicas converge but acknowledged writes may be lost") {
    expect_no_violation<Async>(400, 4, ring::converges);
    ring::expect_violation(campaign<Async>(100, 4, ring::only_linearizable), 5);
}

TEST_CASE("a majority that acknowledges before syncing loses writes on power loss") {
    ring::expect_violation<Majority>({.make =
                                          [](std::uint64_t seed) {
                                              auto options = with_faults<Majority>(seed, 4);
                                              options.setting.engine.log.sync = Sync::never;
                                              return options;
                                          },
                                      .promise = ring::only_linearizable,
                                      .seeds = 500});
}

TEST_CASE("planted bug: a read does not check the leader's term") {
    planted::bug = planted::Bug::believes_leader;
    ring::expect_violation(campaign<Majority>(300, 4, ring::only_linearizable));
    planted::bug = planted::Bug::none;
}

TEST_CASE("planted bug: nodes vote for a candidate that lacks writes") {
    const auto careless = [](sim::detail::OwnedMessage& sent) {
        const Message& message = sent.message();
        if (message.kind != MessageKind::request_vote || message.to == message.leader) return Fate::send;
        std::string beyond_all;
        detail::ring::Position{~std::uint64_t{0}, ~std::uint64_t{0}}.append_to(beyond_all);
        sent.set_context(beyond_all);
        return Fate::send;
    };
    ring::expect_violation<Majority>({.make =
                                          [&](std::uint64_t seed) {
                                              auto options = with_faults<Majority>(seed, 4);
                                              options.tamper = careless;
                                              return options;
                                          },
                                      .promise = ring::safe,
                                      .seeds = 500});
}

TEST_CASE("a leader-based ring simulation is deterministic for a given seed") {
    const auto hash_of = [](std::uint64_t seed) {
        ring::Simulation<Majority> simulation(with_faults<Majority>(seed, 3));
        CHECK(simulation.run() == "");
        CHECK(simulation.heal() == "");
        return simulation.network().hash().value();
    };
    for (std::uint64_t seed = 1; seed <= 10; ++seed) CHECK(hash_of(seed) == hash_of(seed));
    CHECK(hash_of(1) != hash_of(2));
}
