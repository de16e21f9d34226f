// Migrates a busy store to a Redis Cluster and back. KVILT_MOVED_PAIRS sets the number of entries.
#include <kvilt/copy.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/redis.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../unit/env/temporary_directory.hpp"
#include "redis_servers.hpp"
#include <atomic>
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;
using namespace std::chrono_literals;

namespace {

using Local = assemble<memtable::Art<threads::Many>, log::WithHistory<log::Mapped>, table::Lsm<>, conflict::Expiring>;
using Remote = remote::Redis;

// Two threads, each with keys of its own.
template <class S>
class Writers {
public:
    Writers(S& store, std::uint64_t pairs, int round) {
        for (std::uint64_t thread = 0; thread < 2; ++thread)
            threads_.emplace_back([this, &store, pairs, round, thread] {
                auto names = Map<std::uint64_t, std::string>::open(store, "names").value();
                for (std::uint64_t n = thread; !stop_; n += 2, ++written_) {
                    const std::uint64_t key = mix(n) % pairs / 2 * 2 + thread;
                    const std::string value = std::to_string(round) + "." + std::to_string(n);
                    if (n % 7 < 2)
                        store.erase(std::to_string(key)).value();
                    else if (n % 7 == 2)
                        names.put(key, value).value();
                    else if (n % 7 == 3)
                        store.put(std::to_string(key), value, {.expires_in = 10h}).value();
                    else
                        store.put(std::to_string(key), value).value();
                    std::this_thread::sleep_for(20us); // so that the copy is faster
                }
            });
    }
    void wait() const {
        for (const std::uint64_t enough = written_ + 500; written_ < enough;) std::this_thread::yield();
    }
    void stop() {
        stop_ = true;
        for (std::thread& thread : threads_) thread.join();
    }

private:
    std::atomic<bool> stop_ = false;
    std::atomic<std::uint64_t> written_ = 0;
    std::vector<std::thread> threads_{};
};

// Redis tells how much time is left, so a thread that waits for the processor sees a later deadline.
bool are_equal(const detail::collections::CurrentValue& a, const detail::collections::CurrentValue& b) {
    constexpr Deadline minute_us = 60'000'000;
    const auto [first, last] = std::minmax(a.deadline, b.deadline);
    return a.value == b.value && (!a.value || last - first < 10 * minute_us);
}

// Returns in how many keys the stores differ.
template <class A, class B>
std::size_t count_differences(A& a, B& b, std::uint64_t pairs) {
    std::size_t different = 0;
    const auto a_names = Map<std::uint64_t, std::string>::open(a, "names").value();
    const auto b_names = Map<std::uint64_t, std::string>::open(b, "names").value();
    for (std::uint64_t first = 0; first < pairs + 2; first += 500) {
        std::vector<std::string> keys;
        for (std::uint64_t key = first; key < first + 500; ++key) {
            keys.push_back(std::to_string(key));
            different += key % 50 == 0 && a_names.get(key).value() != b_names.get(key).value();
        }
        const auto in_a = detail::collections::read_current(a, keys).value();
        const auto in_b = detail::collections::read_current(b, keys).value();
        for (std::size_t n = 0; n < keys.size(); ++n) different += !are_equal(in_a[n], in_b[n]);
    }
    return different;
}

} // namespace

TEST_CASE("a store migrates to a Redis Cluster and back intact under two concurrent writers") {
    if (!RedisServers::installed()) return;
    const std::uint64_t pairs = from_environment("KVILT_MOVED_PAIRS", 3'000);
    const RedisServers servers({.replicas = 0});
    const TemporaryDirectory directory;
    auto local = Local::open(directory.path() + "/local").value();
    for (std::uint64_t n = 0; n < pairs; ++n) local.put(std::to_string(n), "0." + std::to_string(n)).value();
    auto remote =
        Remote::open({.endpoints = servers.endpoints(), .prefix = "shop/", .request_timeout = patience}).value();
    {
        Writers writers(local, pairs, 1);
        LiveCopy move(local, remote);
        move.catch_up().value();
        writers.wait();
        move.catch_up().value();
        writers.stop();
        CHECK(move.catch_up().value().entries >= pairs / 2);
        CHECK(count_differences(local, remote, pairs) == 0);
    }
    auto back = Local::open(directory.path() + "/back").value();
    auto both = write_to_both(remote, back).value();
    Writers writers(both, pairs, 2);
    both.copy().value();
    writers.wait();
    writers.stop();
    both.finish().value();
    CHECK(count_differences(remote, back, pairs) == 0);
    CHECK(count_differences(local, back, pairs) > 0); // the threads have written meanwhile
}
