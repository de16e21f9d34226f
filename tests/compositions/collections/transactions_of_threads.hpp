// Runs random transactions from several threads on one store and checks that they are serializable.
#pragma once

#include <doctest/doctest.h>

#include "transactions.hpp"
#include <atomic>
#include <string>
#include <thread>
#include <vector>

namespace transactions {

inline constexpr std::size_t threads_of_a_run = 3;

// Returns the first violation, or an empty string.
template <class S>
std::string play(S& store, const Begin& begin, std::uint64_t runs) {
    std::uint64_t committed = 0;
    std::uint64_t conflicts = 0;
    for (std::uint64_t seed = 1; seed <= runs; ++seed) {
        erase_all(store);
        Shared shared;
        std::vector<Client> clients;
        for (std::size_t n = 0; n < threads_of_a_run; ++n) clients.emplace_back(begin, shared, mix(seed, n));
        std::atomic<std::size_t> ready = 0;
        const auto work = [&](std::size_t n) {
            sim::detail::DeterministicRandom random(mix(seed, n + threads_of_a_run));
            for (++ready; ready < threads_of_a_run;) std::this_thread::yield();
            for (int step = 0; step < 60 || !clients[n].idle(); ++step) {
                clients[n].step();
                if (random.below(4) == 0) std::this_thread::yield();
            }
        };
        std::vector<std::thread> threads;
        for (std::size_t n = 1; n < threads_of_a_run; ++n) threads.emplace_back(work, n);
        work(0);
        for (std::thread& thread : threads) thread.join();
        History history;
        for (const auto& client : clients) {
            history.insert(history.end(), client.history().begin(), client.history().end());
            conflicts += client.conflicts();
        }
        committed += history.size();
        if (const std::string violation = sim::detail::check_serializability(history); !violation.empty())
            return violation;
    }
    MESSAGE(committed << " transactions, " << conflicts << " conflicts");
    return {};
}

template <class S>
std::string play(S store, std::uint64_t runs = run_count(200)) {
    return play(store, real(store), runs);
}

} // namespace transactions
