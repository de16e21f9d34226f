// Simulates two-site rings through long partitions and through the loss of a whole site with its disks.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/ring/multi_leader.hpp>

#include "disk_errors/ring_disk_errors.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

bool one_site_answers_for_all = false; // a planted bug

struct Sites : replication::MultiLeader<2, 3> {
    static bool asks_every_site(ConsistencyLevel level) noexcept {
        return !one_site_answers_for_all && MultiLeader::asks_every_site(level);
    }
};

using Ring = ring::Of<conflict::LastWriteWins<>, Sites>;
using Options = ring::Options<Ring>;

// Three nodes at site 0 and four at site 1, with all kinds of faults. In addition no message passes between the sites
// for three quarters of the time. Nodes know of the cut only if they gossip.
Options cut_off(std::uint64_t seed) {
    Options options = ring::with_faults<Ring>(seed, 7);
    const NodeSpec here{.site = "bern"}, there{.site = "oslo"};
    options.setting.partition.nodes = {here, here, here, there, there, there, there};
    options.clients.operations = 15;
    options.clients.think_time_max = 20ms;
    options.clients.every_site_percent = 20;
    if (seed % 4 == 3) options.gossip = detail::ring::SwimOptions::every(5ms);
    options.faults.push_back({.kind = sim::Fault::Kind::split, .start_us = 10'000, .end_us = 160'000, .group = 0b111});
    return options;
}

// All disks of site 0 are lost at about the same time.
Options lost(std::uint64_t seed) {
    Options options = cut_off(seed);
    options.bit_flips = 0;
    options.lost_site = 0;
    std::erase_if(options.faults, [](const sim::Fault& fault) { return fault.takes_node_down(); });
    for (std::uint32_t node = 0; node < 3; ++node)
        options.faults.push_back({.kind = sim::Fault::Kind::lose_disk,
                                  .start_us = 30'000 + seed % 50 * 1'000 + node * 100,
                                  .end_us = 90'000 + seed % 50 * 1'000,
                                  .node = {node}});
    return options;
}

} // namespace

TEST_CASE("each site keeps its guarantees while partitioned and replicas converge afterwards") {
    const auto tally = ring::expect_no_violation<Ring>({.make = cut_off, .promise = ring::regular, .seeds = 200});
    CHECK(tally.answered > 30 * tally.runs);
}

TEST_CASE("a site that loses all its disks is rebuilt while the other site keeps its guarantees") {
    const auto tally = ring::expect_no_violation<Ring>({.make = lost, .promise = ring::regular, .seeds = 100});
    CHECK(tally.rebuilds >= 3 * tally.runs);
}

TEST_CASE("disk errors: two sites") {
    const auto storm = [](std::uint64_t seed) { return disk_errors::added_to(cut_off(seed)); };
    const auto alone = [](std::uint64_t seed) {
        Options options = disk_errors::alone_among<Ring>(seed, 7);
        options.setting.partition = cut_off(seed).setting.partition;
        options.clients.every_site_percent = 20;
        return options;
    };
    disk_errors::expect_no_violation<Ring, ring::regular>(storm, alone);
}

TEST_CASE("planted bug: one site answers for all sites") {
    one_site_answers_for_all = true;
    ring::expect_violation<Ring>({.make = cut_off, .promise = ring::regular, .seeds = 100}, 20);
    one_site_answers_for_all = false;
}

TEST_CASE("planted bug: a write counts acknowledgements from the other site") {
    const auto make = [](std::uint64_t seed) {
        Options options = cut_off(seed);
        options.faults.clear();
        options.bit_flips = 0;
        options.clients = {.clients = 6, .keys = 1};
        options.link = {.tail_ppm = 300'000, .tail_delay = 4ms};
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            Message& reply = sent.message();
            const bool to_first = reply.to.number < 3;
            const bool acknowledges =
                reply.kind == MessageKind::reply && !reply.key.empty() && !reply.cell && reply.payload.empty();
            if (acknowledges && to_first != (reply.from.number < 3)) // as if a neighbour of the receiver had sent it
                reply.from.number = to_first ? (reply.to.number + 1) % 3 : 3 + (reply.to.number - 2) % 4;
            return sim::detail::RingNetwork::Fate::send;
        };
        return options;
    };
    ring::expect_violation<Ring>({.make = make, .promise = ring::regular, .seeds = 200}, 10);
}
