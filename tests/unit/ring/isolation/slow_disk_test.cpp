// Rings on real threads keep answering while one disk hangs.
#include "../../../from_environment.hpp"
#include "slow_world.hpp"
#include <atomic>

using namespace ring;

namespace {

// Repeats a put that has failed because its leader was replaced.
template <class Store>
void put_despite_failover(Store& store, const std::string& key, const std::string& value) {
    auto written = store.put(key, value);
    for (int attempts = 0; Store::template has<Capability::leader> && !written && attempts < 5; ++attempts)
        written = store.put(key, value);
    REQUIRE_MESSAGE(written.has_value(), (written ? "" : written.error().message()));
}

template <class Store>
void write_and_read(Store& store, int from, int to) {
    for (int n = from; n < to; ++n) {
        put_despite_failover(store, key(n), value(n));
        REQUIRE(store.get(key(n)).value() == value(n));
    }
}

template <class Store>
bool reports(Store& store, HealthProblem::Kind kind, std::uint32_t node) {
    return std::ranges::any_of(store.cluster().health(), [&](const HealthProblem& problem) {
        return problem.kind == kind && problem.node.number == node &&
               problem.text.contains("node-" + std::to_string(node));
    });
}

} // namespace

TEST_CASE_TEMPLATE("requests succeed while a disk hangs, and its node returns by itself", Store, Careful, presets::Riak,
                   SlottedLeaders) {
    SlowWorld world;
    auto store = world.open<Store>(synced<Store>());
    write_and_read(store, 0, 30);
    world.hang_device(1);
    write_and_read(store, 30, 60);
    // The node is usually just suspect. It is down if a catch-up or an operator's call has run into its disk.
    REQUIRE(eventually([&] { return reports(store, HealthProblem::Kind::node_slow, 1); }));
    REQUIRE(eventually([&] { return liveness(store, 1) != Liveness::alive; }));
    const NodeStatus status = store.cluster().nodes()[1];
    CHECK((!status.is_up || status.disk_latency >= 500ms));
    CHECK(eventually([&] { return store.cluster().view(NodeId{0}).value()[1].liveness != Liveness::alive; }));
    write_and_read(store, 60, 90);
    int scanned = 0;
    if constexpr (std::same_as<Store, SlottedLeaders>) store.scan(all(), [&](Bytes, Bytes) { ++scanned; }).value();
    CHECK(scanned == (std::same_as<Store, SlottedLeaders> ? 90 : 0));
    world.heal();
    CHECK(eventually([&] { return has_recovered(store, 1); }));
    store.close().value();
}

TEST_CASE("an update does not go to a hung replica when every replica has to start a new log segment") {
    for (std::uint32_t node = 0; node < 3; ++node) {
        SlowWorld world;
        auto options = synced<presets::Riak>();
        options.replication.slow_disks.latency_min = never; // no node becomes suspect
        auto store = world.open<presets::Riak>(options);
        world.hang_device(node);
        for (int n = 0; n < 20; ++n) REQUIRE(store.put(key(n), std::string(20_KiB, 'v')).has_value());
        world.heal();
    }
}

TEST_CASE("a synced write does not touch any disk on the client's thread") {
    SlowWorld world;
    auto store = world.open<Careful>(synced<Careful>());
    world.hang_even_writes(0);
    write_and_read(store, 0, 50);
    world.heal();
}

TEST_CASE_TEMPLATE("all replicas of a write sync at the same time", Store, Careful, presets::Riak, SlottedLeaders) {
    SlowWorld world;
    auto options = synced<Store>();
    options.log.segment_bytes_min = 1_MiB;
    options.replication.slow_disks.latency_min = never;
    auto store = world.open<Store>(options);
    store.put("key", "elects the leader").value();
    REQUIRE(eventually([&] { return store.cluster().differences().value_or(1) == 0; }));
    store.sync().value();
    world.hang([](const Call& call) { return call.kind == CallKind::sync; });
    std::atomic<bool> acknowledged = false;
    std::jthread writer([&] { acknowledged = store.put("key", "value").has_value(); });
    CHECK(eventually([&] { return world.stuck_calls() == 3; }));
    CHECK(!acknowledged);
    // The first replica orders the write, but its sync alone is no quorum.
    const std::uint32_t first = store.cluster().owners("key").front().number;
    world.hang([=](const Call& call) { return call.kind == CallKind::sync && !is_on(call, first); });
    std::this_thread::sleep_for(50ms);
    CHECK(!acknowledged);
    // Neither does the write need that sync.
    world.hang([=](const Call& call) { return call.kind == CallKind::sync && is_on(call, first); });
    CHECK(eventually([&] { return acknowledged.load(); }));
    world.heal();
}

TEST_CASE_TEMPLATE("a replica that has not synced does not count towards the quorum", Store, presets::Riak,
                   SlottedLeaders) {
    SlowWorld world;
    auto options = synced<Store>();
    options.replication.slow_disks.latency_min = never;
    auto store = world.open<Store>(options);
    store.put("key", "elects the leader").value();
    const std::uint32_t last = store.cluster().owners("key").back().number;
    world.hang([=](const Call& call) { return call.kind == CallKind::sync && !is_on(call, last); });
    std::atomic<bool> acknowledged = false;
    std::jthread writer([&] { acknowledged = store.put("key", "value").has_value(); });
    CHECK(eventually([&] { return world.stuck_calls() >= 2; }));
    std::this_thread::sleep_for(100ms);
    CHECK(!acknowledged);
    world.heal();
}

TEST_CASE("a request without a quorum times out and says whether it may have had an effect") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.replication.slow_disks.request_timeout = 2s;
    options.table.cache_bytes_max = 64_KiB;
    auto store = world.open<Careful>(options);
    world.hang([](const Call& call) { return call.kind == CallKind::sync && (is_on(call, 1) || is_on(call, 2)); });
    CHECK(store.put("key", "late").error() == Errc::outcome_unknown);
    world.heal();
    store.flush().value();
    CHECK(eventually([&] { return store.get("key", level::all).value_or(std::nullopt) == "late"; }));

    for (int n = 0; n < 40; ++n) store.put(key(n), std::string(20_KiB, 'v')).value();
    store.flush().value();
    world.hang([](const Call& call) { return call.kind == CallKind::read && !is_on(call, 0); });
    const auto read = store.get(key(0));
    CHECK((!read.ok() && read.error() == Errc::unavailable));
    world.heal();
}

TEST_CASE("an update that times out in the kernel has an unknown outcome") {
    SlowWorld world;
    auto options = synced<presets::Riak>();
    options.log.segment_bytes_min = 1_MiB;
    options.replication.slow_disks.request_timeout = 2s;
    auto store = world.open<presets::Riak>(options);
    store.put("first", "value").value();
    store.sync().value();
    world.hang([](const Call& call) { return call.kind == CallKind::write; });
    const auto written = store.put("key", "value");
    CHECK((!written && written.error() == Errc::outcome_unknown));
    world.heal();
}

TEST_CASE("a read that misses memory is hedged") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.replication.slow_disks.latency_min = never; // no node becomes suspect, so only hedging can help
    options.table.cache_bytes_max = 64_KiB;
    auto store = world.open<Careful>(options);
    const std::string large(20_KiB, 'v');
    for (int n = 0; n < 40; ++n) store.put(key(n), large).value();
    store.flush().value();
    world.hang([](const Call& call) { return call.kind == CallKind::read && is_on(call, 2); });
    for (int n = 0; n < 40; ++n) REQUIRE(store.get(key(n)).value() == large);
    CHECK(world.stuck_calls() > 0);
    world.heal();
}

TEST_CASE("a suspect still counts when the others are no quorum") {
    SlowWorld world;
    auto store = world.open<Careful>(synced<Careful>());
    store.cluster().faults().delay_disk(NodeId{1}, 100ms).value();
    REQUIRE(eventually([&] { return store.put("key", "value") && liveness(store, 1) == Liveness::suspect; }));
    store.cluster().faults().crash(NodeId{0}).value();
    write_and_read(store, 0, 2);
}

TEST_CASE_TEMPLATE("the queue of a hung node stays bounded, and the node catches up afterwards", Store, Careful,
                   SlottedLeaders) {
    const int writes = static_cast<int>(from_environment("KVILT_HUNG_WRITES", 1'500));
    SlowWorld world;
    auto options = synced<Store>();
    options.log.segment_bytes_min = 64_KiB;
    options.replication.slow_disks.queue_bytes_max = 64_KiB;
    auto store = world.open<Store>(options);
    world.hang_device(2);
    for (int n = 0; n < writes; ++n) {
        put_despite_failover(store, key(n % 1'000), value(n));
        if (n % 100 == 0) REQUIRE(store.cluster().nodes()[2].queued_bytes <= 64_KiB);
    }
    world.heal();
    REQUIRE(eventually([&] { return has_recovered(store, 2); }));
    CHECK(store.get(key((writes - 1) % 1'000), level::all).value() == value(writes - 1));
}

TEST_CASE("concurrent writers do not abort each other's catch-up of the follower that they need") {
    SlowWorld world;
    auto options = synced<SlottedLeaders>();
    options.replication.slow_disks.request_timeout = 20s;
    options.replication.log_bytes_min = 0; // so that a catch-up needs a session
    auto store = world.open<SlottedLeaders>(options);
    cut_off(store, {NodeId{0}});
    for (int n = 0; n < 100; ++n) // the store's own coordinator would still reach node 0
        REQUIRE(eventually([&] { return store.via(NodeId{2}).put(key(n), value(n)).has_value(); }));
    world.hang_device(1);
    std::jthread stuck([&] { (void)store.put("key", "value"); }); // gives the disk something to hang on
    REQUIRE(eventually([&] { return reports(store, HealthProblem::Kind::node_slow, 1); }));
    store.cluster().faults().heal_all();
    std::atomic<int> failures{0};
    {
        std::vector<std::jthread> writers;
        for (int writer = 0; writer < 4; ++writer)
            writers.emplace_back([&] {
                for (int n = 0; n < 20; ++n) failures += !store.put(key(n), "new") && !store.put(key(n), "new");
            });
    }
    CHECK(failures == 0);
    world.heal();
}

TEST_CASE("a follower catches up if it rejects the last write after that write has returned") {
    SlowWorld world;
    auto options = synced<SlottedLeaders>();
    options.log.segment_bytes_min = 1_MiB;
    options.replication.slow_disks.latency_min = never;
    auto store = world.open<SlottedLeaders>(options);
    const auto led_by = [&](std::uint32_t node) {
        int number = 0;
        while (store.cluster().owners(key(number)).front().number != node) ++number;
        return key(number);
    };
    for (const std::uint32_t leader : {0U, 1U}) store.put(led_by(leader), "elects the leader").value();
    REQUIRE(eventually([&] { return has_recovered(store, 2); }));
    cut_off(store, {NodeId{2}});
    store.via(NodeId{0}).put(led_by(0), "missed").value(); // the store's own coordinator would still reach the node
    store.cluster().faults().heal_all();

    world.hang_even_writes(2);
    store.put(led_by(1), "blocks the queue").value();
    store.put(led_by(0), "rejected").value();
    world.heal();
    CHECK(eventually([&] { return store.cluster().differences().value_or(1) == 0; }));
}

TEST_CASE("sync() skips a node whose disk has timed out, as it skips one that is down") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.log.sync = Sync::never;
    options.replication.slow_disks.disk_timeout = 600ms;
    auto store = world.open<Careful>(options);
    store.put("key", "value").value();
    world.hang_device(1);
    CHECK(store.sync().has_value());
    CHECK(world.stuck_calls() > 0);
    world.heal();
}

TEST_CASE("a healthy node with a full queue misses no write") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.replication.slow_disks.queue_bytes_max = 0;
    options.replication.slow_disks.latency_min = never;
    auto store = world.open<Careful>(options);
    store.cluster().faults().delay_disk(NodeId{0}, 1ms).value();
    for (int n = 0; n < 50; ++n) CHECK(store.put(key(n), value(n)).value().hints == 0);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a read from one replica sees the client's own write") {
    SlowWorld world;
    auto options = small<Careful>(3); // small segments send many unsynced writes through the queues
    options.replication.slow_disks.latency_min = never;
    auto store = world.open<Careful>(options);
    for (int n = 0; n < 1'000; ++n) {
        store.put("key", value(n), {.level = ConsistencyLevel::one, .sync = n % 5 == 0}).value();
        REQUIRE(store.get("key", level::one).value() == value(n));
    }
}

TEST_CASE("a call that exceeds the disk timeout crashes its node, which restarts after the call has returned") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.replication.slow_disks.disk_timeout = 700ms;
    auto store = world.open<Careful>(options);
    world.hang_even_writes(1);
    write_and_read(store, 0, 20);
    REQUIRE(eventually([&] { return !store.cluster().nodes()[1].is_up; }));
    CHECK(reports(store, HealthProblem::Kind::node_slow, 1));
    CHECK(store.cluster().start(NodeId{1}).error().os_code == ETIMEDOUT);
    CHECK(store.cluster().rebuild(NodeId{1}).error().os_code == ETIMEDOUT);
    CHECK(reports(store, HealthProblem::Kind::node_slow, 1));
    write_and_read(store, 20, 40);
    world.heal();
    CHECK(eventually([&] { return has_recovered(store, 1); }));
}

TEST_CASE("a node is taken down if the sync of one file hangs while its disk serves others") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.replication.slow_disks.disk_timeout = 600ms;
    auto store = world.open<Careful>(options);
    world.hang([](const Call& call) {
        return is_on(call, 1) && call.kind == CallKind::sync && !call.path.contains("latency-probe");
    });
    store.put("key", "value").value();
    REQUIRE(eventually([&] { return liveness(store, 1) == Liveness::dead; }));

    // It may have acknowledged writes that no other node has, so it does not count as lost.
    const auto rebuilt = store.cluster().rebuild(NodeId{2});
    CHECK((!rebuilt && rebuilt.error() == Errc::unavailable));
    world.heal();
    CHECK(eventually([&] { return has_recovered(store, 1); }));
}

TEST_CASE("a node that was stopped with writes in its queue is repaired after the ring is reopened") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.log.segment_bytes_min = 1_MiB;
    auto store = world.open<Careful>(options);
    store.put("first", "value").value();
    store.sync().value();
    store.cluster().faults().delay_disk(NodeId{1}, 300ms).value();
    REQUIRE(eventually([&] { return store.put("key", "value") && liveness(store, 1) == Liveness::suspect; }));
    for (int n = 0; n < 400; ++n) store.put(key(n), value(n)).value();
    (void)store.cluster().stop(NodeId{1});
    store.close().value();
    store = world.open<Careful>(options);
    while (store.cluster().maintain({.anti_entropy_interval = never}).more) {
    }
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a read of an expired value does not wait for the leader's hung disk") {
    SlowWorld world;
    auto options = synced<SlottedLeaders>();
    options.log.segment_bytes_min = 1_MiB; // a new segment would be left to the queue anyway
    options.replication.slow_disks.request_timeout = 20s;
    auto store = world.open<SlottedLeaders>(options);
    store.put("key", "value", {.expires_in = 500ms}).value();
    store.close().value(); // the stored clock then no longer covers the deadline
    store = world.open<SlottedLeaders>(options);
    (void)store.get("key").value();
    std::this_thread::sleep_for(510ms);
    world.hang_even_writes(store.cluster().owners("key").front().number);
    const auto read = store.get("key");
    CHECK((read.ok() && read.value() == std::nullopt));
    world.heal();
}

TEST_CASE("without leaders, TTLs do not wait for a majority whose syncs hang") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.log.sync = Sync::never;
    options.log.segment_bytes_min = 1_MiB;
    options.replication.slow_disks.request_timeout = 1h; // the test would time out first
    auto store = world.open<Careful>(options);
    store.put("warm", "value").value();
    world.hang([](const Call& call) { return call.kind == CallKind::sync && (is_on(call, 1) || is_on(call, 2)); });
    CHECK(store.put("key", "value", {.expires_in = 1h, .level = ConsistencyLevel::one}).has_value());
    CHECK(eventually([&] { return world.stuck_calls() >= 2; }));
    world.heal();
}

TEST_CASE("without leaders, only level::one sees an expiry before a write quorum has recorded the time") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.log.sync = Sync::never;
    options.log.segment_bytes_min = 1_MiB;
    options.replication.slow_disks.request_timeout = 1h;
    options.replication.slow_disks.latency_min = never;
    auto store = world.open<Careful>(options, &world.memory().clock());
    for (const char* key : {"one", "quorum"}) store.put(key, "value", {.expires_in = 1h, .sync = true}).value();
    store.put("stays", "value", {.expires_in = 9h, .sync = true}).value();
    std::function<bool()> is_absent;
    SUBCASE("a read") {
        is_absent = [&] { return !store.get("quorum").value(); };
    }
    SUBCASE("a read of the tombstone") {
        is_absent = [&] { return !store.get("one").value(); };
    }
    SUBCASE("a scan") {
        is_absent = [&] { return std::ranges::distance(store.scan(prefix("quorum"))) == 0; };
    }
    world.hang([](const Call& call) { return call.kind == CallKind::sync && (is_on(call, 1) || is_on(call, 2)); });
    world.memory().clock().advance(2h);
    CHECK_FALSE(store.get("one", level::one).value());
    std::atomic<bool> has_seen = false;
    std::jthread reader([&] { has_seen = is_absent(); });
    std::this_thread::sleep_for(1500ms); // longer than level::one has waited
    CHECK(store.get("stays").value() == "value");
    CHECK(store.put("new", "value", {.expires_in = 1h, .level = ConsistencyLevel::one}).has_value());
    CHECK_FALSE(has_seen);
    world.heal();
    reader.join();
    CHECK(has_seen);
}

TEST_CASE("no node is suspected or crashed when all disks stall together") {
    SlowWorld world;
    auto options = synced<Careful>();
    options.replication.slow_disks.disk_timeout = 600ms;
    auto store = world.open<Careful>(options);
    world.hang([](const Call& call) { return call.kind == CallKind::sync; });
    std::jthread writer([&] { CHECK(store.put("key", "value").has_value()); });
    CHECK(eventually([&] { return store.cluster().nodes()[0].disk_latency > 1s; }));
    CHECK(reports(store, HealthProblem::Kind::node_slow, 0));
    for (std::uint32_t node = 0; node < 3; ++node) CHECK(liveness(store, node) == Liveness::alive);
    world.heal();
}

TEST_CASE_TEMPLATE("a hung node blocks no call of the operator", Store, Careful, SlottedLeaders) {
    SlowWorld world;
    auto store = world.open<Store>(synced<Store>(4));
    write_and_read(store, 0, 40);
    world.hang_even_writes(1);
    SUBCASE("maintain() is the first to notice") {
        while (store.cluster().maintain({.anti_entropy_interval = 0s, .scrub_interval = 0s}).more &&
               world.stuck_calls() == 0) {
        }
        CHECK(world.stuck_calls() > 0);
    }
    SUBCASE("repair() is the first to notice") {
        (void)store.cluster().repair();
        CHECK(world.stuck_calls() > 0);
    }
    SUBCASE("replace() is the first to notice") {
        store.cluster().replace(NodeId{1}, {.directory = "spare"}).value();
        CHECK(eventually([&] { return store.cluster().differences().value_or(1) == 0; }));
    }
    SUBCASE("remove() after the node has become suspect") {
        write_and_read(store, 40, 60);
        REQUIRE(eventually([&] { return reports(store, HealthProblem::Kind::node_slow, 1); }));
        store.cluster().maintain();
        const auto joined = store.cluster().join();
        CHECK((!joined && joined.error() == Errc::unavailable));
        const auto repaired = store.cluster().repair(); // succeeds if the node has been taken down by now
        CHECK((repaired ? liveness(store, 1) == Liveness::dead : repaired.error() == Errc::unavailable));
        store.cluster().remove(NodeId{1}).value();
        CHECK(store.cluster().nodes().size() == 3);
    }
    for (int n = 0; n < 40; ++n) REQUIRE(store.get(key(n)).value() == value(n));
    write_and_read(store, 60, 70);
}

TEST_CASE("close() abandons a stuck call, which keeps the node's directory locked until it returns") {
    SlowWorld world;
    auto store = world.open<Careful>(synced<Careful>());
    world.hang_even_writes(1);
    write_and_read(store, 0, 20);
    REQUIRE(eventually([&] { return reports(store, HealthProblem::Kind::node_slow, 1); }));
    const auto closed = store.close();
    CHECK((!closed && closed.error() == Errc::io && closed.error().subject.contains("node-1")));
    world.hang([](const Call& call) { return is_on(call, 1) && call.kind == CallKind::write; });
    const auto lock = [&] { return world.memory().files().lock("ring/node-1", LockMode::exclusive); };
    CHECK(lock().error() == Errc::locked);
    world.heal();
    REQUIRE(eventually([&] { return lock().has_value(); }));
    store = world.open<Careful>(synced<Careful>());
    for (int n = 0; n < 20; ++n) CHECK(store.get(key(n), level::all).value() == value(n));
}

TEST_CASE("close() stops waiting for a disk that turns out to be hung only during the call") {
    SlowWorld world;
    auto store = world.open<Careful>(synced<Careful>());
    world.hang_even_writes(1);
    const auto closed = store.close();
    CHECK((!closed && closed.error() == Errc::io && closed.error().subject.contains("node-1")));
}

TEST_CASE("each side of a partition has its own view") {
    SlowWorld world;
    auto store = world.open<Careful>(synced<Careful>());
    const auto believes = [&](std::uint32_t observer, std::uint32_t node) {
        return store.cluster().view(NodeId{observer}).value()[node].liveness;
    };
    cut_off(store, {NodeId{0}});
    CHECK(eventually([&] { return believes(1, 0) == Liveness::dead && believes(0, 1) == Liveness::dead; }));
    CHECK(believes(0, 0) == Liveness::alive);
    CHECK(believes(1, 2) == Liveness::alive);
    store.cluster().faults().heal_all();
    CHECK(eventually([&] { return believes(1, 0) == Liveness::alive && believes(0, 1) == Liveness::alive; }));
    CHECK(store.cluster().view(NodeId{7}).error() == Errc::invalid_argument);
}

TEST_CASE("a ring without real threads refuses a drill, and a timeout of zero is refused") {
    MemoryWorld world;
    auto options = small<Careful>();
    auto store = Careful::open("ring", options, world.environment()).value();
    CHECK(store.cluster().faults().delay_disk(NodeId{0}, 1s).error() == Errc::invalid_argument);
    options.replication.slow_disks.request_timeout = 0s;
    CHECK(Careful::open("other", options, world.environment()).error() == Errc::invalid_option);
}
