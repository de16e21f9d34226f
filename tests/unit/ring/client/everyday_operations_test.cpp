// Tests listing, clearing, dropping and updating on the documented rings.
#include <kvilt/copy.hpp>
#include <kvilt/ring/session.hpp>

#include "../../../rings.hpp"
#include "../ring.hpp"
#include <algorithm>

namespace everyday_operations {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using documented::ReadmeRing, documented::TutorialRing;

struct Score {
    int player = 0;
    int game = 0;
    int points = 0;
};
using Scores = Table<Score, PrimaryKey<&Score::player, &Score::game>>;
using Names = Map<int, std::string>;

std::string unite(const std::vector<std::string>& siblings) {
    return ring::UniteCharacters::merge(std::vector<Bytes>(siblings.begin(), siblings.end()));
}

template <class S>
std::size_t count_stored_rows(S& store) {
    std::size_t rows = 0;
    detail::collections::StoreKeys<S>::visit(store, prefix(detail::row_marker), [&](Bytes key) {
        rows += !detail::is_in_catalogue(key);
        return Visit::more;
    }).value();
    return rows;
}

TEST_CASE_TEMPLATE("rows are listed, cleared and dropped while a node is down, and do not return with it", S,
                   ReadmeRing, TutorialRing, presets::Dynamo, presets::Cassandra, presets::DynamoDb, presets::Riak,
                   presets::RedisCluster) {
    MemoryWorld world;
    auto store = S::open("ring", {}, world.environment()).value();
    auto names = Names::open(store, "names").value();
    {
        auto scores = Scores::open(store, "scores").value();
        for (int n = 0; n < 30; ++n) {
            store.put(ring::key(n), "value").value();
            names.put(n, "name").value();
            scores.put({n, 1, n}).value();
        }
        store.cluster().stop(NodeId{0}).value();
        int next = 0;
        for (const Score& score : scores.scan()) CHECK(score.player == next++);
        CHECK(next == 30);
        // With vector clocks, these add siblings.
        store.put(ring::key(7), "other").value();
        names.put(7, "other").value();
        scores.put({7, 1, 0}).value();
        CHECK(drop_table(store, "scores").error() == Errc::locked);
    }
    CHECK(names.count().value() == 30);
    names.clear().value();
    if (std::is_same_v<S, presets::RedisCluster>) store.cluster().start(NodeId{0}).value(); // for its catalogue
    CHECK(drop_table(store, "scores").value());
    std::size_t values = 0;
    store.fetch_each(all(), [&](Bytes, const auto& fetched) { values += fetched.values.size(); }).value();
    CHECK(values == (S::template has<Capability::siblings> ? 31 : 30));

    store.cluster().start(NodeId{0}).value();
    store.cluster().repair().value();
    CHECK(table_names(store).value().empty());
    CHECK(count_stored_rows(store) == 0);
    CHECK(!Scores::open(store, "scores").value().contains(7, 1).value());
}

TEST_CASE("clear() finds a row that has reached only one replica, and checks its options") {
    MemoryWorld world;
    auto store = ReadmeRing::open("ring", {}, world.environment()).value();
    auto scores = Scores::open(store, "scores").value();
    for (int n = 0; n < 3; ++n) store.cluster().stop(NodeId{static_cast<std::uint32_t>(n)}).value();
    store.cluster().start(NodeId{2}).value();
    for (int n = 0; n < 20; ++n) scores.put({n, 1, n}, {.level = ConsistencyLevel::one}).value();
    CHECK(scores.clear().error() == Errc::unavailable);
    ring::cut_off(store, {NodeId{2}}); // keeps its hints from being delivered
    for (const NodeId node : {NodeId{0}, NodeId{1}}) store.cluster().start(node).value();
    CHECK(scores.clear({.context = "?"}).error() == Errc::invalid_argument);
    CHECK(scores.clear({.level = ConsistencyLevel::linearizable}).error() == Errc::invalid_argument);
    scores.clear({.sync = true}).value();
    store.cluster().faults().heal_all();
    store.cluster().repair().value();
    CHECK(scores.count().value() == 0);
}

TEST_CASE_TEMPLATE("clear() and copy() do not overlook rows that wait in hints", S, presets::Dynamo,
                   presets::Cassandra) {
    MemoryWorld world;
    auto store = S::open("ring", {.partition = {.nodes = NodeList(5)}}, world.environment()).value();
    auto target = S::open("target", {}, world.environment()).value();
    auto names = Names::open(store, "names").value();
    const std::vector<NodeId> first{NodeId{0}, NodeId{1}, NodeId{2}}, second{NodeId{3}, NodeId{4}};
    for (const NodeId node : first) store.cluster().stop(node).value();
    std::uint64_t written = 0;
    for (int n = 0; n < 60; ++n) written += names.put(n, "name").has_value();
    for (const NodeId node : second) store.cluster().stop(node).value();
    for (const NodeId node : first) store.cluster().start(node).value();
    store.cluster().start(second[0]).value();
    SUBCASE("while their holder is down") {
        CHECK_THROWS_WITH(names.clear().value(), doctest::Contains("node 4 is down and may have the only copy"));
        CHECK_THROWS_WITH(copy(store, target).value(), doctest::Contains("node 4 is down and may have the only copy"));
    }
    store.cluster().start(second[1]).value();
    SUBCASE("copy") { CHECK(copy(store, target).value().entries == written); }
    SUBCASE("clear") {
        names.clear().value();
        store.cluster().repair().value();
        CHECK(names.count().value() == 0);
    }
}

template <class S>
S open_unmaintained(MemoryWorld& world, std::size_t nodes) {
    auto options = ring::small<S>(nodes);
    options.replication.maintenance.every = never;
    if constexpr (std::is_same_v<S, presets::Cassandra>) options.replication.hint_bytes_max = 0;
    return S::open("ring", options, world.environment()).value();
}

template <class S>
void stop_and_start(S& store, const std::vector<std::uint32_t>& stopped, const std::vector<std::uint32_t>& started) {
    for (const std::uint32_t node : stopped) store.cluster().stop(NodeId{node}).value();
    for (const std::uint32_t node : started) store.cluster().start(NodeId{node}).value();
}

TEST_CASE_TEMPLATE("operations on all rows change nothing while an absent node may hold the only copy of one", S,
                   presets::Cassandra, presets::RedisCluster) {
    constexpr bool has_leader = S::template has<Capability::leader>;
    const auto others = has_leader ? std::vector<std::uint32_t>{0} : std::vector<std::uint32_t>{0, 1};
    MemoryWorld world;
    auto store = open_unmaintained<S>(world, 3);
    auto target = S::open("target", {}, world.environment()).value();
    Scores::open(store, "scores").value();
    {
        auto names = Names::open(store, "names").value();
        stop_and_start(store, others, {});
        for (int n = 0; n < 20; ++n) names.put(n, "name").value();
    }
    stop_and_start(store, {2}, others);
    if (!has_leader) { // RedisCluster has too many slots for more repairs and scans
        SUBCASE("at once") {}
        SUBCASE("after a repair of the others") { store.cluster().repair().value(); }
        SUBCASE("after a restart") {
            store.cluster().repair().value();
            store.close().value();
            store = open_unmaintained<S>(world, 3);
            stop_and_start(store, {2}, {});
        }
    }
    auto names = Names::open(store, "names").value();
    const doctest::Contains advice("node 2 is down and may have the only copy");
    CHECK_THROWS_WITH(compare(store, target).value(), advice);
    CHECK_THROWS_WITH(compare(target, store).value(), advice);
    CHECK_THROWS_WITH(copy(store, target).value(), advice);
    CHECK_THROWS_WITH(names.clear().value(), advice);
    CHECK_THROWS_WITH((void)drop_table(store, "scores").value(), advice);
    CHECK(table_names(store).value().size() == 1);
    if (has_leader) return;

    stop_and_start(store, {}, {2});
    CHECK(copy(store, target).value().entries == 20);
    stop_and_start(store, {2}, {}); // the others now have all writes
    CHECK(compare(store, target).value().count == 0);
    names.clear().value();
}

TEST_CASE_TEMPLATE("a copy finds rows that only one running replica has", S, presets::Cassandra, presets::Dynamo) {
    const bool is_sloppy = std::is_same_v<S, presets::Dynamo>;
    MemoryWorld world;
    auto store = open_unmaintained<S>(world, is_sloppy ? 4 : 3);
    auto target = S::open("target", {}, world.environment()).value();
    stop_and_start(store, {0, 1}, {});
    for (int n = 0; n < 20; ++n) store.put(ring::key(n), "value").value();
    stop_and_start(store, {}, {0, 1});
    if (is_sloppy) stop_and_start(store, {3}, {});
    CHECK(compare(store, target).value().count == 20);
    CHECK(copy(store, target).value().entries == 20);
}

TEST_CASE("compare() finds all rows of a ring with W = 1 while a node joins") {
    MemoryWorld world;
    auto store = open_unmaintained<presets::Cassandra>(world, 3);
    auto empty = presets::Cassandra::open("empty", {}, world.environment()).value();
    stop_and_start(store, {0, 1}, {});
    for (int n = 0; n < 50; ++n) store.put(ring::key(n), "value").value();
    stop_and_start(store, {}, {0, 1});
    store.cluster().join({}, [&](const MoveReport&) { CHECK(compare(store, empty).value().count == 50); }).value();
}

struct Release1 {
    std::string name;
};
struct Release2 {
    std::string name;
    int age = 0;
};
struct Release3 {
    std::string name;
    int age = 0;
    int visits = 0;
};

TEST_CASE("a replica that was down does not replace the one that has its missing writes") {
    for (const std::string story : {"stop", "close", "kill", "lost disk"}) {
        CAPTURE(story);
        auto world = std::make_unique<MemoryWorld>();
        std::optional store(open_unmaintained<presets::RedisCluster>(*world, 3));
        const auto owners = store->cluster().owners("k");
        const NodeId stale = owners[story == "close"], fresh = owners[story != "close"];
        const std::string directory = "ring/node-" + std::to_string(fresh.number);
        store->put("k", "old").value();
        store->cluster().stop(stale).value();
        store->put("k", "new").value();
        if (story == "close" || story == "kill") {
            store->cluster().maintain({.anti_entropy_interval = never});
            for (const bool is_first : {true, false}) {
                if (story == "close") store->close().value();
                auto after = world->kill();
                store.reset();
                world = std::move(after);
                if (is_first) world->files().rename(directory, "ring/unmounted").value();
                store.emplace(open_unmaintained<presets::RedisCluster>(*world, 3));
                REQUIRE(!store->get("k").ok());
            }
            world->files().rename("ring/unmounted", directory).value();
        } else {
            stop_and_start(*store, {fresh.number}, {stale.number});
        }
        CHECK_THROWS_WITH(store->put("k", "fork").value(), doctest::Contains("may have the only copy"));
        if (story == "lost disk") {
            ring::lose_disk(*world, directory);
            store->cluster().rebuild(fresh).value();
        } else {
            store->cluster().start(fresh).value();
            store->cluster().maintain({.time_max = never, .anti_entropy_interval = never});
        }
        store->cluster().stop(fresh).value();
        CHECK(store->get("k").value() == (story == "lost disk" ? "old" : "new"));
    }
}

TEST_CASE("a failover between two replicas loses no schema") {
    MemoryWorld world;
    auto store = open_unmaintained<presets::RedisCluster>(world, 3);
    Map<int, Release1>::open(store, "users").value();
    const auto owners =
        store.cluster().owners(detail::collections::catalogue_key(detail::collections::entry_key_prefix, "users"));
    const std::uint32_t leader = owners[0].number, follower = owners[1].number;
    stop_and_start(store, {follower}, {});
    Map<int, Release1>::open(store, "users").value().put(-1, {"ann"}).value();
    {
        auto users = Map<int, Release2>::open(store, "users").value();
        CHECK(users.get(-1).value()->name == "ann");
        for (int n = 0; n < 10; ++n)
            CHECK_THROWS_WITH(users.put(n, {"bob", 30}).value(), doctest::Contains("needs both replicas"));
    }
    stop_and_start(store, {leader}, {follower});
    CHECK(map_names(store).value().size() == 1);
    stop_and_start(store, {}, {leader});
    auto users = Map<int, Release3>::open(store, "users").value();
    for (int n = 0; n < 10; ++n) CHECK(users.get(n).ok());
    CHECK(users.contains(-1).value());
    users.put(0, {"eve", 20, 1}).value();
}

TEST_CASE("a ring is copied while one of its nodes is down") {
    MemoryWorld world;
    auto store = presets::Dynamo::open("ring", {}, world.environment()).value();
    auto target = presets::Dynamo::open("target", {}, world.environment()).value();
    store.put("key", "value").value();
    store.cluster().stop(NodeId{0}).value();
    copy(store, target).value();
    CHECK(target.get("key").value() == "value");
}

TEST_CASE("update() merges siblings, keeps their TTL, and loses no concurrent write") {
    MemoryWorld world;
    auto store = ReadmeRing::open("ring", {}, world.environment()).value();
    const auto add_z = [](std::string& value) { value += 'z'; };
    CHECK(!store.update("key", unite, add_z, {.sync = true}).value());
    store.put("key", "a", {.expires_in = 1h}).value();
    store.put("key", "b", {.expires_in = 2h}).value();
    CHECK(store.update("key", unite, add_z).value());
    CHECK(store.get("key").value() == "abz");
    CHECK(store.ttl("key").value() == 2h);
    CHECK(store.update("key", unite, add_z, {.context = "?"}).error() == Errc::invalid_argument);
    CHECK(store.via(NodeId{1}).update("key", unite, [&](std::string&) { store.put("key", "c").value(); }).value());
    CHECK(Session(store).update("key", unite, [](std::string&) {}).value());
    CHECK(store.get("key").value() == "abcz");
    CHECK(store.update("key", unite, [](std::optional<std::string>& value) { value.reset(); }).value());
    CHECK(!store.contains("key").value());

    auto names = Names::open(store, "names").value();
    CHECK(names.update(1, unite, [](std::optional<std::string>& name) { name = "b"; }).value());
    names.put(1, "a").value();
    CHECK(names.update(1, unite, add_z).value());
    CHECK(names.get(1).value() == "abz");

    auto scores = Scores::open(store, "scores").value();
    const auto best = [](const std::vector<Score>& all) { return std::ranges::max(all, {}, &Score::points); };
    for (const int points : {5, 9}) scores.put({1, 2, points}).value();
    CHECK(scores.update(1, 2, best, [](Score& score) { ++score.game; }).error() == Errc::invalid_argument);
    CHECK(scores.update(1, 2, best, [](Score& score) { ++score.points; }).value());
    CHECK(scores.get(1, 2).value()->points == 10);
    CHECK(scores.update(1, 2, best, [&](Score&) { store.close().value(); }).error() == Errc::closed);
}

TEST_CASE("update() uses the merge function that it is given, even if the conflict policy has one") {
    ring::InMemory store;
    const auto greatest = [](const std::vector<std::string>& siblings) { return std::ranges::max(siblings); };
    const auto add_a = [](std::string& value) { value += 'a'; }; // a further merge would sort it to the front
    const auto check = [&](auto&& keys, auto key) {
        for (const char* value : {"c", "b"}) keys.put(key, value).value();
        CHECK(keys.update(key, ring::UniteCharacters(), add_a).value());
        CHECK(keys.get(key).value() == "bca");
        CHECK(keys.update(key, greatest, [&](std::string&) { keys.put(key, "d").value(); }).value());
        CHECK(keys.get(key).value() == "abcd");
        CHECK(keys.update(key, greatest, add_a).value());
        CHECK(keys.get(key).value() == "da");
    };
    check(store, "store");
    check(store.via(NodeId{1}), "client");
    check(Names::open(store, "names").value(), 1);
}

} // namespace everyday_operations
