// Tests listing, clearing, dropping and updating on the documented rings.
#include <kvilt/copy.hpp>
#include <kvilt/ring/session.hpp>

#include "../../../rings.hpp"
#include "../ring.hpp"
#include <algorithm>

namespace everyday_operations {

using namespace kvilt;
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
    collections::StoreKeys<S>::visit(store, prefix(row_marker), [&](Bytes key) {
        rows += !is_in_catalogue(key);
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
    store.cluster().heal_all();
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
