// Simulates TTLs on rings with clock skew. Once a read has seen a value expire, no later read may return it.
#include <kvilt/conflict/expiring_last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using Conflict = conflict::ExpiringLastWriteWins<>;
using Linear = ring::Of<Conflict, replication::Quorum<3, 2, 2, Mode::linearizable>>;
using Strict = ring::Of<Conflict, replication::Quorum<3, 2, 2>>;
using Fate = sim::RingNetwork::Fate;

namespace {

// All kinds of faults, frequent purges, and clocks that differ by more than most values live.
template <class Ring>
ring::Options<Ring> with_expiry(std::uint64_t seed) {
    auto options = ring::with_faults<Ring>(seed);
    options.clients.operations = 15;
    options.clients.erase_percent = 5;
    options.clients.ttl_max = 10ms;
    options.maintenance_interval = 1'500us;
    return options;
}

// Purges run all the time, and some clocks are far behind: they show values that have expired for others.
ring::Options<Strict> with_many_purges(std::uint64_t seed) {
    auto options = ring::without_faults<Strict>(seed, 4);
    options.clients = {.operations = 60, .keys = 3, .think_time_max = 3ms, .write_percent = 15, .erase_percent = 0};
    options.clients.ttl_max = 10ms;
    options.skew_max = 200ms;
    options.maintenance_interval = 500us;
    return options;
}

void expect_bug_found(std::uint64_t seeds, Fate (*tamper)(const Message&)) {
    const auto make = [tamper](std::uint64_t seed) {
        auto options = with_many_purges(seed);
        options.tamper = [tamper](sim::OwnedMessage& sent) { return tamper(sent.message()); };
        return options;
    };
    const auto promise = [](const ring::RingVerdict& verdict) { return verdict.resurrected; };
    ring::expect_violation<Strict>({.make = make, .promise = promise, .seeds = seeds});
}

} // namespace

TEST_CASE("keys with TTLs are linearizable under all faults and any clock skew") {
    const auto tally =
        ring::expect_no_violation<Linear>({.make = with_expiry<Linear>, .promise = ring::linearizable, .seeds = 200});
    if (tally.runs >= 100) CHECK(tally.purged_keys > tally.runs / 10);
}

TEST_CASE("an expired value never reappears with strict quorums") {
    ring::expect_no_violation<Strict>({.make = with_expiry<Strict>, .promise = ring::regular, .seeds = 200});
    const auto tally =
        ring::expect_no_violation<Strict>({.make = with_many_purges, .promise = ring::regular, .seeds = 200});
    CHECK(tally.purged_keys > tally.runs);
}

TEST_CASE("planted bug: a read hides an expired value without telling the replicas") {
    expect_bug_found(50, [](const Message& message) {
        const bool by_read = message.kind == MessageKind::write && message.operation % cluster::Operation::phases == 1;
        return by_read ? Fate::acknowledge : Fate::send;
    });
}

TEST_CASE("planted bug: a replica serves a purged value that repair restored") {
    expect_bug_found(1'000, [](const Message& message) {
        const bool unasked = message.kind == MessageKind::confirm_tombstones && message.to.number % 2 == 1;
        return unasked ? Fate::acknowledge : Fate::send;
    });
}
