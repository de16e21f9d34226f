// Readers of every kind run while one node after another is stopped, crashed, rebuilt or repaired.
#include <kvilt/backup.hpp>
#include <kvilt/transaction.hpp>

#include "../../../rings.hpp"
#include "../isolation/slow_world.hpp"
#include <atomic>

namespace readers_and_restarts {

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

constexpr int rows = 12;
std::string row(int number) { return value(number) + std::string(500, '.'); }

// Repeats each step on a thread of its own, with pauses that leave the processors to the operator.
class Clients {
public:
    void add(std::string name, std::function<Result<void>()> step) {
        threads_.emplace_back([name, step, &steps = steps_.at(threads_.size())](const std::stop_token& stop) {
            for (; !stop.stop_requested(); ++steps) {
                const auto began = std::chrono::steady_clock::now();
                if (const Result<void> done = step(); !done) FAIL_CHECK(name << ": " << done.error().message());
                std::this_thread::sleep_for(
                    std::min<std::chrono::nanoseconds>(3 * (std::chrono::steady_clock::now() - began), 50ms));
            }
        });
    }
    void wait_for_progress() const {
        for (std::size_t n = 0; n < threads_.size(); ++n)
            CHECK(eventually([&, before = steps_[n].load()] { return steps_[n] != before; }));
    }

private:
    std::array<std::atomic<int>, 8> steps_{};
    std::vector<std::jthread> threads_{};
};

// The counter is never behind the last write that was acknowledged before the read began.
template <class Client>
Result<void> read_keys(const Client& client, int acknowledged) {
    KVILT_TRY_ASSIGN(found, client.get(key(acknowledged % rows)));
    CHECK((found == row(acknowledged % rows)));
    KVILT_TRY_ASSIGN(counter, client.template fetch<int>("counter"));
    CHECK(std::ranges::any_of(counter.values, [&](int one) { return one >= acknowledged; }));
    return {};
}

Result<void> unless_it_says(std::string_view tolerated, Result<void> done) {
    return !done && done.error() == Errc::unavailable && done.error().subject.contains(tolerated) ? Result<void>()
                                                                                                  : done;
}

template <class Store>
Result<void> scan_rows(Store& store) {
    int seen = 0;
    KVILT_TRY(store.fetch_each(prefix("key-"), [&](Bytes, auto&) { ++seen; }));
    CHECK(seen == rows);
    if constexpr (std::same_as<Store, presets::Mirrored>)
        return transact(store, [&](auto& t) -> Result<void> {
            KVILT_TRY_ASSIGN(first, t.get("counter"));
            std::this_thread::sleep_for(1ms);
            KVILT_TRY_ASSIGN(second, t.get("counter"));
            CHECK((first && first == second));
            KVILT_TRY(t.scan(prefix("key-")).for_each([&](Bytes, Bytes) { --seen; }));
            CHECK(seen == 0);
            return {};
        });
    return {};
}

template <class Store>
void restart(Store& store, MemoryWorld& world, std::uint32_t round) {
    const NodeId node{round % 3};
    auto cluster = store.cluster();
    if (round % 4 < 2) {
        (round % 4 == 0 ? cluster.stop(node) : cluster.faults().crash(node)).value();
        cluster.start(node).value();
    } else if (round % 4 == 2) {
        cluster.rebuild(node).value();
    } else {
        store.flush().value();
        const std::string directory = "ring/node-" + std::to_string(node.number);
        const auto names = world.files().list(directory).value();
        for (const std::string& name : names)
            if (name.starts_with("table-")) (void)world.flip(directory + "/" + name, 100, 1);
        cluster.scrub().value();
    }
}

TEST_CASE_TEMPLATE("readers get right answers while nodes restart", Store, presets::Mirrored, documented::ReadmeRing) {
    SlowWorld world;
    auto store = world.open<Store>(synced<Store>());
    for (int n = 0; n < rows; ++n) store.put(key(n), row(n)).value();
    store.put("counter", 0).value();
    std::atomic<int> acknowledged{0};
    Backups backups("backups", world.memory().environment());

    Clients clients;
    clients.add("writer", [&]() -> Result<void> {
        KVILT_TRY_ASSIGN(counter, store.template fetch<int>("counter"));
        acknowledged += store.put("counter", acknowledged + 1, {.context = counter.context}).has_value();
        return {};
    });
    clients.add("get", [&] { return read_keys(store, acknowledged); });
    clients.add("via", [&] { return unless_it_says("node 1 is down", read_keys(store.via(NodeId{1}), acknowledged)); });
    clients.add("scan", [&] { return unless_it_says("take a new snapshot", scan_rows(store)); });
    clients.add("status", [&]() -> Result<void> {
        CHECK(store.cluster().nodes().size() == 3);
        (void)store.cluster().health();
        (void)store.stats();
        return {};
    });
    clients.add("backup", [&]() -> Result<void> {
        std::this_thread::sleep_for(10ms);
        if (auto made = backups.add(store); !made && made.error() != Errc::corruption) return made.error();
        return backups.keep_last(1);
    });
    for (std::uint32_t round = 0; round < from_environment("KVILT_CAMPAIGN", 8); ++round) {
        if (round % 4 == 0) clients.wait_for_progress();
        restart(store, world.memory(), round);
    }
}

TEST_CASE("a read is repeated if a node that it found down has come back") {
    MemoryWorld world;
    auto store = documented::ReadmeRing::open("ring", {}, world.environment()).value();
    store.put("key", "value").value();
    store.flush().value();
    const auto replicas = store.cluster().owners("key");
    int step = 0;
    world.on_call([&](const Call& call) {
        if (step == 2 || call.kind != CallKind::read || !is_on(call, replicas[step == 0 ? 0 : 2].number)) return;
        (++step == 1 ? store.cluster().faults().crash(replicas[1]) : store.cluster().start(replicas[1])).value();
    });
    CHECK(store.get("key", level::all).value() == "value");
    CHECK(step == 2);
    world.on_call({});
}

TEST_CASE("an election leaves no replica of a mirror behind") {
    SlowWorld world;
    for (int run = 0; run < 6; ++run) {
        auto store = world.open<presets::Mirrored>({.replication = {.slow_disks = {.request_timeout = 60s}}});
        const auto& nodes = detail::BackendAccess::backend(store).nodes();
        {
            const std::lock_guard no_catch_up(detail::BackendAccess::backend(store).nodes().operator_mutex());
            if (run % 3 != 0) CHECK(store.get("key").ok());
            if (run % 3 != 1) store.put("key", value(run)).value();
            nodes.drain();
            for (const NodeId node : nodes.members()) CHECK_FALSE(nodes.is_lagging(node));
        }
        store.close().value();
    }
}

} // namespace readers_and_restarts
