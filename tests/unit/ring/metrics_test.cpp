// Tests the metrics of monitored rings.
#include <kvilt/monitoring.hpp>

#include "../../rings.hpp"
#include "isolation/slow_world.hpp"

namespace ring_metrics {

using namespace ring;

TEST_CASE_TEMPLATE("a monitored ring counts requests, failures and repairs", S, documented::ReadmeRing,
                   documented::TutorialRing, presets::Dynamo, presets::Cassandra, presets::DynamoDb, presets::Riak,
                   presets::RedisCluster) {
    MemoryWorld world;
    auto store = Monitored<S>::open("ring", {}, world.environment()).value();
    auto cluster = store.cluster();
    cluster.stop(NodeId{2}).value();
    for (int n = 0; n < 20; ++n) store.put(key(n), value(n)).value();
    CHECK(store.get(key(0)).value() == value(0));
    CHECK(metrics_of(store)[StoreCall::get].count() == 1);
    store.erase(key(0)).value();
    const std::string text = metrics_of(store).prometheus();
    CHECK(text.contains("\nkvilt_call_duration_seconds_count{call=\"put\"} 20\n"));
    CHECK(text.contains("\nkvilt_call_duration_seconds_count{call=\"erase\"} 1\n"));
    CHECK(text.contains("\nkvilt_node_up{node=\"1\"} 1\nkvilt_node_up{node=\"2\"} 0\n"));
    CHECK_FALSE(text.contains("\nkvilt_ring_problems 0\n"));

    cluster.start(NodeId{2}).value();
    cluster.repair().value();
    store.sync().value();
    const RingMetrics repaired = metrics_of(store);
    CHECK(repaired.hints_delivered + repaired.repaired_cells > 0);
    CHECK(repaired.repair_bytes > 0);
    CHECK(repaired[StoreCall::sync].count() == 1);
    CHECK(repaired.problems.empty());

    for (const NodeStatus& node : repaired.nodes) cluster.stop(node.node).value();
    const Errc code = store.put("a", "b").error().code;
    CHECK(metrics_of(store)[code] == 1);
    CHECK(metrics_of(store).to_string().contains("node 1"));
}

TEST_CASE("the metrics of a ring can be read while a disk hangs") {
    using S = Monitored<documented::ReadmeRing>;
    SlowWorld world;
    auto store = world.open<S>({});
    store.put("a", "b").value();
    world.hang_even_writes(0);
    for (int n = 0; n < 5; ++n) (void)store.put(key(n), value(n), {.sync = true});
    CHECK(eventually([&] { return metrics_of(store).prometheus().contains("kvilt_node_alive{node=\"0\"} 0\n"); }));
    CHECK(world.stuck_calls() > 0);
    world.heal();
}

} // namespace ring_metrics
