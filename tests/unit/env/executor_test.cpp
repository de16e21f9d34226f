#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/testing/memory_world/manual_executor.hpp>
#include <kvilt/testing/memory_world/seeded_random.hpp>

#include <doctest/doctest.h>

#include <atomic>
#include <filesystem>
#include <stdexcept>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
namespace {

// Waits until `condition` is true. Returns false if that takes too long.
template <class Condition>
bool eventually(Condition condition) {
    for (int tries = 0; tries < 5'000 && !condition(); ++tries)
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    return condition();
}

} // namespace

TEST_CASE("a worker runs its task once per burst of wakes and never concurrently") {
    ThreadExecutor executor;
    std::atomic<int> started{0};
    std::atomic<int> inside{0};
    std::atomic<bool> overlapped{false};
    std::atomic<bool> go{false};
    {
        const auto worker = executor.start([&] {
            if (++inside != 1) overlapped = true;
            ++started;
            while (!go) std::this_thread::yield();
            --inside;
        });
        worker->wake();
        REQUIRE(eventually([&] { return started == 1; }));
        for (int i = 0; i < 100; ++i) worker->wake(); // returns at once, although the task is running
        CHECK(started == 1);
        go = true;
        REQUIRE(eventually([&] { return started == 2 && inside == 0; }));
        std::this_thread::sleep_for(std::chrono::milliseconds(5));
        CHECK(started == 2);
    }
    CHECK_FALSE(overlapped);
}

TEST_CASE("a wake during the task is not lost") {
    ThreadExecutor executor;
    std::atomic<int> runs{0};
    std::unique_ptr<Worker> worker;
    std::atomic<Worker*> self{nullptr};
    worker = executor.start([&] {
        if (++runs < 100) self.load()->wake();
    });
    self = worker.get();
    worker->wake();
    CHECK(eventually([&] { return runs == 100; }));
}

TEST_CASE("a worker thread runs periodically while a period is set") {
    ThreadExecutor executor;
    std::atomic<int> runs{0};
    const auto worker = executor.start([&] { ++runs; });
    worker->tick_every(1h);
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    CHECK(runs == 0);
    worker->tick_every(500us); // takes effect immediately, although the next run was an hour away
    CHECK(eventually([&] { return runs > 3; }));
    worker->tick_every(0s);
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    const int stopped_at = runs;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    CHECK(runs == stopped_at);
}

TEST_CASE("destruction waits for the running task and starts no new one") {
    ThreadExecutor executor;
    for (int round = 0; round < 50; ++round) {
        std::atomic<bool> alive{true};
        std::atomic<bool> ran_dead{false};
        std::atomic<int> finished{0};
        std::atomic<int> started{0};
        auto worker = executor.start([&] {
            ++started;
            std::this_thread::sleep_for(std::chrono::microseconds(200));
            if (!alive) ran_dead = true;
            ++finished;
        });
        worker->wake();
        if (round % 2 == 0) REQUIRE(eventually([&] { return started == 1; }));
        worker->wake();
        worker.reset();
        alive = false;
        CHECK(started == finished);
        CHECK_FALSE(ran_dead);
    }
}

TEST_CASE("an exception in a task terminates neither its worker nor the process") {
    ThreadExecutor executor;
    std::atomic<int> runs{0};
    const auto worker = executor.start([&] {
        ++runs;
        throw std::runtime_error("of the task's own making");
    });
    worker->wake();
    REQUIRE(eventually([&] { return runs == 1; }));
    worker->wake();
    CHECK(eventually([&] { return runs == 2; }));
}

TEST_CASE("signals do not reach a worker's thread") {
    ThreadExecutor executor;
    std::atomic<int> blocked{-1};
    const auto worker = executor.start([&] {
        sigset_t mask;
        ::pthread_sigmask(SIG_SETMASK, nullptr, &mask);
        blocked = ::sigismember(&mask, SIGINT);
    });
    worker->wake();
    CHECK(eventually([&] { return blocked == 1; }));
    sigset_t mine;
    ::pthread_sigmask(SIG_SETMASK, nullptr, &mine);
    CHECK(::sigismember(&mine, SIGINT) == 0);
}

TEST_CASE("idle workers share a few threads and hung ones delay no other") {
    const auto threads = [] { return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {}); };
    ThreadExecutor executor;
    std::atomic<int> hanging{0}, runs{0};
    std::atomic<bool> go{false};
    std::vector<std::unique_ptr<Worker>> workers;
    workers.push_back(executor.start([&] { ++runs; }));
    const auto threads_before = threads(); // a sanitizer starts its own thread with the first one
    for (int n = 0; n < 200; ++n)
        workers.push_back(executor.start([&] {
            ++hanging;
            go.wait(false);
            --hanging;
        }));
    CHECK(threads() <= threads_before);

    for (std::size_t n = 1; n <= 40; ++n) workers[n]->wake();
    CHECK(eventually([&] { return hanging == 40; }));
    workers[0]->wake();
    CHECK(eventually([&] { return runs == 1; }));
    workers[0]->tick_every(std::chrono::milliseconds(1));
    CHECK(eventually([&] { return runs > 3; }));

    go = true;
    go.notify_all();
    CHECK(eventually([&] { return hanging == 0 && threads() <= threads_before + 8; }));
    workers.clear();
    CHECK(eventually([&] { return threads() < threads_before; }));
}

TEST_CASE("a tick is on time although another worker's next tick is far away or its task hangs") {
    ThreadExecutor executor;
    std::atomic<int> runs{0};
    std::atomic<bool> go{false};
    const auto rare = executor.start([] {});
    const auto hung = executor.start([&] { go.wait(false); });
    const auto frequent = executor.start([&] { ++runs; });
    rare->tick_every(std::chrono::hours(1));
    hung->tick_every(std::chrono::milliseconds(2));
    frequent->tick_every(std::chrono::milliseconds(1));
    CHECK(eventually([&] { return runs > 20; }));
    go = true;
    go.notify_all();
}

TEST_CASE("workers may be created and woken and destroyed on many threads") {
    ThreadExecutor executor;
    std::atomic<int> lost{0};
    std::vector<std::jthread> users;
    for (int user = 0; user < 4; ++user)
        users.emplace_back([&] {
            for (int round = 0; round < 100; ++round) {
                std::atomic<bool> ran{false};
                const auto worker = executor.start([&] { ran = true; });
                round % 2 == 0 ? worker->wake() : worker->tick_every(std::chrono::microseconds(10));
                if (round % 3 == 0 && !eventually([&] { return ran.load(); })) ++lost;
            }
        });
    users.clear();
    CHECK(lost == 0);
}

TEST_CASE("a manual executor runs tasks when and in the order that the test chooses") {
    ManualClock clock;
    ManualExecutor executor(clock);
    std::string order;
    const auto a = executor.start([&] { order += 'a'; });
    const auto b = executor.start([&] { order += 'b'; });
    const auto c = executor.start([&] { order += 'c'; });
    for (Worker* worker : {c.get(), a.get(), b.get(), a.get()}) worker->wake();
    CHECK(order.empty());
    CHECK(executor.pending() == 3);
    CHECK(executor.run_one(1));
    CHECK(order == "b");
    CHECK(executor.run_pending() == 2);
    CHECK(order == "bac");
    CHECK_FALSE(executor.run_one());
    CHECK(executor.run_pending() == 0);
}

TEST_CASE("periodic tasks of a manual executor follow the manual clock") {
    ManualClock clock;
    ManualExecutor executor(clock);
    int runs = 0;
    const auto worker = executor.start([&] { ++runs; });
    worker->tick_every(100us);
    CHECK(executor.run_pending() == 0);
    clock.advance(99us);
    CHECK(executor.run_pending() == 0);
    clock.advance(1us);
    CHECK(executor.run_pending() == 1);
    clock.sleep_for(1ms);
    CHECK(executor.run_pending() == 1);
    worker->tick_every(0s);
    clock.advance(1ms);
    CHECK(executor.run_pending() == 0);
    CHECK(runs == 2);
}

TEST_CASE("a manual task may wake itself or start other tasks and may throw") {
    ManualClock clock;
    ManualExecutor executor(clock);
    int runs = 0;
    std::unique_ptr<Worker> worker;
    std::unique_ptr<Worker> other;
    worker = executor.start([&] {
        if (!other) other = executor.start([&] { ++runs; });
        other->wake();
        if (++runs < 4) worker->wake();
        throw 1;
    });
    worker->wake();
    executor.run_pending();
    CHECK(runs == 5); // the older worker runs first each time; the other is woken three times, but runs once
    worker.reset();
    other->wake();
    CHECK(executor.run_pending(1) == 1);
}

TEST_CASE("destroying a manual worker waits for its task on another thread") {
    ManualClock clock;
    ManualExecutor executor(clock);
    std::atomic<bool> inside{false};
    std::atomic<bool> finished{false};
    auto worker = executor.start([&] {
        inside = true;
        std::this_thread::sleep_for(std::chrono::milliseconds(5));
        finished = true;
    });
    worker->wake();
    std::thread pump([&] { executor.run_pending(); });
    REQUIRE(eventually([&] { return inside.load(); }));
    worker.reset();
    CHECK(finished);
    pump.join();
}

TEST_CASE("QuorumMode::at_once runs a task inside wake() but never inside itself") {
    ManualClock clock;
    ManualExecutor executor(clock, ManualExecutor::Mode::at_once);
    int depth = 0;
    int runs = 0;
    std::unique_ptr<Worker> worker;
    worker = executor.start([&] {
        CHECK(++depth == 1);
        if (++runs < 3) worker->wake();
        --depth;
    });
    worker->wake();
    CHECK(runs == 3);
    CHECK(executor.pending() == 0);
}

TEST_CASE("a manual clock advances only on demand and its wall clock can jump") {
    ManualClock clock(WallTime(5ms));
    CHECK(clock.wall_time() == WallTime(5ms));
    CHECK(clock.monotonic_time() == 0s);
    clock.advance(10us);
    CHECK(clock.wall_time() == WallTime(5'010us));
    const auto before = clock.monotonic_time();
    clock.set_wall_time(WallTime(1us));
    CHECK(clock.wall_time() == WallTime(1us));
    CHECK(clock.monotonic_time() == before);
}

TEST_CASE("the same seed gives the same numbers") {
    SeededRandom one(7);
    SeededRandom same(7);
    SeededRandom other(8);
    for (int i = 0; i < 10; ++i) {
        const std::uint64_t number = one.next();
        CHECK(number == same.next());
        CHECK(number != other.next());
    }
}

TEST_CASE("a manual clock saturates and never runs backwards") {
    ManualClock clock(WallTime(5ms));
    clock.advance(-1s);
    CHECK(clock.monotonic_time() == 0s);
    clock.set_wall_time(WallTime(-1s));
    CHECK(clock.wall_time() == WallTime());
    clock.set_wall_time(WallTime(1h));
    for (int times = 0; times < 3; ++times) clock.advance(std::chrono::hours::max());
    CHECK(clock.monotonic_time() == Duration::max());
    CHECK(clock.wall_time() == WallTime::max());
}

static_assert(!std::is_convertible_v<int, Duration> && !std::is_convertible_v<std::uint64_t, Duration> &&
              !std::is_convertible_v<double, Duration> && !std::is_convertible_v<std::uint64_t, WallTime>);
