// Concurrency tests for an in-memory skip list during log cleaning.
#include <kvilt/kvilt.hpp>

#include "../../stores.hpp"
#include "threads.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;

TEST_CASE("concurrent readers see atomic batches and no stale values in memory") {
    threads_test::stress<SharedInMemory>({.log = {.segment_bytes_min = 4_KiB}});
}

// Versions that the store keeps for a snapshot are in the same chains as the newest ones. Readers must not take them
// for the newest.
TEST_CASE("a get never returns a version that is only kept for a snapshot") {
    const TemporaryDirectory directory;
    auto store = SharedHashLog::open(directory / "store").value();
    store.put("count", 0U).value();
    std::atomic<bool> done{false};
    std::atomic<std::size_t> back{0};
    std::thread reader([&] {
        for (unsigned before = 0; !done.load();) {
            const unsigned now = store.get<unsigned>("count").value().value();
            back += now < before;
            before = now;
        }
    });
    std::thread keeper([&] {
        while (!done.load()) {
            const auto snapshot = store.snapshot();
            std::this_thread::yield();
        }
    });
    for (unsigned n = 1; n <= 100'000; ++n) store.put("count", n).value();
    done.store(true);
    reader.join();
    keeper.join();
    CHECK(back == 0);
}
