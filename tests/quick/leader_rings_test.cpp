// Smoke tests for the presets, replication policies and conflict policies of rings with leaders.
#include <kvilt/ring/multi_leader.hpp>
#include <kvilt/ring/presets.hpp>

#include "model.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using quick::check_in_memory, quick::check_on_disk;

TEST_CASE("presets::DynamoDb behaves like a map") { check_on_disk<presets::DynamoDb>({.partition = {.nodes = 3}}); }
TEST_CASE("presets::RedisCluster behaves like a map") {
    check_on_disk<presets::RedisCluster>({.partition = {.nodes = 3}});
}

TEST_CASE("a two-site ring behaves like a map") {
    using Sites = assemble<partition::Slots<>, replication::MultiLeader<2, 3>, conflict::LastWriteWins<>>;
    const NodeSpec bern{.site = "bern"}, oslo{.site = "oslo"};
    check_in_memory<Sites>({.partition = {.nodes = {bern, bern, bern, oslo, oslo, oslo}}});
}

TEST_CASE("conflict::Version lets one of two conditional writes win") {
    using Versioned = assemble<log::Written, partition::Ring<>, replication::LeaderFollower<3>, conflict::Version>;
    MemoryWorld world;
    auto store = Versioned::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    store.put("counter", "0").value();
    const auto read = store.fetch("counter").value();
    CHECK(store.put("another", "1", {.context = read.context}).error() == Errc::invalid_argument);
    CHECK(store.put("counter", "1", {.context = read.context}).has_value());
    CHECK(store.put("counter", "2", {.context = read.context}).error() == Errc::conflict);
    CHECK(store.get("counter").value() == "1");
}
