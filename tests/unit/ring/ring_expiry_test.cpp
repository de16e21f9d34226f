// Tests TTLs on a ring.
#include <kvilt/backup.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/map.hpp>
#include <kvilt/ring/session.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using Ring = ring::Slotted;

namespace {

struct Login {
    std::string token{};
    int requests = 0;
};
using Sessions = Table<Login, PrimaryKey<&Login::token>>;

template <class S>
constexpr bool has_leader = S::template has<Capability::leader>;

void turn_back(MemoryWorld& world) { world.clock().set_wall_time(world.clock().wall_time() - 1h); }

template <class S>
std::string keys_of(const S& store) {
    std::string keys;
    for (const auto& [key, value] : store.scan(Range{})) keys.append(key).append(" ");
    return keys;
}

// What the nodes of the ring answer, each one as the only coordinator and asking one replica.
template <class S>
bool any_node_has(S& store, const std::string& key) {
    bool any = false;
    for (const NodeStatus& status : store.cluster().nodes())
        any = any || store.via(status.node).get(key, {.level = ConsistencyLevel::one}).value().has_value();
    return any;
}

template <class S>
S open_ring(MemoryWorld& world, std::size_t nodes = 5) {
    return S::open("ring", ring::small<S>(nodes), world.environment()).value();
}

// Runs maintenance until nothing is due, and returns the numbers of expired and purged keys.
using Reclaimed = std::pair<std::uint64_t, std::uint64_t>;
template <class S>
Reclaimed reclaim(S& store) {
    const MaintainReport report = store.cluster().maintain({.bytes_max = 1_GiB});
    REQUIRE_FALSE(report.more);
    return {report.expired_keys, report.purged_keys};
}

bool has_ttl_marker(MemoryWorld& world) {
    const auto manifest = detail::engine::Manifest::read(world.environment(), "ring").value();
    return detail::engine::has_format(manifest.state().formats, detail::engine::expiry_format) ||
           detail::engine::is_expiring_lww(manifest.state().formats);
}

} // namespace

TEST_CASE_TEMPLATE("every operation on a ring treats a value as absent from its deadline on", S, Ring, ring::Leaders,
                   ring::Sloppy) {
    MemoryWorld world;
    auto store = open_ring<S>(world);
    auto sessions = Sessions::open(store, "sessions").value();
    const auto at = world.clock().wall_time() + 1h;
    store.put("cart", "tea", {.expires_in = 1h}).value();
    store.put("offer", "jam", {.expires_at = at, .level = ConsistencyLevel::all}).value();
    store.via(NodeId{1}).put("lock", "ann", {.expires_in = 1h}).value();
    store.put("past", "", {.expires_in = 0s}).value();
    store.put("user", "ann").value();
    sessions.put({"t1", 5}, {.expires_in = 1h}).value();
    sessions.put({"t2", 6}).value();

    CHECK(keys_of(store) == "cart lock offer user ");
    const std::chrono::microseconds tick = 1ms; // the resolution of the clock
    world.clock().advance(1h - tick);
    CHECK(store.get("cart").value() == "tea");
    CHECK(store.ttl("cart").value() == tick);
    CHECK(store.ttl("user").value() == forever);
    CHECK(sessions.ttl("t1").value() == tick);
    CHECK(sessions.get("t1").value()->requests == 5);
    CHECK_FALSE(store.get("past").value());

    world.clock().advance(tick);
    CHECK(store.get_many({"cart", "offer", "lock", "user"}).value() ==
          std::vector<std::optional<std::string>>{std::nullopt, std::nullopt, std::nullopt, "ann"});
    CHECK(store.fetch("cart").value().values.empty());
    CHECK_FALSE(store.view("offer", [](Bytes) {}).value());
    CHECK_FALSE(store.ttl("lock").value());
    CHECK_FALSE(sessions.get("t1").value());
    CHECK(sessions.get("t2").value()->requests == 6);
    CHECK(keys_of(store) == "user ");

    store.put("cart", "milk").value(); // without a deadline
    world.clock().advance(1h);
    CHECK(store.get("cart").value() == "milk");
}

TEST_CASE_TEMPLATE("a value that a ring read or scan saw expire stays absent when the clock is set back", S, Ring,
                   ring::Leaders, ring::Siblings, ring::Sloppy) {
    MemoryWorld world;
    auto store = open_ring<S>(world);
    for (const char* key : {"read", "scanned", "unseen"}) store.put(key, "value", {.expires_in = 30min}).value();
    world.clock().advance(1h);
    SUBCASE("by a read") {
        CHECK_FALSE(store.get("read").value());
        turn_back(world);
        CHECK_FALSE(any_node_has(store, "read"));
        CHECK_FALSE(any_node_has(store, "unseen"));
    }
    SUBCASE("by a scan") {
        CHECK(keys_of(store) == "");
        turn_back(world);
        CHECK(keys_of(store) == "");
        CHECK_FALSE(any_node_has(store, "scanned"));
    }
    SUBCASE("in the next process too") {
        CHECK(keys_of(store) == "");
        store.close().value();
        turn_back(world);
        store = open_ring<S>(world);
        CHECK(keys_of(store) == "");
    }
    SUBCASE("after a rebuild and a failover") {
        const auto replicas = store.cluster().owners("read");
        CHECK_FALSE(store.get("read").value());
        turn_back(world);
        store.cluster().stop(replicas[1]).value();
        store.cluster().rebuild(replicas[1]).value();
        store.cluster().faults().crash(replicas[0]).value();
        CHECK_FALSE(store.get("read").value());
        CHECK(store.ttl("unseen").value() == RemainingTtl());
    }
}

TEST_CASE_TEMPLATE("an expiry survives a power loss and a step back of the clock, whatever has noticed it", S, Ring,
                   ring::Leaders, ring::Siblings, ring::Sloppy) {
    const auto check = [](const auto& see_expiry) {
        MemoryWorld world;
        auto store = open_ring<S>(world, 3);
        store.put("key", "value", {.expires_in = 30min, .sync = true}).value();
        world.clock().advance(1h);
        see_expiry(store);
        REQUIRE_FALSE(store.get("key").value());
        for (const bool is_kill : {false, true})
            for (const NodeId lost : {NodeId{0}, NodeId{1}, NodeId{2}}) {
                const auto next = is_kill ? world.kill() : world.crash(CrashChoice::nothing_unsynced());
                turn_back(*next);
                ring::lose_disk(*next, "ring/node-" + std::to_string(lost.number));
                CHECK_FALSE(open_ring<S>(*next, 3).get("key").value());
            }
    };
    const auto expire_on_one_node = [](S& store) {
        for (const NodeId node : {NodeId{1}, NodeId{2}}) store.cluster().stop(node).value();
        reclaim(store);
        for (const NodeId node : {NodeId{1}, NodeId{2}}) store.cluster().start(node).value();
    };
    SUBCASE("seen by a read") {
        check([](S&) {});
    }
    SUBCASE("seen by a scan") {
        check([](S& store) { CHECK(keys_of(store) == ""); });
    }
    SUBCASE("seen by maintenance") {
        check([](S& store) {
            store.cluster().stop(NodeId{2}).value(); // a purge would sync
            reclaim(store);
        });
    }
    SUBCASE("seen by a repair") {
        check([](S& store) { store.cluster().repair().value(); });
    }
    SUBCASE("seen by one node") { check(expire_on_one_node); }
    SUBCASE("seen by one node, and spread by anti-entropy") {
        check([&](S& store) {
            expire_on_one_node(store);
            store.cluster().stop(NodeId{2}).value();
            reclaim(store);
        });
    }
}

TEST_CASE("an expired sibling that a put has removed stays absent after a power loss and a step back of the clock") {
    MemoryWorld world;
    auto store = open_ring<ring::Siblings>(world, 3);
    store.put("key", "old", {.expires_in = 30min, .sync = true}).value();
    store.close().value(); // or the clock's timer would remember the deadline, and persist it before the put
    store = open_ring<ring::Siblings>(world, 3);
    world.clock().advance(1h);
    store.put("key", "new").value();
    REQUIRE(store.get("key").value() == "new");
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    turn_back(*next);
    CHECK(open_ring<ring::Siblings>(*next, 3).get("key").value() != "old");
}

TEST_CASE_TEMPLATE("without leaders, one sync per node covers all expiries", S, Ring, ring::Siblings, ring::Sloppy) {
    MemoryWorld world;
    auto options = ring::small<S>(3);
    options.log.segment_bytes_min = 1_MiB; // a new segment takes syncs too
    auto store = S::open("ring", options, world.environment()).value();
    for (int i = 0; i < 100; ++i) store.put(ring::key(i), "value", {.expires_in = 2h}).value();
    int syncs = 0;
    world.on_call([&](const Call& call) { syncs += call.kind == CallKind::sync && call.done; });
    for (const int expected : {0, 3}) {
        world.clock().advance(1h);
        for (int i = 0; i < 100; ++i) CHECK(store.get(ring::key(i)).value().has_value() == (expected == 0));
        CHECK(syncs == expected);
    }
    world.on_call({});
}

TEST_CASE_TEMPLATE("without leaders, no expiry is revealed while the disks cannot record the time", S, Ring,
                   ring::Siblings, ring::Sloppy) {
    MemoryWorld world;
    auto store = open_ring<S>(world, 3);
    store.put("key", "value", {.expires_in = 30min}).value();
    store.put("stays", "value", {.expires_in = 9h}).value();
    world.inject({.kind = CallKind::sync, .call = 1, .os_code = EIO, .for_ever = true});
    world.clock().advance(1h);
    CHECK(store.get("key", level::one).error() == Errc::unavailable);
    CHECK(store.get("stays", level::one).value() == "value");
    CHECK(reclaim(store).first == 0);
    world.clear_faults();
    world.clock().advance(1h);
    reclaim(store);
    CHECK_FALSE(store.get("key").value());
}

TEST_CASE_TEMPLATE("a single node suffices for an expiry where it suffices for a read", S, Ring, ring::Sloppy) {
    MemoryWorld world;
    auto store = open_ring<S>(world, 3);
    store.put("key", "value", {.expires_in = 30min, .sync = true}).value();
    SUBCASE("the others are down") {
        for (const NodeId node : {NodeId{1}, NodeId{2}}) store.cluster().stop(node).value();
    }
    SUBCASE("the others cannot sync") {
        for (const char* path : {"node-1/", "node-2/"})
            world.inject({.kind = CallKind::sync, .call = 1, .os_code = EIO, .for_ever = true, .path = path});
    }
    world.clock().advance(1h);
    CHECK_FALSE(store.get("key", level::one).value());
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    turn_back(*next);
    CHECK_FALSE(open_ring<S>(*next, 3).get("key").value());
}

TEST_CASE_TEMPLATE("a read shows an expiry only if as many nodes as it asks have recorded the time", S, Ring,
                   ring::Siblings) {
    using Remove = void (*)(S&);
    const Remove removers[] = {
        [](S&) {},
        [](S& store) { CHECK_FALSE(store.get("key", level::one).value()); },
        [](S& store) { CHECK(store.cluster().maintain({.bytes_max = 1_GiB}).expired_keys == 1); },
        [](S& store) { store.put("key", "new", {.expires_in = 0s, .level = ConsistencyLevel::one}).value(); },
    };
    for (const Remove& remove : removers)
        for (const std::uint32_t working : {1U, 2U}) {
            INFO("remover ", &remove - removers, " with ", working, " working nodes");
            MemoryWorld world;
            auto store = open_ring<S>(world, 3);
            store.put("key", "value", {.expires_in = 30min, .sync = true}).value();
            world.clock().advance(1h);
            for (std::uint32_t node = working; node < 3; ++node)
                world.inject({.kind = CallKind::sync,
                              .call = 1,
                              .os_code = EIO,
                              .for_ever = true,
                              .path = "node-" + std::to_string(node) + "/"});
            remove(store);
            const auto refused = working == 1 ? ConsistencyLevel::quorum : ConsistencyLevel::all;
            const auto allowed = working == 1 ? ConsistencyLevel::one : ConsistencyLevel::quorum;
            CHECK(store.get("key", {.level = refused}).error().subject.contains("can record that a TTL"));
            CHECK_THROWS_WITH((void)std::ranges::distance(store.scan(Range{}, {.level = refused})),
                              doctest::Contains("can record that a TTL"));
            CHECK_FALSE(store.get("key", {.level = allowed}).value());
            world.clear_faults();
            for (std::uint32_t node = working; node < 3; ++node) (void)store.cluster().faults().crash(NodeId{node});
            for (std::uint32_t node = working; node < 3; ++node) store.cluster().start(NodeId{node}).value();
            CHECK_FALSE(store.get("key", level::all).value());
        }
}

TEST_CASE("expiries do not keep a read from succeeding with as many nodes as it asks") {
    MemoryWorld world;
    SUBCASE("with W > R") {
        auto store = open_ring<ring::ReadOne>(world, 3);
        store.put("key", "value", {.expires_in = 30min}).value();
        store.put("erased", "value").value();
        store.erase("erased").value();
        store.cluster().stop(NodeId{2}).value();
        world.clock().advance(1h);
        REQUIRE(reclaim(store).first == 1);
        CHECK_FALSE(store.get("erased").value());
        CHECK(keys_of(store) == "");
    }
    SUBCASE("if nothing has expired") {
        auto store = open_ring<ring::Siblings>(world, 3);
        store.put("key", "value", {.expires_in = 9h}).value();
        world.inject({.kind = CallKind::sync, .call = 1, .os_code = EIO, .for_ever = true, .path = "node-2/"});
        for (int hour = 0; hour < 2; ++hour) {
            world.clock().advance(1h);
            store.put("other", "value", {.expires_in = 9h}).value();
        }
        CHECK(store.get("key").value() == "value");
        CHECK(store.get("key", level::all).value() == "value");
    }
}

TEST_CASE("the time that a late node brings along is recorded on the others before a quorum read relies on it") {
    MemoryWorld world;
    auto store = open_ring<Ring>(world, 3);
    store.put("key", "value", {.expires_in = 30min, .sync = true}).value();
    for (const NodeId node : {NodeId{1}, NodeId{2}}) store.cluster().stop(node).value();
    world.clock().advance(1h);
    REQUIRE_FALSE(store.get("key", level::one).value());
    const auto second = world.kill();
    turn_back(*second);
    second->inject({.kind = CallKind::open, .call = 1, .os_code = EIO, .for_ever = true, .path = "node-0/"});
    auto reopened = open_ring<Ring>(*second, 3);
    REQUIRE(reopened.get("key").value() == "value");
    second->clear_faults();
    reopened.cluster().start(NodeId{0}).value();
    REQUIRE_FALSE(reopened.get("key").value());
    const auto third = second->crash(CrashChoice::nothing_unsynced());
    ring::lose_disk(*third, "ring/node-0");
    CHECK_FALSE(open_ring<Ring>(*third, 3).get("key").value());
}

TEST_CASE_TEMPLATE("a ring's backup has the time of its TTL clock", S, Ring, ring::Leaders) {
    MemoryWorld world;
    auto store = open_ring<S>(world, 3);
    store.put("gone", "value", {.expires_in = 1h}).value();
    store.put("stays", "value", {.expires_in = 5h}).value();
    world.clock().advance(4h);
    Backups backups("backups", world.environment());
    backups.add(store).value();
    for (int hour = 0; hour < 24; ++hour) turn_back(world);
    backups.restore("restored").value();
    const auto restored = S::open("restored", ring::small<S>(3), world.environment()).value();
    CHECK(keys_of(restored) == "stays ");
    CHECK(*restored.ttl("stays").value() <= 1h);
}

TEST_CASE_TEMPLATE("a backup does not withdraw the time that is already durable", S, Ring, ring::Leaders) {
    MemoryWorld world;
    auto store = open_ring<S>(world, 3);
    store.put("key", "value", {.expires_in = 5s, .sync = true}).value(); // the clock's record covers ten seconds
    world.clock().advance(1s);
    Backups("backups", world.environment()).add(store).value();
    store.sync().value();
    world.clock().advance(5s);
    REQUIRE_FALSE(store.get("key").value());
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    turn_back(*next);
    CHECK_FALSE(open_ring<S>(*next, 3).get("key").value());
}

TEST_CASE("a ring without a WAL does not flush for its clock, but stores it with the data") {
    using NoWal = assemble<memtable::Art<>, table::Lsm<>, partition::Ring<16>, replication::Quorum<3, 2, 2>,
                           conflict::LastWriteWins<>>;
    MemoryWorld world;
    auto store = NoWal::open("ring", {}, world.environment()).value();
    store.put("key", "value", {.expires_in = 30min}).value();
    store.flush().value();
    const std::uint64_t flushes = store.stats().flushes;
    for (int minute = 0; minute < 60; ++minute) {
        world.clock().advance(1min);
        store.put("other", "value", {.expires_in = 1s}).value();
    }
    CHECK(store.stats().flushes == flushes);
    store.flush().value();
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    turn_back(*next);
    CHECK_FALSE(NoWal::open("ring", {}, next->environment()).value().get("key").value());
}

TEST_CASE_TEMPLATE("TTLs keep their length after a step back of the clock and a power loss", S, Ring, ring::Siblings) {
    MemoryWorld world;
    auto store = open_ring<S>(world, 3);
    store.put("before", "value", {.expires_in = 10min, .sync = true}).value();
    turn_back(world);
    store.put("after", "value", {.expires_in = 10min, .sync = true}).value();
    store.put("at", "value", {.expires_at = world.clock().wall_time() + 10min, .sync = true}).value();
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    auto reopened = open_ring<S>(*next, 3);
    next->clock().advance(9min);
    CHECK(keys_of(reopened) == "after at before ");
    next->clock().advance(1min);
    CHECK(keys_of(reopened) == "");
}

TEST_CASE("repair reclaims expired values without a read") {
    MemoryWorld world;
    auto store = Ring::open("ring", ring::small<Ring>(), world.environment()).value();
    for (int i = 0; i < 300; ++i) store.put(ring::key(i), std::string(1000, 'v'), {.expires_in = 30min}).value();
    store.put("stays", "value", {.expires_in = 3h}).value();
    store.compact().value();
    const std::uint64_t full_bytes = store.stats().live_bytes;
    CHECK(store.cluster().repair().value().purged_keys == 0);
    world.clock().advance(1h);
    CHECK(store.cluster().repair().value().purged_keys == 300);
    CHECK(store.cluster().repair().value().purged_keys == 0);
    store.compact().value();
    CHECK(store.stats().live_bytes < full_bytes / 20);
    CHECK(store.get("stays").value() == "value");
}

TEST_CASE("a node that was down does not resurrect a value that an expired value had replaced") {
    MemoryWorld world;
    auto options = ring::small<Ring>(3);
    options.replication.hint_bytes_max = 0;
    auto store = Ring::open("ring", options, world.environment()).value();
    store.put("key", "old").value();
    store.cluster().stop(NodeId{2}).value();
    store.put("key", "new", {.expires_in = 30min}).value();
    world.clock().advance(1h);
    CHECK(store.cluster().repair().value().purged_keys == 0); // the node may have an older value
    CHECK_FALSE(store.get("key").value());
    store.cluster().start(NodeId{2}).value();
    CHECK(store.cluster().repair().value().purged_keys == 1);
    CHECK_FALSE(any_node_has(store, "key"));
    turn_back(world);
    CHECK_FALSE(any_node_has(store, "key"));
}

TEST_CASE("a read that finds an expired value needs as many replicas as an erase at its level") {
    MemoryWorld world;
    auto store = Ring::open("ring", ring::small<Ring>(3), world.environment()).value();
    for (const char* key : {"a", "b"}) store.put(key, "value", {.expires_in = 30min}).value();
    world.clock().advance(1h);
    store.cluster().stop(NodeId{2}).value();
    CHECK_FALSE(store.get("a").value());
    store.cluster().stop(NodeId{1}).value();
    CHECK(store.get("b").error() == Errc::unavailable);
    CHECK_FALSE(store.get("b", level::one).value());
}

TEST_CASE_TEMPLATE("the entries of a map on a ring have TTLs", S, Ring, ring::Leaders, ring::Siblings) {
    MemoryWorld world;
    auto store = open_ring<S>(world);
    auto visits = Map<int, int>::open(store, "visits").value();
    visits.put(1, 10, {.expires_in = 1min}).value();
    visits.put(2, 20).value();
    CHECK(visits.at(level::all).ttl(1).value().value() <= 1min);
    CHECK(visits.ttl(2).value() == forever);
    world.clock().advance(2min);
    CHECK(!visits.contains(1).value());
    CHECK(visits.query().fetch().value().rows.size() == 1);
    CHECK(visits.query().first().value() == std::pair(2, 20));
}

// ---- maintenance

TEST_CASE_TEMPLATE("maintain() reclaims expired values without a read", S, Ring, ring::Sloppy) {
    MemoryWorld world;
    auto store = open_ring<S>(world);
    for (int i = 0; i < 600; ++i) store.put(ring::key(i), std::string(1000, 'v'), {.expires_in = 30min}).value();
    store.put("later", "value", {.expires_in = 3h}).value();
    store.put("stays", "value").value();
    store.compact().value();
    const std::uint64_t full_bytes = store.stats().live_bytes;
    CHECK(reclaim(store) == Reclaimed(0, 0));

    world.clock().advance(30min - 1us);
    CHECK_FALSE(store.cluster().maintain({.time_max = 0s}).more); // not a single task was due
    world.clock().advance(1us);
    CHECK(reclaim(store) == Reclaimed(600, 600));
    store.compact().value();
    CHECK(store.stats().live_bytes < full_bytes / 20);

    store.put("sooner", "value", {.expires_in = 1min}).value();
    world.clock().advance(1min);
    CHECK(reclaim(store) == Reclaimed(1, 1));

    store.close().value();
    world.clock().advance(3h);
    store = open_ring<S>(world);
    CHECK(reclaim(store) == Reclaimed(1, 1));
    CHECK(keys_of(store) == "stays ");
}

TEST_CASE("maintain() frees the disk space of an idle ring in which most data has expired") {
    MemoryWorld world;
    auto store = open_ring<ring::Versioned>(world, 3);
    for (int i = 0; i < 9; ++i) store.put(ring::key(i), std::string(1_MiB, 'v'), {.expires_in = 30min}).value();
    store.put("stays", "value").value();
    store.flush().value();
    const std::uint64_t full_bytes = store.stats().sstable_bytes;
    world.clock().advance(1h);
    store.cluster().stop(NodeId{0}).value();
    CHECK(reclaim(store) == Reclaimed(0, 0));
    CHECK(store.stats().sstable_bytes < full_bytes / 4);
    CHECK(store.get("stays").value() == "value");
}

TEST_CASE_TEMPLATE("maintain() removes an expired value while a node is down and purges it later", S, ring::Siblings) {
    MemoryWorld world;
    auto store = open_ring<S>(world, 3);
    store.put("key", "value", {.expires_in = 30min}).value();
    CHECK(reclaim(store) == Reclaimed(0, 0));
    const NodeId first = store.cluster().owners("key")[0];
    store.cluster().stop(first).value();
    world.clock().advance(1h);
    CHECK(reclaim(store) == Reclaimed(1, 0));
    turn_back(world);
    store.cluster().start(first).value();
    CHECK(reclaim(store) == Reclaimed(0, 1));
    CHECK_FALSE(any_node_has(store, "key"));
}

TEST_CASE("maintain() finds an expired value that only a node that was down has") {
    MemoryWorld world;
    auto options = ring::small<ring::Siblings>(3);
    options.replication.hint_bytes_max = 0;
    auto store = ring::Siblings::open("ring", options, world.environment()).value();
    for (const std::uint32_t node : {0U, 1U}) store.cluster().stop(NodeId{node}).value();
    store.put("key", "value", {.expires_in = 30min, .level = ConsistencyLevel::one}).value();
    for (const std::uint32_t node : {0U, 1U}) store.cluster().start(NodeId{node}).value();
    store.cluster().stop(NodeId{2}).value();
    CHECK(reclaim(store) == Reclaimed(0, 0));
    store.cluster().start(NodeId{2}).value();
    CHECK(reclaim(store) == Reclaimed(0, 0));
    world.clock().advance(1h);
    CHECK(reclaim(store) == Reclaimed(1, 1));
}

// ---- the format marker

TEST_CASE_TEMPLATE("the first TTL marks the ring so that older releases refuse it", S, Ring, ring::Leaders,
                   ring::Siblings) {
    MemoryWorld world;
    auto store = open_ring<S>(world);
    store.put("stays", "value", {.expires_in = forever}).value();
    if constexpr (S::template has<Capability::siblings>)
        CHECK(store.put("key", "value", {.expires_in = 1h, .context = "invalid"}).error() == Errc::invalid_argument);
    CHECK_FALSE(has_ttl_marker(world));
    store.put("key", "value", {.expires_in = 1h}).value();
    CHECK(has_ttl_marker(world));

    store.close().value();
    ring::lose_disk(world, "ring"); // the nodes' directories stay
    store = open_ring<S>(world);
    CHECK(has_ttl_marker(world));
    world.clock().advance(1h);
    CHECK(keys_of(store) == "stays ");
}

TEST_CASE("copy() carries TTLs from one ring to another") {
    MemoryWorld world;
    world.clock().set_wall_time(std::chrono::floor<std::chrono::microseconds>(std::chrono::system_clock::now()));
    auto from = open_ring<ring::Leaders>(world);
    auto to = ring::Siblings::open("copy", ring::small<ring::Siblings>(), world.environment()).value();
    from.put("expires", "value", {.expires_in = 1h}).value();
    from.put("stays", "value").value();
    copy(from, to).value();
    CHECK(keys_of(to) == "expires stays ");
    world.clock().advance(48h);
    CHECK(keys_of(to) == "stays ");
}

// ---- vector clocks

TEST_CASE("each sibling expires at its own deadline") {
    MemoryWorld world;
    auto store = open_ring<ring::Siblings>(world);
    store.put("key", "short", {.expires_in = 1h}).value();
    store.put("key", "long", {.expires_in = 3h}).value();
    const auto both = store.fetch("key").value();
    CHECK(both.values.size() == 2);
    CHECK(store.ttl("key").value() == 3h);
    world.clock().advance(1h);

    SUBCASE("and stays absent when the clock is set back") {
        CHECK(keys_of(store) == "key ");
        turn_back(world);
        CHECK(store.get("key").value() == "long");
    }
    SUBCASE("and a put with an older context replaces the rest") {
        store.put("key", "merged", {.expires_in = 5h, .context = both.context}).value();
        CHECK(store.get("key").value() == "merged");
        CHECK(store.ttl("key").value() == 5h);
    }
    SUBCASE("and maintain() reclaims one after the other") {
        CHECK(reclaim(store) == Reclaimed(1, 0));
        world.clock().advance(2h);
        CHECK(reclaim(store) == Reclaimed(1, 1));
    }
}

TEST_CASE("copy() keeps the TTL of each sibling between rings whose clocks were set back") {
    MemoryWorld world;
    auto from = open_ring<ring::Siblings>(world);
    auto to = ring::Siblings::open("copy", ring::small<ring::Siblings>(), world.environment()).value();
    const auto set_back = [&](ring::Siblings& store) {
        store.put("starts the clock", "", {.expires_in = 0s}).value();
        reclaim(store);
        turn_back(world);
    };
    set_back(from), set_back(from), set_back(to);
    from.put("key", "short", {.expires_in = 1h}).value();
    from.put("key", "long", {.expires_in = 9h}).value();
    copy(from, to).value();
    CHECK(to.ttl("key").value() == 9h);
    world.clock().advance(59min);
    CHECK(to.fetch("key").value().values.size() == 2);
    world.clock().advance(1min);
    CHECK(to.get("key").value() == "long");
}

TEST_CASE("expired siblings do not count toward the limit of a key") {
    MemoryWorld world;
    auto store = open_ring<ring::Siblings>(world);
    for (std::size_t i = 0; i < conflict::VectorClock<>::siblings_max; ++i)
        store.put("key", "old", {.expires_in = 1h}).value();
    CHECK(store.put("key", "new").error() == Errc::siblings);
    world.clock().advance(1h);
    store.put("key", "new").value();
    CHECK(store.get("key").value() == "new");
}

TEST_CASE_TEMPLATE("a session accepts that a value it wrote has expired", S, ring::Leaders, ring::Siblings) {
    MemoryWorld world;
    auto store = open_ring<S>(world);
    Session session(store);
    for (const char* key : {"read", "purged"}) session.put(key, "value", {.expires_in = 1h}).value();
    CHECK(session.ttl("read").value() == 1h);
    world.clock().advance(1h);
    CHECK_FALSE(session.get("read", level::one).value());
    CHECK(reclaim(store).second == (has_leader<S> ? 0 : 2));
    CHECK_FALSE(session.get("purged", level::one).value());
}

// ---- leaders

TEST_CASE("with conflict::Version an expired value counts as absent") {
    MemoryWorld world;
    auto store = open_ring<ring::Versioned>(world);
    store.put("lease", "ann", {.expires_in = 1min}).value();
    CHECK(store.put("lease", "bob", {.expires_in = 1min}).error() == Errc::conflict);
    store.put("lease", "ann", {.expires_in = 1h, .context = store.fetch("lease").value().context}).value();
    const std::string renewed = store.fetch("lease").value().context;
    world.clock().advance(1h);
    CHECK(store.put("lease", "ann", {.expires_in = 1h, .context = renewed}).error() == Errc::conflict);
    store.put("lease", "bob", {.expires_in = 1min}).value();
    world.clock().advance(1min);
    const auto absent = store.fetch("lease").value();
    CHECK(absent.values.empty());
    store.put("lease", "eve", {.context = absent.context}).value();
    CHECK(store.ttl("lease").value() == forever);
}

TEST_CASE("even a read at level::one reveals an expiry only once a majority has the time") {
    MemoryWorld world;
    auto store = open_ring<ring::Leaders>(world, 3);
    store.put("a", "value", {.expires_in = 30min}).value();
    store.put("b", "value", {.expires_in = 90min}).value();
    store.put("c", "value", {.expires_in = 9h}).value();
    world.clock().advance(1h);
    CHECK_FALSE(store.via(NodeId{2}).get("a", level::one).value());
    for (const std::uint32_t node : {0U, 2U}) store.cluster().stop(NodeId{node}).value();
    world.clock().advance(1h);
    CHECK_FALSE(store.get("a", level::one).value());
    CHECK(store.get("b", level::one).error() == Errc::unavailable);
    CHECK(store.get("c", level::one).value() == "value");
}

TEST_CASE("keys expire while other shards have lost their majority") {
    MemoryWorld world;
    auto store = open_ring<ring::Leaders>(world);
    store.put("key", "value", {.expires_in = 30min}).value();
    const auto owners = store.cluster().owners("key");
    for (const NodeStatus& status : store.cluster().nodes())
        if (status.node != owners[0] && status.node != owners[1]) store.cluster().stop(status.node).value();
    world.clock().advance(1h);
    CHECK_FALSE(store.get("key").value());
}

TEST_CASE("with leaders an idle log drops expired values, also after a restart") {
    MemoryWorld world;
    auto store = open_ring<ring::Leaders>(world, 3);
    for (int i = 0; i < 600; ++i) store.put(ring::key(i), std::string(4000, 'v'), {.expires_in = 30min}).value();
    store.close().value();
    store = open_ring<ring::Leaders>(world, 3);
    const std::uint64_t full_bytes = store.stats().live_bytes;
    world.clock().advance(1h);
    CHECK(reclaim(store) == Reclaimed(0, 0));
    CHECK(store.stats().live_bytes < full_bytes / 2); // the active segment stays
    store.compact().value();
    CHECK(store.stats().live_bytes < full_bytes / 20);
}

TEST_CASE("with Ack::async a failover does not revive an expired value") {
    MemoryWorld world;
    auto options = ring::small<ring::Leaders>(3);
    options.replication.ack = Ack::async;
    auto store = ring::Leaders::open("ring", options, world.environment()).value();
    store.put("key", "value", {.expires_in = 30min}).value();
    world.clock().advance(1h);
    CHECK_FALSE(store.get("key").value());
    turn_back(world);
    store.cluster().faults().crash(store.cluster().owners("key")[0]).value();
    CHECK_FALSE(store.get("key").value());
}
