// Checks that the simulation catches bugs planted in the membership changes of a leader-based ring.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/replication/leader_follower.hpp>

#include "ring_churn_bugs.hpp"
#include <set>
#include <string>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using detail::ring::MemberTable;

namespace {

using Ring = churn::Of<conflict::Overwrite, replication::LeaderFollower<3>>;
using Options = ring::Options<Ring>;
using State = ring::State<Ring>;

// Shards move to a new node while messages are lost, so that replicas often lack writes. Then a disk is lost.
Options busy(std::uint64_t seed) {
    using enum sim::Fault::Kind;
    Options options = churn::with_faults<Ring>(seed);
    const NodeId lost{static_cast<std::uint32_t>(seed % churn::first_nodes)};
    options.clients = {.operations = 40, .keys = 4, .think_time_max = 10ms, .write_percent = 50};
    options.link = {.loss_ppm = 100'000};
    options.bit_flips = 0;
    options.maintenance_interval = 0s;
    options.moves_max = 12;
    options.faults = {{.kind = join, .start_us = 20'000, .node = no_node, .amount = 3},
                      {.kind = lose_disk, .start_us = 40'000 + seed % 97 * 1'000, .end_us = 180'000, .node = lost},
                      {.kind = leave, .start_us = 200'000, .node = {churn::first_nodes}}};
    return options;
}

template <class Change>
void expect_bug_found(std::uint64_t seeds, Change change) {
    ring::expect_violation<Ring>({.make =
                                      [change](std::uint64_t seed) {
                                          Options options = busy(seed);
                                          change(options);
                                          return options;
                                      },
                                  .promise = ring::safe,
                                  .seeds = seeds});
    planted::bug = planted::Bug::none;
    planted::taken_for_lost = no_node;
}

} // namespace

TEST_CASE("without a planted bug a leader-based ring keeps its guarantees while a new node loses a neighbour") {
    ring::expect_no_violation<Ring>({.make = busy, .promise = ring::linearizable, .seeds = 300});
}

TEST_CASE("planted bug: a new replica counts toward the quorum before its move commits") {
    planted::bug = planted::Bug::counts_at_once;
    expect_bug_found(500, [](Options&) {});
}

TEST_CASE("planted bug: a new replica treats a live replica as lost and skips its writes") {
    planted::taken_for_lost = NodeId{1};
    expect_bug_found(500, [](Options&) {});
}

TEST_CASE("planted bug: a move commits before the new replica has the data") {
    expect_bug_found(500, [](Options& options) {
        options.before_member_step = [](State& state) {
            churn::for_each_serving(state, [&](auto& node) {
                if (!node.member().receives_shards()) return;
                const auto nothing = node.member().receive_shards();
                state.require_success(node.member().finish_receiving(nothing), "recording");
            });
        };
    });
}

TEST_CASE("planted bug: the source drops a group before its move commits") {
    expect_bug_found(500, [](Options& options) {
        options.tamper = churn::changed_tables([](MemberTable& table, NodeId receiver) {
            std::erase_if(table.moves, [&](const detail::ring::ShardMove& move) { return move.from == receiver; });
        });
    });
}

TEST_CASE("planted bug: the parts of a split group do not inherit its write order") {
    expect_bug_found(500, [](Options& options) {
        options.before_member_step = [known = std::set<NodeId>()](State& state) mutable {
            churn::for_each_serving(state, [&](auto& node) {
                if (node.placement().members_version() == 0 || !known.insert(node.self()).second) return;
                churn::forget_order(state, node);
            });
        };
    });
}
