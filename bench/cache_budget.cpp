// Compares the heap memory that reads::Cached uses with its budget and its statistics, and counts the reads per get.
// Usage: bench_cache_budget [entries [cache KiB]...]
// The heap is measured only with glibc, and reads are counted only on Linux.
#include <kvilt/kvilt.hpp>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <unistd.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

using namespace kvilt;

namespace {

using CachedStore = Store<memtable::Art<>, log::None, table::Lsm<reads::Cached>>;

double heap_bytes() {
#ifdef __GLIBC__
#if __GLIBC_PREREQ(2, 33)
    const auto info = mallinfo2();
    return static_cast<double>(info.uordblks + info.hblkhd);
#endif
#endif
    return 0;
}

double read_calls() {
    std::ifstream io("/proc/self/io");
    std::string name;
    for (double count = 0; io >> name >> count;)
        if (name == "syscr:") return count;
    return 0;
}

std::string key_of(std::uint64_t n) {
    char key[17];
    std::snprintf(key, sizeof key, "%016llx", static_cast<unsigned long long>(mix(n)));
    return key;
}

// Gets random keys from [first, first + entries), and returns the number of read system calls per get.
[[gnu::noinline]] double reads_per_get(CachedStore& store, std::uint64_t first, std::uint64_t entries) {
    const std::uint64_t gets = entries / 10 + 1;
    static std::uint64_t drawn = 0;
    const double before = read_calls();
    for (std::uint64_t n = 0; n < gets; ++n)
        if (store.get(key_of(first + mix(++drawn, 1) % entries)).value().has_value() != (first == 0)) std::abort();
    return (read_calls() - before) / static_cast<double>(gets);
}

void measure(const std::string& directory, std::uint64_t entries, std::size_t cache_bytes) {
    const double heap_before = heap_bytes();
    auto store = CachedStore::open(directory, {.table = {.cache_bytes_max = cache_bytes}}).value();
    reads_per_get(store, 0, entries); // warms the cache
    const double present = reads_per_get(store, 0, entries);
    const double absent = reads_per_get(store, entries, entries);
    const Stats stats = store.stats();
    std::printf("%llu runs; budget %.2f MB, heap %.2f MB, reported %.2f MB; reads per get: %.2f present, %.2f absent\n",
                static_cast<unsigned long long>(stats.runs), static_cast<double>(cache_bytes) / 1e6,
                (heap_bytes() - heap_before) / 1e6, static_cast<double>(stats.cache_bytes) / 1e6, present, absent);
}

} // namespace

int main(int argc, char** argv) {
    const std::uint64_t entries = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 10'000'000;
    const std::string directory =
        std::filesystem::temp_directory_path() / ("kvilt_cache_budget_" + std::to_string(getpid()));
    for (const bool compacted : {false, true}) {
        {
            // Memtables and files scale with the data, so that the tree has the same shape at every size.
            const std::size_t file_bytes = std::max<std::size_t>(entries * 7, 64_KiB);
            CachedStore::Options options;
            options.memtable.bytes_max = options.table.file_bytes_max = file_bytes;
            options.table.level_bytes_base = 8 * file_bytes;
            auto store = CachedStore::open(directory, options).value();
            const std::string value(100, 'v');
            for (std::uint64_t n = 0; n < entries && !compacted; ++n) store.put(key_of(n), value).value();
            (compacted ? store.compact() : store.flush()).value();
        }
        if (argc <= 2) measure(directory, entries, 16_MiB);
        for (int at = 2; at < argc; ++at) measure(directory, entries, std::strtoull(argv[at], nullptr, 10) * 1_KiB);
    }
    std::filesystem::remove_all(directory);
}
