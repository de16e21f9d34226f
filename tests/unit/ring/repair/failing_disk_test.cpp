// Tests disks that fail and are replaced while the ring is running.

#include "../disks.hpp"
#include "../ring.hpp"
#include <array>
#include <optional>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

constexpr int keys = 2'000;

Careful open(MemoryWorld& world, std::size_t nodes = 4) {
    Careful store = Careful::open("ring", small<Careful>(nodes), world.environment()).value();
    return store;
}

void put_all(Careful& store) {
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
}

std::string problems(Careful& store) {
    std::string text;
    for (const HealthProblem& problem : store.cluster().health()) text += problem.text + "\n";
    return text;
}

void maintain(Careful& store, MemoryWorld& world, int minutes, const MaintainOptions& options = {}) {
    for (int minute = 0; minute < minutes; ++minute) {
        world.clock().advance(1min);
        while (store.cluster().maintain(options).more) {
        }
    }
}

void check_all(Careful& store) {
    CHECK(problems(store) == "");
    CHECK(store.cluster().differences().value() == 0);
    for (int n = 0; n < keys; ++n) REQUIRE(store.get(key(n)).value() == value(n));
}

// A disk uses other blocks in place of bad ones when they are written.
void mend_blocks_when_files_go(MemoryWorld& world) {
    world.on_call([&world](const Call& call) {
        if (call.kind == CallKind::remove && call.path.find("node-1/table-") != call.path.npos) world.clear_faults();
    });
}

// A ring on the disks 0, 1 and 2, which have no free byte. The disks from 3 on are unlimited.
struct FullRing {
    std::array<MemoryWorld, 7> worlds;
    Disks disks{worlds};
    std::optional<Careful> store;
    std::size_t memtable_bytes_max;
    int written = 0;

    explicit FullRing(std::size_t memtable_bytes = 64_MiB) : memtable_bytes_max(memtable_bytes) {
        open();
        for (std::size_t disk = 0; disk < 3; ++disk) worlds[disk].set_capacity(300_KiB + 40_KiB * disk);
        for (; written < 50; ++written) store->put(key(written), large(written)).value();
        for (std::size_t disk = 0; disk < 3; ++disk) // so that each holds writes that another one lacks
            worlds[disk].set_capacity(worlds[disk].used_bytes() + 70_KiB * disk);
        while (store->put(key(written), large(written))) ++written;
        for (std::size_t disk = 0; disk < 3; ++disk) worlds[disk].set_capacity(worlds[disk].used_bytes());
        for (int retry = 0; retry < 1'000; ++retry) { // must not use up the reserve
            worlds[6].clock().advance(200ms);         // so that each put has a timestamp beyond the recorded bound
            (void)store->put("small " + std::to_string(retry), "");
        }
    }

    static std::string large(int n) { return value(n) + std::string(1'000, 'v'); }

    void open() {
        auto options = small<Careful>(3);
        options.memtable.bytes_max = memtable_bytes_max;
        options.partition.nodes = {{.directory = "0"}, {.directory = "1"}, {.directory = "2"}};
        Environment environment = worlds[6].environment();
        environment.files = &disks;
        store.reset();
        store.emplace(Careful::open("6", options, environment).value());
    }

    void check_nothing_lost() {
        for (const NodeStatus& node : store->cluster().nodes()) CHECK(node.is_up);
        for (int n = 0; n < written; ++n) REQUIRE(store->get(key(n)).value() == large(n));
    }
};

} // namespace

TEST_CASE("a disk that fails under a running node can be replaced and is refilled") {
    const MaintainOptions options{.rebuild_after = 10min};
    MemoryWorld world;
    Careful store = open(world);
    put_all(store);
    store.flush().value();
    world.inject({.for_ever = true, .path = "node-1"});
    put_all(store); // the other nodes accept the writes
    maintain(store, world, 30, options);
    CHECK(problems(store).find("mount a replacement at the same path and rebuild() the node") != std::string::npos);
    world.clear_faults();
    lose_disk(world, "ring/node-1");
    maintain(store, world, 30, options);
    check_all(store);
}

TEST_CASE("files deleted under a running node are not rebuilt automatically") {
    MemoryWorld world;
    Careful store = open(world);
    put_all(store);
    lose_disk(world, "ring/node-1");
    maintain(store, world, 60); // notices it, although nobody writes
    CHECK(problems(store).find("node 1 is read-only") != std::string::npos);
    maintain(store, world, 60, {.rebuild_after = 10min});
    check_all(store);
}

TEST_CASE("health() counts the writes a node could not store and maintain() delivers them") {
    const auto writes_are_missing = [](Careful& store) {
        return problems(store).find("node 1 failed to store ") != std::string::npos;
    };
    MemoryWorld world;
    Careful store = open(world);
    maintain(store, world, 2); // the comparison of each day
    SUBCASE("because its files were removed") {
        lose_disk(world, "ring/node-1");
        world.inject({.os_code = ENOENT, .for_ever = true, .path = "node-1"}); // its directory is gone, too
    }
    SUBCASE("because its disk was full for a while") {
        world.inject({.os_code = ENOSPC, .for_ever = true, .path = "node-1"});
    }
    for (int round = 0; round < 5; ++round) put_all(store);
    CHECK(writes_are_missing(store));
    world.clear_faults();
    maintain(store, world, 20, {.rebuild_after = 10min});
    check_all(store);
}

TEST_CASE("a node whose disk is never replaced leaves the ring and its replicas move elsewhere") {
    MemoryWorld world;
    Careful store = open(world);
    put_all(store);
    lose_disk(world, "ring/node-1");
    world.inject({.kind = CallKind::create, .os_code = ENOENT, .for_ever = true, .path = "node-1"});
    const MaintainOptions options{.remove_after = 1h};
    maintain(store, world, 90, options);
    CHECK(store.cluster().nodes().size() == 4); // as long as it runs, it can read its files
    store.cluster().faults().crash(NodeId{1}).value();
    maintain(store, world, 50, options);
    CHECK(store.cluster().nodes().size() == 4);
    CHECK(problems(store) != "");
    maintain(store, world, 40, options);
    CHECK(store.cluster().nodes().size() == 3);
    check_all(store);
}

TEST_CASE("a node with unreadable blocks is rebuilt") {
    const auto fail = [](MemoryWorld& world) {
        world.inject({.kind = CallKind::read, .for_ever = true, .path = "node-1/table-"});
    };
    SUBCASE("by maintain()") {
        MemoryWorld world;
        Careful store = open(world);
        put_all(store);
        store.flush().value();
        fail(world);
        for (int n = 0; n < keys; ++n) REQUIRE(store.get(key(n)).value() == value(n)); // the other replicas answer
        CHECK(problems(store).find("node 1 has encountered corrupt data") != std::string::npos);
        mend_blocks_when_files_go(world);
        maintain(store, world, 10);
        world.on_call({});
        check_all(store);
    }
    SUBCASE("by scrub()") {
        MemoryWorld world;
        Careful store = open(world);
        put_all(store);
        store.flush().value();
        fail(world);
        mend_blocks_when_files_go(world);
        CHECK(store.cluster().scrub().value() == 1);
        world.on_call({});
        check_all(store);
    }
}

TEST_CASE("close() does not wait for a rebuild and the rebuild resumes on reopen") {
    MemoryWorld world;
    Environment environment = world.environment();
    environment.executor = Environment::system().executor;
    {
        Careful store = Careful::open("ring", small<Careful>(4), environment).value();
        put_all(store);
        store.cluster().faults().crash(NodeId{1}).value();
        lose_disk(world, "ring/node-1");
        std::atomic<bool> begun{false};
        auto& closing = kvilt::detail::BackendAccess::backend(store).upkeep().closing;
        world.on_call([&](const Call& call) {
            if (call.kind != CallKind::write || call.path.find("node-1/log") == call.path.npos) return;
            begun.store(true);
            while (!closing.load()) std::this_thread::yield(); // the rebuild gets no further until then
        });
        store.cluster().maintain_every(1ms, {.rebuild_after = 0s}).value();
        while (!begun.load()) std::this_thread::yield();
        store.close().value();
        world.on_call({});
    }
    Careful store = open(world);
    CHECK(problems(store).find("rebuild did not finish") != std::string::npos);
    maintain(store, world, 1);
    check_all(store);
}

TEST_CASE("the time to replace a node grows with the data and not with the number of nodes") {
    constexpr Duration sync_time = 12ms;
    MemoryWorld world;
    Careful store = open(world, 20);
    put_all(store);
    std::uint64_t syncs = 0;
    world.on_call([&](const Call& call) {
        if (call.done || call.kind != CallKind::sync) return;
        world.clock().advance(sync_time);
        ++syncs;
    });
    const auto began = world.clock().monotonic_time();
    store.cluster().replace(NodeId{1}, {.directory = "new-disk"}).value();
    CHECK(world.clock().monotonic_time() - began <= 2 * syncs * sync_time); // it works for half of the time
    world.on_call({});
}

TEST_CASE("a ring whose disks are full moves to larger ones and then accepts writes again") {
    FullRing full;
    CHECK(problems(*full.store).contains("node 0 is rejecting writes because its disk is full"));
    SUBCASE("immediately") {}
    SUBCASE("after a restart without close()") { full.open(); }
    SUBCASE("after a clean restart") {
        full.store->close().value();
        full.open();
    }
    SUBCASE("after a node has joined") { full.store->cluster().join({.directory = "3-joined"}).value(); }
    for (const std::uint32_t node : {2U, 0U, 1U}) {
        full.check_nothing_lost();
        full.store->cluster().replace(NodeId{node}, {.directory = std::to_string(3 + node)}).value();
    }
    full.check_nothing_lost();
    full.store->put("new", "value").value();
    full.store->cluster().repair().value();
    CHECK(problems(*full.store) == "");
}

TEST_CASE("restarts do not consume the reserved space of a full ring") {
    for (const std::size_t memtable_bytes : {64_MiB, 64_KiB})
        for (const bool closes : {false, true}) {
            CAPTURE(memtable_bytes);
            CAPTURE(closes);
            FullRing full(memtable_bytes);
            for (int restart = 0; restart < 30; ++restart) {
                CAPTURE(restart);
                if (closes) full.store->close().value();
                full.open();
                REQUIRE(full.store->cluster().nodes().back().is_up);
            }
            full.check_nothing_lost();
            full.store->cluster().replace(NodeId{0}, {.directory = "3"}).value();
        }
}

TEST_CASE("a ring of three nodes stays below 1 MiB if short-lived processes only read it") {
    MemoryWorld world;
    for (int run = 0; run < 60; ++run) {
        Careful store = Careful::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
        if (run == 0) store.put(key(0), value(0)).value();
        REQUIRE(store.get(key(0)).value() == value(0));
        store.close().value();
        REQUIRE(world.used_bytes() <= 1_MiB);
    }
}

TEST_CASE("a ring opens and rebuilds a node whose overdue compaction hits corruption") {
    MemoryWorld world;
    {
        Careful store = open(world, 3);
        put_all(store);
        store.flush().value();
        const auto names = world.files().list("ring/node-1").value();
        for (const std::string& name : names)
            if (name.starts_with("table-")) world.flip("ring/node-1/" + name, 20'000, 1).value();
        for (int run = 0; run < 8; ++run) { // until a compaction is due
            (void)store.put(key(run), value(run));
            (void)store.put(key(keys - 1 - run), value(keys - 1 - run));
            (void)store.flush();
        }
        (void)store.close();
    }
    Careful store = open(world, 3);
    REQUIRE(problems(store).contains("damaged files prevent it from reclaiming space"));
    for (int n = 0; n < keys; ++n) REQUIRE(store.get(key(n)).value() == value(n));
    store.cluster().faults().crash(NodeId{1}).value();
    store.cluster().start(NodeId{1}).value();
    maintain(store, world, 10);
    check_all(store);
}

TEST_CASE("a node that cannot be rebuilt because the others are full keeps running") {
    FullRing full;
    CHECK(full.store->cluster().rebuild(NodeId{2}).error() == Errc::full);
    full.check_nothing_lost();
}

TEST_CASE("a join that does not fit is undone, and health() names the node that such a replace has left without data") {
    FullRing full;
    full.worlds[3].set_capacity(100_KiB);
    SUBCASE("join") {
        const Error error = full.store->cluster().join({.directory = "3"}).error();
        CHECK(error == Errc::full);
        CHECK(error.message().contains("the change was undone"));
        CHECK_FALSE(problems(*full.store).contains("node 4"));
        full.check_nothing_lost();
    }
    SUBCASE("replace") {
        CHECK(full.store->cluster().replace(NodeId{0}, {.directory = "3"}).error() == Errc::full);
        CHECK(problems(*full.store).contains("node 0 has lost its data"));
        full.store->cluster().replace(NodeId{0}, {.directory = "4"}).value();
        full.check_nothing_lost();
    }
}

TEST_CASE("the nodes that a leave has filled are not reported as full once it is undone") {
    std::array<MemoryWorld, 5> worlds;
    Disks disks{worlds, true};
    Careful::Options options;
    options.partition.nodes = {{.directory = "0/a"}, {.directory = "1/b"}, {.directory = "2/c"}};
    for (std::size_t disk = 0; disk < 3; ++disk) {
        worlds[disk].set_capacity(3_MiB);
        worlds[disk].files().create_directory(std::to_string(disk)).value();
    }
    Environment environment = worlds[4].environment();
    environment.files = &disks;
    auto store = Careful::open("4", options, environment).value();
    const NodeId large = store.cluster().join({.directory = "3", .capacity = 2}).value().node;
    for (int n = 0; n < 360; ++n) store.put(key(n), std::string(8'000, 'v')).value();
    CHECK_THROWS_WITH(store.cluster().leave(large).value(), doctest::Contains("the change was undone"));
    CHECK_FALSE(problems(store).contains("disk is full"));
}

TEST_CASE("replace() carries over the hints that full nodes have no room for") {
    FullRing full;
    auto cluster = full.store->cluster();
    cluster.replace(NodeId{0}, {.directory = "3"}).value();
    for (const std::uint32_t node : {1U, 2U}) cluster.faults().crash(NodeId{node}).value();
    for (int n = 0; n < 100; ++n)
        full.store->via(NodeId{0}).put(key(-1 - n), FullRing::large(n), {.level = ConsistencyLevel::one}).value();
    for (const std::uint32_t node : {1U, 2U}) (void)cluster.start(NodeId{node}); // it runs, but rejects the hints
    const std::uint64_t hints = cluster.nodes()[0].hints;
    REQUIRE(hints != 0);
    cluster.replace(NodeId{0}, {.directory = "4"}).value();
    CHECK(cluster.nodes()[0].hints == hints);
    full.check_nothing_lost();
}

TEST_CASE("repair() rebuilds a node whose files are damaged but not while another disk is lost") {
    MemoryWorld world;
    Careful store = open(world);
    auto cluster = store.cluster();
    put_all(store);
    store.flush().value();
    cluster.faults().crash(NodeId{1}).value(); // so that it must read its files to compute the digests
    const auto names = world.files().list("ring/node-1").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip("ring/node-1/" + name, 20'000, 1).value();
    cluster.start(NodeId{1}).value();
    SUBCASE("no other disk is lost") { CHECK(cluster.repair().value().rebuilt == 1); }
    SUBCASE("another disk is lost") {
        cluster.faults().crash(NodeId{3}).value();
        lose_disk(world, "ring/node-3");
        const auto refused = cluster.repair();
        REQUIRE(!refused);
        CHECK(refused.error().message().contains("node 3 is also lost"));
        cluster.rebuild(NodeId{3}).value(); // first repairs the node from which it must copy
        CHECK(store.verify().ok());
        CHECK(cluster.repair().value().rebuilt == 0);
    }
    check_all(store);
}

TEST_CASE("tombstones are not purged while a node cannot sync") {
    MemoryWorld world;
    Careful store = open(world, 3);
    store.put("k", "v").value();
    store.erase("k").value();
    store.sync().value();
    world.inject({.kind = CallKind::sync, .for_ever = true, .path = "node-1"});
    CHECK(store.cluster().repair().value().purged_keys == 0);
    world.clear_faults();
    store.resume().value();
    CHECK(store.cluster().repair().value().purged_keys == 1);
    CHECK(store.get("k").value() == std::nullopt);
}

TEST_CASE("a ring opens without a node whose disk fails at any point of the opening") {
    for (const CallKind kind : {CallKind::write, CallKind::sync})
        for (std::uint64_t call = 1;; ++call) {
            CAPTURE(std::string(name_of(kind)));
            CAPTURE(call);
            MemoryWorld world;
            Careful store = open(world, 3);
            store.put("k", "v").value();
            store.close().value();
            world.inject({.kind = kind, .call = call, .for_ever = true, .path = "node-1"});
            store = open(world, 3);
            CHECK(store.get("k").value() == "v");
            const NodeStatus status = store.cluster().nodes()[1];
            if (status.is_up) {
                CHECK(call > 1);
                break;
            }
            CHECK(status.down_reason.value() == Errc::io);
            world.clear_faults();
            store.cluster().start(NodeId{1}).value();
            CHECK(store.get("k", {.level = ConsistencyLevel::all}).value() == "v");
        }
}
