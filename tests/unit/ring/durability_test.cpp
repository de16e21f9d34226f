// Tests the documented rings' guarantees for puts and erases after a killed process or a power loss.
#include "../../rings.hpp"
#include "isolation/slow_world.hpp"

namespace ring_durability {

using namespace ring;

constexpr int keys = 12; // the odd ones get erased

template <class Store>
void write_old_state(Store& store) {
    for (int n = 1; n < keys; n += 2) store.put(key(n), value(n)).value();
    store.sync().value();
}

template <class Store>
void write_new_state(Store& store) {
    for (int n = 0; n < keys; ++n) (n % 2 == 0 ? store.put(key(n), value(n)) : store.erase(key(n))).value();
}

template <class Store>
void check_survivors(const char* event, const std::unique_ptr<MemoryWorld>& world) {
    INFO(std::string(event));
    auto store = Store::open("ring", {}, world->environment()).value();
    for (int n = 0; n < keys; ++n) {
        const auto expected = n % 2 == 0 ? std::optional(value(n)) : std::nullopt;
        if constexpr (std::same_as<Store, presets::Cassandra>) // a read from one replica may be stale
            CHECK(store.get(key(n), level::all).value() == expected);
        else
            CHECK(store.get(key(n)).value() == expected);
    }
}

TEST_CASE_TEMPLATE("acknowledged writes survive a kill, and a power loss after sync()", Store, documented::ReadmeRing,
                   presets::Cassandra, presets::Riak, presets::DynamoDb, presets::RedisCluster) {
    SlowWorld world;
    auto store = world.open<Store>({});
    write_old_state(store);
    write_new_state(store);
    check_survivors<Store>("kill", world.memory().kill());
    // The keys of a follower that still lags would be unavailable without their leader.
    if constexpr (std::same_as<Store, presets::RedisCluster>) store.cluster().repair().value();
    SUBCASE("one node is down") {
        store.cluster().faults().crash(NodeId{0}).value();
        if constexpr (std::same_as<Store, presets::RedisCluster>) // its followers may still count as behind
            if (!store.sync()) store.cluster().start(NodeId{0}).value();
    }
    SUBCASE("all nodes have restarted") {
        for (std::uint32_t node = 0; node < 3; ++node) {
            store.cluster().faults().crash(NodeId{node}).value();
            store.cluster().start(NodeId{node}).value();
        }
    }
    store.sync().value();
    check_survivors<Store>("power loss", world.memory().crash(CrashChoice::nothing_unsynced()));
}

TEST_CASE("writes that an asynchronous follower has missed survive a kill, and sync() needs their leader") {
    using Store = presets::RedisCluster;
    constexpr NodeId leader{0};
    SlowWorld world;
    auto store = world.open<Store>({});
    write_old_state(store);
    for (const NodeId follower : {NodeId{1}, NodeId{2}}) store.cluster().faults().cut(leader, follower);
    write_new_state(store);
    check_survivors<Store>("kill", world.memory().kill());

    store.cluster().faults().crash(leader).value();
    store.cluster().faults().heal_all();
    CHECK(store.sync().error() == Errc::unavailable);
}

TEST_CASE("a follower that has rejected writes does not replace its leader") {
    using Store = presets::RedisCluster;
    for (const int code : {ENOSPC, EIO}) {
        CAPTURE(code);
        MemoryWorld world;
        auto store = Store::open("ring", small<Store>(3), world.environment()).value();
        auto cluster = store.cluster();
        const NodeId leader = cluster.owners("k")[0], follower = cluster.owners("k")[1];
        store.put("k", "old").value();
        for (const CallKind kind : {CallKind::create, CallKind::write, CallKind::reserve})
            world.inject({.kind = kind,
                          .os_code = code,
                          .for_ever = true,
                          .path = "ring/node-" + std::to_string(follower.number)});
        store.put("k", std::string(10'000, 'n')).value();
        cluster.stop(leader).value();
        world.clear_faults();
        store.resume().value();
        CHECK_THROWS_WITH(store.put("k", "fork").value(), doctest::Contains("may have the only copy"));
        cluster.start(leader).value();
        cluster.stop(leader).value();
        CHECK(store.get("k").value().value().size() == 10'000);
    }
}

TEST_CASE("a follower that has rejected writes does not replace its leader in the next run") {
    using Store = presets::RedisCluster;
    for (const bool closes : {false, true})
        for (const bool starts_late : {false, true}) {
            CAPTURE(closes);
            CAPTURE(starts_late);
            MemoryWorld world;
            auto earlier = Store::open("ring", small<Store>(3), world.environment()).value();
            const NodeId leader = earlier.cluster().owners("k")[0], follower = earlier.cluster().owners("k")[1];
            const std::string directory = "ring/node-" + std::to_string(follower.number);
            earlier.put("k", "old").value();
            earlier.sync().value();
            for (const CallKind kind : {CallKind::create, CallKind::reserve})
                world.inject({.kind = kind, .os_code = ENOSPC, .for_ever = true, .path = directory});
            earlier.put("k", std::string(10'000, 'n'), {.sync = true}).value();
            if (closes) {
                world.clear_faults();
                earlier.close().value();
            }
            const auto next = world.kill();
            if (starts_late) next->files().rename(directory, "ring/unmounted").value();
            auto store = Store::open("ring", small<Store>(3), next->environment()).value();
            auto cluster = store.cluster();
            if (starts_late) {
                next->files().rename("ring/unmounted", directory).value();
                for (const CallKind kind : {CallKind::create, CallKind::reserve})
                    next->inject({.kind = kind, .os_code = ENOSPC, .for_ever = true, .path = directory});
                (void)cluster.start(follower);
            }
            cluster.stop(leader).value();
            next->clear_faults();
            (void)store.resume();
            const auto without_leader = store.get("k");
            CHECK((!without_leader.ok() || without_leader->value().size() == 10'000));
            cluster.start(leader).value();
            CHECK(store.get("k").value().value().size() == 10'000);
        }
}

TEST_CASE("a slow leader is kept while its follower lacks writes") {
    using Store = presets::RedisCluster;
    SlowWorld world;
    auto options = synced<Store>();
    options.log.sync = Store::Options().log.sync;
    auto store = world.open<Store>(options);
    auto cluster = store.cluster();
    const NodeId leader = cluster.owners("k")[0], follower = cluster.owners("k")[1];
    store.put("k", "old").value();
    cluster.stop(follower).value();
    store.put("k", "new").value();
    const auto is_readable = [&] {
        const auto found = store.get("k");
        CHECK((found.ok() ? found.value() == "new" : found.error() == Errc::unavailable));
        return found.ok();
    };
    const auto hung_at = std::chrono::steady_clock::now();
    world.hang_device(leader.number);
    const std::jthread syncing([&] { (void)store.put("k", "new", {.sync = true}); });
    CHECK(eventually([&] { return liveness(store, leader.number) == Liveness::suspect; }));
    bool has_started = false, is_kept = false;
    {
        const std::jthread starting([&] { has_started = cluster.start(follower).has_value(); });
        CHECK(eventually([&] { return liveness(store, follower.number) != Liveness::dead; }));
        is_kept = is_readable();
        world.heal();
    }
    // On a busy machine, the disk may hold up start() for so long that it counts as hung, and its node has to restart.
    const bool was_only_slow =
        std::chrono::steady_clock::now() - hung_at < Duration(detail::ring::Supervisor::short_timeout_us);
    if (was_only_slow) CHECK((has_started && is_kept && is_readable()));
    CHECK(eventually(is_readable));
}

TEST_CASE("a follower that has caught up takes over although it could not catch up with another node") {
    using Store = presets::RedisCluster;
    MemoryWorld world;
    auto store = Store::open("ring", small<Store>(5), world.environment()).value();
    auto cluster = store.cluster();
    const NodeId leader = cluster.owners("k")[0], follower = cluster.owners("k")[1];
    NodeId absent = leader;
    for (int n = 0; absent == leader; ++n) {
        if (const auto owners = cluster.owners(key(n)); owners[0] == follower) absent = owners[1];
        store.put(key(n), "old").value();
    }
    store.put("k", "old").value();
    cluster.stop(follower).value();
    store.put("k", "new").value();
    cluster.stop(absent).value();
    SUBCASE("in the same run") {}
    SUBCASE("in the next run") {
        (void)store.close();
        const std::string directory = "ring/node-" + std::to_string(absent.number);
        world.files().rename(directory, "ring/unmounted").value();
        store = Store::open("ring", small<Store>(5), world.environment()).value();
        cluster = store.cluster();
        cluster.stop(follower).value();
    }
    cluster.start(follower).value();
    cluster.stop(leader).value();
    CHECK(store.get("k").value() == "new");
}

} // namespace ring_durability
