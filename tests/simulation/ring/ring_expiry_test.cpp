// Simulates TTLs on rings with clock skew. Once a read has seen a value expire, no later read may return it.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/version.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using Conflict = conflict::LastWriteWins<>;
using Linear = ring::Of<Conflict, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
using Strict = ring::Of<Conflict, replication::Quorum<3, 2, 2>>;
using Siblings = ring::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2>>;
using Leaders = ring::Of<conflict::Overwrite, replication::LeaderFollower<3>>;
using Versioned = ring::Exactly<conflict::Version, replication::LeaderFollower<3>>;
using Fate = sim::detail::RingNetwork::Fate;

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

// Leaders change while their clocks are far apart, and values live long enough to be read by several leaders.
template <class Ring>
ring::Options<Ring> with_failovers(std::uint64_t seed) {
    auto options = with_expiry<Ring>(seed);
    options.clients = {.operations = 30, .think_time_max = 4ms, .write_percent = 10, .erase_percent = 0};
    options.clients.ttl_max = 10ms;
    options.skew_max = 200ms;
    options.setting.replication.log_bytes_min = seed % 3 * 32_KiB; // from one write per group to a few
    options.setting.replication.catch_up_page_bytes = 1 + seed % 90;
    return options;
}

// A read's write-back is acknowledged, but never reaches the replica.
Fate drop_write_back(const Message& message) {
    const bool by_read = message.kind == MessageKind::write && message.operation % detail::ring::Operation::phases == 1;
    return by_read ? Fate::acknowledge : Fate::send;
}

void expect_bug_found(std::uint64_t seeds, Fate (*tamper)(const Message&)) {
    const auto make = [tamper](std::uint64_t seed) {
        auto options = with_many_purges(seed);
        options.tamper = [tamper](sim::detail::OwnedMessage& sent) { return tamper(sent.message()); };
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
    expect_bug_found(50, drop_write_back);
}

TEST_CASE("planted bug: a replica serves a purged value that repair restored") {
    expect_bug_found(1'000, [](const Message& message) {
        const bool unasked = message.kind == MessageKind::confirm_tombstones && message.to.number % 2 == 1;
        return unasked ? Fate::acknowledge : Fate::send;
    });
}

TEST_CASE("with leaders keys with TTLs are linearizable under all faults and any clock skew") {
    ring::expect_no_violation<Leaders>({.make = with_expiry<Leaders>, .seeds = 200});
    ring::expect_no_violation<Leaders>({.make = with_failovers<Leaders>, .seeds = 200});
}

TEST_CASE("with leaders and versioned writes an expired value never reappears") {
    for (const auto make : {with_expiry<Versioned>, with_failovers<Versioned>})
        ring::expect_no_violation<Versioned>({.make = make, .promise = ring::keeps_siblings, .seeds = 100});
}

TEST_CASE("an expired sibling never reappears and no other sibling is lost") {
    ring::expect_no_violation<Siblings>({.make = with_expiry<Siblings>, .promise = ring::keeps_siblings, .seeds = 300});
}

TEST_CASE("planted bug: a read hides an expired sibling without telling the replicas") {
    const auto make = [](std::uint64_t seed) {
        auto options = ring::without_faults<Siblings>(seed);
        options.clients.ttl_max = 10ms;
        options.skew_max = 200ms;
        options.tamper = [](sim::detail::OwnedMessage& sent) { return drop_write_back(sent.message()); };
        return options;
    };
    const auto promise = [](const ring::RingVerdict& verdict) { return verdict.resurrected; };
    ring::expect_violation<Siblings>({.make = make, .promise = promise, .seeds = 50});
}
