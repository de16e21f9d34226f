// Growth curves: the cost of one operation after 1, 2, 4, 8 and 16 times as many operations. It should not grow.
// docs/design/scaling.md
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "measuring.hpp"
#include <array>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <deque>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Tables = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;

std::string key_of(std::size_t number) { return std::to_string(1'000'000'000 + number); }

// Returns the processor time of `call` in microseconds, divided by `operations`.
template <class Call>
double cost_us(std::size_t operations, Call call) {
    const std::clock_t begin = std::clock();
    call();
    return static_cast<double>(std::clock() - begin) * 1e6 / CLOCKS_PER_SEC / static_cast<double>(operations);
}

std::string first_key(const Tables& store) {
    std::string first;
    store.scan(all(), [&](Bytes key, Bytes) { return first = key, Visit::stop; }).value();
    return first;
}

// A queue of a thousand keys. Each operation puts a key at the end, and finds and erases the first one.
double queue(std::size_t operations, const std::string& directory) {
    auto store = Tables::open(directory).value();
    const std::string value(100, 'v');
    std::size_t end = 0;
    for (; end < 1000; ++end) store.put(key_of(end), value).value();
    return cost_us(operations, [&] {
        for (std::size_t n = 0; n < operations; ++n) {
            store.put(key_of(end++), value).value();
            const std::string first = first_key(store);
            if (first != key_of(n)) std::abort();
            store.erase(first).value();
        }
    });
}

// Erases `operations` keys and leaves one behind them; then reads the first pair a thousand times.
double first_pair(std::size_t operations, const std::string& directory) {
    auto store = Tables::open(directory).value();
    for (std::size_t n = 0; n <= operations; ++n) store.put(key_of(n), std::string(100, 'v')).value();
    store.flush().value();
    for (std::size_t n = 0; n < operations; ++n) store.erase(key_of(n)).value();
    constexpr std::size_t scans = 1000;
    return cost_us(scans, [&] {
        for (std::size_t n = 0; n < scans; ++n)
            if (first_key(store) != key_of(operations)) std::abort();
    });
}

// Overwrites one key, takes a snapshot after each put, and keeps the last `open` snapshots.
double hot_key(std::size_t operations, std::size_t open) {
    Store<> store;
    const std::string value(100, 'v');
    for (std::size_t n = 0; n < 10'000; ++n) store.put(key_of(n), value).value();
    std::deque<decltype(store.snapshot())> snapshots;
    return cost_us(operations, [&] {
        for (std::size_t n = 0; n < operations; ++n) {
            store.put("hot", value).value();
            snapshots.push_back(store.snapshot());
            if (snapshots.size() > open) snapshots.pop_front();
        }
    });
}
double under_four_snapshots(std::size_t operations, const std::string&) { return hot_key(operations, 4); }
double under_many_snapshots(std::size_t snapshots, const std::string&) { return hot_key(200'000, snapshots); }

// Returns the number of device syncs for a thousand puts to a store of 150 KB.
double syncs_of_small_store(std::size_t operations, const std::string&) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Store<memtable::Art<>, log::Mapped>::open("store", {}, world.environment()).value();
    for (std::size_t n = 0; n < operations; ++n) store.put(key_of(n % 500), std::string(300, 'v')).value();
    const std::uint64_t syncs = world.calls(CallKind::sync) + world.calls(CallKind::sync_directory);
    return static_cast<double>(syncs) * 1000 / static_cast<double>(operations);
}

// Returns the memory in megabytes that a store of 5 MB takes after `operations` overwrites, while the object that
// `open` returned lives.
template <class Open>
double megabytes_beside(std::size_t operations, Open open) {
    Store<> store;
    const std::string value(1000, 'v');
    for (std::size_t n = 0; n < 5000; ++n) store.put(key_of(n), value).value();
    const auto opened = open(store);
    for (std::size_t n = 0; n < operations; ++n) store.put(key_of(n * 7919 % 5000), value).value();
    return static_cast<double>(store.stats().memory_bytes()) / 1e6;
}
double forgotten_snapshot(std::size_t operations, const std::string&) {
    return megabytes_beside(operations, [](auto& store) { return store.snapshot(); });
}
double open_scan(std::size_t operations, const std::string&) {
    return megabytes_beside(operations, [](auto& store) {
        auto scan = store.scan(all());
        static_cast<void>(scan.begin());
        return scan;
    });
}

// A curve: `cost` returns the cost of one operation after `operations` operations, in an empty directory of its own.
struct Curve {
    const char* name;
    const char* unit;
    std::size_t operations; // at the first point; each further point has twice as many
    double (*cost)(std::size_t operations, const std::string& directory);
};

constexpr std::array curves{
    Curve{"queue over tables: put, take the first", "us", 16'000, queue},
    Curve{"first pair after a mass erase", "us", 32'000, first_pair},
    Curve{"put of a hot key under four snapshots", "us", 50'000, under_four_snapshots},
    Curve{"put of a hot key under that many snapshots", "us", 1000, under_many_snapshots},
    Curve{"device syncs of a small store, for 1,000 puts", "syncs", 50'000, syncs_of_small_store},
    Curve{"memory of 5 MB under a forgotten snapshot", "MB", 25'000, forgotten_snapshot},
    Curve{"memory of 5 MB under an open scan", "MB", 25'000, open_scan},
};

void measure(const Curve& curve, std::size_t divisor) {
    std::printf("| %s, from %zu operations | %s |", curve.name, curve.operations / divisor, curve.unit);
    double first = 0, last = 0;
    for (std::size_t times = 1; times <= 16; times *= 2) {
        const bench::TemporaryDirectory place("");
        last = curve.cost(curve.operations / divisor * times, place.path() + "/store");
        if (times == 1) first = last;
        std::printf(" %.2f |", last);
        std::fflush(stdout);
    }
    std::printf(" %.2f |\n", last / first);
}

} // namespace

int main(int argc, char** argv) {
    const int divisor = argc > 1 ? std::atoi(argv[1]) : 1;
    if (divisor < 1 || divisor > 100) {
        std::fprintf(stderr, "usage: bench_growth [DIVISOR], from 1 to 100: divides the number of operations\n");
        return 2;
    }
    std::printf("%s\n\n| cost of one operation | unit | first | x 2 | x 4 | x 8 | x 16 | last / first |\n"
                "| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |\n",
                bench::machine().c_str());
    for (const Curve& curve : curves) measure(curve, static_cast<std::size_t>(divisor));
}
