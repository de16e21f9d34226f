// Tests that backing off never breaks mutual exclusion, and never keeps a thread from the lock forever.
#include <kvilt/detail/engine/write/backoff_mutex.hpp>

#include <doctest/doctest.h>

#include <atomic>
#include <thread>
#include <vector>

using namespace kvilt;

TEST_CASE("the writer lock excludes threads whichever way they acquire it") {
    detail::engine::BackoffMutex<threads::Many> mutex;
    constexpr int turns = 20'000;
    int count = 0;
    std::vector<std::thread> writers;
    for (int number = 0; number < 6; ++number)
        writers.emplace_back([&, number] {
            for (int turn = 0; turn < turns; ++turn) {
                if (number > 1)
                    (void)mutex.lock_with_backoff();
                else if (number == 0 || !mutex.try_lock())
                    mutex.lock();
                const int before = count;
                if (turn % 1000 == 0) std::this_thread::yield();
                count = before + 1;
                mutex.unlock();
            }
        });
    for (std::thread& writer : writers) writer.join();
    CHECK(count == 6 * turns);
}

TEST_CASE("every busy writer gets turns at the writer lock although none of them pauses") {
    detail::engine::BackoffMutex<threads::Many> mutex;
    constexpr int count = 4;
    std::atomic<int> satisfied{0};
    std::vector<std::thread> writers;
    for (int number = 0; number < count; ++number)
        writers.emplace_back([&] {
            for (long turn = 1; satisfied.load() < count; ++turn) {
                (void)mutex.lock_with_backoff();
                if (turn == 50'000) ++satisfied;
                mutex.unlock();
            }
        });
    for (std::thread& writer : writers) writer.join();
    CHECK(mutex.try_lock());
    mutex.unlock();
}
