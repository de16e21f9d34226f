// Runs writers, readers and transactions concurrently on a Database, whichever store it holds.
#include "../../compositions/collections/transactions_of_threads.hpp"
#include "../../compositions/threads/threads.hpp"
#include "../../databases/every_store.hpp"
#include <atomic>
#include <chrono>
#include <thread>

using namespace kvilt;

TEST_CASE_ON(every_store, "concurrent readers of a Database see atomic batches and no stale values") {
    campaign::for_each_seed([&](std::uint64_t seed) {
        const std::string name = std::to_string(seed);
        Database store =
            site.kind() == databases::postgres ? site.open(name) : site.open(name, {.memtable_bytes_max = 64_KiB});
        const std::string broken = threads_test::Stress<Database>(store, seed).run(site.scaled(300U));
        CHECK_MESSAGE(broken == "", broken << "\n" << campaign::replay(seed));
        CHECK(store.close().has_value());
    });
}

TEST_CASE_ON(every_store, "concurrent transactions on a Database are serializable") {
    CHECK(transactions::play(site.open(), transactions::run_count(10)) == "");
}

// Only TSan can fail this test.
TEST_CASE_ON(shards, "a worker that runs while open() is still slow does not race with the rest of it") {
    testing::MemoryWorld world;
    Environment environment = world.environment();
    environment.executor = Environment::system().executor;
    std::atomic<bool> has_waited = false;
    world.on_call([&](const testing::Call& call) {
        if (call.path.contains("store/CURRENT") && call.kind == testing::CallKind::rename && !has_waited.exchange(true))
            std::this_thread::sleep_for(std::chrono::milliseconds(2'200)); // two ticks of each worker
    });
    site.open("store", {.environment = &environment}).close().value();
    CHECK(has_waited);
}
