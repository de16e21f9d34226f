// Measures approximate_size() against scanning, and compact(range) against compact(). See docs/guides/disk_space.md.
// Creates and deletes a store in the current directory.
#include <kvilt/destroy.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <fstream>
#include <random>
#include <vector>

using namespace kvilt;
using Tree = Store<memtable::Art<>, log::Mapped, table::Lsm<reads::Mapped>>;
using Keys = std::vector<std::string>;

namespace {

constexpr std::size_t key_count = 1'000'000;
constexpr const char* directory = "range-size-store";

double microseconds(auto work) {
    const auto begin = std::chrono::steady_clock::now();
    work();
    return std::chrono::duration<double, std::micro>(std::chrono::steady_clock::now() - begin).count();
}

double megabytes_written() {
    std::ifstream io("/proc/self/io");
    double bytes = 0;
    for (std::string name; io >> name >> bytes && name != "wchar:";) {
    }
    return bytes / 1e6;
}

Keys sorted_keys(bool sequential) {
    std::mt19937_64 random(1);
    Keys keys;
    for (std::uint64_t n = 0; n < key_count; ++n) {
        const std::uint64_t words[] = {random(), random()};
        keys.push_back(sequential ? std::to_string(1'000'000'000'000'000 + n)
                                  : std::string(reinterpret_cast<const char*>(words), sizeof words));
    }
    std::sort(keys.begin(), keys.end());
    return keys;
}

// Compares the estimates of random ranges with their share of `total_bytes`.
void measure_estimates(const Tree& store, const Keys& keys, const std::string& name, double total_bytes) {
    std::mt19937_64 random(2);
    for (const std::size_t count : {1'000U, 500'000U}) {
        std::vector<double> times;
        std::vector<double> errors;
        Range chosen;
        for (int n = 0; n < 200; ++n) {
            const std::size_t first = random() % (key_count - count);
            chosen = range(keys[first], keys[first + count]);
            double bytes = 0;
            times.push_back(microseconds([&] { bytes = static_cast<double>(store.approximate_size(chosen).value()); }));
            errors.push_back(100 * std::abs(bytes / (total_bytes * static_cast<double>(count) / key_count) - 1));
        }
        std::sort(times.begin(), times.end());
        std::sort(errors.begin(), errors.end());
        const double scan = microseconds([&] { store.scan(chosen, [](Bytes, Bytes) {}).value(); });
        std::printf("%s, %zu keys: %.1f us (scan: %.0f us); median error %.1f %%, worst %.1f %%\n", name.c_str(), count,
                    times[100], scan, errors[100], errors.back());
    }
}

void measure_compaction(Tree& store, const Keys& keys, const char* name, const Range& compacted) {
    for (std::size_t n = 1'000; n < 2'000; ++n) store.put(keys[n], std::string(100, 'w')).value();
    const double before = megabytes_written();
    store.compact(compacted).value();
    std::printf("%s wrote %.1f MB\n", name, megabytes_written() - before);
}

void run(bool sequential, std::uint64_t file_bytes) {
    const Keys keys = sorted_keys(sequential);
    const std::string name = sequential ? "sequential keys" : "random keys";
    destroy(directory).value();
    auto store =
        Tree::open(directory, {.memtable = {.bytes_max = 512_MiB}, .table = {.file_bytes_max = file_bytes}}).value();
    for (const std::string& key : keys) store.put(key, std::string(100, 'v')).value();
    const auto record_bytes = static_cast<double>(store.approximate_size(between(keys[0], keys[0])).value());
    measure_estimates(store, keys, name + " in the memtable", record_bytes * key_count);
    store.compact().value();
    const auto table_bytes = static_cast<double>(store.stats().sstable_bytes);
    measure_estimates(store, keys, name + " in SSTables", table_bytes);
    std::printf("%.0f MB in files of %.0f MiB, after overwriting 1,000 adjacent keys:\n", table_bytes / 1e6,
                static_cast<double>(file_bytes) / 1_MiB);
    measure_compaction(store, keys, "compact(range)", range(keys[1'000], keys[2'000]));
    store.put(keys.back(), "one more key, at the other end").value();
    measure_compaction(store, keys, "compact(), with one more write at the other end,", all());
    store.close().value();
    destroy(directory).value();
}

} // namespace

int main() {
    run(true, 64_MiB);
    run(false, 4_MiB);
}
