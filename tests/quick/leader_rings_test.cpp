// Smoke tests for the presets of rings with leaders.
#include <kvilt/ring/presets.hpp>

#include "model.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using quick::check_on_disk;

TEST_CASE("presets::DynamoDb behaves like a map") { check_on_disk<presets::DynamoDb>({.partition = {.nodes = 3}}); }
TEST_CASE("presets::RedisCluster behaves like a map") {
    check_on_disk<presets::RedisCluster>({.partition = {.nodes = 3}});
}

TEST_CASE("a leader lets one of two conditional writes win") {
    MemoryWorld world;
    auto store = presets::DynamoDb::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    CHECK(store.put_if_absent("leader", "ann").value());
    CHECK(!store.put_if_absent("leader", "bob").value());
    CHECK(store.get("leader").value() == "ann");
}
