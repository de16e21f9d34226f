// Disk space, write rate and write stalls of an LSM store: a fill with random keys, then two overwrites per key.
// Usage: bench_space [entries] [value bytes] [directory]
// docs/decisions/0071-space-amplification-goal.md
#include <kvilt/kvilt.hpp>

#include "measuring.hpp"
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <random>
#include <string>
#include <thread>

using namespace kvilt;

namespace {

using Tree = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>>;
using Stopwatch = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr std::size_t key_bytes = 16;

// Polls a store's directory.
class DiskUse {
public:
    explicit DiskUse(std::string directory) : directory_(std::move(directory)) {}

    // Returns the size of all files, including the WAL.
    double measure() {
        double total = 0;
        for (const auto& entry : std::filesystem::directory_iterator(directory_)) {
            std::error_code deleted;
            const auto bytes = static_cast<double>(entry.file_size(deleted));
            if (deleted) continue;
            total += bytes;
            if (const std::string name = entry.path().stem().string(); name.starts_with("table-"))
                tables_[name] = bytes;
        }
        peak_ = std::max(peak_, total);
        return total;
    }

    // Waits until the size has not changed for `quiet`, and returns it.
    double settle(std::chrono::milliseconds quiet) {
        double bytes = 0;
        for (auto changed = Stopwatch::now(); Stopwatch::now() - changed < quiet;) {
            std::this_thread::sleep_for(std::chrono::milliseconds(5));
            const double now = measure();
            if (now != bytes) changed = Stopwatch::now();
            bytes = now;
        }
        return bytes;
    }

    double peak() const { return peak_; }

    // The size of all SSTables seen so far.
    double table_bytes_seen() const {
        double total = 0;
        for (const auto& [name, bytes] : tables_) total += bytes;
        return total;
    }

private:
    std::string directory_;
    std::map<std::string, double> tables_{};
    double peak_ = 0;
};

std::string key_of(std::uint64_t number) {
    std::string key(key_bytes, '0');
    number *= 0x9e37'79b9'7f4a'7c15;
    for (std::size_t at = key_bytes; at-- > 0; number >>= 4) key[at] = "0123456789abcdef"[number & 15];
    return key;
}

void run(std::size_t entries, std::size_t value_bytes, const std::string& directory) {
    auto store = Tree::open(directory).value();
    const auto live = static_cast<double>(entries * (key_bytes + value_bytes));
    const std::string value(value_bytes, 'v');
    std::mt19937_64 random(1);
    std::puts("             puts/s  longest put   per live byte: at rest  peak  SSTables written");
    for (const bool fill : {true, false}) {
        DiskUse disk(directory);
        disk.measure();
        const double seen_before = disk.table_bytes_seen();
        const std::size_t puts = fill ? entries : 2 * entries;
        Seconds longest{};
        const auto start = Stopwatch::now();
        for (std::size_t n = 0; n < puts; ++n) {
            const std::string key = key_of(fill ? n : random() % entries);
            const auto before = Stopwatch::now();
            store.put(key, value).value();
            longest = std::max<Seconds>(longest, Stopwatch::now() - before);
            if (n % (entries / 500 + 1) == 0) disk.measure();
        }
        const double rate = static_cast<double>(puts) / Seconds(Stopwatch::now() - start).count();
        const double rest = disk.settle(std::chrono::milliseconds(live < 1e8 ? 20 : 2500));
        const double written = (disk.table_bytes_seen() - seen_before) / (fill ? live : 2 * live);
        std::printf("%-9s %9.0f %9.0f ms %24.2f %5.2f %17.2f\n", fill ? "fill" : "overwrite", rate,
                    longest.count() * 1e3, rest / live, disk.peak() / live, written);
    }
    std::printf("sorted runs at rest: %d\n", static_cast<int>(store.stats().runs));
}

} // namespace

int main(int argc, char** argv) {
    const std::size_t entries = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 10'000'000;
    if (entries == 0) return EXIT_FAILURE;
    const bench::TemporaryDirectory directory(argc > 3 ? argv[3] : "");
    run(entries, argc > 2 ? std::strtoull(argv[2], nullptr, 10) : 100, directory.path());
}
