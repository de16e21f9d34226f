// Uses a leader-based ring from several threads while its nodes crash and restart.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../ring.hpp"
#include <atomic>
#include <map>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE("no acknowledged write is lost when threads read and write during leader changes") {
    MemoryWorld world;
    auto store =
        ring::Leaders::open("ring",
                            {.log = {.sync = Sync::every_write, .segment_bytes_min = 4_KiB}, .partition = {.nodes = 4}},
                            world.environment())
            .value();
    constexpr int writers = 3;
    constexpr int writes = 400;
    std::atomic<int> running = writers;
    std::vector<std::map<std::string, int>> last(writers); // for each key of a writer: the last acknowledged value
    std::vector<std::map<std::string, bool>> sure(writers);
    std::vector<std::thread> threads;
    for (int writer = 0; writer < writers; ++writer)
        threads.emplace_back([&, writer] {
            const auto at = static_cast<std::size_t>(writer);
            for (int n = 0; n < writes; ++n) {
                const std::string mine = std::to_string(writer) + "/" + std::to_string(n % 20);
                const auto written = store.put(mine, std::to_string(n));
                if (written) last[at][mine] = n;
                sure[at][mine] = written || (written.error() == Errc::unavailable && sure[at][mine]);
                if (written)
                    if (const auto found = store.get(mine); found.ok() && *found != std::to_string(n))
                        sure[at]["lost"] = true;
            }
            running.fetch_sub(1);
        });
    for (std::uint32_t round = 0; running.load() != 0; ++round) {
        store.cluster().faults().crash(NodeId{round % 4}).value();
        std::this_thread::yield();
        store.cluster().start(NodeId{round % 4}).value();
    }
    for (auto& thread : threads) thread.join();
    std::size_t checked = 0;
    for (std::size_t writer = 0; writer < writers; ++writer) {
        CHECK(!sure[writer].contains("lost"));
        for (const auto& [mine, n] : last[writer]) {
            if (!sure[writer][mine]) continue;
            CHECK(store.get(mine).value() == std::to_string(n));
            ++checked;
        }
    }
    CHECK(checked > 0);
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
}
