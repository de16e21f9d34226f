// Checks that the autoscaler adjusts the number of nodes to the traffic.
#include <kvilt/ring/autoscaler.hpp>
#include <kvilt/ring/rebalancer.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include "ring.hpp"
#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

// Two shards always move together.
using Led = LeadersOf<partition::Slots<512>>;

} // namespace

TEST_CASE("the ring size tracks daily traffic without oscillating") {
    AutoscalerOptions options{.requests_per_second_per_node = 1'000, .nodes_min = 3, .nodes_max = 12};
    detail::ScalingRule rule(options);
    std::size_t nodes = 3;
    std::size_t changes = 0;
    std::size_t most = 0;
    double overloaded_minutes = 0;
    sim::detail::DeterministicRandom random(7);
    for (int minute = 0; minute < 24 * 60; ++minute) {
        const double noise = 0.9 + static_cast<double>(random.below(200)) / 1'000;
        const double requests_per_second = (5'500 - 4'500 * std::cos(minute * 2 * 3.14159265 / (24 * 60))) * noise;
        const std::size_t before = nodes;
        nodes = rule.nodes_for(requests_per_second, nodes);
        changes += nodes != before;
        most = std::max(most, nodes);
        overloaded_minutes += requests_per_second > 1'000 * static_cast<double>(nodes);
    }
    CHECK(most >= 10);
    CHECK(most <= 12);
    CHECK(nodes == 3);
    CHECK(changes < 25); // nine nodes join and leave again
    CHECK(overloaded_minutes < 24 * 60 * 0.05);
}

TEST_CASE("a sudden burst adds nodes immediately and a short lull removes none") {
    detail::ScalingRule rule({.requests_per_second_per_node = 1'000, .nodes_min = 3, .nodes_max = 8});
    CHECK(rule.nodes_for(2'000, 3) == 3);
    CHECK(rule.nodes_for(6'500, 3) == 3); // one step alone changes nothing
    CHECK(rule.nodes_for(6'500, 3) == 7);
    for (int step = 0; step < 9; ++step) CHECK(rule.nodes_for(0, 7) == 7);
    CHECK(rule.nodes_for(6'500, 7) == 7);
    for (int step = 0; step < 9; ++step) CHECK(rule.nodes_for(0, 7) == 7);
    CHECK(rule.nodes_for(0, 7) == 6);
    CHECK(rule.nodes_for(1'000'000, 6) == 6);
    CHECK(rule.nodes_for(1'000'000, 6) == 8); // and no more
}

TEST_CASE("a busy ring that exceeds the maximum node count keeps its nodes") {
    detail::ScalingRule rule(
        {.requests_per_second_per_node = 1'000, .nodes_min = 3, .nodes_max = 8, .steps_to_shrink = 1});
    CHECK(rule.nodes_for(10'000, 12) == 12);
    CHECK(rule.nodes_for(5'000, 12) == 11);
}

TEST_CASE("nodes join and leave as traffic changes and no key is lost") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    for (int n = 0; n < 500; ++n) store.put(key(n), value(n)).value();
    int disks = 0;
    Autoscaler<Slotted> scaler(
        store, {.requests_per_second_per_node = 1'000, .nodes_max = 5, .steps_to_shrink = 2, .new_node = [&] {
                    return Result<NodeSpec>({.directory = "disk-" + std::to_string(disks++)});
                }});
    const auto run = [&](int requests_per_second) {
        for (int n = 0; n < 60 * requests_per_second; ++n) REQUIRE(store.get(key(n % 500)).value() == value(n % 500));
        world.clock().sleep_for(1min);
        const ScalingReport report = scaler.step().value();
        CHECK(report.requests_per_second == doctest::Approx(requests_per_second).epsilon(0.2));
        return store.cluster().nodes().size();
    };
    CHECK(run(100) == 3);
    CHECK(run(4'300) == 3);
    CHECK(run(4'300) == 5);
    CHECK(disks == 2);
    CHECK(run(100) == 5);
    CHECK(run(100) == 4);
    CHECK(run(100) == 4);
    CHECK(run(100) == 3);
    CHECK(run(100) == 3);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("an autoscaler step resumes the previous step's unfinished work") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    for (int n = 0; n < 500; ++n) store.put(key(n), value(n)).value();
    Autoscaler<Slotted> scaler(store, {.requests_per_second_per_node = 1, .nodes_min = 4, .new_node = [] {
                                           return Result<NodeSpec>({.directory = "disk"});
                                       }});
    bool is_member = false;
    for (std::uint64_t call = 1; !is_member; ++call) {
        world.inject({.kind = CallKind::sync, .call = call, .for_ever = true, .path = "disk"});
        REQUIRE(!scaler.step());
        world.clear_faults();
        is_member = store.cluster().nodes().size() == 4;
    }
    store.resume().value();
    scaler.step().value();
    CHECK(store.cluster().continue_moves().value().shards == 0);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("an autoscaler rejects invalid options") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    const auto refuses = [&](AutoscalerOptions options) {
        try {
            Autoscaler<Slotted> scaler(store, std::move(options));
        } catch (const Exception& exception) {
            return exception.error() == Errc::invalid_option;
        }
        return false;
    };
    CHECK(refuses({}));
    CHECK(refuses({.requests_per_second_per_node = 1, .nodes_max = 2}));
    CHECK(refuses({.requests_per_second_per_node = 1, .new_node = nullptr}));
}

TEST_CASE_TEMPLATE("nodes swap hot shards for cool ones until the load is balanced and then stop", Ring, Slotted, Led) {
    MemoryWorld world;
    Ring store = Ring::open("ring", small<Ring>(5), world.environment()).value();
    std::vector<int> hot;
    for (int n = 0; n < 500; ++n) {
        store.put(key(n), value(n)).value();
        const auto owners = store.cluster().owners(key(n));
        if (hot.size() < 20 && std::ranges::count(owners, NodeId{0}) == 1) hot.push_back(n);
    }
    Rebalancer<Ring> rebalancer(store);
    const auto run = [&] {
        for (int n = 0; n < 10'000; ++n) {
            const int chosen = n % 3 == 0 ? n % 500 : hot[static_cast<std::size_t>(n) % hot.size()];
            REQUIRE(store.get(key(chosen)).value() == value(chosen));
        }
        return rebalancer.step().value();
    };
    const RebalancingReport first = run();
    CHECK(first.imbalance > 1.3);
    CHECK(first.exchanges == 0); // it may be a short burst
    const RebalancingReport second = run();
    CHECK(second.exchanges > 0);
    CHECK(second.bytes > 0);
    const RebalancingReport third = run();
    MESSAGE("imbalance ", first.imbalance, ", after ", second.exchanges, " exchanges ", third.imbalance);
    CHECK(third.imbalance < 1.3);
    CHECK(third.exchanges + run().exchanges == 0);
    CHECK(store.cluster().differences().value() == 0);
}
