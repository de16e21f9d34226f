// A build cache that many short-lived processes use at once. See docs/guides/build_cache.md.
//
//     build_cache DIRECTORY put KEY [LIMIT_MIB] < FILE
//     build_cache DIRECTORY get KEY > FILE              exits with 1 on a miss
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include <cstdio>
#include <stdexcept>
#include <string>

using namespace kvilt;
using namespace std::chrono_literals;

namespace {

// The keys are "data/<id>" for a value, "entry/<id>" for its Entry, "key/<key>" for its id, and "totals".
using Cache = Store<memtable::Art<>, log::Written, table::Lsm<>>;

struct Entry {
    std::string key;
    std::uint64_t bytes = 0;
};

struct Totals {
    std::uint64_t bytes = 0;
    std::uint64_t next_id = 1'000'000'000'000'000; // all ids have the same length, so they sort by age
};

// Evicts the oldest entries until at most `bytes_max` remain.
void evict(Cache& cache, Totals& totals, std::uint64_t bytes_max) {
    Batch batch;
    std::string last;
    for (const auto& [name, entry] : cache.scan<Bytes, Entry>(prefix("entry/"))) {
        if (totals.bytes <= bytes_max) break;
        totals.bytes -= entry.bytes;
        batch.erase(name);
        batch.erase("key/" + entry.key);
        last = name.substr(name.find('/'));
    }
    batch.put("totals", totals);
    cache.apply(batch).value();
    cache.erase_range(between("data/", "data" + last)).value(); // also covers what a killed process left behind
}

void put(const std::string& directory, const std::string& key, const std::string& value, std::uint64_t limit) {
    const Entry entry{key, value.size() + 2 * key.size() + 256};
    if (entry.bytes > limit / 8) return; // too large to be worth caching
    const Cache::Options options{.memtable = {.bytes_max = std::min<std::size_t>(limit / 16, 2_MiB)},
                                 .log = {.spare_bytes_max = 0},
                                 .table = {.file_bytes_max = std::min<std::size_t>(limit / 16, 64_MiB)},
                                 .lock_timeout = 10min};
    Cache cache = Cache::open(directory, options).value(); // waits for its turn
    if (cache.contains("key/" + key).value()) return;

    Totals totals = cache.get<Totals>("totals").value().value_or(Totals{});
    if (totals.bytes + entry.bytes > limit) evict(cache, totals, limit - limit / 8 - entry.bytes);
    const std::string id = std::to_string(totals.next_id++);
    totals.bytes += entry.bytes;
    Batch batch;
    batch.put("data/" + id, value);
    batch.put("entry/" + id, entry);
    batch.put("key/" + key, id);
    batch.put("totals", totals);
    cache.apply(batch).value();
    cache.close().value();
}

bool get(const std::string& directory, const std::string& key) {
    auto opened = open_secondary<Cache>(directory); // never waits for a writer
    if (!opened && opened.error() == Errc::not_found) return false;
    const auto cache = std::move(opened).value();
    const std::optional<std::string> id = cache.get("key/" + key).value();
    const auto print = [](Bytes value) { std::fwrite(value.data(), 1, value.size(), stdout); };
    return id && cache.view("data/" + *id, print).value();
}

std::string read_input() {
    std::string input;
    char buffer[64_KiB];
    while (const std::size_t count = std::fread(buffer, 1, sizeof buffer, stdin)) input.append(buffer, count);
    if (std::ferror(stdin) != 0) throw std::runtime_error("cannot read standard input");
    return input;
}

} // namespace

int main(int count, char** words) try {
    const std::string command = count > 2 ? words[2] : "";
    if (command == "get" && count == 4) {
        const bool hit = get(words[1], words[3]);
        if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) throw std::runtime_error("cannot write the value");
        return hit ? 0 : 1;
    }
    const std::uint64_t limit_mib = count == 5 ? std::strtoull(words[4], nullptr, 10) : 1024;
    if (command != "put" || count < 4 || count > 5 || limit_mib < 16 || limit_mib > 1 << 30)
        throw std::runtime_error("usage: build_cache DIRECTORY (get KEY | put KEY [LIMIT_MIB, at least 16])");
    put(words[1], words[3], read_input(), limit_mib << 20); // reads before it locks, because the input may be slow
    return 0;
} catch (const std::exception& error) {
    std::fprintf(stderr, "build_cache: %s\n", error.what());
    return 2;
}
