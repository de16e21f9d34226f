// Tests membership changes that are interrupted by a disk failure.

#include "../ring.hpp"
#include <limits>
#include <optional>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

constexpr int keys = 100;

std::string wrong(Slotted& store) {
    for (int n = 0; n < keys; ++n) {
        const auto read = store.get(key(n));
        if (!read.ok()) return key(n) + ": " + read.error().message();
        if (*read != value(n)) return key(n) + " has " + read->value_or("no value");
    }
    return {};
}

// Lets a node join while the disk of node 2 fails from its `sync`th sync on, and then calls act(store, world). Returns
// whether the disk has failed. `kind` selects another call than a sync.
template <class Act>
bool join_with_fault(std::uint64_t sync, Act act, CallKind kind = CallKind::sync) {
    CAPTURE(sync);
    MemoryWorld world;
    Slotted::Options options = small<Slotted>(4);
    options.log.sync = Sync::every_write;
    Slotted store = Slotted::open("ring", options, world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    world.inject({.kind = kind, .call = sync, .for_ever = true, .path = "node-2"});
    const bool failed = !store.cluster().join();
    if (failed) act(store, world);
    return failed;
}

} // namespace

TEST_CASE("a node whose disk fails at any point of a change can be rebuilt and the change resumes") {
    std::uint64_t sync = 1;
    const auto rebuild = [](Slotted& store, MemoryWorld& world) {
        store.cluster().faults().crash(NodeId{2}).value();
        world.clear_faults();
        lose_disk(world, "ring/node-2");
        store.cluster().rebuild(NodeId{2}).value();
        CHECK(wrong(store) == "");
        store.cluster().continue_moves().value();
        CHECK(wrong(store) == "");
        CHECK(store.cluster().repair().value().skipped.empty());
        CHECK(store.cluster().differences().value() == 0);
    };
    while (join_with_fault(sync, rebuild)) ++sync;
    CHECK(sync > 4);
}

TEST_CASE("a change resumes after a disk was temporarily full at any point") {
    std::uint64_t sync = 1;
    bool outdated = false, interrupted = false; // whether health() has said so
    const auto resume = [&](Slotted& store, MemoryWorld& world) {
        for (const HealthProblem& problem : store.cluster().health()) {
            outdated = outdated || problem.kind == HealthProblem::Kind::node_outdated;
            interrupted = interrupted || problem.kind == HealthProblem::Kind::moves_waiting;
        }
        world.clear_faults();
        if (sync % 3 != 0) store.resume().value();
        if (sync % 3 == 1) store.cluster().continue_moves().value();
        while (store.cluster().maintain().more) {
        }
        for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
        CHECK(wrong(store) == "");
        CHECK(store.cluster().repair().value().skipped.empty());
        CHECK(store.cluster().differences().value() == 0);
    };
    while (join_with_fault(sync, resume)) ++sync;
    CHECK(sync > 4);
    // A node misses the member table only if it cannot even write it.
    for (sync = 1; !outdated && join_with_fault(sync, resume, CallKind::write);) ++sync;
    CHECK(outdated);
    CHECK(interrupted);
}

TEST_CASE("a failed join leaves nothing behind so the node can retry in the same directory") {
    const auto joins_with_fault = [](CallKind kind, std::uint64_t call) {
        CAPTURE(std::string(name_of(kind)));
        CAPTURE(call);
        MemoryWorld world;
        Slotted store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
        for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
        world.inject({.kind = kind, .call = call, .os_code = ENOSPC, .for_ever = true, .path = "disk"});
        const bool joined = store.cluster().join({.directory = "disk"}).has_value();
        world.clear_faults();
        for (const NodeStatus& node : store.cluster().nodes())
            if (node.node == NodeId{5}) { // it is a member already, but cannot take its share
                store.cluster().faults().crash(NodeId{5}).value();
                store.cluster().remove(NodeId{5}).value();
            }
        CHECK(wrong(store) == "");
        store.cluster().join({.directory = "disk"}).value();
        CHECK(wrong(store) == "");
        CHECK(store.cluster().repair().value().skipped.empty());
        CHECK(store.cluster().differences().value() == 0);
        return joined;
    };
    for (const CallKind kind : {CallKind::create, CallKind::reserve, CallKind::write, CallKind::sync})
        for (std::uint64_t call = 1; !joins_with_fault(kind, call); call += 1 + call / 4) REQUIRE(call < 1'000);
}

TEST_CASE("a node keeps running if it cannot move to another directory") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    world.files().create_directory("disk").value();
    world.replace("disk/letter", "of somebody else").value();
    CHECK(store.cluster().replace(NodeId{1}, {.directory = "disk"}).error() == Errc::exists);
    CHECK(store.cluster().nodes()[1].is_up);
    CHECK(store.cluster().join({.directory = "disk"}).error() == Errc::exists);
    CHECK(world.contents("disk/letter") == "of somebody else");
    CHECK(store.cluster().nodes().size() == 4);
}

TEST_CASE("writes that a full node missed reach their replicas even after membership changes") {
    MemoryWorld world;
    Slotted::Options options = small<Slotted>(4);
    options.replication.hint_bytes_max = 0;
    Slotted store = Slotted::open("ring", options, world.environment()).value();
    auto cluster = store.cluster();
    cluster.join().value();
    cluster.leave(NodeId{3}).value();
    cluster.stop(NodeId{1}).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    cluster.start(NodeId{1}).value();
    CHECK(!cluster.health().empty());
    cluster.repair().value();
    CHECK(cluster.differences().value() == 0);
    CHECK(cluster.health().empty());
}

TEST_CASE("a ring opens with one full disk even after membership changes") {
    for (const bool changes : {false, true})
        for (const CallKind kind : {CallKind::write, CallKind::sync}) {
            CAPTURE(changes);
            CAPTURE(std::string(name_of(kind)));
            MemoryWorld world;
            const auto options = small<Slotted>(4);
            std::optional<Slotted> store = Slotted::open("ring", options, world.environment()).value();
            for (int n = 0; n < keys; ++n) store->put(key(n), value(n)).value();
            if (changes) store->cluster().join().value();
            store->close().value();
            world.inject({.kind = kind, .os_code = ENOSPC, .for_ever = true, .path = "node-2"});
            store.emplace(Slotted::open("ring", options, world.environment()).value());
            CHECK(wrong(*store) == "");
            CHECK(!store->cluster().nodes()[2].is_up);
            world.clear_faults();
            store->cluster().start(NodeId{2}).value();
            store->cluster().repair().value();
            CHECK(store->cluster().differences().value() == 0);
        }
}

TEST_CASE("a progress callback may use the store and change the ring again") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    auto cluster = store.cluster();
    int calls = 0;
    const MoveProgress change_again = [&](const MoveReport&) {
        switch (calls++) {
        case 0:
            CHECK(cluster.join().value().node == NodeId{6});
            break;
        case 1:
            cluster.maintain();
            cluster.leave(NodeId{0}).value();
            break;
        case 2:
            cluster.repair().value();
            cluster.faults().crash(NodeId{1}).value();
            cluster.remove(NodeId{1}).value();
            break;
        default:
            break;
        }
        CHECK(wrong(store) == "");
    };
    cluster.join({}, change_again).value();
    cluster.set_capacity(NodeId{5}, 2, change_again).value();
    cluster.set_capacity(NodeId{5}, 1, change_again).value();
    CHECK(calls > 3);
    CHECK(cluster.nodes().size() == 4);
    CHECK(wrong(store) == "");
    CHECK(cluster.differences().value() == 0);
}

TEST_CASE("a node cannot join under a missing directory because the disk may be unmounted") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    CHECK(store.cluster().join({.directory = "disk/ring"}).error() == Errc::not_found);
    CHECK(store.cluster().replace(NodeId{1}, {.directory = "disk/ring"}).error() == Errc::not_found);
    CHECK(!world.files().exists("disk").value());
    CHECK(store.cluster().health().empty());
    world.files().create_directory("disk").value();
    store.cluster().join({.directory = "disk/ring/"}).value();
    store.cluster().replace(NodeId{1}, {.directory = "disk/1"}).value();
    CHECK(wrong(store) == "");
}

TEST_CASE("a ring opens without its own directory even after all its original nodes have left") {
    MemoryWorld world;
    Slotted::Options options = small<Slotted>(3);
    options.partition.nodes = {{.directory = "a"}, {.directory = "b"}, {.directory = "c"}};
    Slotted store = Slotted::open("ring", options, world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    const auto exchange_all = [&](const std::string& name) {
        const auto before = store.cluster().nodes();
        for (const NodeStatus& node : before) {
            store.cluster().join({.directory = name + std::to_string(node.node.number)}).value();
            store.cluster().leave(node.node).value();
        }
    };
    exchange_all("second-");
    exchange_all("third-");
    store.close().value();
    lose_disk(world, "ring");
    store = Slotted::open("ring", options, world.environment()).value();
    CHECK(wrong(store) == "");
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
    store.cluster().join({.directory = "a"}).value(); // which has only the list of the members
    const auto nodes = store.cluster().nodes();
    store.close().value();

    options.partition.nodes = {{.directory = "b"}, {.directory = "c"}, {.directory = "second-1"}}; // all are free
    Slotted other = Slotted::open("other", options, world.environment()).value();
    CHECK(other.get(key(0)).value() == std::nullopt);

    lose_disk(world, "ring"); // and now no disk is mounted
    for (const NodeStatus& node : nodes) lose_disk(world, node.directory);
    options.partition.nodes = {{.directory = "b"}, {.directory = "c"}, {.directory = "second-2"}};
    const auto lost = Slotted::open("ring", options, world.environment());
    REQUIRE(!lost);
    CHECK(lost.error().message().find("mount its disk there") != std::string::npos);
    CHECK(lost.error().message().find("second-2/MEMBERS-") != std::string::npos);
}

TEST_CASE("a change with an unknown node or an invalid capacity is rejected") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
    auto cluster = store.cluster();
    CHECK(cluster.leave(NodeId{9}).error() == Errc::invalid_argument);
    CHECK(cluster.remove(NodeId{9}).error() == Errc::invalid_argument);
    CHECK(cluster.replace(NodeId{9}, {.directory = "disk"}).error() == Errc::invalid_argument);
    CHECK(cluster.set_capacity(NodeId{9}, 1).error() == Errc::invalid_argument);
    for (const double capacity : {0.0, -1.0, 2e9, std::numeric_limits<double>::quiet_NaN()}) {
        CHECK(cluster.set_capacity(NodeId{0}, capacity).error() == Errc::invalid_argument);
        CHECK(cluster.join({.capacity = capacity}).error() == Errc::invalid_argument);
    }
    CHECK(cluster.nodes().size() == 4);
}

TEST_CASE("a node is not removed while no other replica of one of its shards is running") {
    MemoryWorld world;
    Slotted store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
    auto cluster = store.cluster();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    for (const std::uint32_t node : {0U, 1U, 2U}) cluster.stop(NodeId{node}).value();
    for (const char* directory : {"ring/node-1", "ring/node-2"}) lose_disk(world, directory);
    const auto refused = cluster.remove(NodeId{0});
    REQUIRE(!refused);
    CHECK(refused.error().message().contains("have no intact replica"));
    cluster.start(NodeId{0}).value();
    for (const std::uint32_t node : {1U, 2U}) cluster.rebuild(NodeId{node}, DataLoss::accept).value();
    CHECK(wrong(store) == "");
}

TEST_CASE("in a ring with leaders a node whose disk fails during a join can be rebuilt") {
    int failures = 0;
    for (std::uint64_t sync = 1;; sync += 1 + sync / 2, ++failures) {
        CAPTURE(sync);
        MemoryWorld world;
        auto store = SlottedLeaders::open("ring", small<SlottedLeaders>(4), world.environment()).value();
        for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
        world.inject({.kind = CallKind::sync, .call = sync, .for_ever = true, .path = "node-2"});
        if (store.cluster().join()) break;
        store.cluster().faults().crash(NodeId{2}).value();
        world.clear_faults();
        lose_disk(world, "ring/node-2");
        store.cluster().rebuild(NodeId{2}).value();
        store.cluster().continue_moves().value();
        for (int n = 0; n < keys; ++n) REQUIRE(store.get(key(n)).value() == value(n));
    }
    CHECK(failures > 3);
}
