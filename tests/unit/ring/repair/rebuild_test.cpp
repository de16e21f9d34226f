// Tests the simultaneous loss of several disks. All data with a surviving replica is restored, and the rest is reported
// to the operator.
#include "../ring.hpp"
#include <algorithm>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

using LinearizableStore = Of<replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;

void lose(MemoryWorld& world, std::uint32_t node) {
    const std::string directory = "ring/node-" + std::to_string(node);
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names) world.files().remove(directory + "/" + name).value();
}

template <class Store>
int found(const Store& store, int count, ConsistencyLevel level = ConsistencyLevel::standard) {
    int found = 0;
    for (int n = 0; n < count; ++n) {
        const auto read = store.get(key(n), {.level = level});
        found += read.ok() && *read == value(n);
    }
    return found;
}

// Whether all replicas of the key are in `nodes`.
template <class Store>
bool all_replicas_among(Store& store, const std::string& key, const std::vector<NodeId>& nodes) {
    const auto replicas = store.cluster().owners(key);
    return std::all_of(replicas.begin(), replicas.end(),
                       [&](NodeId replica) { return std::find(nodes.begin(), nodes.end(), replica) != nodes.end(); });
}

constexpr int keys = 300;

template <class Store>
Store with_keys(MemoryWorld& world, std::size_t nodes) {
    {
        auto store = Store::open("ring", small<Store>(nodes), world.environment()).value();
        for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
        store.cluster().repair().value();
        store.close().value();
    }
    for (const std::uint32_t node : {1u, 2u}) lose(world, node);
    return Store::open("ring", small<Store>(nodes), world.environment()).value();
}

} // namespace

TEST_CASE_TEMPLATE("two lost disks can be rebuilt in any order and no key with a remaining replica is lost", Store,
                   Slotted, LinearizableStore, Sloppy, Leaders) {
    for (const bool together : {false, true}) {
        MemoryWorld world;
        auto store = with_keys<Store>(world, 7);
        // The two could have acknowledged writes by themselves since the others last ran.
        CHECK(store.cluster().rebuild({NodeId{1}, NodeId{2}}).error() == Errc::unavailable);
        if (together) {
            const RebuildReport report = store.cluster().rebuild({NodeId{1}, NodeId{2}}, DataLoss::accept).value();
            CHECK(report.rebuilt == std::vector{NodeId{1}, NodeId{2}});
            CHECK(report.lost.empty());
            CHECK(report.shards_short > 0);
            if (!std::is_same_v<Store, Sloppy>) // a fallback node may have acknowledged writes of any shard
                CHECK(report.shards_short < report.shards);
            CHECK(report.shards_empty == 0);
        } else {
            CHECK(store.cluster().rebuild(NodeId{1}, DataLoss::accept).value().lost == std::vector{NodeId{2}});
            CHECK(store.cluster().repair().value().skipped == std::vector{NodeId{2}});
            const RebuildReport last = store.cluster().rebuild(NodeId{2}).value();
            CHECK(last.lost.empty());
            CHECK(last.shards_short == 0);
        }
        CHECK(found(store, keys) == keys);
        CHECK(store.cluster().repair().value().skipped.empty());
        CHECK(store.cluster().differences().value() == 0);
        for (int n = 0; n < keys; n += 3) {
            const std::string context = std::is_same_v<Store, Sloppy> ? store.fetch(key(n)).value().context : "";
            store.put(key(n), value(n), {.context = context}).value();
        }
        store.close().value();
        CHECK(found(Store::open("ring", small<Store>(7), world.environment()).value(), keys) == keys);
    }
}

TEST_CASE_TEMPLATE("keys with no surviving replica are abandoned only at the operator's request", Store, StrictPair,
                   LeaderPair) {
    MemoryWorld world;
    auto store = with_keys<Store>(world, 4);
    const std::vector<NodeId> lost{NodeId{1}, NodeId{2}};
    int gone = 0;
    for (int n = 0; n < keys; ++n) gone += all_replicas_among(store, key(n), lost);
    REQUIRE(gone > 0);
    const auto refused = store.cluster().rebuild(NodeId{1});
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::unavailable);
    const RebuildReport report = store.cluster().rebuild(lost, DataLoss::accept).value();
    CHECK(report.shards_empty > 0);
    CHECK(found(store, keys) == keys - gone);
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    CHECK(found(store, keys) == keys);
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE_TEMPLATE("a lost disk that returns is accepted unless its node was rebuilt meanwhile", Store, Slotted,
                   Leaders) {
    for (const bool rebuilt : {false, true}) {
        CAPTURE(rebuilt);
        MemoryWorld world;
        auto store = Store::open("ring", small<Store>(5), world.environment()).value();
        for (int n = 0; n < keys; ++n) store.put(key(n), value(-n)).value();
        for (const std::uint32_t node : {1u, 2u}) store.cluster().stop(NodeId{node}).value();
        world.files().rename("ring/node-2", "ring/away").value();
        lose(world, 1);
        store.cluster().rebuild(NodeId{1}).value();
        if (rebuilt) store.cluster().rebuild(NodeId{2}).value();
        for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
        if (rebuilt) {
            store.cluster().stop(NodeId{2}).value();
            lose(world, 2);
            world.files().remove("ring/node-2").value();
        }
        world.files().rename("ring/away", "ring/node-2").value();
        const auto started = store.cluster().start(NodeId{2});
        CHECK(started.has_value() == !rebuilt);
        if (rebuilt) store.cluster().rebuild(NodeId{2}).value();
        CHECK(found(store, keys) == keys);
        store.cluster().repair().value();
        CHECK(store.cluster().differences().value() == 0);
        CHECK(found(store, keys) == keys);
    }
}

TEST_CASE("a node that can still start is not abandoned") {
    MemoryWorld world;
    auto store = with_keys<Slotted>(world, 5);
    store.cluster().stop(NodeId{0}).value();
    CHECK(store.cluster().rebuild(NodeId{1}).error() == Errc::unavailable);
    CHECK(store.cluster().rebuild({NodeId{1}, NodeId{2}}).error() == Errc::unavailable);
    store.cluster().start(NodeId{0}).value();
    store.cluster().rebuild({NodeId{1}, NodeId{2}}, DataLoss::accept).value();
    CHECK(found(store, keys) == keys);
}

TEST_CASE("a repair names the nodes that it could not reach and fails if none is running") {
    MemoryWorld world;
    auto store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
    store.cluster().faults().crash(NodeId{1}).value();
    CHECK(store.cluster().repair().value().skipped == std::vector{NodeId{1}});
    store.cluster().faults().cut(NodeId{0}, NodeId{2});
    CHECK(store.cluster().repair().value().skipped == std::vector{NodeId{1}, NodeId{0}, NodeId{2}});
    for (const std::uint32_t node : {0u, 2u, 3u}) store.cluster().stop(NodeId{node}).value();
    CHECK(store.cluster().repair().error() == Errc::unavailable);
}

TEST_CASE_TEMPLATE("a scan at level one needs only one replica of each key", Store, Slotted, Leaders) {
    MemoryWorld world;
    auto store = with_keys<Store>(world, 4); // two of four nodes are lost, and each key still has a replica
    const auto count = [](auto scan) {
        int pairs = 0;
        for (auto pair : scan) pairs += !pair.first.empty();
        return pairs;
    };
    CHECK(count(store.scan(all(), level::one)) == keys);
    CHECK(count(store.scan(all(), {.level = ConsistencyLevel::one})) == keys);
    int pairs = 0;
    store.scan(all(), [&](Bytes, Bytes) { ++pairs; }, {.level = ConsistencyLevel::one}).value();
    CHECK(pairs == keys);
    CHECK(store.scan(all(), [&](Bytes, Bytes) {}).error() == Errc::unavailable);
}

TEST_CASE("rebuild deletes nothing in a directory that another store has open") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(3), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    store.cluster().stop(NodeId{0}).value();

    auto lock = world.files().lock("ring/node-0", LockMode::shared).value();
    const auto files = world.files().list("ring/node-0").value();
    const auto rebuilt = store.cluster().rebuild(NodeId{0});
    REQUIRE_FALSE(rebuilt.has_value());
    CHECK(rebuilt.error() == Errc::locked);
    CHECK(world.files().list("ring/node-0").value() == files);

    lock.reset();
    store.cluster().start(NodeId{0}).value();
    CHECK(found(store, keys, ConsistencyLevel::all) == keys);
}

TEST_CASE("join leaves the lock file of a directory that another store has open") {
    MemoryWorld world;
    auto store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    world.files().create_directory("disk").value();
    const auto lock = world.files().lock("disk", LockMode::exclusive).value();

    const auto joined = store.cluster().join({.directory = "disk"});
    REQUIRE_FALSE(joined.has_value());
    CHECK(joined.error() == Errc::locked);
    CHECK(world.files().exists("disk/LOCK").value());
}

TEST_CASE("a running node of a ring with leaders is not rebuilt while another disk is lost") {
    MemoryWorld world;
    auto store = Leaders::open("ring", small<Leaders>(4), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    store.cluster().faults().crash(NodeId{1}).value();
    lose(world, 1);
    const auto refused = store.cluster().rebuild(NodeId{0});
    REQUIRE(!refused);
    CHECK(refused.error().message().contains("may hold data that no other node has: rebuild node 1 first"));
    CHECK(store.cluster().nodes()[0].is_up);
    for (const std::uint32_t node : {1u, 0u}) store.cluster().rebuild(NodeId{node}).value();
    CHECK(found(store, keys) == keys);
}

TEST_CASE("a rebuild deletes no file until the other replicas have the values that only this node has") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto options = small<Slotted>(3);
    options.replication.hint_bytes_max = 0;
    auto store = Slotted::open("ring", options, world.environment()).value();
    auto cluster = store.cluster();
    const std::string large(300_KiB, 'v'); // more than a rescue sends in one message
    for (const std::uint32_t node : {1u, 2u}) cluster.stop(NodeId{node}).value();
    store.put("large", large, {.level = ConsistencyLevel::one}).value();
    cluster.stop(NodeId{0}).value();
    for (const std::uint32_t node : {1u, 2u}) cluster.start(NodeId{node}).value();
    REQUIRE(store.get("large").value() == std::nullopt);

    cut_off(store, {NodeId{0}});
    const auto refused = cluster.rebuild(NodeId{0});
    REQUIRE(!refused);
    CHECK(refused.error().message().contains("cannot reach all nodes"));
    cluster.faults().heal_all();
    CHECK(cluster.rebuild(NodeId{0}).value().cells_saved != 0);
    CHECK(cluster.differences().value() == 0);
    CHECK((store.get("large").value() == large));
}

TEST_CASE("a node is not rebuilt while it cannot deliver its hints to a running node") {
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(5), world.environment()).value();
    auto cluster = store.cluster();
    const auto replicas = cluster.owners("k");
    const auto fallbacks = non_replicas(store, "k");
    for (const NodeId replica : replicas) cluster.stop(replica).value();
    store.put("k", "only in hints").value();
    cut_off(store, fallbacks);
    for (const NodeId replica : replicas) cluster.start(replica).value();
    for (const NodeId node : fallbacks) {
        CHECK(cluster.rebuild(node).error() == Errc::unavailable);
        CHECK(cluster.nodes()[node.number].hints != 0);
    }
    cluster.faults().heal_all();
    for (const NodeId node : fallbacks) cluster.rebuild(node).value();
    CHECK(store.get("k", {.level = ConsistencyLevel::all}).value() == "only in hints");
}

TEST_CASE("two nodes of a ring without files can be rebuilt one after the other") {
    auto store = InMemory::open(small<InMemory>(3)).value();
    store.put("k", "v").value();
    for (const std::uint32_t node : {1u, 2u}) store.cluster().stop(NodeId{node}).value();
    CHECK(store.cluster().rebuild(NodeId{1}).value().lost == std::vector{NodeId{2}});
    CHECK(store.cluster().rebuild(NodeId{2}).value().lost.empty());
    store.cluster().stop(NodeId{0}).value();
    CHECK(store.get("k").value() == "v");
}
