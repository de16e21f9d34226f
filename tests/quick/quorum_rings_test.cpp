// Smoke tests for the presets and conflict policies of rings with quorums.
#include <kvilt/ring/crdt.hpp>
#include <kvilt/ring/multi_leader.hpp>
#include <kvilt/ring/presets.hpp>

#include "model.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using quick::check_on_disk, quick::Scans;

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

TEST_CASE("conflict::LastWriteWins hides a value once its TTL has passed") {
    MemoryWorld world;
    auto store = presets::Cassandra::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    store.put("session", "token", {.expires_in = 1s}).value();
    CHECK(store.get("session").value() == "token");
    world.clock().advance(2s);
    CHECK(store.get("session").value() == std::nullopt);
}

// Uses the engine of presets::Riak, which is compiled already.
TEST_CASE("conflict::Crdt adds up the increments of two sites") {
    using Sites = assemble<memtable::Art<threads::Many>, log::Written, partition::Slots<64>,
                           replication::MultiLeader<2, 3>, conflict::Crdt>;
    const NodeSpec bern{.site = "bern"}, oslo{.site = "oslo"};
    MemoryWorld world;
    auto store =
        Sites::open("ring", {.partition = {.nodes = {bern, bern, bern, oslo, oslo, oslo}}}, world.environment())
            .value();
    Counters(store.via(NodeId{0}), "likes/").add("tea", 2).value();
    Counters(store.via(NodeId{3}), "likes/").add("tea", 3).value();
    CHECK(Counters(store, "likes/").get("tea").value() == 5);
}
