// Simulates shard splits under all faults while nodes join, leave, die and are replaced.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/replication/leader_follower.hpp>

#include "ring_churn_bugs.hpp"
#include <algorithm>
#include <map>
#include <string>
#include <utility>

using namespace kvilt;
using namespace kvilt::testing;
using Fate = sim::detail::RingNetwork::Fate;

namespace {

template <class Conflict, class Replication>
using Of = churn::Of<Conflict, Replication, partition::Range>;
using Linearizable = Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
using Led = Of<conflict::Overwrite, replication::LeaderFollower<3>>;

// The rings begin with one, two or three shards.
template <class Ring>
ring::Options<Ring> with_splits(std::uint64_t seed) {
    auto options = churn::with_faults<Ring>(seed, {.splits = 4, .keys = 6});
    options.clients.operations = 25;
    for (std::uint64_t split = 0; split < seed % 3; ++split)
        options.setting.partition.splits.push_back(
            sim::detail::RingClients<typename Ring::Parts>::key_of(2 + 2 * split));
    return options;
}

template <class Ring>
void expect_no_violation(std::string (*promise)(const sim::RingVerdict&)) {
    const sim::RingTally tally =
        ring::expect_no_violation<Ring>({.make = with_splits<Ring>, .promise = promise, .seeds = 200});
    if (tally.runs < 50) return;
    CHECK(tally.splits > 2 * tally.runs);
    CHECK(tally.replacements > tally.runs / 10);
    CHECK(tally.moved_shards > 5 * tally.runs);
}

// ---- planted bugs

using Options = ring::Options<Linearizable>;

template <class Ring = Linearizable, class Change>
void expect_bug_found(Change change) {
    const auto make = [change](std::uint64_t seed) {
        auto options = with_splits<Ring>(seed);
        change(options);
        return options;
    };
    ring::expect_violation<Ring>({.make = make, .promise = ring::safe, .seeds = 500});
}

} // namespace

TEST_CASE("single keys are linearizable during splits and membership changes") {
    expect_no_violation<Linearizable>(ring::linearizable);
}

TEST_CASE("a leader-based ring is linearizable per key during splits and membership changes") {
    expect_no_violation<Led>(ring::linearizable);
}

TEST_CASE("strict quorums are regular during splits and membership changes") {
    expect_no_violation<Of<conflict::LastWriteWins<clocks::ProcessWide>, replication::Quorum<3, 2, 2>>>(ring::regular);
}

TEST_CASE("no sibling is lost during splits and membership changes") {
    expect_no_violation<Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2>>>(ring::keeps_siblings);
}

TEST_CASE("sloppy quorums converge during splits and membership changes") {
    expect_no_violation<Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>>>(
        ring::converges);
}

TEST_CASE("planted bug: a node splits a shard at a different key") {
    expect_bug_found([](Options& options) {
        options.tamper = [](sim::detail::OwnedMessage& sent) {
            if (sent.message().kind != MessageKind::adopt_members || sent.message().to != NodeId{2}) return Fate::send;
            auto table = *detail::ring::MemberTable::decode(sent.message().payload);
            for (detail::shards::ShardSplit& split : table.splits) split.key.push_back('~');
            sent.set_payload(table.encode());
            return Fate::send;
        };
    });
}

TEST_CASE("planted bug: a node serves the new half of a shard without fetching it") {
    planted::change_fetched = [](planted::Legs& legs) {
        for (detail::ring::RepairLeg& leg : legs) std::erase_if(leg.shards, [](ShardId shard) { return shard != 0; });
    };
    expect_bug_found([](Options& options) {
        options.setting.partition.splits.clear();
        options.link.loss_ppm = 100'000;
        options.maintenance_interval = 0s; // nothing repairs the nodes meanwhile
        options.moves_max = 12;
    });
    planted::change_fetched = nullptr;
}

// The members do not change, but the new halves move.
TEST_CASE("planted bug: nodes serve requests that use a shard number from before a split") {
    expect_bug_found([](Options& options) {
        std::erase_if(options.faults, [](const sim::Fault& fault) {
            return fault.changes_members() && fault.kind != sim::Fault::Kind::split_shard;
        });
        options.tamper = [versions =
                              churn::MatchingVersions<Linearizable>(1)](sim::detail::OwnedMessage& sent) mutable {
            using enum MessageKind; // two nodes that compare their replicas must know the same shards
            const MessageKind kind = sent.message().kind;
            return kind == digests || kind == keys || kind == exchange ? Fate::send : versions(sent);
        };
    });
}

TEST_CASE("planted bug: a new shard does not inherit the write order from its leader") {
    expect_bug_found<Led>([](auto& options) {
        options.before_member_step = [known =
                                          std::map<NodeId, detail::ring::GroupId>()](ring::State<Led>& state) mutable {
            churn::for_each_serving(state, [&](auto& node) {
                const auto& placement = node.placement();
                const detail::ring::GroupId end = placement.end_group();
                const auto first = static_cast<detail::ring::GroupId>(end - placement.splits().size());
                if (!placement.splits().empty() && std::exchange(known[node.self()], end) != end)
                    churn::forget_order(state, node, first);
            });
        };
    });
}
