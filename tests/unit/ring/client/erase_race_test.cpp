// Tests the read that precedes an erase on a ring with vector clocks.
#include "../../../rings.hpp"
#include "../ring.hpp"
#include <atomic>
#include <thread>

TEST_CASE("an erase succeeds although another thread creates its key") {
    kvilt::testing::MemoryWorld world;
    auto store = documented::ReadmeRing::open("ring", {}, world.environment()).value();
    constexpr int keys = 3'000;
    std::atomic<int> current{0};
    const std::jthread writer([&] {
        for (int n = 0, last = -1; (n = current.load()) < keys;
             std::this_thread::sleep_for(std::chrono::microseconds(50)))
            if (std::exchange(last, n) != n) store.put(ring::key(n), "v").value();
    });
    for (; current < keys; ++current) CHECK(store.erase(ring::key(current)).ok());
}

TEST_CASE("a purge of a busy ring does not sync once for each shard") {
    using namespace kvilt::testing;
    std::atomic<int> syncs{0};
    MemoryWorld world;
    const auto purger = std::this_thread::get_id();
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::sync || !call.done || std::this_thread::get_id() != purger) return;
        ++syncs;
        std::this_thread::sleep_for(std::chrono::milliseconds(1)); // the next sync then has something to do
    });
    auto store = documented::ReadmeRing::open("ring", {}, world.environment()).value();
    for (int n = 0; n < 600; ++n) store.erase(ring::key(n)).value();
    const std::jthread writer([&](const std::stop_token& stop) {
        for (int n = 600; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::microseconds(200)))
            store.put(ring::key(n++), "v").value();
    });
    syncs = 0;
    CHECK(store.cluster().repair().value().purged_keys == 600);
    CHECK(syncs < 50);
}
