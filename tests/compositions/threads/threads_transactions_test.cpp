// Transactions of several threads are serializable. For more than the short form: KVILT_CAMPAIGN is the number of runs,
// or `long` for 10,000 of each kind.
#include <kvilt/env/thread_executor.hpp>

#include <doctest/doctest.h>

#include "../collections/transactions_of_threads.hpp"

using namespace transactions;

TEST_CASE("transactions of threads in memory are serializable") {
    CHECK(play(Store<memtable::Art<threads::Many>>()) == "");
}

TEST_CASE("transactions of threads over shards are serializable") {
    using Shards =
        Store<memtable::SkipList<threads::Many>, log::None, table::None, partition::ScatterGather<partition::HashMod>>;
    CHECK(play(Shards({.partition = {.shards = 3}})) == "");
}

TEST_CASE("long transactions succeed beside a thread that writes other keys") {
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
    check(Store<memtable::Art<threads::Many>>());
    MemoryWorld world({.file_bytes_max = 64_MiB});
    ThreadExecutor threads;
    Environment environment = world.environment();
    environment.executor = &threads;
    using Tree = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>>;
    check(Tree::open("store", {.memtable = {.bytes_max = 128_KiB}, .log = {.segment_bytes_min = 16_KiB}}, environment)
              .value());
}

TEST_CASE("transactions of threads with a fault are not serializable") {
    using Memory = Store<memtable::Art<threads::Many>>;
    Memory store;
    CHECK(play<Faulty<Memory, Anomaly::lost_update>>(store, 1'000) != "");
    CHECK(play<Faulty<Memory, Anomaly::write_skew>>(store, 1'000) != "");
    CHECK(play<Faulty<Memory, Anomaly::phantom>>(store, 1'000) != "");
    CHECK(play<Faulty<Memory, Anomaly::dirty_read>>(store, 1'000) != "");
}
