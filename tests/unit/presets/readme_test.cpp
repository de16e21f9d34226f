// Checks the README's claims about Database, on one disk and mirrored, and about Ring. unit/store/readme_test.cpp has
// its other stores.
#include <kvilt/change_feed.hpp>

#include "../../readme_claims.hpp"
#include "../../rings.hpp"
#include "../ring/isolation/slow_world.hpp"
#include <random>

namespace readme_presets {

using namespace kvilt;
using namespace kvilt::testing;
using documented::ReadmeRing;

Result<Database> open_database(const std::string& directory, const Environment& environment) {
    return Database::open(directory, {.environment = &environment});
}

Result<Database> open_mirrored(const std::string& directory, const Environment& environment) {
    KVILT_TRY_ASSIGN(store, presets::Mirrored::open(directory, {}, environment));
    return Database(std::move(store));
}

TEST_CASE("the README's claims hold for Database") {
    readme::check_any_durable_store(open_database);
    readme::check_transactional_store(open_database);
    readme::check_unreplicated_store(open_database);
}

TEST_CASE("the README's claims hold for Mirrored") {
    readme::check_any_durable_store(open_mirrored);
    readme::check_transactional_store(open_mirrored);
}

TEST_CASE("the README's claims hold for Ring") { readme::check_any_durable_store(readme::open_store<ReadmeRing>); }

TEST_CASE("a read of Ring does not wait for a write of the same key") {
    CHECK(readme::reads_during_a_write(readme::open_store<ReadmeRing>, "written"));
}

TEST_CASE("a mirrored database refuses the features that it lacks") {
    readme::Fixture f(open_mirrored);
    const Environment environment = f.world.environment();
    CHECK(error_of(BulkLoad(f.store).commit()) == Errc::invalid_argument);
    CHECK(error_of(subscribe(f.store)) == Errc::invalid_argument);
    CHECK(error_of(f.store.checkpoint("copy")) == Errc::invalid_argument);
    CHECK(error_of(open_secondary("store", {.environment = &environment})) == Errc::incompatible);
}

TEST_CASE("Ring catches up by hinted handoff and by anti-entropy and refills a disk") {
    readme::Fixture f(readme::open_store<ReadmeRing>);
    f.store.cluster().stop(NodeId{2}).value();
    CHECK(f.store.put("hinted", "1").value().hints == 1);
    f.store.cluster().start(NodeId{2}).value();
    CHECK(f.store.cluster().differences().value() == 0);

    f.store.sync().value();
    f.store.put("lost", "2").value();
    const auto after = f.world.crash(CrashChoice([](const Unsynced& item) { return !item.path.contains("node-2"); }));
    ReadmeRing store = f.open_in(*after);
    auto admin = store.cluster();
    CHECK(admin.differences().value() > 0);
    while (admin.maintain().more) {
    }
    CHECK(admin.differences().value() == 0);

    for (const NodeId node : {NodeId{0}, NodeId{1}, NodeId{2}}) {
        admin.faults().crash(node).value();
        ring::lose_disk(*after, "store/node-" + std::to_string(node.number));
        admin.rebuild(node).value();
    }
    CHECK(admin.health().empty());
    CHECK(store.get("hinted").value() == "1");
    CHECK(store.get("lost").value() == "2");
}

TEST_CASE("the nodes of Ring gossip") {
    ring::SlowWorld world;
    auto store = world.open<ReadmeRing>({});
    REQUIRE(kvilt::detail::BackendAccess::backend(store).nodes().supervisor() != nullptr); // view() then asks it
    ring::cut_off(store, {NodeId{0}});
    CHECK(ring::eventually([&] { return store.cluster().view(NodeId{1}).value()[0].liveness != Liveness::alive; }));
}

// Each write adds a character to those that its client has read, through a random node.
TEST_CASE("Ring never misses an acknowledged write despite crashes and partitions") {
    MemoryWorld world;
    auto store = ReadmeRing::open("ring", {.partition = {.nodes = 5}}, world.environment()).value();
    auto admin = store.cluster();
    INFO("KVILT_SEED=", from_environment("KVILT_SEED", 1));
    std::mt19937_64 random(from_environment("KVILT_SEED", 1));
    const auto any_node = [&] { return NodeId{static_cast<std::uint32_t>(random() % 5)}; };
    std::set<char> acknowledged;
    for (int step = 0; step < 250; ++step) {
        if (step % 10 == 0) admin.faults().heal_all();
        if (step % 10 == 3) ring::cut_off(store, {any_node(), any_node()});
        (void)(step % 5 == 0 ? admin.faults().crash(any_node()) : admin.start(any_node()));
        const auto read = store.via(any_node()).fetch("key");
        if (!read) continue;
        std::set<char> seen;
        for (const std::string& sibling : read->values) seen.insert(sibling.begin(), sibling.end());
        REQUIRE(std::ranges::includes(seen, acknowledged));
        const std::string next = std::string(seen.begin(), seen.end()) + static_cast<char>(step);
        if (store.via(any_node()).put("key", next, {.context = read->context}))
            acknowledged.insert(static_cast<char>(step));
    }
    CHECK((acknowledged.size() > 25 && acknowledged.size() < 250));
}

} // namespace readme_presets
