// Uses metrics and events to show when and why writes stall: a service stores orders while a large import runs.
// docs/guides/monitoring.md explains the output.
//
// Arguments: the number of seconds to run, optionally followed by `bulk` to import with kvilt::BulkLoad.
#include <kvilt/bulk_load.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/monitoring.hpp>

#include "../expect.hpp"
#include <chrono>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <iostream>
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;
using namespace std::chrono_literals;
using Time = std::chrono::steady_clock;

const std::string order(200, 'o');

void import_orders(Database& orders, int count, bool in_bulk) {
    const auto key = [](int n) { return "import/" + std::to_string(mix(static_cast<std::uint64_t>(n))); };
    if (in_bulk) {
        BulkLoad load(orders);
        for (int n = 0; n < count; ++n) load.put(key(n), order);
        load.commit().value();
    } else {
        for (int n = 0; n < count; ++n) orders.put(key(n), order).value();
    }
}

// Prints one line of latencies and stall times for the interval between two samples of the metrics.
void print(std::int64_t ms, const Metrics& before, const Metrics& now) {
    const Histogram puts = now[StoreCall::put].since(before[StoreCall::put]);
    const auto waited_ms = [&](StallCause cause) { return (now[cause].sum - before[cause].sum) / 1ms; };
    std::cout << std::setw(7) << ms << std::setw(8) << puts.count();
    for (const double share : {0.5, 0.99, 1.0}) std::cout << std::setw(8) << puts.percentile(share) / 1us;
    for (const auto cause : {StallCause::memtables_full, StallCause::compaction_behind, StallCause::log_file})
        std::cout << std::setw(18) << waited_ms(cause);
    std::cout << std::endl;
}

int main(int count, char** arguments) {
    const int seconds = count > 1 ? std::stoi(arguments[1]) : 1;
    const bool in_bulk = count > 2 && arguments[2] == std::string("bulk");
    std::filesystem::remove_all("orders"); // left over from an earlier run
    const auto begin = Time::now();
    const auto ms = [&] { return (Time::now() - begin) / 1ms; };

    const auto on_event = [&](const Event& event) { std::cout << "# " << ms() << " ms: " << event << std::endl; };
    auto orders = Database::open("orders", {.memory_bytes_max = 48_MiB, .metrics = true, .on_event = on_event}).value();
    std::cout << "#    ms    puts  p50 us  p99 us  max us    memtables_full compaction_behind          log_file ms\n";

    std::thread importer([&] {
        std::this_thread::sleep_for(seconds * 333ms);
        import_orders(orders, seconds * 100'000, in_bulk);
    });
    Metrics before = metrics_of(orders);
    for (int number = 0; Time::now() < begin + seconds * 1s;) {
        const auto next = Time::now() + 100ms;
        for (; Time::now() < next; std::this_thread::sleep_for(100us))
            orders.put("order/" + std::to_string(++number), order).value();
        const Metrics now = metrics_of(orders);
        print(ms(), before, now);
        before = now;
    }
    importer.join();
    orders.flush().value();
    const Metrics all = metrics_of(orders);
    std::cout << all;
    expect(all[BackgroundTask::flush].count() == all.stats.flushes, "the monitor recorded every flush");

    std::ofstream("orders.prom.new") << all.prometheus();
    std::filesystem::rename("orders.prom.new", "orders.prom"); // atomic, so a scraper never reads a partial file
}
