// Space and write amplification of an LSM store: a fill with random keys, and then three rounds of random overwrites.
// All sizes are scaled with the number of entries, so that the tree has the shape of 10 million entries by default.
// docs/decisions/0068-space-amplification-goal.md
#include <kvilt/kvilt.hpp>

#include "measuring.hpp"
#include <algorithm>
#include <chrono>
#include <cinttypes>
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

constexpr std::size_t key_bytes = 16;
constexpr std::size_t value_bytes = 100;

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
        return total;
    }

    // The size of all SSTables that ever existed.
    double written() const {
        double total = 0;
        for (const auto& [name, bytes] : tables_) total += bytes;
        return total;
    }

private:
    std::string directory_;
    std::map<std::string, double> tables_{};
};

// Waits until the directory has stopped changing, and returns its size.
double settle(DiskUse& disk, double& peak, std::chrono::milliseconds quiet) {
    double bytes = 0;
    for (auto changed = std::chrono::steady_clock::now(); std::chrono::steady_clock::now() - changed < quiet;) {
        std::this_thread::sleep_for(std::chrono::milliseconds(5));
        const double now = disk.measure();
        if (now != bytes) changed = std::chrono::steady_clock::now();
        bytes = now;
        peak = std::max(peak, bytes);
    }
    return bytes;
}

void run(std::size_t entries, const std::string& directory) {
    const std::size_t unit = std::max<std::size_t>(64_MiB * entries / 10'000'000, 64_KiB);
    auto store =
        Tree::open(directory, {.memtable = {.bytes_max = unit},
                               .log = {.segment_bytes_min = 64_KiB, .segment_bytes_max = unit, .spare_bytes_max = unit},
                               .table = {.file_bytes_max = unit, .level_bytes_base = 8 * unit}})
            .value();
    const auto live = static_cast<double>(entries * (key_bytes + value_bytes));
    const std::string value(value_bytes, 'v');
    std::mt19937_64 random(1);
    DiskUse disk(directory);
    std::puts("per live byte: at rest, SSTables at rest, peak, SSTable bytes written; runs");
    for (int round = 0; round < 4; ++round) {
        const double written_before = disk.written();
        double peak = 0;
        for (std::size_t n = 0; n < entries; ++n) {
            const std::uint64_t number = round == 0 ? n : random() % entries;
            char key[key_bytes + 1];
            std::snprintf(key, sizeof key, "%016" PRIx64, number * std::uint64_t{0x9e37'79b9'7f4a'7c15});
            store.put(Bytes(key, key_bytes), value).value();
            if (n % (entries / 500 + 1) == 0) peak = std::max(peak, disk.measure());
        }
        const double rest = settle(disk, peak, std::chrono::milliseconds(entries < 100'000 ? 20 : 1000));
        const auto stats = store.stats();
        std::printf("%-9s %5.2f %5.2f %5.2f %5.2f %3d\n", round == 0 ? "fill" : "overwrite", rest / live,
                    static_cast<double>(stats.table_bytes) / live, peak / live,
                    (disk.written() - written_before) / live, static_cast<int>(stats.runs));
    }
    store.compact().value();
    std::printf("compacted       %5.2f\n", static_cast<double>(store.stats().table_bytes) / live);
}

} // namespace

int main(int argc, char** argv) {
    const std::size_t entries = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 10'000'000;
    if (entries == 0) return EXIT_FAILURE;
    const bench::TemporaryDirectory directory(argc > 2 ? argv[2] : "");
    run(entries, directory.path());
}
