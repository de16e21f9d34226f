// Tests the guarantees of a leader-based ring while leaders stop, crash and are isolated.
#include "../ring.hpp"
#include <algorithm>
#include <atomic>
#include <future>
#include <set>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

template <class S>
S open(MemoryWorld& world) {
    return S::open("ring", small<S>(), world.environment()).value();
}

template <class S>
S open(MemoryWorld& world, Ack ack, std::size_t nodes = 5) {
    auto options = small<S>(nodes);
    options.replication.ack = ack;
    return S::open("ring", options, world.environment()).value();
}

template <class S>
void put_all(S& store, int from, int to, int shift = 0) {
    for (int i = from; i < to; ++i) store.put(key(i), value(i + shift)).value();
}
template <class S>
void check_all(const S& store, int from, int to, int shift = 0) {
    for (int i = from; i < to; ++i) REQUIRE(store.get(key(i)).value() == value(i + shift));
}

// The first leader of a key is its first replica.
template <class S>
NodeId first_leader(S& store, const std::string& of) {
    return store.cluster().owners(of)[0];
}

} // namespace

TEST_CASE("without faults a write reaches all three replicas and survives a close") {
    MemoryWorld world;
    {
        auto store = open<Leaders>(world);
        CHECK(store.put(key(1), value(1)).value().replicas >= 2);
        put_all(store, 0, 300);
        check_all(store, 0, 300);
        store.erase(key(7)).value();
        CHECK(store.get(key(7)).value() == std::nullopt);
        CHECK(store.get("absent").value() == std::nullopt);
        CHECK(store.cluster().differences().value() == 0);
        for (const ConsistencyLevel level : {ConsistencyLevel::one, ConsistencyLevel::two, ConsistencyLevel::quorum,
                                             ConsistencyLevel::all, ConsistencyLevel::linearizable})
            CHECK(store.via(store.cluster().owners(key(9))[2]).get(key(9), {.level = level}).value() == value(9));
        store.close().value();
    }
    auto again = open<Leaders>(world);
    CHECK(again.get(key(7)).value() == std::nullopt);
    check_all(again, 8, 300);
}

TEST_CASE("a scan returns the leaders' data in order") {
    MemoryWorld world;
    auto store = Leaders::open("ring", {}, world.environment()).value();
    std::set<std::string> expected;
    for (int i = 0; i < 500; ++i) expected.insert(key(i));
    for (const std::string& one : expected) store.put(one, "v").value();
    store.cluster().stop(NodeId{1}).value();
    std::vector<std::string> seen;
    for (const auto& [found, text] : store.scan(all())) seen.emplace_back(found);
    CHECK(seen == std::vector<std::string>(expected.begin(), expected.end()));
    seen.clear();
    for (const auto& [found, text] : store.scan(all()).reverse()) seen.emplace_back(found);
    CHECK(seen == std::vector<std::string>(expected.rbegin(), expected.rend()));
}

TEST_CASE("when a leader stops or crashes another replica takes over with all acknowledged writes") {
    for (const bool orderly : {true, false}) {
        MemoryWorld world;
        auto store = open<Leaders>(world);
        put_all(store, 0, 200);
        for (const NodeId node : {NodeId{0}, NodeId{1}, NodeId{2}, NodeId{3}, NodeId{4}}) {
            const int shift = static_cast<int>(node.number + 1) * 1000;
            (orderly ? store.cluster().stop(node) : store.cluster().faults().crash(node)).value();
            check_all(store, 0, 200, shift - 1000);
            put_all(store, 0, 200, shift);
            check_all(store, 0, 200, shift);
            store.cluster().start(node).value();
        }
        CHECK(store.cluster().differences().value() == 0);
    }
}

TEST_CASE("reads and writes are rejected without effect when two of three replicas are down") {
    MemoryWorld world;
    auto store = open<Leaders>(world);
    store.put("k", "old").value();
    const auto replicas = store.cluster().owners("k");
    store.cluster().stop(replicas[0]).value();
    store.cluster().stop(replicas[1]).value();
    CHECK(store.put("k", "new").error() == Errc::unavailable);
    CHECK(store.get("k").error() == Errc::unavailable);
    CHECK(store.get("k", {.level = ConsistencyLevel::one}).value() == "old");
    store.cluster().start(replicas[0]).value();
    store.cluster().start(replicas[1]).value();
    CHECK(store.get("k").value() == "old");
}

TEST_CASE("an isolated leader acknowledges nothing and becomes a follower after the network heals") {
    MemoryWorld world;
    auto store = open<Leaders>(world);
    store.put("k", "old").value();
    const NodeId old_leader = first_leader(store, "k");
    const NodeId other = store.cluster().owners("k")[1];
    cut_off(store, {old_leader});
    CHECK(store.via(old_leader).put("k", "lost").error() == Errc::unavailable);
    CHECK(store.via(old_leader).get("k").error() == Errc::unavailable);
    store.via(other).put("k", "new").value();
    CHECK(store.via(other).get("k").value() == "new");
    CHECK(store.via(old_leader).get("k").error() == Errc::unavailable);
    CHECK(store.via(old_leader).get("k", {.level = ConsistencyLevel::one}).value() == "old");
    store.cluster().faults().heal_all();
    CHECK(store.via(old_leader).get("k").value() == "new");
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    for (const NodeId replica : store.cluster().owners("k")) {
        CHECK(store.via(replica).get("k", {.level = ConsistencyLevel::one}).value() == "new");
    }
}

TEST_CASE("writes that only an isolated old leader accepted are lost when a majority continues without it") {
    MemoryWorld world;
    auto store = open<Leaders>(world);
    put_all(store, 0, 100);
    const std::string k = key(5);
    const NodeId old_leader = first_leader(store, k);
    const NodeId other = store.cluster().owners(k)[1];
    CHECK(store.via(old_leader).get(k).value() == value(5)); // it still believes that it leads
    cut_off(store, {old_leader});
    // With level one the leader alone can acknowledge a write, but nothing guarantees that a majority will have it.
    store.via(old_leader).put(k, "alone", {.level = ConsistencyLevel::one}).value();
    CHECK(store.via(old_leader).get(k, {.level = ConsistencyLevel::one}).value() == "alone");
    store.via(other).put(k, "together").value();
    store.cluster().faults().heal_all();
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    for (const NodeId replica : store.cluster().owners(k))
        CHECK(store.via(replica).get(k, {.level = ConsistencyLevel::one}).value() == "together");
    CHECK(store.get(k).value() == "together");
}

TEST_CASE("a dead leader can lose acknowledged writes with Ack::async but not with Ack::majority and Ack::all") {
    const auto survives = [](Ack ack) {
        MemoryWorld world;
        auto store = open<Leaders>(world, ack);
        store.put("k", "old").value();
        const NodeId leader = first_leader(store, "k");
        CHECK(store.via(leader).get("k").value() == "old"); // it still believes that it leads
        for (const NodeStatus& other : store.cluster().nodes())
            if (other.node != leader) store.cluster().faults().cut(leader, other.node);
        const auto written = store.via(leader).put("k", "new");
        store.cluster().faults().crash(leader).value();
        store.cluster().faults().heal_all();
        const auto found = store.get("k").value();
        REQUIRE(found);
        CHECK((*found == "old" || *found == "new"));
        return std::pair(written.has_value(), *found == "new");
    };
    CHECK(survives(Ack::async) == std::pair(true, false));
    CHECK(survives(Ack::majority) == std::pair(false, false));
    CHECK(survives(Ack::all) == std::pair(false, false));
}

TEST_CASE("with Ack::all a write needs every replica and is rejected while one is down") {
    MemoryWorld world;
    auto store = open<Leaders>(world, Ack::all);
    CHECK(store.put("k", "v").value().replicas == 3);
    store.cluster().stop(store.cluster().owners("k")[2]).value();
    CHECK(store.put("k", "w").error() == Errc::unavailable);
    CHECK(store.get("k").value() == "v"); // two of three replicas are enough for a read
    CHECK(store.put("k", "w", {.level = ConsistencyLevel::quorum}).value().replicas == 2);
}

TEST_CASE("with two replicas all nodes vote to promote the follower") {
    MemoryWorld world;
    auto store = open<LeaderPair>(world, Ack::async, 3);
    put_all(store, 0, 100);
    CHECK(store.cluster().differences().value() == 0);
    store.cluster().stop(NodeId{0}).value();
    check_all(store, 0, 100);
    put_all(store, 0, 100, 1000);
    store.cluster().start(NodeId{0}).value();
    check_all(store, 0, 100, 1000);
    CHECK(store.cluster().differences().value() == 0);
    // One of three nodes cannot elect a leader. It continues to lead its own groups and refuses the others.
    store.cluster().stop(NodeId{0}).value();
    store.cluster().stop(NodeId{1}).value();
    int refused = 0;
    for (int i = 0; i < 100; ++i) {
        const auto written = store.put(key(i), value(i));
        if (!written) CHECK(written.error() == Errc::unavailable);
        refused += !written;
    }
    CHECK(refused > 0);
    CHECK(refused < 100);
}

TEST_CASE("a voter that has lost its disk does not vote twice in one term") {
    MemoryWorld world;
    auto store = open<LeaderPair>(world, Ack::async, 3);
    const NodeId leader = store.cluster().owners("k")[0], follower = store.cluster().owners("k")[1];
    const NodeId voter{3 - leader.number - follower.number};
    cut_off(store, {follower}); // it does not learn about the term of the other two nodes' election
    store.via(leader).put("k", "new").value();
    store.cluster().faults().heal_all();
    store.cluster().rebuild(voter).value();
    cut_off(store, {leader});
    store.via(follower).put("k", "newest").value();
    store.cluster().faults().heal_all();
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    for (const NodeId replica : {leader, follower})
        CHECK(store.via(replica).get("k", {.level = ConsistencyLevel::one}).value() == "newest");
}

TEST_CASE("one of several writes with the same expected version succeeds and the others get a conflict") {
    MemoryWorld world;
    auto store = open<Versioned>(world);
    store.put("counter", "0").value();
    int wins = 0;
    for (int round = 0; round < 20; ++round) {
        const auto read = store.fetch("counter").value();
        REQUIRE(read.values == std::vector<std::string>{std::to_string(wins)});
        int won = 0;
        for (const NodeId via : {NodeId{0}, NodeId{1}, NodeId{2}, NodeId{3}}) {
            const auto written = store.via(via).put("counter", std::to_string(wins + 1), {.context = read.context});
            if (written)
                ++won;
            else
                CHECK(written.error() == Errc::conflict);
        }
        CHECK(won == 1);
        wins += won;
        const NodeId leader = store.cluster().owners("counter")[static_cast<std::size_t>(round % 3)];
        store.cluster().faults().crash(leader).value();
        const Error refusal = store.put("counter", "without a version").error();
        CHECK(refusal == Errc::conflict);
        CHECK(refusal.subject.find("conflict") == std::string::npos); // the code is named once
        store.cluster().start(leader).value();
    }
    const auto last = store.fetch("counter").value();
    store.erase("counter", {.context = last.context}).value();
    store.put("counter", "anew").value();
    CHECK(store.get("counter").value() == "anew");
}

TEST_CASE("a key that was erased while a replica was out never reappears") {
    MemoryWorld world;
    auto store = open<Leaders>(world);
    put_all(store, 0, 50);
    store.cluster().stop(NodeId{2}).value();
    for (int i = 0; i < 50; ++i) store.erase(key(i)).value();
    store.compact().value();
    store.cluster().start(NodeId{2}).value();
    CHECK(store.cluster().differences().value() == 0);
    for (int i = 0; i < 50; ++i)
        for (const NodeId replica : store.cluster().owners(key(i)))
            CHECK(store.via(replica).get(key(i), {.level = ConsistencyLevel::one}).value() == std::nullopt);
}

TEST_CASE("a node that lost its disk gets all data from the leaders and can lead again") {
    MemoryWorld world;
    auto store = open<Leaders>(world);
    put_all(store, 0, 200);
    store.cluster().faults().crash(NodeId{0}).value();
    put_all(store, 0, 100, 1000);
    lose_disk(world, "ring/node-0");
    CHECK(store.cluster().start(NodeId{0}).error() == Errc::not_found);
    store.cluster().rebuild(NodeId{0}).value();
    CHECK(store.cluster().differences().value() == 0);
    store.cluster().stop(NodeId{1}).value();
    check_all(store, 0, 100, 1000);
    check_all(store, 100, 200);
    put_all(store, 0, 200, 2000);
    check_all(store, 0, 200, 2000);
}

TEST_CASE("a get does not wait for the device sync of a concurrent put") {
    MemoryWorld world;
    auto options = small<Leaders>(3);
    options.log.sync = Sync::every_write;
    auto store = Leaders::open("ring", options, world.environment()).value();
    put_all(store, 0, 50);
    int beside = 2;
    while (store.cluster().owners(key(beside)) != store.cluster().owners(key(1))) ++beside; // with one leader
    store.put(key(beside), value(0)).value();
    std::atomic<bool> asks = false;
    int syncs = 0;
    int waited = 0;
    std::vector<std::future<void>> gets;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::sync || call.done || asks.exchange(true)) return;
        gets.push_back(std::async(std::launch::async, [&] { CHECK(store.get(key(1)).value() == value(1)); }));
        ++syncs;
        waited += gets.back().wait_for(std::chrono::seconds(5)) != std::future_status::ready;
        asks = false;
    });
    store.put(key(beside), value(1)).value();
    gets.clear();
    world.on_call({});
    CHECK(syncs >= 3);
    CHECK(waited == 0);
    CHECK(store.get(key(beside)).value() == value(1));
}

TEST_CASE("conflict::Version requires the current context for writes to maps and tables") {
    MemoryWorld world;
    auto store = open<Versioned>(world);
    auto carts = Map<int, std::string>::open(store, "carts").value();
    Map<int, std::string>::open(store, "second").value();
    carts.put(1, "eggs").value();
    CHECK(carts.put(1, "jam").error() == Errc::conflict);
    const std::string first = carts.fetch(1).value().context;
    carts.put(1, "jam", {.context = first}).value();
    CHECK(carts.erase(1, {.context = first}).error() == Errc::conflict);
    CHECK(carts.get(1).value() == "jam");
    CHECK(map_names(store).value() == std::vector<std::string>{"carts", "second"});

    struct Stock {
        int item = 0;
        int count = 0;
    };
    auto stock = Table<Stock, PrimaryKey<&Stock::item>>::open(store, "stock").value();
    stock.put({1, 5}).value();
    stock.put({1, 4}, {.context = stock.query(1).fetch().value().rows.at(0).context}).value();
    CHECK(stock.get(1).value().value().count == 4);
}

TEST_CASE("a leader that cannot write steps down and catches up once its disk works again") {
    MemoryWorld world;
    auto store = open<Leaders>(world);
    store.put("k", "before").value();
    const NodeId leader = first_leader(store, "k");
    world.inject({.kind = CallKind::write, .for_ever = true, .path = "node-" + std::to_string(leader.number)});
    const bool acknowledged = store.put("k", "during", {.sync = true}).has_value();
    const auto read = store.get("k").value();
    CHECK((read == "during" || (!acknowledged && read == "before")));
    store.put("k", "after").value();
    world.clear_faults();
    store.resume().value();
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
    CHECK(store.via(leader).get("k", {.level = ConsistencyLevel::one}).value() == "after");
}

TEST_CASE("an empty catch-up page and linearizable requests with Ack::async are rejected") {
    MemoryWorld world;
    auto options = small<Leaders>();
    options.replication.catch_up_page_bytes = 0;
    CHECK(Leaders::open("ring", options, world.environment()).error() == Errc::invalid_option);
    auto store = open<Leaders>(world, Ack::async);
    CHECK(store.put("k", "v", {.level = ConsistencyLevel::linearizable}).error() == Errc::invalid_argument);
    CHECK(store.get("k", {.level = ConsistencyLevel::linearizable}).error() == Errc::invalid_argument);
}

TEST_CASE("conflict::Version lets one of two conditional writes win") {
    MemoryWorld world;
    auto store = ring::Versioned::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    store.put("counter", "0").value();
    const auto read = store.fetch("counter").value();
    CHECK(store.put("another", "1", {.context = read.context}).error() == Errc::invalid_argument);
    CHECK(store.put("counter", "1", {.context = read.context}).has_value());
    CHECK(store.put("counter", "2", {.context = read.context}).error() == Errc::conflict);
    CHECK(store.get("counter").value() == "1");
}
