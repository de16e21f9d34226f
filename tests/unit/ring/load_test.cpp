// Tests a ring's load statistics by shard and by key.
#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

TEST_CASE_TEMPLATE("a ring reports its hottest keys and shards", S, Strict, Leaders) {
    MemoryWorld world;
    auto store = S::open("ring", small<S>(), world.environment()).value();
    store.put("front page", std::string(1'000, 'x')).value();
    CHECK(store.cluster().load().requests() == 0);
    constexpr int requests = 40'000;
    for (int n = 0; n < requests; ++n) {
        if (n % 10 == 0)
            store.put(key(n), value(n)).value(); // none of them twice
        else
            (void)store.get(n % 10 < 4 ? "front page" : n % 10 == 4 ? "imprint" : key(n)).value();
    }
    const RingLoad load = store.cluster().load();
    CHECK(load.requests() > requests * 9 / 10);
    CHECK(load.requests() < requests * 11 / 10);
    REQUIRE(load.hot_keys.size() == 2);
    CHECK(load.hot_keys[0].key == "front page");
    CHECK(load.hot_keys[0].share == doctest::Approx(0.3).epsilon(0.2));
    CHECK(load.hot_keys[1].key == "imprint");
    CHECK(load.hot_keys[1].share == doctest::Approx(0.1).epsilon(0.3));
    const auto hottest = std::ranges::max_element(load.shards, {}, &RingLoad::Shard::requests);
    CHECK(hottest->bytes > 900 * hottest->requests);
}

TEST_CASE("keys that cool down are forgotten and long keys are truncated") {
    detail::ring::FrequentKeys keys;
    const std::string first(100, 'a');
    for (int n = 0; n < 10'000; ++n) keys.add(n % 2 == 0 ? Bytes(first) : Bytes(key(n)));
    REQUIRE(keys.list().size() == 1);
    CHECK(keys.list()[0].key == first.substr(0, 64));
    for (int n = 0; n < 200'000; ++n) keys.add(n % 2 == 0 ? Bytes("b") : Bytes(key(n)));
    REQUIRE(keys.list().size() == 1);
    CHECK(keys.list()[0].key == "b");
}
