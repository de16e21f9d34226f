// Simulates rings whose main faults are slow and hung disks, and checks that the simulation catches bugs planted in the
// code that deals with them.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/vector_clock.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using planted::Bug;
using Fate = sim::detail::RingNetwork::Fate;

namespace {

using Linear = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
using Siblings = ring::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2>>;
using SiblingsOnOne = ring::Of<conflict::VectorClock<>, replication::Quorum<3, 3, 1>>;
using Led = ring::Of<conflict::Overwrite, replication::LeaderFollower<3, Ack::majority>>;

// The network is reliable and has no tail delays, so only disks can make a message late.
template <class Ring>
ring::Options<Ring> with_slow_disks(std::uint64_t seed) {
    using enum sim::Fault::Kind;
    auto options = ring::without_faults<Ring>(seed);
    options.link = {.tail_ppm = 0};
    options.clients = {.operations = 12, .keys = 2, .think_time_max = 10ms};
    options.slow_disks = {.requests_max = 2 + seed % 11, .power_lost_percent = 20, .unsynced_kept_percent = 0};
    options.background_catch_up = seed % 2 == 0;
    if (seed % 3 == 0) options.gossip = detail::ring::SwimOptions::every(5ms);
    options.faults = sim::Nemesis({.seed = seed,
                                   .duration = 150ms,
                                   .faults = 5,
                                   .fault_duration_min = 10ms,
                                   .fault_duration_max = 100ms,
                                   .kinds = {slow_disk, hung_disk}})
                         .schedule();
    return options;
}

// Erases keys, and repairs and purges them while older writes are still queued.
ring::Options<Linear> with_purges(std::uint64_t seed) {
    auto options = with_slow_disks<Linear>(seed);
    options.clients.write_percent = options.clients.erase_percent = 35;
    options.clients.think_time_max = 20ms;
    options.slow_disks = {.requests_max = 30};
    options.maintenance_interval = 1ms;
    options.faults = {{.kind = sim::Fault::Kind::slow_disk, .end_us = 150'000, .node = {0}, .amount = 30'000}};
    return options;
}

// Nodes also crash while their disks are healthy, when only a deferred sync can lose a write.
template <class Ring>
ring::Options<Ring> with_crashes(std::uint64_t seed) {
    auto options = with_slow_disks<Ring>(seed);
    options.unsynced_kept_percent = 0;
    options.link.loss_ppm = 100'000;
    const sim::Faults crashes = sim::Nemesis({.seed = seed,
                                              .duration = 200ms,
                                              .faults = 12,
                                              .fault_duration_min = 1ms,
                                              .fault_duration_max = 5ms,
                                              .kinds = {sim::Fault::Kind::crash}})
                                    .schedule();
    options.faults.insert(options.faults.end(), crashes.begin(), crashes.end());
    return options;
}

// Coordinators disagree about the leader, and disks never lose power, which would end the leader's term.
ring::Options<Led> with_disputed_leaders(std::uint64_t seed) {
    auto options = with_slow_disks<Led>(seed);
    options.clients.keys = 1;
    options.slow_disks = {.requests_max = 30};
    options.faults.push_back({.kind = sim::Fault::Kind::wrong_detector, .end_us = 150'000, .node = {0}});
    return options;
}

std::string nothing_lost(const ring::RingVerdict& verdict) {
    return ring::first_violation({&verdict.failed, &verdict.diverged, &verdict.lost});
}

// A planted bug is a switch, a function that modifies each message as it is sent, or both.
struct Planted {
    Bug bug = Bug::none;
    void (*change)(Message&) = [](Message&) {};
};

template <class Ring>
void expect_bug_found(ring::Campaign<Ring> campaign, const Planted& planted_bug) {
    campaign.make = [make = campaign.make, change = planted_bug.change](std::uint64_t seed) {
        auto options = make(seed);
        options.tamper = [change](sim::detail::OwnedMessage& sent) {
            change(sent.message());
            return Fate::send;
        };
        return options;
    };
    planted::bug = planted_bug.bug;
    ring::expect_violation(campaign);
    planted::bug = Bug::none;
}

bool is_reply_in_phase(const Message& message, unsigned phase) {
    return message.kind == MessageKind::reply && message.operation % detail::ring::Operation::phases == phase;
}

void claim_durable(Message& message) {
    if (message.kind == MessageKind::reply) message.sync_deferred = false;
}

} // namespace

TEST_CASE("linearizable quorums keep their guarantees with slow and hung disks") {
    const auto tally = ring::expect_no_violation<Linear>({.make = with_slow_disks<Linear>, .seeds = 100});
    if (tally.runs >= 100) ring::expect_slow_disks(tally);
    ring::expect_no_violation<Linear>({.make = with_crashes<Linear>, .seeds = 100});
    ring::expect_no_violation<Linear>({.make = with_purges, .seeds = 50});
}

TEST_CASE("leaders keep their guarantees with slow and hung disks") {
    const auto tally = ring::expect_no_violation<Led>({.make = with_slow_disks<Led>, .seeds = 100});
    if (tally.runs >= 100) ring::expect_slow_disks(tally);
    ring::expect_no_violation<Led>({.make = with_crashes<Led>, .seeds = 100});
    ring::expect_no_violation<Led>({.make = with_disputed_leaders, .seeds = 100});
}

TEST_CASE("no sibling is lost with slow and hung disks") {
    ring::expect_no_violation<Siblings>({with_slow_disks<Siblings>, ring::keeps_siblings, 100});
    ring::expect_no_violation<SiblingsOnOne>({with_crashes<SiblingsOnOne>, nothing_lost, 100});
}

TEST_CASE("gossip spreads that a disk hangs and that it has recovered while no request fails") {
    auto options = ring::without_faults<Linear>(1);
    options.link = {.tail_ppm = 0};
    options.clients = {.operations = 30, .think_time_max = 20ms};
    options.gossip = detail::ring::SwimOptions::every(2ms);
    options.faults = {{.kind = sim::Fault::Kind::hung_disk, .start_us = 20'000, .end_us = 150'000, .node = {1}}};
    ring::Simulation<Linear> simulation(options);
    std::vector<Liveness> seen;
    for (const std::uint64_t time_us : {19'000u, 140'000u, 200'000u})
        simulation.queue().at(time_us, [&] { seen.push_back(simulation.nodes()[0].detector().liveness({1})); });
    CHECK(ring::linearizable(sim::RingChecker<Linear::Parts>().check(simulation)) == "");
    CHECK(seen == std::vector{Liveness::alive, Liveness::suspect, Liveness::alive});
    CHECK(simulation.clients().unknown() + simulation.clients().failed() == 0);
    CHECK(simulation.counts().slow_disks.late > 0);
    CHECK(simulation.counts().slow_disks.suspicions == 1);
}

TEST_CASE("planted bug: a busy reply counts as an acknowledgement") {
    const auto change = [](Message& message) {
        if (!message.is_busy || !is_reply_in_phase(message, 2)) return;
        message.is_busy = false;
        message.error.reset();
    };
    expect_bug_found<Linear>({with_slow_disks<Linear>, ring::safe, 300}, {.change = change});
}

TEST_CASE("planted bug: a write that times out is reported as unavailable") {
    expect_bug_found<Linear>({with_slow_disks<Linear>, ring::safe, 100}, {.bug = Bug::timeout_is_unavailable});
}

TEST_CASE("planted bug: the reply to a hedged read counts twice") {
    expect_bug_found<Linear>({with_crashes<Linear>, ring::safe, 200}, {.bug = Bug::counts_hedged_twice});
}

TEST_CASE("planted bug: a queued write from before a fence is executed") {
    const auto change = [](Message& message) {
        if (message.kind == MessageKind::write) message.fence_epoch = ~std::uint64_t{0};
    };
    expect_bug_found<Linear>({with_purges, ring::safe, 100}, {.change = change});
}

TEST_CASE("planted bug: a replica executes an update that it declines") {
    const auto change = [](Message& message) {
        if (!is_reply_in_phase(message, 1) || !message.sync_deferred || mix(message.operation) % 4 != 0) return;
        message.is_busy = true;
        message.error = Errc::unavailable;
    };
    expect_bug_found<Siblings>({with_slow_disks<Siblings>, ring::keeps_siblings, 100}, {.change = change});
}

TEST_CASE("planted bug: the deferred sync of an update counts as durable") {
    expect_bug_found<SiblingsOnOne>({with_crashes<SiblingsOnOne>, nothing_lost, 200}, {.change = claim_durable});
}

TEST_CASE("planted bug: the deferred sync of a leader counts as durable") {
    expect_bug_found<Led>({with_crashes<Led>, ring::safe, 200}, {.change = claim_durable});
}

TEST_CASE("planted bug: a stalled leader serves reads after it has been replaced") {
    expect_bug_found<Led>({with_disputed_leaders, ring::safe, 200}, {.bug = Bug::believes_leader});
}
