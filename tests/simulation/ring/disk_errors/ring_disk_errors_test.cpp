// Simulates disk errors in each mode of replication, and checks that they expose bugs planted in their handling.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/table/lsm.hpp>

#include "../ring_churn.hpp"
#include "ring_disk_errors.hpp"

namespace disk_error_tests {

using namespace disk_errors;
using disk_errors::expect_no_violation;

using Linearizable = replication::Quorum<3, 2, 2, QuorumMode::linearizable>;
using Linear = ring::Of<conflict::LastWriteWins<>, Linearizable>;
using OverTables = ring::Exactly<conflict::LastWriteWins<>, Linearizable, partition::Ring<1>, table::Lsm<>>;
using Strict = ring::Of<conflict::LastWriteWins<clocks::ProcessWide>, replication::Quorum<3, 2, 2>>;
using Single = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 1, 1>>;
using Siblings = ring::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2>>;
using Sloppy = ring::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>>;
using Led = ring::Of<conflict::Overwrite, replication::LeaderFollower<3>>;
using AsyncPair = ring::Exactly<conflict::Overwrite, replication::LeaderFollower<2, Ack::async>>;

TEST_CASE("disk errors: linearizable quorums") { expect_no_violation<Linear, ring::linearizable>(); }
TEST_CASE("disk errors: strict quorums") { expect_no_violation<Strict, ring::regular>(); }
TEST_CASE("disk errors: quorums of one") { expect_no_violation<Single, ring::converges>(); }
TEST_CASE("disk errors: vector clocks") { expect_no_violation<Siblings, ring::keeps_siblings>(); }
TEST_CASE("disk errors: sloppy quorums") { expect_no_violation<Sloppy, ring::converges>(); }
TEST_CASE("disk errors: leaders") { expect_no_violation<Led, ring::linearizable>(); }
TEST_CASE("disk errors: asynchronous pairs") { expect_no_violation<AsyncPair, ring::converges>(); }

template <auto make>
ring::Options<OverTables> flushing(std::uint64_t seed) {
    auto options = make(seed);
    options.setting.engine.memtable.entries_max = 4;
    options.setting.engine.table = {.file_bytes_max = 4_KiB, .level_bytes_base = 4_KiB, .block_bytes = 512};
    return options;
}

TEST_CASE("disk errors: SSTables") {
    expect_no_violation<OverTables, ring::linearizable>(flushing<storm<OverTables>>, flushing<alone<OverTables>>);
}

template <class Conflict, class Replication, auto promise>
void expect_safe_churn() {
    using Ring = churn::Of<Conflict, Replication>;
    const auto make = [](std::uint64_t seed) { return added_to(churn::with_faults<Ring>(seed)); };
    expect_sound_storms<Ring, promise>(make, 30);
}

TEST_CASE("disk errors: membership changes") {
    expect_safe_churn<conflict::VectorClock<>, replication::Quorum<3, 2, 2>, ring::keeps_siblings>();
    expect_safe_churn<conflict::Overwrite, replication::LeaderFollower<3>, ring::linearizable>();
}

TEST_CASE("a leader whose sync of a member table fails does not reuse a position") {
    using Ring = churn::Of<conflict::Overwrite, replication::LeaderFollower<3>>;
    ring::Simulation<Ring> simulation(added_to(churn::with_faults<Ring>(178)));
    CHECK(sound<ring::linearizable>(sim::RingChecker<Ring::Parts>().check(simulation)) == "");
}

TEST_CASE("a node whose sync of a vote fails does not go on to lead an earlier term") {
    using Ring = churn::Of<conflict::Overwrite, replication::LeaderFollower<3>>;
    ring::Simulation<Ring> simulation(added_to(churn::with_faults<Ring>(2921)));
    CHECK(sound<ring::linearizable>(sim::RingChecker<Ring::Parts>().check(simulation)) == "");
}

TEST_CASE("a simulated leader stamps no write before the start of its term is durable") {
    ring::Simulation<AsyncPair> simulation(storm<AsyncPair>(6791));
    CHECK(sound<ring::converges>(sim::RingChecker<AsyncPair::Parts>().check(simulation)) == "");
}

TEST_CASE("replicas converge although a restarted coordinator repeats a timestamp") {
    ring::Simulation<Single> simulation(storm<Single>(6215));
    CHECK(sound<ring::converges>(sim::RingChecker<Single::Parts>().check(simulation)) == "");
}

// `change` modifies each message as it is sent.
template <class Ring>
void expect_bug_found(ring::Campaign<Ring> campaign, void (*change)(Message&)) {
    campaign.make = [make = campaign.make, change](std::uint64_t seed) {
        auto options = make(seed);
        options.tamper = [change](sim::detail::OwnedMessage& sent) {
            change(sent.message());
            return sim::detail::RingNetwork::Fate::send;
        };
        return options;
    };
    CHECK(ring::run(campaign, true).broken == 1);
}

bool reports_storage_failure(const Message& message) {
    return message.error && detail::ring::is_storage_failure(*message.error);
}

TEST_CASE("planted bug: a storage error goes to the client") {
    const auto change = [](Message& message) {
        if (reports_storage_failure(message)) message.error = Errc::incompatible;
    };
    expect_bug_found<Siblings>({alone<Siblings>, available<ring::keeps_siblings>}, change);
    expect_bug_found<Led>({alone<Led>, available<ring::linearizable, 1>}, change);
}

TEST_CASE("planted bug: a write that the disk has rejected is acknowledged") {
    expect_bug_found<Strict>({storm<Strict>, ring::regular}, [](Message& message) {
        const bool of_write = !message.key.empty() && message.operation % detail::ring::Operation::phases == 2;
        if (of_write && reports_storage_failure(message)) message.error.reset();
    });
}

TEST_CASE("planted bug: an unreadable key counts as absent") {
    expect_bug_found<Strict>({storm<Strict>, ring::regular}, [](Message& message) {
        const bool of_read = !message.key.empty() && message.operation % detail::ring::Operation::phases == 0;
        if (of_read && message.error == Errc::corruption) message.error.reset();
    });
}

TEST_CASE("planted bug: a write that may have reached the WAL is stamped again") {
    // No request may defer its sync, so only a failed disk sets the flag in a reply.
    const auto change = [](Message& message) {
        if (std::exchange(message.sync_deferred, false) && message.kind == MessageKind::reply) message.error = Errc::io;
    };
    expect_bug_found<Siblings>({alone<Siblings>, [](const sim::RingVerdict& verdict) { return verdict.invariant; }},
                               change);
}

} // namespace disk_error_tests
