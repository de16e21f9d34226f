// With default options, no call waits for a hung disk, and sync() says whether the writes are durable.
#include <kvilt/backup.hpp>

#include "../../../rings.hpp"
#include "slow_world.hpp"
#include <atomic>

namespace stalls {

using namespace ring;

TEST_CASE_TEMPLATE("unsynced writes succeed while every call to one disk hangs", Store, presets::Riak,
                   presets::RedisCluster) {
    SlowWorld world;
    auto store = world.open<Store>({});
    for (int n = 0; n < 20; ++n) store.put(key(n), value(n)).value();
    REQUIRE(eventually([&] { return has_recovered(store, 1); }));
    store.sync().value();
    world.hang([](const Call& call) { return is_on(call, 1); });
    for (int n = 20; n < 60; ++n) {
        const auto written = store.put(key(n), value(n));
        if (!written && Store::template has<Capability::leader>) continue; // its leader was being replaced
        REQUIRE(written.has_value());
        CHECK(store.get(key(n)).value() == value(n));
    }
    CHECK(store.sync().has_value());
    CHECK(store.compact().has_value());
    CHECK(!store.verify().ok());
    (void)store.stats();
    CHECK(store.cluster().nodes().size() == 3);
    CHECK(!store.cluster().health().empty());
    (void)store.close();
    CHECK(world.stuck_calls() > 0);
}

TEST_CASE("an update moves on if its replica hangs after the dry run") {
    SlowWorld world;
    auto store = world.open<presets::Riak>(synced<presets::Riak>());
    const std::string large(100'000, 'v'); // needs a new segment, so every replica declines it at first
    world.hang([size = large.size(), first = std::string()](const Call& call) mutable {
        const bool is_record = call.kind == CallKind::write && call.bytes > size && call.bytes < size + 1'000;
        if (first.empty() && is_record) first = call.path;
        return call.path == first;
    });
    REQUIRE(store.put("key", large).has_value());
    CHECK(world.stuck_calls() > 0);
    CHECK(store.get("key").value() == large);
}

TEST_CASE("a backup leaves out a disk that hangs while it is copied") {
    SlowWorld world;
    auto store = world.open<presets::DynamoDb>({});
    for (int n = 0; n < 20; ++n) store.put(key(n), value(n)).value();
    REQUIRE(eventually([&] { return has_recovered(store, 1); }));
    store.flush().value();
    world.hang([](const Call& call) { return call.path.starts_with("ring/node-1"); });
    Backups backups("backups", world.memory().environment());
    CHECK(backups.add(store).value().lost_nodes.size() == 1);
    world.heal();
}

TEST_CASE_TEMPLATE("a backup records the TTL clock without waiting for a sync", Store, Careful, presets::Mirrored) {
    SlowWorld world;
    auto options = synced<Store>();
    options.log.segment_bytes_min = 1_MiB; // a new segment takes syncs
    ManualClock& clock = world.memory().clock();
    auto store = world.open<Store>(options, &clock);
    store.put("key", "value", {.expires_in = 5h}).value();
    store.close().value(); // or the clock's timer would still be renewing the record
    store = world.open<Store>(options, &clock);
    REQUIRE(store.get("key").value() == "value");
    REQUIRE(eventually([&] { return has_recovered(store, 1); }));
    world.hang([](const Call& call) {
        return call.kind == CallKind::sync && call.path.starts_with("ring/") && !is_on(call, 0);
    });
    clock.advance(4h);
    std::this_thread::sleep_for(250ms); // the ring's timer must not start a sync either
    Backups backups("backups", world.memory().environment());
    std::atomic<bool> is_complete{false};
    std::jthread admin([&] { is_complete = backups.add(store).value().lost_nodes.empty(); });
    CHECK(eventually([&] { return is_complete.load(); }));
    world.heal();
    admin.join();
    store.close().value();
    clock.set_wall_time(clock.wall_time() - 24h);
    backups.restore("restored").value();
    CHECK(*Store::open("restored", options, world.memory().environment()).value().ttl("key").value() <= 1h);
}

TEST_CASE("a read gives up if values keep expiring faster than the disks record the time") {
    using Store = documented::ReadmeRing;
    SlowWorld world;
    auto options = synced<Store>();
    options.log.sync = Sync::never;
    options.log.segment_bytes_min = 1_MiB;
    options.replication.slow_disks.latency_min = never;
    ManualClock& clock = world.memory().clock();
    auto store = world.open<Store>(options, &clock);
    for (int sibling = 1; sibling <= 60; ++sibling) store.put("key", "", {.expires_in = sibling * 2h}).value();
    store.close().value();
    options.replication.slow_disks.request_timeout = 500ms;
    store = world.open<Store>(options, &clock);
    // Each attempt takes at least two syncs, during which another sibling expires. 120 syncs outlast the timeout.
    world.hang([&](const Call& call) {
        if (call.kind == CallKind::sync) clock.advance(1h), std::this_thread::sleep_for(20ms);
        return false;
    });
    clock.advance(2h);
    const auto read = store.get("key");
    CHECK((!read.ok() && read.error() == Errc::unavailable));
    world.heal();
}

TEST_CASE("a suspension of the process does not count as a stall") {
    detail::ring::PolledStopwatch stall(0);
    CHECK(stall.elapsed_us(25'000) == 25'000);
    CHECK(stall.elapsed_us(60'000'000) < detail::ring::NodeDisk::client_patience_us / 2);
}

TEST_CASE("only an option makes a client's thread write to a file") {
    for (const bool is_direct : {false, true}) {
        SlowWorld world;
        auto store = world.open<Careful>({.replication = {.slow_disks = {.write_on_calling_thread = is_direct}}});
        std::atomic<int> own_calls{0};
        world.hang([&, client = std::this_thread::get_id()](const Call&) {
            own_calls += std::this_thread::get_id() == client;
            return false;
        });
        for (int n = 0; n < 200; ++n) store.put(key(n), value(n)).value();
        world.heal();
        CHECK((own_calls != 0) == is_direct);
    }
}

TEST_CASE("sync() needs a write quorum, and a node that has each write") {
    MemoryWorld world;
    auto options = small<Careful>(3);
    options.log.sync = Sync::never;
    auto store = Careful::open("ring", options, world.environment()).value();
    store.put("key", "value").value();
    SUBCASE("one failing disk is dispensable") {
        world.inject({.for_ever = true, .path = "node-1"});
        CHECK(store.sync().has_value());
        CHECK(store.flush().has_value());
    }
    SUBCASE("nodes go down one by one") {
        store.cluster().faults().crash(NodeId{0}).value();
        CHECK(store.sync().has_value());
        CHECK(!store.verify().ok());
        store.put("key", "unsynced").value();
        store.cluster().faults().crash(NodeId{1}).value();
        CHECK(!store.sync().has_value());
        CHECK(!store.flush().has_value());
        CHECK(!store.compact().has_value());
        store.cluster().faults().crash(NodeId{2}).value();
        CHECK(!store.close().has_value());
    }
    SUBCASE("the only node that has a write is down") {
        for (const std::uint32_t node : {1U, 2U}) store.cluster().stop(NodeId{node}).value();
        store.put("key", "lonely", {.level = ConsistencyLevel::one}).value();
        store.cluster().faults().crash(NodeId{0}).value();
        for (const std::uint32_t node : {1U, 2U}) store.cluster().start(NodeId{node}).value();
        CHECK(!store.sync().has_value());
        store.cluster().repair().value(); // the other two agree, but still lack the write
        CHECK(!store.sync().has_value());
        store.cluster().start(NodeId{0}).value();
        CHECK(store.sync().has_value());
        store.cluster().repair().value();
        store.cluster().faults().crash(NodeId{0}).value();
        CHECK(store.sync().has_value());
    }
    SUBCASE("a crashed node no longer matters once the others have synced its writes") {
        store.put("key", "weak", {.level = ConsistencyLevel::one}).value();
        store.cluster().faults().crash(NodeId{0}).value();
        store.sync().value();
        for (const std::uint32_t node : {1U, 2U}) {
            store.cluster().stop(NodeId{node}).value();
            store.cluster().start(NodeId{node}).value();
        }
        CHECK(store.sync().has_value());
        CHECK(store.close().has_value());
    }
}

TEST_CASE("destroying a ring does not wait for a disk that has only just hung") {
    SlowWorld world;
    std::optional store = world.open<Careful>({.replication = {.slow_disks = {.disk_timeout = never}}});
    store->put("key", "value").value();
    store->sync().value();
    world.hang_even_writes(2); // the other nodes have stopped by the time this one is called
    std::atomic<bool> is_destroyed{false};
    const std::jthread destroyer([&] {
        store.reset();
        is_destroyed = true;
    });
    CHECK(eventually([&] { return is_destroyed.load(); }));
    CHECK(world.stuck_calls() > 0);
    world.heal();
}

TEST_CASE("a follower catches up without a sync for each slot") {
    MemoryWorld world;
    int syncs = 0;
    auto store = presets::DynamoDb::open("ring", {.replication = {.log_bytes_min = 0}}, world.environment()).value();
    store.cluster().stop(NodeId{2}).value();
    for (int n = 0; n < 400; ++n) store.put(key(n), value(n)).value();
    world.on_call([&](const Call& call) { syncs += call.done && call.kind == CallKind::sync; });
    store.cluster().start(NodeId{2}).value();
    store.cluster().stop(NodeId{0}).value();
    for (int n = 0; n < 400; ++n) REQUIRE(store.get(key(n)).value() == value(n));
    CHECK(syncs < 150);
}

TEST_CASE("the threads of a burst end although light traffic continues") {
    const auto threads = [] { return Environment::system().files->list("/proc/self/task").value().size(); };
    SlowWorld world;
    auto store = world.open<Careful>({.log = {.sync = Sync::every_write}});
    store.put("first", "value").value();
    const std::size_t before = threads();
    world.hang([](const Call& call) { return call.kind == CallKind::sync; });
    {
        std::vector<std::jthread> writers;
        for (int n = 0; n < 24; ++n) writers.emplace_back([&, n] { (void)store.put(key(n), "value"); });
        std::this_thread::sleep_for(200ms);
        world.heal();
    }
    CHECK(eventually([&] { return store.put("key", "value") && threads() <= before + 6; }));
}

TEST_CASE("a follower of a mirror catches up although no run lasts until maintenance begins") {
    SlowWorld world;
    presets::Mirrored::Options options;
    options.replication.maintenance.every = 1h;
    {
        auto store = world.open<presets::Mirrored>(options);
        store.cluster().stop(NodeId{2}).value();
        store.put("missed", "value").value();
    }
    CHECK(eventually([&] {
        auto store = world.open<presets::Mirrored>(options);
        return has_recovered(store, 2);
    }));
}

TEST_CASE("maintenance restarts a node while the disk of another is slow") {
    SlowWorld world;
    auto store = world.open<presets::Mirrored>(synced<presets::Mirrored>());
    store.put("key", "old").value();
    world.hang([](const Call& call) { return is_on(call, 2) && call.kind == CallKind::sync; });
    store.put("key", "new").value();
    REQUIRE(eventually([&] {
        const NodeStatus slow = store.cluster().nodes().back();
        return !slow.is_up || (slow.liveness == Liveness::suspect && slow.disk_latency > 500ms);
    }));
    store.cluster().faults().crash(NodeId{1}).value();
    store.cluster().maintain({.time_max = never, .anti_entropy_interval = never, .scrub_interval = never});
    CHECK(store.cluster().nodes()[1].is_up);
    world.heal();
}

} // namespace stalls
