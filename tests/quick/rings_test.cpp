// Smoke tests for every replicated preset, replication policy and ring conflict policy, plus a short ring simulation.
#include <kvilt/ring/crdt.hpp>
#include <kvilt/ring/multi_leader.hpp>
#include <kvilt/ring/presets.hpp>

#include "../simulation/ring/ring_campaign.hpp"
#include "model.hpp"

using namespace kvilt;
using namespace std::chrono_literals;
using quick::check_in_memory, quick::check_on_disk, quick::Scans;

namespace {

// With vector clocks, a write without a context adds a sibling instead of replacing the value.
template <class S>
void check_siblings() {
    MemoryWorld world;
    auto store = S::open("ring", {.partition = {.nodes = 4}}, world.environment()).value();
    store.put("cart", "eggs").value();
    store.cluster().stop(store.cluster().owners("cart")[0]).value();
    store.put("cart", "milk").value();
    const auto siblings = store.fetch("cart").value();
    CHECK(siblings.values.size() == 2);
    store.put("cart", "eggs, milk", {.context = siblings.context}).value();
    CHECK(store.get("cart").value() == "eggs, milk");
}

} // namespace

TEST_CASE("presets::Dynamo keeps concurrent writes as siblings") { check_siblings<presets::Dynamo>(); }
TEST_CASE("presets::Riak keeps concurrent writes as siblings") { check_siblings<presets::Riak>(); }

TEST_CASE("presets::Cassandra behaves like a map") {
    check_on_disk<presets::Cassandra, Scans::yes>({.partition = {.nodes = 4}});
}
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

TEST_CASE("conflict::LastWriteWins hides a value once its TTL has passed") {
    using Sessions = assemble<log::Written, partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;
    MemoryWorld world;
    auto store = Sessions::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    store.put("session", "token", {.expires_in = 1s}).value();
    CHECK(store.get("session").value() == "token");
    world.clock().advance(2s);
    CHECK(store.get("session").value() == std::nullopt);
}

TEST_CASE("conflict::Crdt adds up the increments of different nodes") {
    assemble<partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::Crdt> store{{.partition = {.nodes = 3}}};
    Counters(store.via(NodeId{0}), "likes/").add("tea", 2).value();
    Counters(store.via(NodeId{1}), "likes/").add("tea", 3).value();
    CHECK(Counters(store, "likes/").get("tea").value() == 5);
}

TEST_CASE("a simulated ring stays linearizable under node failures and network faults") {
    using Ring = ring::Of<conflict::LastWriteWins<>, replication::Quorum<3, 2, 2, Mode::linearizable>>;
    const auto tally =
        ring::expect_no_violation<Ring>({.make = [](std::uint64_t seed) { return ring::with_faults<Ring>(seed); },
                                         .promise = ring::linearizable,
                                         .seeds = 600});
    CHECK(tally.crashes > 0);
}
