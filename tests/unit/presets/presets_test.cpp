// Tests the distinguishing behaviour of each replicated preset.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <class S>
typename S::Options small(std::size_t nodes = 5) {
    typename S::Options options;
    options.log.segment_bytes_min = 4096;
    options.partition.nodes = NodeList(nodes);
    return options;
}

} // namespace

TEST_CASE("the consistency level decides how many replicas must respond") {
    MemoryWorld world;
    auto store = presets::Cassandra::open("ring", small<presets::Cassandra>(), world.environment()).value();
    CHECK(store.put("k", "v").value().replicas >= 1);
    const auto replicas = store.cluster().owners("k");
    for (const int away : {0, 1}) store.cluster().stop(replicas[static_cast<std::size_t>(away)]).value();
    const auto written = store.put("k", "w").value(); // one replica is enough by default
    CHECK(written.replicas == 1);
    CHECK(written.hints == 2);
    CHECK(store.put("k", "x", level::quorum).error() == Errc::unavailable);
    CHECK(store.get("k").value() == "w");
    CHECK(store.get("k", level::quorum).error() == Errc::unavailable);
    for (const int back : {0, 1}) store.cluster().start(replicas[static_cast<std::size_t>(back)]).value();
    CHECK(store.get("k", level::all).value() == "w"); // the hints were delivered to the replicas
    store.put("k", "x", level::all).value();
    CHECK(store.get("k", level::one).value() == "x");
}

TEST_CASE("a store created by presets::Cassandra in version 0.5.0 opens and its tables can be scanned") {
    using Former = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<compaction::Tiered, filter::Bloom<10>>,
                         partition::Ring<16>, replication::Quorum<3, 1, 1>, conflict::LastWriteWins<>>;
    struct Reading {
        std::string sensor{};
        std::int64_t day = 0;
        double value = 0;
    };
    using Readings = Table<Reading, PrimaryKey<&Reading::sensor, &Reading::day>>;
    const auto text_of = [](auto rows) {
        std::string text;
        for (const Reading& row : rows) text += row.sensor + std::to_string(row.day) + ' ';
        return text;
    };
    MemoryWorld world;
    {
        auto store = Former::open("ring", small<Former>(), world.environment()).value();
        auto readings = Readings::open(store, "readings").value();
        for (const char* sensor : {"b", "c", "a"})
            for (const int day : {2, 1}) readings.put({sensor, day, 0.5}).value();
        store.put("k", "v").value();
        store.close().value();
    }
    auto store = presets::Cassandra::open("ring", small<presets::Cassandra>(), world.environment()).value();
    CHECK(store.get("k").value() == "v");
    auto readings = Readings::open(store, "readings").value();
    readings.put({"b", 3, 0.5}, {.level = ConsistencyLevel::quorum}).value();
    CHECK(text_of(readings.query("b").at_least(2)) == "b2 b3 ");
    CHECK(text_of(readings.at(level::quorum).query("b").reverse()) == "b3 b2 b1 ");
    CHECK(text_of(readings.scan()) == "a1 a2 b1 b2 b3 c1 c2 ");
}

TEST_CASE("a sloppy ring accepts writes whichever nodes are down and keeps concurrent values") {
    MemoryWorld world;
    auto options = small<presets::Dynamo>();
    options.partition.nodes = {{.rack = "a"}, {.rack = "b"}, {.rack = "c"}, {.capacity = 2, .rack = "a"}};
    auto store = presets::Dynamo::open("ring", options, world.environment()).value();
    store.cluster().stop(NodeId{0}).value();
    store.cluster().stop(NodeId{1}).value();
    for (int i = 0; i < 100; ++i) REQUIRE(store.put(std::to_string(i), std::to_string(-i)).has_value());
    store.cluster().start(NodeId{0}).value();
    store.cluster().start(NodeId{1}).value();
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    for (int i = 0; i < 100; ++i) REQUIRE(store.get(std::to_string(i), level::all).value() == std::to_string(-i));
    CHECK(store.put("1", "blind").has_value());
    CHECK(store.fetch("1").value().values.size() == 2);
}

TEST_CASE("keys with the same hash tag have the same leader and its follower can take over") {
    MemoryWorld world;
    using Preset = presets::RedisCluster;
    auto store = Preset::open("ring", small<Preset>(3), world.environment()).value();
    const auto replicas = store.cluster().owners("{user1000}.following");
    CHECK(store.cluster().owners("{user1000}.followers") == replicas);
    CHECK(replicas.size() == 2);
    store.put("{user1000}.following", "ann").value();
    store.put("{user1000}.followers", "bob").value();
    store.cluster().faults().crash(replicas[0]).value();
    CHECK(store.get("{user1000}.following").value() == "ann");
    store.put("{user1000}.followers", "bob carl").value();
    store.cluster().start(replicas[0]).value();
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    CHECK(store.via(replicas[0]).get("{user1000}.followers").value() == "bob carl");
}

TEST_CASE("a ring rejects the keys that are reserved for maps") {
    MemoryWorld world;
    auto store = presets::Cassandra::open("ring", small<presets::Cassandra>(), world.environment()).value();
    auto client = store.via(NodeId{0});
    const std::string key = std::string(detail::row_marker) + "key";
    CHECK(store.put(key, "v").error() == Errc::invalid_argument);
    CHECK(store.get(key).error() == Errc::invalid_argument);
    CHECK(store.get_many({key}).error() == Errc::invalid_argument);
    CHECK(client.put(key, "v").error() == Errc::invalid_argument);
    CHECK(client.erase(key).error() == Errc::invalid_argument);
    CHECK(client.get(key).error() == Errc::invalid_argument);
    CHECK(client.fetch(key).error() == Errc::invalid_argument);
}
