// A ring that runs out of threads either works without them or returns an error.
#include "slow_world.hpp"
#include <atomic>

using namespace ring;

namespace {

struct LimitedExecutor final : Executor {
    std::unique_ptr<Worker> start(std::function<void()> task) override {
        return left.fetch_sub(1) > 0 ? threads.start(std::move(task)) : nullptr;
    }
    bool dedicates_threads() const noexcept override { return true; }

    std::atomic<int> left{0};
    ThreadExecutor threads{};
};

} // namespace

TEST_CASE("a ring reports the thread limit wherever it reaches it and opens once the limit is raised") {
    MemoryWorld world;
    LimitedExecutor executor;
    Environment environment = world.environment();
    environment.executor = &executor;
    for (int limit = 0;; ++limit) {
        REQUIRE(limit < 100);
        executor.left = limit;
        auto store = Careful::open("ring", synced<Careful>(), environment);
        if (!store) {
            REQUIRE(store.error().os_code == EAGAIN);
            continue;
        }
        CHECK(limit > 0);
        executor.left = 0;
        CHECK(store->cluster().maintain_every(1s).error().os_code == EAGAIN);
        CHECK(store->put("key", "value"));
        CHECK(store->close());
        break;
    }
}
