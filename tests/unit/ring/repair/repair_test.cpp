// Anti-entropy must send data in proportion to the differences, not to the size of the store.
#include <kvilt/testing/sim/ring_of.hpp>
#include <kvilt/testing/sim/ring_simulation.hpp>

#include "../ring.hpp"
#include <algorithm>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

struct Cost {
    int differing = 0;
    std::uint64_t bytes = 0;
};

// The cost of a repair after one node has missed `differing` of `keys` writes. Hints are disabled.
Cost cost_of(int keys, int differing) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto options = small<Strict>(3);
    options.replication.hint_bytes_max = 0;
    auto store = Strict::open("ring", options, world.environment()).value();
    for (int i = 0; i < keys; ++i) store.put(key(i), value(i)).value();
    store.cluster().repair().value(); // builds the digest trees
    store.cluster().stop(NodeId{2}).value();
    for (int i = 0; i < differing; ++i) store.put(key(i * (keys / differing)), value(-i)).value();
    store.cluster().start(NodeId{2}).value();
    CHECK(store.cluster().differences().value() == 2 * static_cast<std::uint64_t>(differing));
    const RepairReport report = store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    CHECK(report.cells >= static_cast<std::uint64_t>(differing));
    return {differing, report.bytes};
}

} // namespace

TEST_CASE("one round of anti-entropy makes replicas equal and its cost is proportional to the differences") {
    constexpr int keys = 5'000;
    std::vector<Cost> costs;
    for (const int differing : {0, 10, 100, 1000}) {
        costs.push_back(differing == 0 ? Cost{} : cost_of(keys, differing));
        if (differing == 0) {
            MemoryWorld world({.file_bytes_max = 64_MiB});
            auto store = Strict::open("ring", small<Strict>(3), world.environment()).value();
            for (int i = 0; i < keys; ++i) store.put(key(i), value(i)).value();
            costs.back().bytes = store.cluster().repair().value().bytes;
        }
        MESSAGE(costs.back().differing << " of " << keys << " keys differ: " << costs.back().bytes << " bytes");
    }
    const auto bytes_for = [&](std::size_t at) { return costs[at].bytes - costs[0].bytes; };
    CHECK(costs[0].bytes < 100'000); // no differences: only root digests are compared and tombstones requested
    for (std::size_t at = 2; at < costs.size(); ++at) {
        CHECK(bytes_for(at) < 12 * bytes_for(at - 1)); // for ten times more differences
        CHECK(bytes_for(at) > 3 * bytes_for(at - 1));
    }
    const auto far_less_than_all = static_cast<std::uint64_t>(keys) * 60 / 20;
    CHECK(bytes_for(1) < far_less_than_all);
}

TEST_CASE("digests survive a clean shutdown but not a crash") {
    using EnginePolicies = sim::RingOf<Strict>;
    sim::RingOptions<EnginePolicies> options;
    options.setting.partition.nodes = 3;
    options.clients = {.clients = 2, .operations = 200, .keys = 50};
    sim::RingSimulation<EnginePolicies> world(options);
    REQUIRE(world.run() == "");
    REQUIRE(world.heal() == "");
    auto& node = world.nodes()[0];
    const auto dirty_shards = [&] {
        std::size_t dirty = 0;
        for (ShardId shard = 0; shard < world.placement().shards(); ++shard)
            dirty += node.member().replica_store().tree().dirty(shard);
        return dirty;
    };
    for (ShardId shard = 0; shard < world.placement().shards(); ++shard)
        node.member().replica_store().refresh(shard).value();
    const auto write = [&](Bytes key) {
        std::string scratch;
        auto& member = node.member();
        const Cell cell = EnginePolicies::Conflict::write(nullptr, {}, member.coordinator().stamp(), RecordKind::put,
                                                          "value", scratch)
                              .value();
        CHECK(member.replica_store().write(0, key, cell, false, member.metadata().fence_epoch()).value());
    };
    write("late");
    CHECK(dirty_shards() == 1);
    const auto digests = [&] {
        std::vector<std::uint64_t> all;
        for (std::size_t leaf = 0; leaf < node.member().replica_store().tree().leaves(); ++leaf)
            all.push_back(node.member().replica_store().tree().digest(leaf));
        return all;
    };
    node.member().replica_store().refresh(0).value();
    const auto known = digests();
    write("later");
    node.member().close().value();
    node.crash(CrashChoice::everything());
    node.restart().value();
    CHECK(dirty_shards() == 1); // the shard of the last write
    node.member().replica_store().refresh(0).value();
    const auto after = digests();
    std::size_t differing = 0;
    for (std::size_t leaf = 0; leaf < after.size(); ++leaf) differing += known[leaf] != after[leaf];
    CHECK(differing == 1);
    // Another node that is comparing its replicas may not notice that this one restarts, and asks for the next level.
    const auto next_level = [&] {
        const std::vector<ShardId> all = world.placement().common(NodeId{0}, NodeId{0});
        detail::ring::ReplicaComparer<EnginePolicies::P> comparer(node.member().replica_store());
        return comparer.digests(all, 1, detail::ring::payload::encode_numbers(std::vector<std::uint32_t>{0, 1, 2}))
            .value();
    };
    const std::string before = next_level();
    node.crash(CrashChoice::everything());
    node.restart().value();
    CHECK(dirty_shards() == world.placement().shards());
    CHECK(next_level() == before);
    for (ShardId shard = 0; shard < world.placement().shards(); ++shard)
        node.member().replica_store().refresh(shard).value();
    CHECK(digests() == after);
}

TEST_CASE("repairs are retried after a fence that has reached only one node") {
    MemoryWorld world;
    auto store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    auto cluster = store.cluster();
    const auto fence_last_node = [&] {
        kvilt::detail::BackendAccess::backend(store).node_slot(NodeId{2}).with(
            [](auto& member) { member.enter_fence_epoch(member.metadata().fence_epoch() + 5).value(); });
    };
    SUBCASE("hint delivery") {
        cut_off(store, {NodeId{2}});
        store.via(NodeId{0}).put("key", "value").value();
        cluster.faults().heal_all();
        fence_last_node();
        CHECK(cluster.repair().value().hints_delivered == 1);
    }
    SUBCASE("anti-entropy") {
        fence_last_node();
        CHECK(cluster.differences().ok());
    }
    SUBCASE("a membership change") {
        fence_last_node();
        CHECK(cluster.set_capacity(NodeId{0}, 2).has_value());
    }
}
