// Tests TTLs on a ring.
#include <kvilt/expiry.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include "ring.hpp"

using namespace kvilt;
using namespace std::chrono_literals;
using Ring = ring::Expiring;

namespace {

struct Session {
    std::string token{};
    int requests = 0;
};
using Sessions = Table<Session, PrimaryKey<&Session::token>>;

void turn_back(MemoryWorld& world) { world.clock().set_wall_time(world.clock().wall_time() - 1h); }

std::string keys_of(const Ring& store) {
    std::string keys;
    for (const auto& [key, value] : store.scan(Range{})) keys.append(key).append(" ");
    return keys;
}

// What the nodes of the ring answer, each one as the only coordinator and asking one replica.
bool any_node_has(Ring& store, const std::string& key) {
    bool any = false;
    for (const NodeStatus& status : store.cluster().nodes())
        any = any || store.via(status.node).get(key, {.level = ConsistencyLevel::one}).value().has_value();
    return any;
}

} // namespace

TEST_CASE("every operation on a ring treats a value as absent from its deadline on") {
    MemoryWorld world;
    auto store = Ring::open("ring", ring::small<Ring>(), world.environment()).value();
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
    world.clock().advance(1h - 1us);
    CHECK(store.get("cart").value() == "tea");
    CHECK(store.ttl("cart").value() == 1us);
    CHECK(store.ttl("user").value() == forever);
    CHECK(sessions.ttl("t1").value() == 1us);
    CHECK(sessions.get("t1").value()->requests == 5);
    CHECK_FALSE(store.get("past").value());

    world.clock().advance(1us);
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

TEST_CASE("a value that a ring read or scan saw expire stays absent when the clock is set back") {
    MemoryWorld world;
    auto store = Ring::open("ring", ring::small<Ring>(), world.environment()).value();
    for (const char* key : {"read", "scanned", "unseen"}) store.put(key, "value", {.expires_in = 30min}).value();
    world.clock().advance(1h);
    SUBCASE("by a read") {
        CHECK_FALSE(store.get("read").value());
        turn_back(world);
        CHECK_FALSE(any_node_has(store, "read"));
        CHECK(any_node_has(store, "unseen")); // the clock was wrong before anybody looked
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
        store = Ring::open("ring", ring::small<Ring>(), world.environment()).value();
        CHECK(keys_of(store) == "");
    }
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

TEST_CASE("the entries of a map on a ring have TTLs") {
    MemoryWorld world;
    auto store = Ring::open("ring", ring::small<Ring>(), world.environment()).value();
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
