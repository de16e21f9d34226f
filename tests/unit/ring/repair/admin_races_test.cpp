// Tests admin calls that race with requests and with background maintenance. Requests move on to other replicas, and
// once such a call has returned, maintenance must not act on what it saw before the call.
#include "../../../rings.hpp"
#include "../isolation/slow_world.hpp"
#include <atomic>
#include <future>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

constexpr NodeId victim{1};

// A thread that waits for a lock cannot be observed, so it gets this long to reach the lock. If it takes longer, the
// test tries another interleaving, which must pass too.
constexpr auto head_start = 5ms;

// Background maintenance runs only within maintain().
template <class Store>
struct Race {
    Race() : store(Store::open("ring", small<Store>(3), world.environment()).value()) {
        for (int n = 0; n < 20; ++n) store.put(key(n), value(n)).value();
        store.flush().value();
        store.cluster().maintain_every(100ms, {.anti_entropy_interval = never, .scrub_interval = 1h}).value();
        maintain(1h);
    }
    ~Race() { world.on_call({}); }

    void maintain(Duration later = 100ms) {
        world.clock().advance(later);
        world.run_pending();
    }
    bool is_up() { return liveness(store, victim.number) != Liveness::dead; }

    void check_recovers() {
        (void)store.cluster().start(victim); // a damaged node is left to maintenance
        for (int round = 0; round < 3; ++round) maintain(1h);
        CHECK(store.cluster().health().empty());
        CHECK(store.verify().ok());
        for (int n = 0; n < 20; ++n) CHECK(store.get(key(n)).value() == value(n));
    }

    MemoryWorld world;
    Store store;
};

enum class Trouble { read_only, crashed, damaged };

template <class Store>
void cause(Trouble trouble, Race<Store>& race) {
    if (trouble == Trouble::read_only) {
        race.world.inject({.kind = CallKind::sync, .path = "node-1"});
        race.store.put("synced", "", {.sync = true}).value();
    } else if (trouble == Trouble::crashed) {
        race.store.cluster().faults().crash(victim).value();
    } else {
        const auto names = race.world.files().list("ring/node-1").value();
        for (const std::string& name : names)
            if (name.starts_with("table-")) race.world.flip("ring/node-1/" + name, 100, 1).value();
    }
}

// Stops or crashes the node just before maintenance makes call number `point` to its disk. Returns false if
// maintenance needs fewer calls.
template <class Store>
bool interrupt_maintenance(Trouble trouble, bool crashes, int point) {
    std::atomic<int> calls{0};
    std::atomic<int> late_calls{0};
    std::atomic<bool> has_returned{false};
    Race<Store> race;
    cause(trouble, race);
    std::future<void> admin;
    race.world.on_call([&](const Call& call) {
        if (call.done || !is_on(call, victim.number)) return;
        if (++calls == point) {
            admin = std::async(std::launch::async, [&] {
                (void)(crashes ? race.store.cluster().faults().crash(victim) : race.store.cluster().stop(victim));
                has_returned = true;
            });
            admin.wait_for(head_start);
        }
        late_calls += has_returned;
    });
    race.maintain(1h);
    if (!admin.valid()) return false;
    admin.get();
    race.maintain();
    CHECK(late_calls.load() == 0);
    CHECK(!race.is_up());
    race.check_recovers();
    return true;
}

// Runs request() on a new ring for each node and each file system call of the request, and crashes that node during
// that call. Calls check() once all nodes are back.
template <class Store>
void crash_during(auto prepare, auto request, auto check) {
    for (NodeId node{0}; node.number < 3; ++node.number)
        for (int point = 1;; ++point) {
            INFO("node " << node.number << ", call " << point);
            std::atomic<int> calls{0};
            std::future<Result<void>> crashed;
            MemoryWorld world;
            Store store = Store::open("ring", small<Store>(3), world.environment()).value();
            prepare(world, store);
            world.on_call([&](const Call& call) {
                if (call.done || ++calls != point) return;
                crashed = std::async(std::launch::async, [&] { return store.cluster().faults().crash(node); });
                eventually([&] { return !detail::BackendAccess::backend(store).node_slot(node).is_running(); });
            });
            const auto result = request(store);
            const bool has_crashed = crashed.valid();
            if (has_crashed) crashed.get().value();
            world.on_call({});
            store.cluster().maintain();
            check(store, result);
            CHECK((has_crashed || point > 2));
            if (!has_crashed) break;
        }
}

} // namespace

TEST_CASE_TEMPLATE("a put moves on if the replica that it has chosen goes down", Store, documented::ReadmeRing,
                   presets::Dynamo) {
    // The first replica cannot read the key, so that the crash comes before the put is sent to the second.
    const auto fail_first = [](MemoryWorld& world, Store& store) {
        store.put("key", "sibling").value();
        store.flush().value();
        world.inject({.kind = CallKind::read});
    };
    crash_during<Store>(
        fail_first, [](Store& store) { return store.put("key", "value", {.level = ConsistencyLevel::one}); },
        [](Store& store, const auto& put) {
            CHECK(put.has_value());
            const auto values = store.fetch("key").value().values;
            CHECK(std::count(values.begin(), values.end(), "value") == 1);
        });
}

TEST_CASE("a put fails only if its leader goes down after executing it") {
    crash_during<Leaders>([](MemoryWorld&, Leaders&) {}, [](Leaders& store) { return store.put("key", "value"); },
                          [](Leaders& store, const auto& put) {
                              CHECK((put.has_value() || put.error() == Errc::outcome_unknown));
                              CHECK(store.get("key").value() == "value"); // the leader is back, and has the write
                          });
}

TEST_CASE("a read moves on if its leader goes down while a follower is catching up") {
    const auto leave_followers_behind = [](MemoryWorld&, Leaders& store) {
        const NodeId leader = store.cluster().owners("key").front();
        store.via(leader).put("key", "value").value();
        cut_off(store, {leader});
        for (int n = 0; n < 300; ++n) // too many for a catch-up in one step
            store.via(leader).put("key", "value", {.level = ConsistencyLevel::one}).value();
        store.cluster().faults().heal_all();
    };
    crash_during<Leaders>(
        leave_followers_behind, [](Leaders& store) { return store.get("key"); },
        [](Leaders&, const auto& found) { CHECK(found.value() == "value"); });
}

TEST_CASE("a queue that one large write has filled still takes a limited number of reads") {
    struct Blocked final : Endpoint {
        void receive(const Message&, ReplySink&) override { is_released.wait(false); }
        std::atomic<bool> is_released{false};
    } node;
    detail::ring::NodeQueue queue(node, 1);
    const auto push = [&](MessageKind kind) { return queue.push({.kind = kind}, nullptr, [] { return false; }); };
    CHECK(push(MessageKind::write));
    CHECK_FALSE(push(MessageKind::write));
    int reads = 0;
    while (reads < 10'000 && push(MessageKind::read)) ++reads;
    CHECK((reads > 100 && reads < 10'000));
    node.is_released.store(true);
    node.is_released.notify_all();
}

TEST_CASE("a queue refuses the updates that it drops, but not the one that it is executing") {
    struct Blocked final : Endpoint {
        void receive(const Message& request, ReplySink& sink) override {
            entered.set_value();
            released.get_future().wait();
            sink.reply(reply_to(request));
        }
        std::promise<void> entered, released;
    } node;
    detail::ring::NodeQueue queue(node, 1_MiB);
    const auto running = std::make_shared<detail::ring::Mailbox>(), waiting = std::make_shared<detail::ring::Mailbox>();
    for (const auto& mailbox : {running, waiting})
        CHECK(queue.push({.kind = MessageKind::update}, mailbox, [] { return true; }));
    node.entered.get_future().wait();
    const std::jthread admin([&] { queue.discard(); });
    const auto refusal = waiting->take(detail::ring::steady_us() + detail::to_us(120s));
    node.released.set_value();
    const auto reply = running->take(detail::ring::steady_us() + detail::to_us(120s));
    CHECK((refusal != nullptr && refusal->message().error == Errc::closed));
    CHECK((reply != nullptr && !reply->message().error));
}

TEST_CASE_TEMPLATE("maintenance does not restart a node that it sees in the middle of crash()", Store,
                   documented::ReadmeRing, documented::TutorialRing, presets::Cassandra) {
    std::promise<void> entered, released;
    std::atomic<bool> is_first{true};
    Race<Store> race;
    race.world.on_call([&](const Call& call) {
        if (call.kind != CallKind::write || !is_on(call, victim.number) || !is_first.exchange(false)) return;
        entered.set_value();
        released.get_future().wait();
    });
    {
        const std::jthread writer([&] { CHECK(race.store.put("in flight", "").has_value()); });
        entered.get_future().wait();
        const std::jthread admin(
            [&] { CHECK(race.store.cluster().faults().crash(victim).has_value()); }); // waits for the put
        const auto& slot = detail::BackendAccess::backend(race.store).node_slot(victim);
        CHECK(eventually([&] { return !slot.is_running(); }));
        CHECK(slot.down_us() == 0);
        const auto maintenance = std::async(std::launch::async, [&] { race.maintain(); });
        maintenance.wait_for(20 * head_start);
        released.set_value();
    }
    race.maintain(4s);
    CHECK(!race.is_up());
    race.maintain(1s);
    CHECK(race.is_up());
    race.check_recovers();
}

TEST_CASE("maintenance leaves a node's disk alone once stop() or crash() has returned") {
    for (const Trouble trouble : {Trouble::read_only, Trouble::crashed, Trouble::damaged})
        for (const bool crashes : {false, true}) {
            int point = 1;
            INFO("trouble " << static_cast<int>(trouble) << ", crashes " << crashes << ", call " << point);
            while (interrupt_maintenance<Careful>(trouble, crashes, point)) point += 1 + point / 2;
            CHECK(point > 5);
        }
}

TEST_CASE("admin calls do not wait for the disk timeout if a disk hangs while maintenance probes it") {
    SlowWorld world;
    Careful store = world.open<Careful>(synced<Careful>());
    world.memory().inject({.kind = CallKind::sync, .path = "node-1/log-"});
    store.put("key", "value").value();
    world.hang([](const Call& call) { return is_on(call, 1) && call.kind == CallKind::write && call.bytes == 64_KiB; });
    store.cluster().maintain_every(10ms).value();
    REQUIRE(eventually([&] { return world.stuck_calls() != 0; }));
    auto stopped = std::async(std::launch::async, [&] { return store.cluster().stop(NodeId{2}); });
    CHECK(eventually([&] { return stopped.wait_for(0s) == std::future_status::ready; }));
    world.heal();
    CHECK(stopped.get().has_value());
    (void)store.cluster().start(NodeId{2}); // reports node 1 if that is still read-only
    CHECK(eventually([&] { return has_recovered(store, 1); }));
}
