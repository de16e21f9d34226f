// Measures operations of several threads at once.
#pragma once

#include "workload.hpp"
#include <cstddef>
#include <exception>
#include <latch>
#include <thread>
#include <vector>

namespace bench {

// Calls begin(thread) on each of `threads` threads, and what it returns `each` times: operation(n). Rethrows errors.
template <class Begin>
Measurements measured_in_parallel(std::size_t threads, std::uint64_t each, std::uint64_t every, Begin begin) {
    std::vector<Histogram> latencies(threads);
    std::vector<std::exception_ptr> failures(threads);
    std::latch begun(static_cast<std::ptrdiff_t>(threads) + 1);
    std::vector<std::jthread> running;
    for (std::size_t thread = 0; thread < threads; ++thread)
        running.emplace_back([&, thread] {
            begun.arrive_and_wait();
            try {
                timed(each, every, latencies[thread], begin(thread));
            } catch (...) {
                failures[thread] = std::current_exception();
            }
        });
    const TickLength tick;
    const Stopwatch watch; // started first, because the threads may run before this one wakes up again
    begun.arrive_and_wait();
    running.clear();
    Measurements figures{.operations = static_cast<double>(threads * each), .seconds = watch.seconds()};
    for (const std::exception_ptr& failure : failures)
        if (failure) std::rethrow_exception(failure);
    for (std::size_t thread = 1; thread < threads; ++thread) latencies[0].merge(latencies[thread]);
    figures.take(latencies[0], tick.nanoseconds());
    return figures;
}

} // namespace bench
