// Erases a range of a thousand rows and one of ten million: the time of the call and of the next scan over the range,
// and the size of the store on disk before and some seconds after.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#include <kvilt/kvilt.hpp>

#include "measuring.hpp"
#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

using Series = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<reads::Mapped>>;

std::string key_of(std::size_t number) { return "2025-" + std::to_string(1'000'000'000 + number); }

template <class Call>
double time_us(Call call) {
    const bench::Stopwatch watch;
    call();
    return watch.seconds() * 1e6;
}

void measure(std::size_t rows) {
    const bench::TemporaryDirectory place("");
    auto store = Series::open(place.path() + "/store").value();
    for (std::size_t n = 0; n < 100; ++n) store.put("1999-" + std::to_string(n), "").value();
    store.erase_range(prefix("1999-")).value(); // the first range tombstone also syncs the manifest
    store.compact().value();
    store.put("2024", "before").value();
    for (std::size_t n = 0; n < rows; ++n) store.put(key_of(n), "a value of 24 characters").value();
    store.put("2026", "behind").value();
    std::size_t found = 0;
    const auto scan = [&](const Range& range) {
        for (auto pair : store.scan(range)) found += pair.first.size();
    };
    scan(range("2024", key_of(10))); // so that no scan below has to read from the device
    scan(from(key_of(rows - 10)));
    std::this_thread::sleep_for(std::chrono::milliseconds(200)); // the worker has nothing left to do
    const double before = static_cast<double>(store.stats().disk_bytes()) / 1e6;
    const double erase_us = time_us([&] { store.erase_range(prefix("2025-")).value(); });
    found = 0;
    const double scan_us = time_us([&] { scan(all()); });
    const double second_us = time_us([&] { scan(all()); });
    if (found != 16) std::abort();
    const bench::Stopwatch waited;
    const double small = before / 10;
    while (rows > 100'000 && static_cast<double>(store.stats().disk_bytes()) / 1e6 > small && waited.seconds() < 60)
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    std::printf("| %zu | %.1f | %.1f | %.1f | %.1f | %.1f | %.2f |\n", rows, erase_us, scan_us, second_us, before,
                static_cast<double>(store.stats().disk_bytes()) / 1e6, waited.seconds());
}

} // namespace

int main(int argc, char** argv) {
    const std::size_t most = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 10'000'000;
    std::printf("| rows | erase_range, us | next scan, us | the one after, us | MB before | MB after | seconds |\n");
    for (const std::size_t rows : {std::size_t{1'000}, most}) measure(rows);
    return 0;
}
