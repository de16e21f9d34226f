// Simulates reads and power loss while a write is being synced.
#include <kvilt/conflict/last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;

namespace {

// No write reaches node 2 before the end, so every read of a value needs one of the other replicas.
auto on_two_replicas(bool shows_unsynced) {
    return [shows_unsynced](std::uint64_t seed) {
        auto options = ring::without_faults<Ring>(seed);
        options.clients = {.clients = 5, .operations = 12, .write_percent = 30};
        options.reads_during_sync = {.reads_percent = 60, .power_lost_percent = 40, .unsynced_kept_percent = 0};
        options.tamper = [shows_unsynced](sim::detail::OwnedMessage& sent) {
            Message& message = sent.message();
            if (message.kind == MessageKind::read && shows_unsynced) message.sync = false;
            const bool lost = message.kind == MessageKind::write && message.to == NodeId{2};
            return lost ? sim::detail::RingNetwork::Fate::drop : sim::detail::RingNetwork::Fate::send;
        };
        return options;
    };
}

auto with_faults(std::uint64_t seed) {
    auto options = ring::with_faults<Ring>(seed);
    options.reads_during_sync = {.reads_percent = 60, .power_lost_percent = 30};
    return options;
}

} // namespace

TEST_CASE("a value that a read returned survives power loss during its write") {
    ring::expect_no_violation<Ring>({.make = on_two_replicas(false), .promise = ring::linearizable, .seeds = 400});
    const auto tally =
        ring::expect_no_violation<Ring>({.make = with_faults, .promise = ring::linearizable, .seeds = 400});
    CHECK(tally.crashes > 2 * tally.runs);
}

TEST_CASE("planted bug: a replica returns a value that is not yet durable") {
    ring::expect_violation<Ring>({.make = on_two_replicas(true), .promise = ring::only_linearizable, .seeds = 400}, 3);
}
