// Tests a sloppy ring with vector clocks in a network partition. Both sides accept writes, and no write is lost.
#include <kvilt/ring/session.hpp>

#include "../ring.hpp"
#include <algorithm>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

Sloppy open(MemoryWorld& world) { return Sloppy::open("ring", small<Sloppy>(), world.environment()).value(); }

std::set<std::string> values_of(const Sloppy& store, const std::string& key) {
    const auto values = store.fetch(key).value().values;
    return {values.begin(), values.end()};
}

} // namespace

TEST_CASE("a write with context replaces the values read; one without creates a sibling; an erase removes all") {
    MemoryWorld world;
    auto store = open(world);
    store.put("cart", "eggs").value();
    const auto read = store.fetch("cart").value();
    CHECK(read.values == std::vector<std::string>{"eggs"});
    store.put("cart", "eggs, milk", {.context = read.context}).value();
    CHECK(store.get("cart").value() == "eggs, milk");
    store.put("cart", "jam").value();
    CHECK(values_of(store, "cart") == std::set<std::string>{"eggs, milk", "jam"});
    CHECK(store.get("cart").error() == Errc::siblings);
    const auto both = store.fetch("cart").value();
    store.put("cart", "eggs, jam, milk", {.context = both.context}).value();
    CHECK(store.get("cart").value() == "eggs, jam, milk");
    store.erase("cart").value(); // erase reads the context first
    CHECK(store.get("cart").value() == std::nullopt);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a thousand interleaved racing writes to a ring leave at most two siblings") {
    MemoryWorld world;
    auto store = open(world);
    std::string contexts[2]; // the context that each client read before the other one wrote
    for (int i = 0; i < 1000; ++i) {
        store.put("k", std::to_string(i), {.context = contexts[i % 2]}).value();
        const auto read = store.fetch("k").value();
        REQUIRE(read.values.size() <= 2);
        REQUIRE(std::find(read.values.begin(), read.values.end(), std::to_string(i)) != read.values.end());
        contexts[i % 2] = read.context;
    }
}

TEST_CASE("both sides of a partition accept writes and healing loses only values that a client replaced") {
    MemoryWorld world;
    auto store = open(world);
    store.put("k", "before").value();
    cut_off(store, {NodeId{0}, NodeId{1}});
    auto left = store.via(NodeId{0});
    auto right = store.via(NodeId{3});
    const auto seen_left = left.fetch("k").value();
    const auto seen_right = right.fetch("k").value();
    CHECK(left.put("k", "left", {.context = seen_left.context}).value().replicas >= 2);
    CHECK(right.put("k", "right", {.context = seen_right.context}).value().replicas >= 2);
    for (int i = 0; i < 50; ++i) {
        left.put(key(i), "left").value();
        right.put(key(i + 25), "right").value();
    }
    store.cluster().faults().heal_all();
    const RepairReport report = store.cluster().repair().value();
    CHECK(report.hints_delivered > 0);
    CHECK(store.cluster().differences().value() == 0);
    CHECK(values_of(store, "k") == std::set<std::string>{"left", "right"});
    CHECK(values_of(store, key(0)) == std::set<std::string>{"left"});
    CHECK(values_of(store, key(30)) == std::set<std::string>{"left", "right"});
    CHECK(values_of(store, key(60)) == std::set<std::string>{"right"});
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.hints == 0);
}

TEST_CASE("fallback nodes accept and keep the writes of a key whose replicas are all down") {
    MemoryWorld world;
    auto store = open(world);
    const auto replicas = store.cluster().owners("k");
    std::string context;
    for (int round = 0; round < 3; ++round) {
        for (const NodeId replica : replicas) store.cluster().stop(replica).value();
        store.put("k", "away " + std::to_string(round)).value(); // without context, so no other write covers it
        store.put("k", "away again " + std::to_string(round)).value();
        for (const NodeId replica : replicas) store.cluster().start(replica).value();
        REQUIRE(values_of(store, "k").size() == 2 * static_cast<std::size_t>(round) + 2);
    }
    store.cluster().repair().value();
    CHECK(values_of(store, "k").size() == 6);
    const auto all = store.fetch("k").value();
    store.put("k", "one", {.context = all.context}).value();
    CHECK(store.get("k").value() == "one");
    store.close().value();
    auto again = open(world);
    CHECK(again.get("k").value() == "one");
}

TEST_CASE("fallback nodes neither report a key as absent nor decide what an erase removes") {
    using enum ConsistencyLevel;
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(6), world.environment()).value();
    store.put("k", "old").value();
    const std::string context = store.fetch("k").value().context;
    const auto replicas = store.cluster().owners("k");
    for (const NodeId replica : replicas) store.cluster().stop(replica).value();
    const auto check_reads_fail = [&] {
        const auto change = [](std::optional<std::string>&) { FAIL("update() has seen no value"); };
        for (const ConsistencyLevel level : {one, standard, all}) {
            CHECK(store.get("k", {.level = level}).error() == Errc::unavailable);
            CHECK(store.contains("k", {.level = level}).error() == Errc::unavailable);
            CHECK(store.ttl("k", {.level = level}).error() == Errc::unavailable);
            CHECK(Session(store).fetch("k", {.level = level}).error() == Errc::unavailable);
            CHECK(store.update("k", UniteCharacters(), change, {.level = level}).error() == Errc::unavailable);
        }
    };
    const auto check_erases_fail = [&] {
        for (const ConsistencyLevel level : {one, standard, all}) {
            CHECK(store.erase("k", {.level = level}).error() == Errc::unavailable);
            CHECK(Session(store).erase("k", {.level = level}).error() == Errc::unavailable);
        }
    };
    check_reads_fail();
    check_erases_fail();

    store.put("k", "sibling", {.expires_in = 1h, .level = all}).value();
    CHECK(store.get("k").value() == "sibling");
    check_erases_fail();
    world.clock().advance(2h);
    check_reads_fail();

    store.erase("k", {.context = context}).value();
    for (const NodeId replica : replicas) store.cluster().start(replica).value();
    CHECK(store.get("k").value() == std::nullopt);
}

TEST_CASE("empty fallback nodes do not confirm the answer of a stale replica") {
    MemoryWorld world;
    auto options = small<Sloppy>(6);
    options.replication.hint_bytes_max = 0;
    auto store = Sloppy::open("ring", options, world.environment()).value();
    const auto replicas = store.cluster().owners("k");
    const auto miss_a_write = [&] {
        store.cluster().stop(replicas[0]).value();
        store.put("k", "new").value();
        for (const NodeId replica : replicas) store.cluster().stop(replica).value();
        store.cluster().start(replicas[0]).value();
    };
    SUBCASE("without the key") {
        miss_a_write();
        CHECK(store.get("k").error() == Errc::unavailable);
        CHECK(store.get("k", level::one).value() == std::nullopt);
    }
    SUBCASE("with an old value") {
        store.put("k", "old").value();
        miss_a_write();
        CHECK(store.get("k").value() == "old");
        CHECK(store.get("k", level::all).error() == Errc::unavailable);
    }
    CHECK(store.erase("k").error() == Errc::unavailable);
}

TEST_CASE("level all does not overlook a write that only fallback nodes have") {
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(5), world.environment()).value();
    const auto replicas = store.cluster().owners("k");
    const auto fallbacks = non_replicas(store, "k");
    const auto directory = [](NodeId node) { return "ring/node-" + std::to_string(node.number); };
    for (const NodeId node : replicas) store.cluster().stop(node).value();
    store.put("k", "v").value();
    for (const NodeId node : fallbacks) store.cluster().stop(node).value();
    for (const NodeId node : replicas) store.cluster().start(node).value();
    for (const NodeId node : fallbacks) world.files().rename(directory(node), directory(node) + "-away").value();
    SUBCASE("in the same run") {}
    SUBCASE("after a restart") {
        (void)store.close();
        store = Sloppy::open("ring", small<Sloppy>(5), world.environment()).value();
    }
    store.cluster().maintain();
    CHECK(!store.erase("k", {.level = ConsistencyLevel::all}).ok());
    CHECK(!store.get("k", level::all).ok());
    CHECK(!store.scan(all(), [](Bytes, Bytes) {}, {.level = ConsistencyLevel::all}));

    world.files().rename(directory(fallbacks[0]) + "-away", directory(fallbacks[0])).value();
    store.cluster().start(fallbacks[0]).value();
    CHECK(store.get("k", level::all).value() == "v");
    store.erase("k", {.level = ConsistencyLevel::all}).value();
    world.files().rename(directory(fallbacks[1]) + "-away", directory(fallbacks[1])).value();
    store.cluster().start(fallbacks[1]).value();
    store.cluster().repair().value();
    CHECK(store.get("k").value() == std::nullopt);
}

TEST_CASE("an erase that succeeds removes a write of any two nodes") {
    for (std::uint32_t first = 0; first < 5; ++first)
        for (std::uint32_t second = 0; second < first; ++second)
            for (const auto& away : std::vector<std::vector<std::uint32_t>>{{first}, {second}, {first, second}}) {
                MemoryWorld world;
                auto store = Sloppy::open("ring", small<Sloppy>(5), world.environment()).value();
                for (std::uint32_t node = 0; node < 5; ++node)
                    if (node != first && node != second) store.cluster().stop(NodeId{node}).value();
                store.put("k", "v").value();
                for (const std::uint32_t node : away) store.cluster().stop(NodeId{node}).value();
                for (std::uint32_t node = 0; node < 5; ++node)
                    if (node != first && node != second) store.cluster().start(NodeId{node}).value();
                const bool is_erased = store.erase("k").ok();
                CHECK(is_erased == (away.size() == 1));
                for (const std::uint32_t node : away) store.cluster().start(NodeId{node}).value();
                store.cluster().repair().value();
                CHECK(store.get("k").value().has_value() != is_erased);
            }
}

TEST_CASE("an erase removes a write that only a failing replica and an absent fallback node have") {
    MemoryWorld world;
    auto store = open(world);
    const auto replicas = store.cluster().owners("k");
    const auto fallbacks = non_replicas(store, "k");
    const std::vector<NodeId> stale{replicas[1], replicas[2], fallbacks[1]};
    for (const NodeId node : stale) store.cluster().stop(node).value();
    store.put("k", "v", {.sync = true}).value();
    store.cluster().stop(fallbacks[0]).value();
    for (const NodeId node : stale) store.cluster().start(node).value();
    world.inject({.kind = CallKind::write, .for_ever = true, .path = "node-" + std::to_string(replicas[0].number)});
    for (int n = 0; n < 20; ++n) store.put(key(n), "v").value(); // the ring notices the failure
    store.erase("k").value();
    world.clear_faults();
    store.resume().value();
    store.cluster().start(fallbacks[0]).value();
    CHECK(store.get("k", level::all).value() == std::nullopt);
}

TEST_CASE("an erase removes a write whose hints are still to be delivered") {
    for (std::uint32_t first = 0; first < 5; ++first)
        for (std::uint32_t second = 0; second < first; ++second) {
            MemoryWorld world;
            auto store = Sloppy::open("ring", small<Sloppy>(5), world.environment()).value();
            cut_off(store, {NodeId{first}, NodeId{second}});
            for (const char* const name : {"j", "k"}) store.via(NodeId{first}).put(name, "v").value();
            store.cluster().faults().heal_all();
            store.erase("k").value();
            Session(store).erase("j").value();
            store.cluster().repair().value();
            CHECK(!store.get("k").value());
            CHECK(!store.get("j").value());
        }
}

TEST_CASE("maintenance purges the tombstones of many erases without an anti-entropy round") {
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(3), world.environment()).value();
    const MaintainOptions options{.anti_entropy_interval = never};
    store.cluster().maintain(options);
    Session session(store);
    for (int n = 0; n < 5'000; ++n) (n % 2 == 0 ? store.erase(key(n % 100)) : session.erase(key(n % 100))).value();
    CHECK(store.cluster().maintain(options).purged_keys == 100);
}

TEST_CASE("anti-entropy keeps to its budget if the values are large") {
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(3), world.environment()).value();
    const auto& placement = kvilt::detail::BackendAccess::backend(store).placement();
    const NodeId stale = store.cluster().owners("k").front();
    store.cluster().stop(stale).value();
    for (int n = 0, count = 0; count < 12; ++n)
        if (placement.shard_of(key(n)) == placement.shard_of("k"))
            store.put(key(n), std::string(400'000, 'v')).value(), ++count;
    store.cluster().start(stale).value();
    for (MaintainReport report{.more = true}; report.more;) {
        report = store.cluster().maintain({.bytes_max = 1});
        REQUIRE(report.bytes < 2_MiB);
    }
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("the pages of a scan end with its range") {
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(3), world.environment()).value();
    for (const char* const name : {"b", "bb"}) store.put(name, "v").value();
    for (const char* const name : {"a", "c"}) store.erase(name).value();
    int count = 0;
    for ([[maybe_unused]] auto row : store.scan(range("b", "c"))) ++count;
    for ([[maybe_unused]] auto row : store.scan(range("b", "c")).reverse()) ++count;
    CHECK(count == 4);
    CHECK(kvilt::detail::BackendAccess::backend(store).upkeep().skipped_tombstones.load() == 0);
}

TEST_CASE("level all does not overlook a write at level one that a single fallback node has") {
    for (const bool sync : {false, true}) {
        MemoryWorld world;
        auto store = Sloppy::open("ring", small<Sloppy>(4), world.environment()).value();
        const auto replicas = store.cluster().owners("k");
        const NodeId fallback = non_replicas(store, "k").at(0);
        for (const NodeId node : replicas) store.cluster().stop(node).value();
        store.put("k", "v", {.level = ConsistencyLevel::one, .sync = sync}).value();
        store.cluster().stop(fallback).value();
        for (const NodeId node : replicas) store.cluster().start(node).value();
        store.cluster().repair().value();
        CHECK(!store.erase("k", {.level = ConsistencyLevel::all}).ok());
        CHECK(!store.get("k", level::all).ok());
        store.cluster().start(fallback).value();
        CHECK(store.get("k", level::all).value() == "v");
    }
}

TEST_CASE("the late reply of a replica counts once, although a fallback node has answered in its place") {
    MemoryWorld world;
    auto store = open(world);
    const auto replicas = store.cluster().owners("k");
    for (const NodeId replica : replicas) store.cluster().stop(replica).value();
    auto& coordinator = kvilt::detail::BackendAccess::backend(store).front_coordinator();
    kvilt::detail::ring::ReadOperation read(coordinator, "k", ConsistencyLevel::standard);
    read.start();
    read.retry();
    for (const NodeId replica : {replicas[0], replicas[0], replicas[1]}) {
        CHECK_FALSE(read.done());
        read.reply({.kind = MessageKind::reply, .from = replica});
    }
    CHECK((read.done() && read.result().has_value()));
    CHECK(read.summary().replies == 2);
}

TEST_CASE("with last-write-wins, fallback nodes accept an erase and then know that the key is absent") {
    using Store = Of<replication::Quorum<2, 1, 2, QuorumMode::sloppy>>;
    MemoryWorld world;
    auto store = Store::open("ring", small<Store>(), world.environment()).value();
    store.put("k", "v").value();
    const auto replicas = store.cluster().owners("k");
    for (const NodeId replica : replicas) store.cluster().stop(replica).value();
    CHECK(store.get("k").error() == Errc::unavailable);
    store.erase("k").value();
    CHECK(store.get("k").value() == std::nullopt);
    for (const NodeId replica : replicas) store.cluster().start(replica).value();
    CHECK(store.get("k", level::all).value() == std::nullopt);
}

TEST_CASE("hint storage is bounded: dropped hints are counted and repair makes up for them") {
    MemoryWorld world;
    auto options = small<Sloppy>();
    options.replication.hint_bytes_max = 2000;
    auto store = Sloppy::open("ring", options, world.environment()).value();
    const auto away = store.cluster().owners("k").front();
    store.cluster().stop(away).value();
    int acknowledged = 0;
    for (int i = 0; i < 200; ++i) acknowledged += store.put(key(i), std::string(100, 'v')).has_value();
    CHECK(acknowledged == 200); // each key has two replicas left
    std::uint64_t dropped = 0;
    for (const NodeStatus& node : store.cluster().nodes()) {
        CHECK(node.hint_bytes <= 2200);
        dropped += node.hints_dropped;
    }
    CHECK(dropped > 0);
    store.cluster().start(away).value();
    CHECK(store.cluster().differences().value() > 0);
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE_TEMPLATE("a hint is kept until it is delivered however long that takes", Store, Sloppy,
                   Of<replication::Quorum<2, 1, 2, QuorumMode::sloppy>>) {
    MemoryWorld world;
    auto store = Store::open("ring", small<Store>(6), world.environment()).value();
    const auto replicas = store.cluster().owners("k");
    for (const NodeId replica : replicas) store.cluster().stop(replica).value();
    store.put("k", "v", {.sync = true}).value();
    world.clock().advance(std::chrono::years(3));
    store.close().value();
    store = Store::open("ring", small<Store>(6), world.environment()).value();
    store.cluster().repair().value();
    CHECK(store.get("k").value() == "v");
    CHECK(store.cluster().differences().value() == 0);
    for (const NodeStatus& node : store.cluster().nodes()) {
        CHECK(node.hints == 0);
        CHECK(node.hints_dropped == 0);
    }
}

TEST_CASE("delivered hints and repaired cells share device syncs") {
    for (const Sync sync : {Sync::never, Sync::every_write}) {
        MemoryWorld world;
        auto options = small<Sloppy>();
        options.log.sync = sync;
        auto store = Sloppy::open("ring", options, world.environment()).value();
        store.cluster().stop(NodeId{1}).value();
        for (int i = 0; i < 500; ++i) store.put(key(i), value(i)).value();
        const std::uint64_t before = world.calls(CallKind::sync);
        store.cluster().start(NodeId{1}).value();
        CHECK(world.calls(CallKind::sync) - before < 50);
        CHECK(store.cluster().differences().value() == 0);
        store.cluster().rebuild(NodeId{2}).value();
        CHECK(world.calls(CallKind::sync) - before < 150);
        CHECK(store.cluster().differences().value() == 0);
    }
}
