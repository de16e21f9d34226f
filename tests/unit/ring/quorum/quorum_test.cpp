// Tests the guarantees of strict quorums while nodes stop, crash, lose their disks and are isolated.
#include "../ring.hpp"
#include <algorithm>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

Strict open(MemoryWorld& world) { return Strict::open("ring", small<Strict>(), world.environment()).value(); }

void put_all(Strict& store, int from, int to, int shift = 0) {
    for (int i = from; i < to; ++i) store.put(key(i), value(i + shift)).value();
}
void check_all(const Strict& store, int from, int to, int shift = 0) {
    for (int i = from; i < to; ++i) REQUIRE(store.get(key(i)).value() == value(i + shift));
}

} // namespace

TEST_CASE("every key has three replicas; a write returns its replica count; data survives a close") {
    MemoryWorld world;
    {
        auto store = open(world);
        const auto written = store.put(key(1), value(1)).value();
        CHECK(written.replicas == 3);
        CHECK(written.hints == 0);
        put_all(store, 0, 300);
        check_all(store, 0, 300);
        CHECK(store.get("absent").value() == std::nullopt);
        std::uint64_t keys = 0;
        for (const NodeStatus& node : store.cluster().nodes()) {
            CHECK(node.is_up);
            keys += node.memtable_keys;
        }
        CHECK(keys >= 900);
        CHECK(store.cluster().differences().value() == 0);
        store.close().value();
    }
    auto again = open(world);
    check_all(again, 0, 300);
}

TEST_CASE("opening a ring with a different node count fails with a readable diff") {
    MemoryWorld world;
    open(world).close().value();
    const auto other = Strict::open("ring", small<Strict>(4), world.environment());
    REQUIRE(!other);
    CHECK(other.error() == Errc::incompatible);
    CHECK(other.error().message().find("partition layout") != std::string::npos);
}

TEST_CASE("reads and writes continue while a node is stopped and it catches up on restart") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 200);
    store.cluster().stop(NodeId{2}).value();
    put_all(store, 0, 200, 1000);
    put_all(store, 200, 300, 1000);
    check_all(store, 0, 300, 1000);
    std::uint64_t hints = 0;
    for (const NodeStatus& node : store.cluster().nodes()) hints += node.hints;
    CHECK(hints > 50);
    store.cluster().start(NodeId{2}).value();
    for (const NodeStatus& node : store.cluster().nodes()) {
        CHECK(node.is_up);
        CHECK(node.hints == 0);
    }
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("with two of three replicas down a write is rejected immediately and has no effect") {
    MemoryWorld world;
    auto store = open(world);
    store.put("k", "old").value();
    const auto replicas = store.cluster().owners("k");
    store.cluster().stop(replicas[0]).value();
    store.put("k", "middle").value();
    store.cluster().stop(replicas[1]).value();
    const auto refused = store.put("k", "new");
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::unavailable);
    CHECK(refused.error().message().find("nothing was written") != std::string::npos);
    CHECK(store.get("k").error() == Errc::unavailable);
    CHECK(store.get("k", {.level = ConsistencyLevel::one}).value() == "middle");
    store.cluster().start(replicas[0]).value();
    CHECK(store.get("k").value() == "middle");
}

TEST_CASE("in a network partition the majority continues and the minority rejects reads and writes") {
    MemoryWorld world;
    auto store = open(world);
    store.put("k", "before").value();
    const auto replicas = store.cluster().owners("k");
    cut_off(store, {replicas[0]});
    auto minority = store.via(replicas[0]);
    auto majority = store.via(replicas[1]);
    CHECK(minority.put("k", "lost").error() == Errc::unavailable);
    CHECK(minority.get("k").error() == Errc::unavailable);
    majority.put("k", "after").value();
    CHECK(majority.get("k").value() == "after");
    store.cluster().faults().heal_all();
    CHECK(minority.get("k").value() == "after");
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a write is rejected without sending requests to replicas that cannot respond") {
    MemoryWorld world;
    auto store = open(world);
    const auto replicas = store.cluster().owners("k");
    const auto other = non_replicas(store, "k").front();
    auto client = store.via(other);
    client.put("k", "old").value();
    for (const NodeId replica : replicas) store.cluster().faults().cut(replica, other); // cuts the replies
    CHECK(client.put("k", "new").error() == Errc::unavailable); // the coordinator knows about the cuts
    CHECK(store.get("k").value() == "old");
}

TEST_CASE("a consistency level is met or the request fails; it is never downgraded") {
    MemoryWorld world;
    auto store = open(world);
    CHECK(store.put("k", "v", {.level = ConsistencyLevel::all}).value().replicas == 3);
    CHECK(store.get("k", level::all).value() == "v");
    CHECK(store.get("k", {.level = ConsistencyLevel::linearizable}).error() == Errc::invalid_argument);
    CHECK(store.put("k", "w", {.level = ConsistencyLevel::linearizable}).error() == Errc::invalid_argument);
    const auto replicas = store.cluster().owners("k");
    store.cluster().stop(replicas[2]).value();
    CHECK(store.put("k", "w", {.level = ConsistencyLevel::all}).error() == Errc::unavailable);
    CHECK(store.put("k", "w", {.level = ConsistencyLevel::two}).value().replicas == 2);
    CHECK(store.get("k", level::all).error() == Errc::unavailable);
    CHECK(store.get("k", level::quorum).value() == "w");
    store.cluster().stop(replicas[1]).value();
    CHECK(store.put("k", "x", {.level = ConsistencyLevel::one}).value().replicas == 1);
    CHECK(store.get("k", level::one).value() == "x");
}

TEST_CASE("read repair updates stale replicas") {
    MemoryWorld world;
    auto store = open(world);
    const auto replicas = store.cluster().owners("k");
    store.put("k", "old").value();
    cut_off(store, {replicas[0]});
    store.via(replicas[1]).put("k", "new").value();
    store.cluster().faults().heal_all();
    const auto fetched = store.via(replicas[0]).fetch("k").value();
    CHECK(fetched.values == std::vector<std::string>{"new"});
    CHECK(fetched.replies == 2);
    CHECK(fetched.repaired == 1);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("an erased key stays erased after any restart and its tombstones are removed when every replica has them") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 50);
    store.cluster().stop(NodeId{1}).value();
    for (int i = 0; i < 50; ++i) store.erase(key(i)).value();
    CHECK(store.cluster().repair().value().purged_keys == 0); // a node is down, and it still has the old values
    store.cluster().start(NodeId{1}).value();
    for (int i = 0; i < 50; ++i) REQUIRE(store.get(key(i)).value() == std::nullopt);
    const RepairReport report = store.cluster().repair().value();
    CHECK(report.purged_keys == 50);
    CHECK(store.cluster().differences().value() == 0);
    for (int i = 0; i < 50; ++i) REQUIRE(store.get(key(i)).value() == std::nullopt);
    put_all(store, 0, 10, 7);
    check_all(store, 0, 10, 7);
    CHECK(store.cluster().repair().value().purged_keys == 0);
    store.close().value();
    auto again = open(world);
    check_all(again, 0, 10, 7);
    CHECK(again.get(key(20)).value() == std::nullopt);
}

TEST_CASE("a node that lost its disk does not answer until it is rebuilt and then has all its data") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 200);
    store.cluster().faults().crash(NodeId{3}).value();
    lose_disk(world, "ring/node-3");
    const auto started = store.cluster().start(NodeId{3});
    REQUIRE(!started);
    CHECK(started.error() == Errc::not_found);
    check_all(store, 0, 200);
    store.cluster().rebuild(NodeId{3}).value();
    CHECK(store.cluster().differences().value() == 0);
    CHECK(store.cluster().nodes()[3].memtable_keys > 80);
    for (const std::uint32_t away : {0u, 1u}) store.cluster().stop(NodeId{away}).value();
    for (int i = 0; i < 200; ++i) REQUIRE(store.get(key(i), level::one).value() == value(i));
}

TEST_CASE("a ring opens with a missing disk and reports why the node is down") {
    MemoryWorld world;
    {
        auto store = open(world);
        put_all(store, 0, 100);
        store.close().value();
    }
    lose_disk(world, "ring/node-4");
    auto store = open(world);
    const NodeStatus down = store.cluster().nodes()[4];
    CHECK(!down.is_up);
    REQUIRE(down.down_reason.has_value());
    CHECK(*down.down_reason == Errc::not_found);
    check_all(store, 0, 100);
    store.cluster().rebuild(NodeId{4}).value();
    CHECK(store.cluster().nodes()[4].is_up);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a flipped bit on the disk of a node is detected and repaired from the other replicas") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 2000);
    store.flush().value();
    store.cluster().stop(NodeId{0}).value();
    std::string table;
    const auto names = world.files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) table = "ring/node-0/" + name;
    REQUIRE(table != "");
    world.flip(table, 20'000, 0x10).value(); // between the blocks that are read when a node starts
    store.cluster().start(NodeId{0}).value();
    check_all(store, 0, 2000); // the other replicas answer
    CHECK(store.cluster().scrub().value() == 1);
    CHECK(store.verify().value() > 0);
    CHECK(store.cluster().differences().value() == 0);
    CHECK(store.cluster().scrub().value() == 0);
    check_all(store, 0, 2000);
}

TEST_CASE("a rebuild does not copy a value that was damaged after its node had read it") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(3), world.environment()).value();
    put_all(store, 0, 300);
    std::size_t unseen = 0;
    SUBCASE("in the WAL") {}
    SUBCASE("in an SSTable, whose block is still in the cache") { store.flush().value(), unseen = 1; }
    store.cluster().repair().value(); // reads everything
    int copied = 177;                 // a key that the rebuild takes from node 0
    while (store.cluster().owners(key(copied))[0] != NodeId{0}) ++copied;
    const auto names = world.files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (const std::size_t at = world.contents("ring/node-0/" + name).value().find(value(copied)); at != Bytes::npos)
            world.flip("ring/node-0/" + name, at, 0x20).value();
    store.cluster().stop(NodeId{1}).value();
    lose_disk(world, "ring/node-1");
    store.cluster().rebuild(NodeId{1}).value();
    for (const std::string& name : std::vector(world.files().list("ring/node-1").value()))
        CHECK_FALSE(world.contents("ring/node-1/" + name).value().contains("Value-"));
    CHECK(store.cluster().scrub().value() == unseen); // otherwise, the rebuild has repaired its source
    for (std::uint32_t node = 0; node < 3; ++node)
        for (const std::string& name : std::vector(world.files().list("ring/node-" + std::to_string(node)).value()))
            CHECK_FALSE(world.contents("ring/node-" + std::to_string(node) + "/" + name).value().contains("Value-"));
    check_all(store, 0, 300);
}

TEST_CASE("a node that cannot read its own metadata does not start and must be rebuilt") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 200);
    store.flush().value();
    store.cluster().stop(NodeId{0}).value();
    const auto names = world.files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip("ring/node-0/" + name, 100, 0x10).value();
    CHECK(store.cluster().start(NodeId{0}).error() == Errc::corruption);
    check_all(store, 0, 200);
    store.cluster().rebuild(NodeId{0}).value();
    CHECK(store.cluster().differences().value() == 0);
    check_all(store, 0, 200);
}

TEST_CASE("invalid requests to a ring are rejected with a reason") {
    MemoryWorld world;
    auto store = open(world);
    CHECK(store.put(std::string(key_bytes_max + 1, 'k'), "v").error() == Errc::invalid_argument);
    const std::string longest(key_bytes_max, 'k');
    store.put(longest, "v").value();
    CHECK(store.get(longest).value() == "v");
    CHECK(store.cluster().stop(NodeId{7}).error() == Errc::invalid_argument);
    CHECK(store.via(NodeId{7}).put("k", "v").error() == Errc::unavailable);
    store.put("", "empty").value();
    CHECK(store.get("").value() == "empty");
    auto options = small<Strict>();
    options.read_only = true;
    CHECK(Strict::open("ring", options, world.environment()).error() == Errc::invalid_option);
    CHECK(Strict::open("other", small<Strict>(2), world.environment()).error() == Errc::invalid_option);
}

TEST_CASE("level two is rejected with one replica") {
    using Single = replication::Quorum<1, 1, 1>;
    CHECK(Single::write_plan(ConsistencyLevel::two, {}).error() == Errc::invalid_argument);
    CHECK(Single::read_plan(ConsistencyLevel::two, {}).error() == Errc::invalid_argument);
}

TEST_CASE("fetch() fails if a value cannot be decoded as the requested type") {
    MemoryWorld world;
    auto store = open(world);
    store.put("k", "no number").value();
    CHECK(store.fetch<int>("k").error() == Errc::incompatible);
}

TEST_CASE("a linearizable scan does not return a write whose sync has failed") {
    using Linearizable = Of<replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
    MemoryWorld world;
    auto store = Linearizable::open("ring", small<Linearizable>(3), world.environment()).value();
    std::string seen;
    const auto see = [&](Bytes, Bytes found) { seen = found; };
    store.put("k", "durable", {.sync = true}).value();
    store.scan(all(), see).value();
    REQUIRE(seen == "durable");
    world.inject({.kind = CallKind::sync, .for_ever = true});
    REQUIRE(!store.put("k", "volatile", {.sync = true}));
    CHECK(!store.scan(all(), see));
    CHECK(seen == "durable");
    store.scan(all(), see, {.level = ConsistencyLevel::one}).value();
    CHECK(seen == "volatile");
}
