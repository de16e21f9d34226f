// Replays traces against memtable::Cache and against models of LRU, SIEVE and S3-FIFO, and prints the miss ratios.
//
//     bench_cache_traces [TRACE...]
//
// A trace is a text file with one key per line. Without arguments, the program generates a Zipf trace, the same with
// scans, and a loop. Each request is a get, followed by a put if it misses. Keys are renumbered to 16 bytes, and values
// have 100 bytes. A trace runs at each budget that holds less than 60% of its keys.
//
// The models get the same budget as the store, and are charged 166 bytes per entry: the store's record of 144 bytes,
// plus 22 bytes for a hash index. Their list pointers and ghost entries are free, and they have no fragmentation.
#include <kvilt/memtable/cache.hpp>
#include <kvilt/store.hpp>

#include <cmath>
#include <cstdio>
#include <deque>
#include <fstream>
#include <list>
#include <random>
#include <unordered_map>

using namespace kvilt;
namespace {

constexpr std::size_t key_bytes = 16;
constexpr std::size_t value_bytes = 100;
constexpr std::size_t entry_bytes = LogRecord::bytes_for(0, key_bytes, value_bytes) + 22;

using Key = std::size_t;

struct Trace {
    std::string name;
    std::vector<Key> requests{};
    std::unordered_map<std::string, Key> keys{};

    void add(const std::string& key) { requests.push_back(keys.try_emplace(key, keys.size()).first->second); }
};

double lru_misses(const Trace& trace, std::size_t capacity) {
    std::list<Key> queue;
    std::vector<std::list<Key>::iterator> places(trace.keys.size(), queue.end());
    double misses = 0;
    for (const Key key : trace.requests) {
        if (places[key] != queue.end()) {
            queue.splice(queue.end(), queue, places[key]);
            continue;
        }
        ++misses;
        if (queue.size() == capacity) {
            places[queue.front()] = queue.end();
            queue.pop_front();
        }
        places[key] = queue.insert(queue.end(), key);
    }
    return misses;
}

constexpr int absent = -1; // in place of a key's use count

// Zhang et al., "SIEVE is Simpler than LRU", NSDI 2024.
double sieve_misses(const Trace& trace, std::size_t capacity) {
    std::list<Key> queue;
    std::vector<int> uses(trace.keys.size(), absent);
    auto hand = queue.end();
    double misses = 0;
    for (const Key key : trace.requests) {
        if (uses[key] != absent) {
            uses[key] = 1;
            continue;
        }
        ++misses;
        while (queue.size() == capacity) {
            if (hand == queue.end()) hand = queue.begin();
            hand = --uses[*hand] == absent ? queue.erase(hand) : std::next(hand);
        }
        queue.push_back(key);
        uses[key] = 0;
    }
    return misses;
}

// Yang et al., "FIFO Queues are All You Need for Cache Eviction", SOSP 2023, with libCacheSim's defaults: a small queue
// of 10%, a ghost queue of 90%, and promotion after two hits.
double s3_fifo_misses(const Trace& trace, std::size_t capacity) {
    std::deque<Key> small, main;
    std::vector<int> uses(trace.keys.size(), absent);
    std::vector<std::size_t> ghost_until(trace.keys.size()); // in evictions from the small queue
    const std::size_t main_capacity = capacity * 9 / 10;
    std::size_t evictions = 0;
    double misses = 0;
    for (const Key key : trace.requests) {
        if (uses[key] != absent) {
            uses[key] = std::min(uses[key] + 1, 3);
            continue;
        }
        ++misses;
        const bool is_ghost = std::exchange(ghost_until[key], 0) > evictions;
        while (small.size() + main.size() == capacity) {
            const bool from_main = main.size() > main_capacity;
            std::deque<Key>& queue = from_main ? main : small;
            const Key oldest = queue.front();
            queue.pop_front();
            uses[oldest] = from_main ? uses[oldest] - 1 : uses[oldest] >= 2 ? 0 : absent;
            if (uses[oldest] != absent)
                main.push_back(oldest);
            else if (!from_main)
                ghost_until[oldest] = ++evictions + main_capacity;
        }
        (is_ghost ? main : small).push_back(key);
        uses[key] = 0;
    }
    return misses;
}

struct Replay {
    double misses = 0;
    double mean_entries = 0;    // during the last quarter of the trace
    std::size_t peak_bytes = 0; // sampled every 64 requests
};

Replay replay(const Trace& trace, std::size_t budget) {
    Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = budget}}};
    const std::string value(value_bytes, 'v');
    std::string key(key_bytes, 'k');
    Replay result;
    double samples = 0;
    for (std::size_t n = 0; n < trace.requests.size(); ++n) {
        std::memcpy(key.data(), &trace.requests[n], sizeof(Key));
        if (!cache.view(key, [](Bytes) {}).value()) {
            ++result.misses;
            cache.put(key, value).value();
        }
        if (n % 64 != 0) continue;
        const auto stats = cache.stats();
        result.peak_bytes = std::max<std::size_t>(result.peak_bytes, stats.memory_bytes());
        if (n >= trace.requests.size() / 4 * 3)
            result.mean_entries += (static_cast<double>(stats.memtable_keys) - result.mean_entries) / ++samples;
    }
    return result;
}

std::vector<Trace> generate_traces() {
    constexpr int requests = 60'000;
    Trace zipf{"zipf"}, scans{"zipf+scans"}, loop{"loop"};
    std::mt19937_64 random(1);
    for (int n = 0; n < requests; ++n) {
        const double uniform = static_cast<double>(random() >> 11) * 0x1p-53;
        const std::string key = std::to_string(static_cast<int>(std::pow(1e6, uniform))); // the exponent is 1
        zipf.add(key);
        scans.add(n % 20'000 < 15'000 ? key : "scan" + std::to_string(n));
        loop.add(std::to_string(n % 12'000));
    }
    return {zipf, scans, loop};
}

} // namespace

int main(int argc, char** argv) {
    std::vector<Trace> traces = argc > 1 ? std::vector<Trace>() : generate_traces();
    for (const std::string path : std::span(argv + 1, argv + argc)) {
        std::ifstream file(path);
        if (!file) return std::fprintf(stderr, "cannot read %s\n", path.c_str()), 1;
        traces.push_back({path.substr(path.rfind('/') + 1)});
        for (std::string key; std::getline(file, key);) traces.back().add(key);
    }
    std::puts("trace            MiB   kvilt     LRU   SIEVE S3-FIFO  entries/model's  peak/budget");
    double log_sums[3] = {};
    double runs = 0;
    bool within_budget = true;
    for (const Trace& trace : traces) {
        for (const std::size_t budget : {512_KiB, 768_KiB, 1_MiB, 1536_KiB, 2_MiB, 3_MiB, 4_MiB, 6_MiB, 8_MiB}) {
            const std::size_t capacity = budget / entry_bytes;
            if (capacity >= trace.keys.size() * 6 / 10) break;
            const Replay store = replay(trace, budget);
            const double models[3] = {lru_misses(trace, capacity), sieve_misses(trace, capacity),
                                      s3_fifo_misses(trace, capacity)};
            const auto requests = static_cast<double>(trace.requests.size());
            std::printf("%-15s %4.2f %7.4f %7.4f %7.4f %7.4f %16.3f %12.3f\n", trace.name.c_str(),
                        static_cast<double>(budget) / 0x1p20, store.misses / requests, models[0] / requests,
                        models[1] / requests, models[2] / requests, store.mean_entries / static_cast<double>(capacity),
                        static_cast<double>(store.peak_bytes) / static_cast<double>(budget));
            for (std::size_t model = 0; model < 3; ++model) log_sums[model] += std::log(store.misses / models[model]);
            within_budget &= store.peak_bytes <= budget;
            ++runs;
        }
    }
    std::printf("kvilt's misses, geometric mean of %.0f runs: %.3f of LRU, %.3f of SIEVE, %.3f of S3-FIFO\n", runs,
                std::exp(log_sums[0] / runs), std::exp(log_sums[1] / runs), std::exp(log_sums[2] / runs));
    return within_budget ? 0 : 1;
}
