// Checks that the simulation catches bugs planted in membership changes.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>

#include "ring_churn_bugs.hpp"
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using churn::changed_tables;
using churn::Fate;
using churn::for_each_serving;
using churn::restart_soon;
using detail::ring::MemberTable;

namespace {

using Ring = churn::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
using Options = ring::Options<Ring>;
using State = ring::State<Ring>;

template <class Change>
void expect_bug_found(std::uint64_t seeds, Change change, std::string (*promise)(const ring::RingVerdict&)) {
    ring::expect_violation<Ring>({.make =
                                      [change](std::uint64_t seed) {
                                          Options options = churn::with_faults<Ring>(seed);
                                          change(options);
                                          return options;
                                      },
                                  .promise = promise,
                                  .seeds = seeds});
}
template <class Change>
void expect_bug_found(std::uint64_t seeds, Change change) {
    expect_bug_found(seeds, change, ring::only_linearizable);
}

// A node with a great capacity joins and leaves again, so that shards return to their first owners. Meanwhile keys are
// erased and purged.
void shards_come_and_go(Options& options) {
    using enum sim::Fault::Kind;
    options.clients = {.operations = 40, .keys = 4, .think_time_max = 20ms, .write_percent = 30, .erase_percent = 30};
    options.link = {};
    options.bit_flips = 0;
    options.maintenance_interval = 700us;
    options.moves_max = 12;
    options.faults = {{.kind = join, .start_us = 80'000, .node = no_node, .amount = 3},
                      {.kind = leave, .start_us = 200'000, .node = {churn::first_nodes}}};
}

} // namespace

TEST_CASE("without a planted bug the ring keeps its guarantees while shards move") {
    ring::expect_no_violation<Ring>({.make =
                                         [](std::uint64_t seed) {
                                             Options options = churn::with_faults<Ring>(seed);
                                             shards_come_and_go(options);
                                             return options;
                                         },
                                     .promise = ring::linearizable,
                                     .seeds = 100});
}

TEST_CASE("planted bug: nodes serve requests routed by another member table") {
    expect_bug_found(500, [](Options& options) { options.tamper = churn::MatchingVersions<Ring>(churn::first_nodes); });
}

TEST_CASE("planted bug: a node acknowledges a member table without persisting it") {
    expect_bug_found(
        100,
        [](Options& options) {
            options.tamper = [](sim::detail::OwnedMessage& sent) {
                const Message& message = sent.message();
                const bool lies = message.kind == MessageKind::adopt_members && message.to == NodeId{2} &&
                                  mix(message.operation) % 2 == 0;
                return lies ? Fate::acknowledge : Fate::send;
            };
        },
        ring::linearizable);
}

TEST_CASE("planted bug: a new replica serves a shard it has not fetched") {
    planted::change_fetched = [](planted::Legs& legs) { legs.clear(); };
    expect_bug_found(500, [](Options&) {});
    planted::change_fetched = nullptr;
}

TEST_CASE("planted bug: a new replica fetches from only one replica when the source is dead") {
    const auto make = [](std::uint64_t seed) {
        Options options = churn::with_faults<Ring>(seed);
        const NodeId dead{static_cast<std::uint32_t>(seed % churn::first_nodes)};
        options.clients.operations = 30;
        options.link.loss_ppm = 100'000;
        options.maintenance_interval = 0s;
        options.moves_max = 12;
        options.bit_flips = 0;
        options.faults = {{.kind = sim::Fault::Kind::join, .start_us = 20'000, .node = no_node, .amount = 1},
                          {.kind = sim::Fault::Kind::remove, .start_us = 100'000, .node = dead}};
        return options;
    };
    ring::expect_no_violation<Ring>({.make = make, .promise = ring::linearizable, .seeds = 100});
    planted::change_fetched = [](planted::Legs& legs) { // if the source is dead, all other replicas are asked
        if (legs.size() > 1 && !legs.front().only_receives) legs.resize(1);
    };
    ring::expect_violation<Ring>({.make = make, .promise = ring::only_linearizable, .seeds = 500});
    planted::change_fetched = nullptr;
}

TEST_CASE("planted bug: the source drops a moving shard immediately") {
    expect_bug_found(500, [](Options& options) {
        options.tamper = changed_tables([](MemberTable& table, NodeId receiver) {
            std::erase_if(table.moves, [&](const detail::ring::ShardMove& move) { return move.from == receiver; });
        });
    });
}

TEST_CASE("planted bug: a batch of moves starts before the previous batch ends") {
    expect_bug_found(500, [](Options& options) {
        // Each node reports that it has received everything.
        options.tamper = [moves_version = std::uint64_t{0},
                          asked = std::uint64_t{0}](sim::detail::OwnedMessage& sent) mutable {
            Message& message = sent.message();
            if (message.kind == MessageKind::adopt_members)
                moves_version = MemberTable::decode(message.payload)->moves_version;
            if (message.kind == MessageKind::read_members) asked = message.operation;
            if (message.kind == MessageKind::reply && message.operation == asked && !message.error)
                message.received_version = moves_version;
            return Fate::send;
        };
    });
}

TEST_CASE("planted bug: a move is recorded as complete before its data arrives") {
    expect_bug_found(500, [](Options& options) {
        options.before_member_step = [](State& state) {
            for_each_serving(state, [&](auto& node) {
                if (!node.member().receives_shards()) return;
                const std::uint64_t version = node.member().receive_shards().moves_version();
                state.require_success(node.member().metadata().write_durably("received", version), "recording");
                if (state.random.below(4) == 0) restart_soon(state, node);
            });
        };
    });
}

TEST_CASE("planted bug: a node forgets its member table on restart") {
    expect_bug_found(
        200,
        [](Options& options) {
            options.before_member_step = [](State& state) {
                for_each_serving(state, [&](auto& node) {
                    if (node.placement().members().version == 0 || state.random.below(40) != 0) return;
                    state.require_success(node.member().metadata().write_own("members", {}), "forgetting");
                    restart_soon(state, node);
                });
            };
        },
        ring::linearizable);
}

TEST_CASE("planted bug: stale data survives when a shard leaves a node and returns") {
    expect_bug_found(1'000, [](Options& options) {
        shards_come_and_go(options);
        using Cells = std::vector<std::pair<std::string, std::pair<std::string, std::string>>>;
        options.before_member_step = [left = std::map<std::pair<NodeId, ShardId>, Cells>()](State& state) mutable {
            for_each_serving(state, [&](auto& node) {
                auto& store = node.member().replica_store();
                for (ShardId shard = 0; shard < state.placement.shards(); ++shard) {
                    Cells& cells = left[{node.self(), shard}];
                    if (!node.placement().holds(shard, node.self())) {
                        (void)store.walk(shard, {}, false, [&](Bytes key, const Cell& cell) {
                            cells.push_back({std::string(key), {std::string(cell.stamp), std::string(cell.value)}});
                            return true;
                        });
                        continue;
                    }
                    for (const auto& [key, cell] : std::exchange(cells, {}))
                        (void)store.write(shard, key, {RecordKind::put, cell.first, cell.second}, false,
                                          ~std::uint64_t{0});
                }
            });
        };
    });
}

TEST_CASE("planted bug: a tombstone purge overlooks a move") {
    expect_bug_found(1'000, [](Options& options) {
        shards_come_and_go(options);
        options.link.loss_ppm = 50'000;
        options.moves_max = 2;
        options.tamper = [receives = std::vector<NodeId>()](sim::detail::OwnedMessage& sent) mutable {
            Message& message = sent.message();
            if (message.kind == MessageKind::adopt_members) {
                MemberTable table = *MemberTable::decode(message.payload);
                receives.clear();
                bool takes_part = false;
                for (const detail::ring::ShardMove& move : table.moves) {
                    receives.push_back(move.to);
                    takes_part = takes_part || move.from == message.to || move.to == message.to;
                }
                if (takes_part) return Fate::send;
                table.moves.clear(); // so this node may purge
                sent.set_payload(table.encode());
            }
            const bool unasked = message.kind == MessageKind::confirm_tombstones &&
                                 std::find(receives.begin(), receives.end(), message.to) != receives.end();
            return unasked ? Fate::acknowledge : Fate::send;
        };
    });
}

TEST_CASE("planted bug: a removed node returns and is treated as a member") {
    expect_bug_found(500, [](Options& options) {
        options.tamper = churn::MatchingVersions<Ring>(churn::first_nodes);
        options.before_member_step = [](State& state) {
            for (auto& node : state.nodes) {
                if (!state.is_retired(node) || node.is_running()) continue;
                state.network.links().restart(node.self());
                (void)node.restart();
            }
        };
    });
}

// Two of three replicas are down, and the third one often misses a write: then hints are the only copies.
TEST_CASE("planted bug: hints are dropped on a membership change") {
    using Sloppy = churn::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>>;
    const auto make = [](bool drops) {
        return [drops](std::uint64_t seed) {
            auto options = churn::with_faults<Sloppy>(seed);
            using enum sim::Fault::Kind;
            const NodeId dead{static_cast<std::uint32_t>(seed % churn::first_nodes)};
            const NodeId other{static_cast<std::uint32_t>((seed + 1) % churn::first_nodes)};
            options.clients = {.operations = 30, .keys = 6, .think_time_max = 15ms, .write_percent = 80};
            options.link = {.loss_ppm = 300'000};
            options.bit_flips = 0;
            options.maintenance_interval = 0s;
            options.faults = {{.kind = join, .start_us = 1'000, .node = no_node, .amount = 1},
                              {.kind = crash, .start_us = 100'000, .end_us = 250'000, .node = other},
                              {.kind = remove, .start_us = 101'000, .node = dead}};
            if (drops)
                options.before_member_step = [dead](ring::State<Sloppy>& state) {
                    if (!state.is_retired(state.nodes[dead.number])) return;
                    for (auto& node : state.nodes)
                        for (std::uint32_t to = 0; node.is_serving() && to < state.nodes.size(); ++to) {
                            const auto hints = node.member().hints().next(NodeId{to}, nullptr, 1'000'000);
                            for (const auto& hint : *hints)
                                (void)node.member().hints().remove_delivered(NodeId{to}, hint);
                        }
                };
            return options;
        };
    };
    const auto nothing_lost = [](const ring::RingVerdict& verdict) {
        return ring::first_violation({&verdict.failed, &verdict.diverged, &verdict.lost});
    };
    ring::expect_no_violation<Sloppy>({.make = make(false), .promise = nothing_lost, .seeds = 100});
    ring::expect_violation<Sloppy>({.make = make(true), .promise = nothing_lost, .seeds = 1'000});
}
