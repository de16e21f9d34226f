// The planner against every history that its facts allow.
#include <kvilt/detail/ring/restore/restore_plan.hpp>
#include <kvilt/partition/slots.hpp>

#include <doctest/doctest.h>

#include <bit>

namespace restore_plan_test {

namespace ring = kvilt::detail::ring;
using kvilt::Errc;
using kvilt::NodeId;
using ring::NodeFiles;
using Partition = kvilt::partition::Slots<64>;
using Placement = ring::ShardPlacement<Partition>;

constexpr ring::NodeFacts stale{.is_member = true, .is_running = true};
constexpr ring::NodeFacts current{
    .is_member = true, .is_running = true, .is_current = true, .is_current_since_open = true};
constexpr ring::NodeFacts damaged{
    .is_member = true, .is_running = true, .files = NodeFiles::damaged, .is_current = true};
constexpr ring::NodeFacts missing{.is_member = true, .files = NodeFiles::missing};

// Whether some set of nodes can have acknowledged a write that no intact, running node has.
bool may_lose_write(const ring::RestoreFacts& facts) {
    for (kvilt::ShardId shard = 0; shard < facts.placement.shards(); ++shard) {
        unsigned replicas = 0, readable = 0, complete = 0;
        for (NodeId node{0}; node.number < facts.nodes.size(); ++node.number) {
            replicas |= unsigned{facts.placement.is_replica(shard, node)} << node.number;
            readable |= unsigned{facts.nodes[node.number].files == NodeFiles::intact} << node.number;
            complete |= unsigned{facts.nodes[node.number].is_current} << node.number;
        }
        for (unsigned acked = 1; acked < 1U << facts.nodes.size(); acked += 2) // those that include the target
            if (std::popcount(acked) == static_cast<int>(facts.promised_copies) &&
                (facts.uses_fallback_nodes || (acked & ~replicas) == 0) &&
                ((acked | (complete & replicas)) & readable) == 0)
                return true;
    }
    return false;
}

TEST_CASE("a refill is refused exactly if the target may have had the last copy of a promised write") {
    const Placement placement(Partition::Map({.nodes = 5}, 3), 3);
    const ring::NodeFacts kinds[] = {stale, current, damaged, missing};
    for (const bool is_sloppy : {false, true})
        for (const std::size_t copies : {1U, 2U, 3U})
            for (unsigned choice = 0; choice < 256; ++choice) {
                ring::RestoreFacts facts{placement, false, is_sloppy, copies, {missing}, NodeId{0}};
                for (unsigned peer = 0; peer < 4; ++peer) facts.nodes.push_back(kinds[choice >> 2 * peer & 3]);
                const bool is_at_risk = may_lose_write(facts);
                REQUIRE_MESSAGE(ring::plan_restore(facts).has_value() == !is_at_risk, is_sloppy, " ", copies, " ",
                                choice);
                facts.loss = kvilt::DataLoss::accept;
                const ring::RestorePlan plan = ring::plan_restore(facts).value();
                REQUIRE((plan.shards_short + plan.shards_empty != 0) == is_at_risk);
            }
}

TEST_CASE("the planner's exceptions") {
    const Placement placement(Partition::Map({.nodes = 3}, 3), 3);
    ring::RestoreFacts facts{placement, true, false, 2, {missing, stale, stale}, NodeId{0}};
    REQUIRE(ring::plan_restore(facts).has_value());
    Errc expected = Errc::corruption;
    SUBCASE("a torn replica would lead with part of a commit") { facts.nodes[1].is_torn = true; }
    SUBCASE("no other node knows the writes of a diverged one") {
        facts.nodes = {{.is_member = true, .files = NodeFiles::diverged}, current, current};
    }
    SUBCASE("with one acknowledgement, outdated files may have run alone") {
        facts.promised_copies = 1;
        facts.nodes = {{.is_member = true, .files = NodeFiles::outdated}, current, current};
    }
    SUBCASE("with one acknowledgement, intact files are not left behind unread") {
        facts.promised_copies = 1, facts.keeps_files = true;
        facts.nodes[0].files = NodeFiles::intact;
        facts.nodes[1].is_current_since_open = true;
    }
    SUBCASE("consent does not cover a node that could be started") {
        facts.nodes[1].is_running = false;
        facts.loss = kvilt::DataLoss::accept, expected = Errc::unavailable;
    }
    SUBCASE("consent does not cover a node that can still be read") {
        facts.nodes[1].can_write = false;
        facts.loss = kvilt::DataLoss::accept, expected = Errc::unavailable;
    }
    const auto plan = ring::plan_restore(facts);
    REQUIRE_FALSE(plan.has_value());
    CHECK(plan.error() == expected);
}

} // namespace restore_plan_test
