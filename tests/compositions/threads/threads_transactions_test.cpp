// Checks that concurrent transactions are serializable. For a longer test, set KVILT_CAMPAIGN to a number of runs, or
// to `long` for 10,000 runs of each kind.
#include <kvilt/env/thread_executor.hpp>

#include <doctest/doctest.h>

#include "../collections/transactions_of_threads.hpp"
#include "../matrix.hpp"

using namespace kvilt::test_stores;
using namespace transactions;

TEST_CASE("concurrent transactions in memory are serializable") { CHECK(play(SharedInMemory()) == ""); }

TEST_CASE("concurrent transactions across shards are serializable") {
    CHECK(play(SlotsInMemory({.partition = {.nodes = 3}})) == "");
}

TEST_CASE("long transactions succeed while another thread writes other keys") {
    const auto check = [](auto store) {
        for (int n = 0; n < 50; ++n) store.put(kvilt::key<int>(n), n).value();
        std::atomic<std::uint64_t> written = 0;
        std::atomic<bool> done = false;
        std::thread writer([&] {
            while (!done) {
                store.put("other" + std::to_string(written % 1'000), std::string(50, 'x')).value();
                ++written;
            }
        });
        int runs = 0;
        for (int n = 0; n < 20; ++n)
            transact(store, [&](auto& t) {
                ++runs;
                int sum = 0;
                for (const auto& [key, value] :
                     t.template scan<int, int>(range(kvilt::key<int>(0), kvilt::key<int>(50))))
                    sum += value;
                CHECK(sum == 1'225);
                for (const std::uint64_t end = written + 3'000; written < end;) std::this_thread::yield();
                t.put("sum", sum);
            }).value();
        done = true;
        writer.join();
        CHECK(runs == 20);
    };
    check(SharedInMemory());
    MemoryWorld world({.file_bytes_max = 64_MiB});
    ThreadExecutor threads;
    Environment environment = world.environment();
    environment.executor = &threads;
    check(SharedTree::open("store", {.memtable = {.bytes_max = 128_KiB}, .log = {.segment_bytes_min = 16_KiB}},
                           environment)
              .value());
}

TEST_CASE("the checker catches planted anomalies in concurrent transactions") {
    SharedInMemory store;
    CHECK(play(store, faulty(store, Anomaly::lost_update), 1'000) != "");
    CHECK(play(store, faulty(store, Anomaly::write_skew), 1'000) != "");
    CHECK(play(store, faulty(store, Anomaly::phantom), 1'000) != "");
    CHECK(play(store, faulty(store, Anomaly::dirty_read), 1'000) != "");
}
