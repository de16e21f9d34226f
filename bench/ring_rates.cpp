// Measures the rates of unsynced puts and of gets on the README's ring while it is healthy, with and without
// SlowDiskOptions::write_on_calling_thread. See docs/guides/slow_disks.md.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "measuring.hpp"
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

using Ring = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<>,
                   replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;

template <class Call>
double calls_per_second(std::uint64_t keys, unsigned threads, Call call) {
    const auto begin = std::chrono::steady_clock::now();
    std::vector<std::jthread> clients;
    for (unsigned first = 0; first < threads; ++first)
        clients.emplace_back([=] {
            for (std::uint64_t number = first; number < keys; number += threads) call(std::to_string(mix(number)));
        });
    clients.clear();
    return static_cast<double>(keys) / std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

void measure(const char* name, const Ring::Options& options, std::uint64_t keys) {
    const std::string value(100, 'v');
    for (const unsigned threads : {1U, 4U}) {
        std::vector<double> puts, gets;
        for (int round = 0; round < 3; ++round) {
            const bench::TemporaryDirectory place(".");
            auto ring = Ring::open(place.path() + "/ring", options).value();
            puts.push_back(calls_per_second(keys, threads, [&](Bytes key) { (void)ring.put(key, value).value(); }));
            gets.push_back(calls_per_second(keys, threads, [&](Bytes key) {
                if (ring.get(key).value() != value) std::abort();
            }));
        }
        std::printf("%-24s %u threads %9.0f puts/s %9.0f gets/s\n", name, threads, bench::median(puts),
                    bench::median(gets));
    }
}

// A template, so that this file also compiles against releases that lack the option.
void measure_direct(auto options, [[maybe_unused]] std::uint64_t keys) {
    if constexpr (requires { options.replication.slow_disks.write_on_calling_thread; }) {
        options.replication.slow_disks.write_on_calling_thread = true;
        measure("write_on_calling_thread", options, keys);
    }
}

} // namespace

int main(int argc, char** argv) {
    const int keys = argc > 1 ? std::atoi(argv[1]) : 100'000;
    if (keys < 1) {
        std::fprintf(stderr, "usage: bench_ring_rates [KEYS]\n");
        return 2;
    }
    measure("default", {}, static_cast<std::uint64_t>(keys));
    measure_direct(Ring::Options{}, static_cast<std::uint64_t>(keys));
}
