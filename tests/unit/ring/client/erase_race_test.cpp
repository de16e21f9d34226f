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
