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
    // While a leader is down, the background catch-up of a lagging follower elects that follower. With Ack::async, this
    // failover loses the writes that it has missed.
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

} // namespace ring_durability
