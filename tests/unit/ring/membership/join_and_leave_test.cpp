// Tests nodes joining and leaving a ring that is in use.
#include <kvilt/backup.hpp>
#include <kvilt/testing/detail/sim/crash_tester.hpp>

#include "../../../from_environment.hpp"
#include "../model.hpp"
#include <atomic>
#include <mutex>
#include <set>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

// While a shard moves, its reads must wait.
using ReadAll = assemble<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<64>,
                         replication::Quorum<2, 2, 1>, conflict::LastWriteWins<>>;

std::vector<std::uint32_t> numbers(const std::vector<NodeStatus>& nodes) {
    std::vector<std::uint32_t> numbers;
    for (const NodeStatus& node : nodes) numbers.push_back(node.node.number);
    return numbers;
}

} // namespace

TEST_CASE_TEMPLATE("keys stay readable and writable during and after joins and leaves", Store, Slotted, ReadAll,
                   SlottedLeaders) {
    constexpr int keys = 700;
    MemoryWorld world;
    const auto options = small<Store>(4);
    std::optional<Store> store = Store::open("ring", options, world.environment()).value();
    Model model;
    for (int round = 0; round < 7; ++round) write_some(*store, model, keys, round);
    int round = 7;
    const MoveProgress check = [&](const MoveReport&) {
        REQUIRE(wrong(*store, model, keys) == "");
        write_some(*store, model, keys, round++);
    };
    const auto reopen = [&] {
        store->close().value();
        store.emplace(Store::open("ring", options, world.environment()).value());
        REQUIRE(wrong(*store, model, keys) == "");
    };

    reopen(); // the members also change if no leader is known yet
    const MoveReport joined = store->cluster().join({}, check).value();
    CHECK(joined.node == NodeId{5}); // 4 is the store itself
    CHECK(joined.shards == 64 * Store::Composition::Replication::replication_factor / 5);
    CHECK(numbers(store->cluster().nodes()) == std::vector<std::uint32_t>{0, 1, 2, 3, 5});
    reopen();
    CHECK(numbers(store->cluster().nodes()) == std::vector<std::uint32_t>{0, 1, 2, 3, 5});
    store->cluster().leave(NodeId{0}, check).value();
    CHECK(!world.files().exists("ring/node-0/CURRENT").value());
    reopen();
    CHECK(numbers(store->cluster().nodes()) == std::vector<std::uint32_t>{1, 2, 3, 5});
    store->cluster().set_capacity(NodeId{2}, 3, check).value();
    for (const std::uint32_t node : {1u, 2u, 3u}) { // in the end none of the first nodes is left
        CHECK(store->cluster().join({.directory = "disk-" + std::to_string(node)}, check).value().node ==
              NodeId{node + 5});
        store->cluster().leave(NodeId{node}, check).value();
    }
    reopen();
    CHECK(numbers(store->cluster().nodes()) == std::vector<std::uint32_t>{5, 6, 7, 8});
    store->cluster().repair().value();
    CHECK(store->cluster().differences().value() == 0);
    CHECK(wrong(*store, model, keys) == "");
}

TEST_CASE_TEMPLATE("hints for a removed dead node reach the nodes that replace it", Store, Slotted, SlottedLeaders) {
    constexpr int keys = 300;
    MemoryWorld world;
    const auto options = small<Store>(5);
    Store store = Store::open("ring", options, world.environment()).value();
    auto cluster = store.cluster();
    Model model;
    for (int round = 0; round < 7; ++round) write_some(store, model, keys, round);
    CHECK(cluster.remove(NodeId{1}).error() == Errc::invalid_argument); // it is running
    cluster.faults().crash(NodeId{1}).value();
    write_some(store, model, keys, 7);
    const auto hints = [&] {
        std::uint64_t sum = 0;
        for (const NodeStatus& node : cluster.nodes()) sum += node.hints;
        return sum;
    };
    CHECK((hints() > 0) == std::is_same_v<Store, Slotted>);
    CHECK(cluster.join().error() == Errc::unavailable); // a node is down
    const MoveReport removed = cluster.remove(NodeId{1}).value();
    CHECK(removed.cells > 0);
    CHECK(wrong(store, model, keys) == "");
    CHECK(cluster.nodes().size() == 4);
    CHECK(cluster.start(NodeId{1}).error() == Errc::invalid_argument);
    const RepairReport repaired = cluster.repair().value();
    CHECK(repaired.skipped.empty());
    CHECK((repaired.purged_keys > 0) == std::is_same_v<Store, Slotted>); // no tombstone waits for the dead node
    CHECK(hints() == 0);
    CHECK(cluster.differences().value() == 0);
    for (const std::uint32_t node : {0u, 2u, 3u}) { // the others have two replicas of each key
        cluster.faults().crash(NodeId{node}).value();
        CHECK(wrong(store, model, keys) == "");
        cluster.start(NodeId{node}).value();
    }
    CHECK(cluster.leave(NodeId{0}).has_value());
    CHECK(cluster.leave(NodeId{2}).error() == Errc::invalid_argument); // two nodes cannot hold three replicas
}

TEST_CASE_TEMPLATE("a node can move to a new disk whether or not the old disk is lost", Store, Slotted,
                   SlottedLeaders) {
    constexpr int keys = 300;
    MemoryWorld world;
    const auto options = small<Store>(4);
    std::optional<Store> store = Store::open("ring", options, world.environment()).value();
    Model model;
    for (int round = 0; round < 7; ++round) write_some(*store, model, keys, round);
    CHECK(store->cluster().replace(NodeId{1}, {}).error() == Errc::invalid_argument); // the same directory
    store->cluster().replace(NodeId{1}, {.directory = "disk"}).value();
    store->cluster().faults().crash(NodeId{2}).value();
    write_some(*store, model, keys, 7);
    lose_disk(world, "ring/node-2");
    CHECK(store->cluster().replace(NodeId{2}, {.directory = "disk"}).error() == Errc::exists);
    store->cluster().replace(NodeId{2}, {.directory = "other"}).value();
    CHECK(wrong(*store, model, keys) == "");
    store->close().value();
    store.emplace(Store::open("ring", options, world.environment()).value());
    for (const NodeStatus& node : store->cluster().nodes()) CHECK(node.is_up);
    store->cluster().repair().value();
    CHECK(store->cluster().differences().value() == 0);
    CHECK(wrong(*store, model, keys) == "");

    store->cluster().join({.directory = "third"}).value();
    Backups backups("backups", world.environment());
    CHECK(backups.add(*store).value().lost_nodes.empty());
    CHECK(backups.restore("restored").value().lost_nodes.empty());
    Store restored = Store::open("restored", options, world.environment()).value(); // beside the other one
    CHECK(numbers(restored.cluster().nodes()) == std::vector<std::uint32_t>{0, 1, 2, 3, 5});
    for (const NodeStatus& node : restored.cluster().nodes()) CHECK(node.is_up);
    store->close().value();
    restored.close().value();
    restored = Store::open("restored", options, world.environment()).value();
    CHECK(wrong(restored, model, keys) == "");
}

TEST_CASE_TEMPLATE("two lost nodes can be removed or replaced in any combination", Store, Slotted, SlottedLeaders) {
    constexpr int keys = 100;
    for (const unsigned replaced : {0U, 1U, 2U, 3U}) { // one bit for each of the nodes 0 and 1
        CAPTURE(replaced);
        MemoryWorld world;
        const auto options = small<Store>(5);
        std::optional<Store> store = Store::open("ring", options, world.environment()).value();
        auto cluster = store->cluster();
        Model model;
        for (int round = 0; round < 3; ++round) write_some(*store, model, keys, round);
        cluster.repair().value();
        for (const std::uint32_t node : {0U, 1U}) cluster.faults().crash(NodeId{node}).value();
        CHECK(cluster.remove(NodeId{0}).error().message().contains("start it first")); // node 1 is not lost yet
        for (const char* directory : {"ring/node-0", "ring/node-1"}) lose_disk(world, directory);
        for (const std::uint32_t node : {0U, 1U}) {
            if ((replaced >> node & 1) != 0)
                cluster.replace(NodeId{node}, {.directory = "disk-" + std::to_string(node)}).value();
            else
                cluster.remove(NodeId{node}).value();
        }
        cluster.continue_moves().value();
        CHECK(wrong(*store, model, keys) == "");
        CHECK(cluster.differences().value() == 0);
        store->close().value();
        store.emplace(Store::open("ring", options, world.environment()).value());
        for (const HealthProblem& problem : store->cluster().health()) FAIL_CHECK(problem.text);
        CHECK(wrong(*store, model, keys) == "");
    }
}

TEST_CASE_TEMPLATE("a crash at any point of a change loses nothing and the change can be resumed", Store, Slotted,
                   SlottedLeaders) {
    constexpr int keys = 60;
    typename Store::Options options = small<Store>(4);
    options.log.sync = Sync::every_write;
    Model model;
    bool rebuilds = false; // the program may end before a node has its data in its new directory
    const auto check = [&](const sim::detail::CrashState& crash) -> std::string {
        const auto world = crash.world();
        auto store = Store::open("ring", options, world->environment());
        if (!store) return "the ring does not open: " + store.error().message();
        if (auto text = wrong(*store, model, keys); !text.empty()) return text;
        for (const NodeStatus& node : store->cluster().nodes())
            if (const auto rebuilt = rebuilds && !node.is_up ? store->cluster().rebuild(node.node) : RebuildReport();
                !rebuilt)
                return "a node cannot be rebuilt: " + rebuilt.error().message();
        const auto continued = store->cluster().continue_moves();
        if (!continued) return "the change does not continue: " + continued.error().message();
        if (auto text = wrong(*store, model, keys); !text.empty()) return text + " after the change";
        for (const NodeStatus& node : store->cluster().nodes())
            if (!node.is_up) return "node " + std::to_string(node.node.number) + " is down";
        const auto nodes = store->cluster().nodes(); // without any of them, the others have everything
        store->cluster().faults().crash(nodes[crash.draw % nodes.size()].node).value();
        return wrong(*store, model, keys);
    };
    const auto crash_during = [&](auto prepare, auto change) {
        MemoryWorld world({.file_bytes_max = 1_MiB});
        Store store = Store::open("ring", options, world.environment()).value();
        model.clear();
        for (int round = 0; round < 7; ++round) write_some(store, model, keys, round);
        prepare(store.cluster());
        const bool has_leader = std::is_same_v<Store, SlottedLeaders>; // then there are more writes to crash in
        const std::uint64_t every = (has_leader ? 100 : 8) * crash_every(), every_max = has_leader ? 300 : 50;
        const std::uint64_t only = from_environment("KVILT_CRASH_POINT", 0);
        sim::detail::CrashTester crashes({.every = std::min(every, every_max), .only = only}, check);
        crashes.watch(world);
        change(store.cluster()).value();
        crashes.unwatch(world);
        CHECK((crashes.crash_states() != 0 || only != 0));
        return crashes.violation();
    };
    const auto nothing = [](auto) {};
    CHECK(crash_during(nothing, [](auto cluster) { return cluster.join({.directory = "disk"}); }) == "");
    CHECK(crash_during(nothing, [](auto cluster) { return cluster.leave(NodeId{2}); }) == "");
    const auto crash_one = [](auto cluster) { cluster.faults().crash(NodeId{0}).value(); };
    CHECK(crash_during(crash_one, [](auto cluster) { return cluster.remove(NodeId{0}); }) == "");
    rebuilds = true;
    const auto replace = [](auto cluster) { return cluster.replace(NodeId{1}, {.directory = "disk"}); };
    CHECK(crash_during(nothing, replace) == "");
}

namespace {

template <class Store>
void check_threads_during_changes(const typename Store::Options& options) {
    constexpr int keys = 200, threads = 3;
    MemoryWorld world;
    Store store = Store::open("ring", options, world.environment()).value();
    for (int n = 0; n < threads * keys; ++n) store.put(key(n), value(0)).value();
    std::atomic<bool> stop{false};
    std::atomic<int> rounds{0};
    std::vector<std::string> failures(threads);
    std::vector<std::thread> clients;
    for (int thread = 0; thread < threads; ++thread)
        clients.emplace_back([&, thread] {
            std::string& failure = failures[static_cast<std::size_t>(thread)];
            for (int round = 1; !stop && failure.empty(); ++round, ++rounds)
                for (int n = thread; n < threads * keys && failure.empty(); n += threads) {
                    if (const auto put = store.put(key(n), value(round)); !put) failure = put.error().message();
                    const auto read = store.get(key(n));
                    if (!read.ok())
                        failure = read.error().message();
                    else if (*read != value(round))
                        failure = key(n) + " has " + read->value_or("no value") + " after " + value(round);
                }
        });
    auto cluster = store.cluster();
    for (std::uint32_t round = 0; round < 4; ++round) {
        if constexpr (std::is_same_v<Store, RangedLeaders>) // the first shard has all keys
            for (std::uint32_t part = 1; part < 4; ++part)
                cluster.split(key(static_cast<int>(100 * part + round))).value();
        const NodeId joined = cluster.join().value().node;
        cluster.repair().value();
        cluster.leave(round % 2 == 0 ? joined : NodeId{round / 2}).value();
    }
    for (const int before = rounds; rounds < before + threads;) std::this_thread::yield();
    stop = true;
    for (std::thread& client : clients) client.join();
    for (const std::string& failure : failures) CHECK(failure == "");
}

} // namespace

TEST_CASE_TEMPLATE("joins and leaves are transparent to concurrent readers and writers", Store, ReadAll, SlottedLeaders,
                   RangedLeaders) {
    check_threads_during_changes<Store>(small<Store>(3));
}

TEST_CASE("joins and leaves are transparent to writers that need all replicas") {
    auto options = small<SlottedLeaders>(3);
    options.replication.ack = Ack::all;
    check_threads_during_changes<SlottedLeaders>(options);
}

TEST_CASE("threads that need the same lagging follower do not interrupt one another") {
    MemoryWorld before;
    std::unique_ptr<MemoryWorld> world;
    {
        SlottedLeaders store = SlottedLeaders::open("ring", small<SlottedLeaders>(3), before.environment()).value();
        store.put(key(0), value(0)).value();
        store.cluster().faults().crash(NodeId{2}).value();
        for (int n = 0; n < 1'000; ++n) store.put(key(n), std::string(1'000, 'x')).value();
        world = before.kill(); // so the leader does not remember its last writes
    }
    SlottedLeaders store = SlottedLeaders::open("ring", small<SlottedLeaders>(3), world->environment()).value();
    store.cluster().faults().crash(NodeId{1}).value();
    world->on_call([](const Call& call) { // threads take turns then, also on one core
        if (!call.done && call.kind == CallKind::sync) std::this_thread::sleep_for(std::chrono::microseconds(200));
    });
    std::atomic<int> failed{0};
    std::vector<std::thread> clients;
    for (int thread = 0; thread < 4; ++thread)
        clients.emplace_back([&, thread] {
            for (int n = thread; n < 80; n += 4) failed += !store.put(key(n), value(n)) || !store.get(key(n)).ok();
        });
    for (std::thread& client : clients) client.join();
    world->on_call({});
    CHECK(failed == 0);
}

TEST_CASE("threads that find a group without a leader hold one election and no write fails") {
    constexpr int threads = 8;
    MemoryWorld world;
    const auto options = small<RangedLeaders>(3);
    RangedLeaders store = RangedLeaders::open("ring", options, world.environment()).value();
    store.put(key(0), value(0)).value();
    for (int round = 0; round < 40; ++round) {
        store.close().value();
        store = RangedLeaders::open("ring", options, world.environment()).value();
        std::mutex mutex;
        int syncs = 0;
        std::set<std::thread::id> electing;
        world.on_call([&](const Call& call) {
            if (call.done || call.kind != CallKind::sync) return;
            std::this_thread::sleep_for(std::chrono::microseconds(200));
            const std::lock_guard lock(mutex);
            if (++syncs <= 4) electing.insert(std::this_thread::get_id()); // three votes, then the new term
        });
        std::atomic<int> failed{0};
        std::vector<std::thread> clients;
        for (int thread = 0; thread < threads; ++thread)
            clients.emplace_back([&, thread] { failed += !store.put(key(thread), value(round)); });
        for (std::thread& client : clients) client.join();
        world.on_call({});
        REQUIRE(failed == 0);
        REQUIRE(electing.size() == 1);
    }
}

TEST_CASE_TEMPLATE("a change known to only one node spreads when that node starts", Store, Slotted, SlottedLeaders) {
    std::size_t refused = 0;
    for (std::uint64_t sync = 1;; ++sync) {
        MemoryWorld world;
        Store store = Store::open("ring", small<Store>(3), world.environment()).value();
        store.put(key(0), value(0)).value();
        world.inject({.kind = CallKind::sync, .call = sync, .os_code = ENOSPC, .for_ever = true, .path = "node-0"});
        const auto joined = store.cluster().join();
        world.clear_faults();
        if (joined) break;
        ++refused;
        store.cluster().faults().crash(NodeId{0}).value();
        store.cluster().start(NodeId{0}).value();
        CHECK(store.get(key(0)).value() == value(0));
        store.put(key(0), value(1)).value();
    }
    CHECK(refused > 2);
}

TEST_CASE("when two threads add nodes concurrently one may have to retry and no node is lost") {
    constexpr int keys = 50;
    MemoryWorld world;
    ReadAll store = ReadAll::open("ring", small<ReadAll>(3), world.environment()).value();
    Model model;
    for (int round = 0; round < 7; ++round) write_some(store, model, keys, round);
    std::atomic<std::size_t> nodes{3};
    const auto join_some = [&] {
        for (int n = 0; n < 4; ++n) {
            const auto joined = store.cluster().join();
            if (joined) ++nodes;
            CHECK((joined || joined.error() == Errc::unavailable));
            (void)store.cluster().health();
        }
    };
    std::thread other(join_some);
    join_some();
    other.join();
    CHECK(store.cluster().nodes().size() == nodes);
    CHECK(wrong(store, model, keys) == "");
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a leader-based ring rejects a change of replication factor") {
    MemoryWorld world;
    const auto refusal = [&] {
        using Five = LeadersOf<partition::Slots<64>, replication::LeaderFollower<5>>;
        return Five::open("ring", small<Five>(5), world.environment()).error();
    };
    for (const bool joins : {false, true}) {
        SlottedLeaders store = SlottedLeaders::open("ring", small<SlottedLeaders>(5), world.environment()).value();
        if (joins) store.cluster().join().value();
        store.close().value();
        CHECK(refusal() == Errc::incompatible);
        CHECK(refusal().message().find("replication factor 3, but this program uses 5") != std::string::npos);
    }
}

TEST_CASE("a membership change transfers little more than the node's share") {
    constexpr int keys = 1'000;
    constexpr std::size_t value_bytes = 4'096;
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Slotted store = Slotted::open("ring", small<Slotted>(4), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), std::string(value_bytes, 'v')).value();
    const auto is_ideal = [&](const MoveReport& moved, std::size_t nodes) {
        const double share = 3.0 * keys / static_cast<double>(nodes);
        const auto cells = static_cast<double>(moved.cells);
        MESSAGE(moved.cells, " keys of ", share, ", ", moved.bytes, " bytes");
        return cells > 0.8 * share && cells < 1.2 * share && // slots have different numbers of keys
               moved.bytes < moved.cells * value_bytes * 11 / 10;
    };
    const MoveReport joined = store.cluster().join().value();
    CHECK(is_ideal(joined, 5));
    CHECK(is_ideal(store.cluster().leave(NodeId{1}).value(), 5));
    store.cluster().faults().crash(NodeId{2}).value();
    CHECK(is_ideal(store.cluster().remove(NodeId{2}).value(), 4));
}

TEST_CASE("a ring whose membership never changes stores no member table") {
    MemoryWorld world;
    const auto options = small<Slotted>(4);
    Slotted store = Slotted::open("ring", options, world.environment()).value();
    store.put("key", "value").value();
    CHECK(store.cluster().continue_moves().value().shards == 0);
    store.close().value();
    const auto names = world.files().list("ring").value();
    for (const std::string& name : names) CHECK(!name.starts_with("MEMBERS"));
    store = Slotted::open("ring", options, world.environment()).value();
    CHECK(store.cluster().nodes().size() == 4);
}
