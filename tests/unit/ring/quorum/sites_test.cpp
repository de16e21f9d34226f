// Tests rings whose sites accept writes independently, even when the other site is partitioned or lost.
#include <kvilt/map.hpp>
#include <kvilt/ring/multi_leader.hpp>

#include "../../../quick/model.hpp"
#include "../ring.hpp"
#include <algorithm>
#include <set>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

using Sites = Of<replication::MultiLeader<2, 3>>;
const std::vector<NodeId> bern{{0}, {2}, {4}, {6}}, oslo{{1}, {3}, {5}, {7}};

// Nodes with even numbers are in Bern. Each site has three racks.
NodeList at_two_sites(int count) {
    std::vector<NodeSpec> nodes;
    for (int node = 0; node < count; ++node)
        nodes.push_back({.rack = std::to_string(node / 2 % 3), .site = node % 2 == 0 ? "bern" : "oslo"});
    return NodeList(std::move(nodes));
}

Sites open(MemoryWorld& world, const std::string& site = {}) {
    auto options = small<Sites>();
    options.partition.nodes = at_two_sites(8);
    options.replication.site = site;
    return Sites::open("ring", options, world.environment()).value();
}

// The replicas of a key at a site.
std::vector<NodeId> owners_at(const std::vector<NodeId>& site, Sites& store, const std::string& key) {
    std::vector<NodeId> owners = store.cluster().owners(key);
    std::erase_if(owners, [&](NodeId node) { return std::find(site.begin(), site.end(), node) == site.end(); });
    return owners;
}

template <class Partition>
void check_placement(double tolerated) {
    typename Partition::Options options;
    options.nodes = at_two_sites(12);
    const detail::ring::SitePlacement<Partition, 2> placement(typename Partition::Map(options, 6), 6);
    std::vector<std::size_t> load(12);
    for (ShardId shard = 0; shard < placement.shards(); ++shard) {
        const auto replicas = placement.replicas(shard);
        std::set<std::string> racks;
        for (std::size_t at = 0; at < 6; ++at) {
            const NodeSpec& node = placement.map().nodes()[replicas[at]];
            REQUIRE(node.site == (at < 3 ? "bern" : "oslo"));
            REQUIRE(placement.site_of(replicas[at]) == at / 3);
            racks.insert(node.site + node.rack);
            ++load[replicas[at].number];
        }
        REQUIRE(racks.size() == 6);
        REQUIRE(placement.fallback_nodes(shard).size() == 6);
    }
    for (const std::size_t shards : load)
        CHECK(static_cast<double>(shards) ==
              doctest::Approx(static_cast<double>(placement.shards()) / 2).epsilon(tolerated));
}

} // namespace

TEST_CASE("each site keeps three replicas of a key in different racks and balances its nodes") {
    check_placement<partition::Slots<>>(0.15);
    check_placement<partition::Ring<128>>(0.15);
}

TEST_CASE("both sites serve reads and writes while partitioned and converge afterwards") {
    MemoryWorld world;
    auto store = open(world);
    auto here = store.via(bern[0]), there = store.via(oslo[0]);
    CHECK(here.put("k", "old").value().replicas == 6);
    CHECK(there.get("k").value() == "old");
    cut_off(store, bern);
    for (int i = 0; i < 50; ++i) {
        const auto written = here.put(key(i), value(i)).value();
        CHECK(written.replicas == 3);
        CHECK(written.hints == 3);
        there.put(key(i + 50), value(i + 50)).value();
    }
    there.put("k", "new").value();
    CHECK(here.get("k").value() == "old");
    CHECK(there.get("k").value() == "new");
    CHECK(there.get(key(1)).value() == std::nullopt);
    const auto refused = here.put("k", "for all", level::quorum);
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::unavailable);
    CHECK(refused.error().message().find("0 of 3 replicas of the key at one of the sites") != std::string::npos);
    store.cluster().faults().heal_all();
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    for (int i = 0; i < 100; ++i) {
        CHECK(here.get(key(i)).value() == value(i));
        CHECK(there.get(key(i)).value() == value(i));
    }
    CHECK(here.get("k").value() == "new");
}

TEST_CASE("a site needs a majority of its own replicas regardless of the other site") {
    MemoryWorld world;
    auto store = open(world, "oslo");
    const auto owners = owners_at(bern, store, "k");
    for (const int down : {0, 1}) store.cluster().stop(owners[static_cast<std::size_t>(down)]).value();
    auto here = store.via(owners[2]);
    const auto refused = here.put("k", "v");
    REQUIRE(!refused);
    CHECK(refused.error().message().find("1 of 3 replicas of the key at the coordinator's site") != std::string::npos);
    CHECK(here.get("k").error() == Errc::unavailable);
    CHECK(here.put("k", "v", level::one).value().replicas == 4);
    CHECK(store.put("k", "w").value().replicas == 4); // the coordinator of the store is in Oslo
    CHECK(store.get("k").value() == "w");
    CHECK(here.get("k", level::one).value() == "w");
    CHECK(store.get("k", level::quorum).error() == Errc::unavailable);
    store.cluster().start(owners[0]).value();
    CHECK(store.get("k", level::quorum).value() == "w");
    CHECK(store.get("k", level::all).error() == Errc::unavailable);
}

TEST_CASE("a read at quorum sees what any site has acknowledged and every site sees a write at quorum") {
    MemoryWorld world;
    auto store = open(world);
    const auto here = owners_at(bern, store, "k"), there = owners_at(oslo, store, "k");
    // Only these two have the write.
    cut_off(store, {there[0], there[1]});
    store.via(there[0]).put("k", "new").value();
    store.cluster().faults().heal_all();
    CHECK(store.via(here[0]).get("k").value() == std::nullopt);
    CHECK(store.via(here[0]).get("k", level::quorum).value() == "new");
    cut_off(store, {here[0], there[0]}); // these two miss the next one
    store.via(here[1]).put("k", "for all", level::quorum).value();
    store.cluster().faults().heal_all();
    CHECK(store.via(here[0]).get("k").value() == "for all");
    CHECK(store.via(there[0]).get("k").value() == "for all");
}

TEST_CASE("a site that has lost all its disks is rebuilt from the other site") {
    MemoryWorld world;
    auto store = open(world);
    for (int i = 0; i < 100; ++i) store.via(oslo[0]).put(key(i), value(i)).value();
    for (const NodeId node : oslo) {
        store.cluster().faults().crash(node).value();
        lose_disk(world, "ring/node-" + std::to_string(node.number));
    }
    store.put("k", "meanwhile").value();
    const RebuildReport report = store.cluster().rebuild(oslo).value();
    CHECK(report.rebuilt == oslo);
    CHECK(report.shards_empty == 0);
    CHECK(report.shards_short == 0); // the other site has missed no write
    CHECK(store.cluster().differences().value() == 0);
    for (int i = 0; i < 100; ++i) CHECK(store.via(oslo[1]).get(key(i)).value() == value(i));
    CHECK(store.via(oslo[0]).get("k").value() == "meanwhile");
    int keys = 0;
    for (const auto& pair : store.scan({})) keys += !pair.first.empty();
    CHECK(keys == 101);
}

TEST_CASE("a store with nodes at the wrong sites is rejected and the error says what is missing") {
    const auto why = [](const NodeList& nodes, const std::string& site = {}) {
        Sites::Options options;
        options.partition.nodes = nodes;
        options.replication.site = site;
        const auto checked = Sites::Composition::validate(options);
        return checked ? std::string() : checked.error().message();
    };
    const NodeSpec here{.site = "bern"}, there{.site = "oslo"}, elsewhere{.site = "rome"};
    CHECK(why({here, here, here, there, there, there}) == "");
    CHECK(why({here, here, here, there, there, there}, "oslo") == "");
    CHECK(why({here, here, here, there, there, there}, "rome").find("no node is at the site rome") !=
          std::string::npos);
    CHECK(why({}).find("a node has no site: specify 2 sites with at least 3 nodes each") != std::string::npos);
    CHECK(why(6).find("a node has no site") != std::string::npos);
    CHECK(why({here, here, here, here, there, there}).find("site oslo has 2 of the 3 nodes") != std::string::npos);
    CHECK(why({here, here, here, here, here, here}).find("the nodes are at 1 site: specify 2 sites") !=
          std::string::npos);
}

TEST_CASE("a map works on a ring with several sites") {
    MemoryWorld world;
    auto options = small<Sites>();
    options.partition.nodes = at_two_sites(8);
    auto store = Sites::open("ring", options, world.environment()).value();
    auto counts = Map<int, int>::open(store, "counts").value();
    counts.put(1, 10, {.level = ConsistencyLevel::all}).value();
    CHECK(counts.at(level::one).get(1).value() == 10);
    CHECK(counts.query().count().value() == 1);
}

namespace site_schemas {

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

TEST_CASE("a site does not overwrite a schema that was added while it was down") {
    MemoryWorld world;
    auto options = small<Sites>();
    options.partition.nodes = at_two_sites(8);
    options.replication.hint_bytes_max = 0;
    auto store = Sites::open("ring", options, world.environment()).value();
    Map<int, Release1>::open(store, "users").value();
    for (const NodeId node : oslo) store.cluster().stop(node).value();
    Map<int, Release2>::open(store, "users").value().put(1, {"bob", 30}).value();
    store.close().value();

    store = open(world, "oslo");
    for (const NodeId node : bern) store.cluster().stop(node).value();
    {
        auto users = Map<int, Release3>::open(store, "users").value();
        CHECK_THROWS_WITH(users.put(2, {"eve", 20, 1}).value(), doctest::Contains("is down and may have the only"));
    }
    for (const NodeId node : bern) store.cluster().start(node).value();
    auto users = Map<int, Release3>::open(store, "users").value();
    store.cluster().repair().value();
    CHECK(users.get(1).value()->age == 30);
}

TEST_CASE("a site does not use an enum number that was given away while it was down") {
    enum class Light { red };
    enum class Amber { red, amber };
    enum class Blue { red, blue };
    MemoryWorld world;
    auto options = small<Sites>();
    options.partition.nodes = at_two_sites(8);
    options.replication.hint_bytes_max = 0;
    auto store = Sites::open("ring", options, world.environment()).value();
    Map<Light, Light>::open(store, "lights").value();
    for (const NodeId node : oslo) store.cluster().stop(node).value();
    Map<Amber, Amber>::open(store, "lights").value().put(Amber::amber, Amber::amber).value();
    store.close().value();

    store = open(world, "oslo");
    for (const NodeId node : bern) store.cluster().stop(node).value();
    const auto message = doctest::Contains("is down and may have the only");
    CHECK_THROWS_WITH((Map<Blue, Light>::open(store, "lights").value()), message);
    CHECK_THROWS_WITH((Map<Light, Blue>::open(store, "lights").value()), message);
    Map<Light, Light>::open(store, "lights").value().put(Light::red, Light::red).value();
    for (const NodeId node : {bern[0], bern[1], bern[2]}) store.cluster().start(node).value();
    CHECK(Map<Light, Blue>::open(store, "lights").error() == Errc::incompatible);
    CHECK(Map<Amber, Amber>::open(store, "lights"));
}

} // namespace site_schemas

TEST_CASE("sites reject level linearizable and also level two if they have one replica each") {
    using Single = replication::MultiLeader<2, 1>;
    for (const ConsistencyLevel level : {ConsistencyLevel::linearizable, ConsistencyLevel::two}) {
        CHECK(Single::write_plan(level, {}).error() == Errc::invalid_argument);
        CHECK(Single::read_plan(level, {}).error() == Errc::invalid_argument);
    }
}

TEST_CASE("a two-site ring behaves like a map") {
    quick::check_on_disk<Sites>({.partition = {.nodes = at_two_sites(6)}});
}
