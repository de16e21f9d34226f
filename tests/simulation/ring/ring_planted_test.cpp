// Checks that the simulation catches bugs planted in policies, messages and operators, one bug at a time.
#include "ring_campaign.hpp"
#include <cstdio>

using namespace kvilt;
using namespace kvilt::testing;
using planted::Bug;
using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
using Fate = sim::detail::RingNetwork::Fate;

namespace {

using Options = ring::Options<Ring>;

void expect_bug_found(
    Bug bug, std::uint64_t seeds, void (*change)(Options&) = [](Options&) {},
    std::string (*promise)(const ring::RingVerdict&) = ring::safe) {
    planted::bug = bug;
    ring::expect_violation<Ring>({.make =
                                      [change](std::uint64_t seed) {
                                          Options options = ring::with_faults<Ring>(seed);
                                          change(options);
                                          return options;
                                      },
                                  .promise = promise,
                                  .seeds = seeds});
    planted::bug = Bug::none;
}

// Creates and purges many tombstones while messages are delayed for a long time.
void many_tombstones(Options& options) {
    options.clients.erase_percent = 40;
    options.clients.write_percent = 30;
    options.maintenance_interval = 1'500us;
    options.link.tail_delay = 8ms;
}

// Loses one disk, and soon another one, while writes are in flight for a long time.
void lose_two_disks(Options& options) {
    options.faults = {{.kind = sim::Fault::Kind::lose_disk,
                       .start_us = 5'000 + options.seed % 16 * 1'000,
                       .end_us = 5'500 + options.seed % 16 * 1'000,
                       .node = {static_cast<std::uint32_t>(options.seed % 4)}}};
    options.bit_flips = 0;
    options.maintenance_interval = 0s;
    options.clients = {.clients = 6, .operations = 8, .keys = 1, .write_percent = 60};
    options.link = {.tail_ppm = 300'000, .tail_delay = 4ms, .loss_ppm = 50'000};
}

} // namespace

TEST_CASE("without a planted bug the ring keeps its guarantees") {
    planted::bug = Bug::none;
    ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                     .promise = ring::linearizable,
                                     .seeds = 300});
    ring::expect_no_violation<Ring>({.make =
                                         [](std::uint64_t seed) {
                                             Options options = ring::with_faults<Ring>(seed);
                                             many_tombstones(options);
                                             return options;
                                         },
                                     .promise = ring::linearizable,
                                     .seeds = 300});
    ring::expect_no_violation<Ring>({.make =
                                         [](std::uint64_t seed) {
                                             Options options = ring::with_faults<Ring>(seed);
                                             lose_two_disks(options);
                                             return options;
                                         },
                                     .promise = ring::linearizable,
                                     .seeds = 300});
}

TEST_CASE("planted bug: a read does not write back") { expect_bug_found(Bug::skips_write_back, 500); }

TEST_CASE("planted bug: a write does not read the latest version first") {
    expect_bug_found(Bug::skips_version_read, 100);
}

TEST_CASE("planted bug: hints count toward a strict quorum") { expect_bug_found(Bug::counts_hints, 500); }

TEST_CASE("planted bug: a read asks only one replica") { expect_bug_found(Bug::reads_from_one, 300); }

TEST_CASE("planted bug: a clock ignores timestamps from other nodes") { expect_bug_found(Bug::observes_no_time, 100); }

TEST_CASE("planted bug: the last cell to arrive wins a join") { expect_bug_found(Bug::last_arrival_wins, 100); }

TEST_CASE("planted bug: arrival order breaks ties") { expect_bug_found(Bug::tie_by_arrival, 200); }

TEST_CASE("planted bug: values beat tombstones in a join") { expect_bug_found(Bug::value_beats_tombstone, 100); }

TEST_CASE("planted bug: the WAL acknowledges before syncing") {
    expect_bug_found(Bug::none, 500, [](Options& options) { options.setting.engine.log.sync = Sync::never; });
}

TEST_CASE("planted bug: a replica acknowledges without writing") {
    expect_bug_found(Bug::none, 200, [](Options& options) {
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            const Message& message = sent.message();
            const bool lies = message.kind == MessageKind::write && mix(message.operation) % 8 == 0;
            return lies ? Fate::acknowledge : Fate::send;
        };
    });
}

TEST_CASE("planted bug: a hint gets a new stamp") {
    expect_bug_found(Bug::none, 300, [](Options& options) {
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            const Message& message = sent.message();
            if (message.kind != MessageKind::write || message.hinted_for == no_node) return Fate::send;
            const Cell cell = *message.cell;
            std::string stamp(cell.stamp);
            const std::uint64_t later = planted::LastWriteWins::time(cell) + (std::uint64_t{30'000} << 12);
            detail::coding::store(stamp.data(), later);
            sent.set_cell({cell.kind, stamp, cell.value});
            return Fate::send;
        };
    });
}

TEST_CASE("planted bug: a node serves requests right after losing its disk") {
    expect_bug_found(Bug::none, 300, [](Options& options) {
        options.rebuild = sim::Rebuild::none;
        lose_two_disks(options);
        // Then the disk of the next node, as if the first one were complete again.
        options.faults.push_back(options.faults.front());
        sim::Fault& second = options.faults.back();
        second.start_us += 6'000;
        second.end_us += 6'000;
        second.node.number = (second.node.number + 1) % 4;
    });
}

TEST_CASE("planted bug: a tombstone purge does not fence") {
    expect_bug_found(Bug::none, 400, [](Options& options) {
        many_tombstones(options);
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            const bool of_purge = sent.message().kind == MessageKind::fence && !sent.message().context.empty();
            return of_purge ? Fate::acknowledge : Fate::send;
        };
    });
}

TEST_CASE("planted bug: a tombstone purge does not ask all replicas") {
    expect_bug_found(Bug::none, 1'000, [](Options& options) {
        many_tombstones(options);
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            const Message& message = sent.message();
            const bool unasked = message.kind == MessageKind::confirm_tombstones && message.to.number % 2 == 1;
            return unasked ? Fate::acknowledge : Fate::send;
        };
    });
}

TEST_CASE("planted bug: nodes accept requests sent before a fence") {
    expect_bug_found(Bug::none, 400, [](Options& options) {
        many_tombstones(options);
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            if (sent.message().kind != MessageKind::reply) sent.message().fence_epoch = ~std::uint64_t{0};
            return Fate::send;
        };
    });
}

TEST_CASE("a failing run is shrunk to fewer operations that still break the guarantee") {
    const auto make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); };
    sim::RingTester<Ring::Parts> tester(make, ring::safe);
    planted::bug = Bug::value_beats_tombstone;
    const sim::RingTally tally = tester.run(1, 100, true);
    const std::string report = tally.broken == 0 ? "" : tester.shrunk(tally.first_broken);
    planted::bug = Bug::none;
    CAPTURE(report);
    unsigned long seed = 0, faults = 0, operations = 0;
    REQUIRE(std::sscanf(report.c_str(), "seed %lu, shrunk to %lu faults and %lu", &seed, &faults, &operations) == 3);
    CHECK(seed == tally.first_broken);
    CHECK(faults < make(seed).faults.size());
    CHECK(operations < sim::steps_of(make(seed).clients).size() / 2);
    CHECK(report.contains("not regular"));
}
