// Checks that health() reports every problem of a ring and raises no false alarms.
#include "../ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

Strict open(MemoryWorld& world, std::size_t hint_bytes_max = 64_MiB) {
    auto options = small<Strict>();
    options.replication.hint_bytes_max = hint_bytes_max;
    return Strict::open("ring", options, world.environment()).value();
}

void put_all(Strict& store, int begin, int end) {
    for (int n = begin; n < end; ++n) store.put(key(n), value(n)).value();
}

using Kinds = std::vector<std::pair<HealthProblem::Kind, std::uint32_t>>;

Kinds kinds(Strict& store) {
    Kinds kinds;
    for (const HealthProblem& problem : store.cluster().health()) kinds.emplace_back(problem.kind, problem.node.number);
    return kinds;
}

std::string text(Strict& store, HealthProblem::Kind kind) {
    for (const HealthProblem& problem : store.cluster().health())
        if (problem.kind == kind) return problem.text;
    return "";
}

bool has(const std::string& text, const std::string& part) {
    INFO(text);
    CHECK(text.find(part) != text.npos);
    return text.find(part) != text.npos;
}

} // namespace

TEST_CASE("a ring without problems is healthy before and after a reopen") {
    MemoryWorld world;
    {
        auto store = open(world);
        CHECK(kinds(store).empty());
        put_all(store, 0, 100);
        store.erase(key(1)).value();
        CHECK(kinds(store).empty());
        store.close().value();
    }
    {
        auto store = open(world);
        CHECK(kinds(store).empty());
        put_all(store, 0, 10);
    }
    auto not_closed = open(world);
    CHECK(kinds(not_closed).empty());
}

TEST_CASE("health() reports a down node with its downtime and the data held for it") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 100);
    store.cluster().faults().crash(NodeId{1}).value();
    world.clock().advance(3min);
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::node_down, 1}});
    has(text(store, HealthProblem::Kind::node_down), "node 1 has been down for 3 minutes");
    store.cluster().stop(NodeId{3}).value();
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::node_down, 1}, {HealthProblem::Kind::node_stopped, 3}});
    store.cluster().start(NodeId{3}).value();

    for (int n = 0; n < 50; ++n) store.erase(key(n)).value();
    has(text(store, HealthProblem::Kind::tombstones_kept), "because node 1 is down");
    has(text(store, HealthProblem::Kind::hints_waiting), "to nodes that were down");
    store.cluster().start(NodeId{1}).value();
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::replicas_differ, 1}, {HealthProblem::Kind::replicas_differ, 3}});
    store.cluster().repair().value();
    CHECK(kinds(store).empty());
}

TEST_CASE("health() reports how many shards a lost disk affects") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 100);
    store.cluster().faults().crash(NodeId{1}).value();
    lose_disk(world, "ring/node-1");
    CHECK_FALSE(store.cluster().start(NodeId{1}));
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::node_lost, 1}});
    has(text(store, HealthProblem::Kind::node_lost), "ring/node-1 contains no data for node 1");
    has(text(store, HealthProblem::Kind::node_lost), " shards have lost a replica; start() the node");
    CHECK(store.cluster().nodes()[1].directory == "ring/node-1");
    store.cluster().rebuild(NodeId{1}).value();
    CHECK(kinds(store).empty());
}

TEST_CASE("health() names a node that rejects writes and gives the reason") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 100);
    world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .for_ever = true, .path = "node-2"});
    (void)store.sync();
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::node_read_only, 2}});
    has(text(store, HealthProblem::Kind::node_read_only), "node 2 is read-only: ");
    has(text(store, HealthProblem::Kind::node_read_only), "maintain() tries to resume");
    world.clear_faults();
    store.resume().value();
    CHECK(kinds(store).empty());
}

TEST_CASE("health() names a node that hit corruption until its files are scrubbed") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 2000);
    store.flush().value();
    store.cluster().stop(NodeId{0}).value();
    const auto names = world.files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip("ring/node-0/" + name, 20'000, 0x10).value();
    store.cluster().start(NodeId{0}).value();
    for (int n = 0; n < 2000; ++n) CHECK(store.get(key(n)).value() == value(n)); // the other replicas answer
    has(text(store, HealthProblem::Kind::node_damaged), "node 0 has encountered corrupt data");
    CHECK(store.cluster().scrub().value() == 1);
    CHECK(kinds(store).empty());
}

TEST_CASE("a ring opens when a node cannot read its own metadata and health() names the node") {
    MemoryWorld world;
    {
        auto store = open(world);
        put_all(store, 0, 2000);
        store.flush().value();
        store.close().value();
    }
    const auto names = world.files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip("ring/node-0/" + name, 100, 0x10).value();
    auto store = open(world);
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::node_lost, 0}});
    for (int n = 0; n < 2000; ++n) REQUIRE(store.get(key(n)).value() == value(n));
    store.cluster().rebuild(NodeId{0}).value();
    CHECK(kinds(store).empty());
}

TEST_CASE("health() names two partitioned nodes and then the replicas that may have diverged") {
    MemoryWorld world;
    auto store = open(world);
    store.cluster().faults().cut(NodeId{1}, NodeId{4});
    const auto problems = store.cluster().health();
    const auto cut = std::find_if(problems.begin(), problems.end(), [](const HealthProblem& problem) {
        return problem.kind == HealthProblem::Kind::nodes_cut_off;
    });
    REQUIRE(cut != problems.end());
    CHECK(cut->node == NodeId{1});
    CHECK(cut->other == NodeId{4});
    store.cluster().repair().value();
    store.cluster().faults().heal(NodeId{1}, NodeId{4});
    CHECK(kinds(store) == Kinds{{HealthProblem::Kind::replicas_differ, 1}, {HealthProblem::Kind::replicas_differ, 4}});
    store.cluster().repair().value();
    CHECK(kinds(store).empty());
}

TEST_CASE("health() counts writes that a full node missed until anti-entropy has covered all nodes") {
    MemoryWorld world;
    auto store = open(world, 0);
    put_all(store, 0, 100);
    store.cluster().stop(NodeId{2}).value();
    put_all(store, 100, 200);
    has(text(store, HealthProblem::Kind::hints_refused), "had no room to store hints for ");
    store.cluster().repair().value();
    has(text(store, HealthProblem::Kind::hints_refused), "had no room to store hints for "); // node 2 lacks them
    store.cluster().start(NodeId{2}).value();
    store.cluster().repair().value();
    CHECK(kinds(store).empty());
}

TEST_CASE("health() marks replicas dirty after power loss until anti-entropy has compared them") {
    MemoryWorld world;
    auto store = open(world);
    put_all(store, 0, 100);
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    auto again = open(*after);
    CHECK(kinds(again).size() == 5);
    again.cluster().repair().value();
    CHECK(kinds(again).empty());
}

TEST_CASE("a paused round of anti-entropy does not undo what repair() has proved since") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(3), world.environment()).value();
    auto cluster = store.cluster();
    for (int n = 0; n < 100; ++n) store.put(key(n), value(n)).value();
    while (cluster.maintain({.bytes_max = 1, .anti_entropy_interval = 1us}).comparisons == 0) world.clock().advance(1s);
    cluster.faults().crash(NodeId{0}).value();
    cluster.start(NodeId{0}).value();
    cluster.repair().value();
    do {
        REQUIRE(cluster.health().empty());
    } while (cluster.maintain({.bytes_max = 1}).more);
}
