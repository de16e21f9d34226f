// Replays traces against a cache. Each request is a get, followed by a put if it misses.
#include "engines/caches.hpp"
#include "workload.hpp"
#include <fstream>
#include <stdexcept>
#include <unordered_map>

namespace bench::work {

namespace {

// The keys are numbered in the order of their first request.
struct Trace {
    std::vector<std::size_t> requests{};
    std::unordered_map<std::string, std::size_t> numbers{};

    void add(const std::string& key) { requests.push_back(numbers.try_emplace(key, numbers.size()).first->second); }
};

// Returns a Zipf trace with exponent 1, the same with a quarter of its requests replaced by scans, and a loop.
std::vector<Trace> generate_traces(std::size_t requests) {
    Trace zipf, scans, loop;
    Random random(60);
    for (std::size_t n = 0; n < requests; ++n) {
        const std::string key = std::to_string(static_cast<int>(std::pow(1e6, random.fraction())));
        zipf.add(key);
        scans.add(n % 20'000 < 15'000 ? key : "scan" + std::to_string(n));
        loop.add(std::to_string(n % 12'000));
    }
    return {std::move(zipf), std::move(scans), std::move(loop)};
}

std::vector<Trace> read_traces(const std::vector<std::string>& paths) {
    std::vector<Trace> traces;
    for (const std::string& path : paths) {
        std::ifstream file(path);
        Trace& trace = traces.emplace_back();
        for (std::string key; std::getline(file, key);) trace.add(key);
        if (trace.requests.empty()) throw std::runtime_error(path + " is empty or cannot be read");
    }
    return traces;
}

Measurements replay(MeasuredStore& store, const Trace& trace, std::size_t budget) {
    store.close();
    store.open(Purpose::keys, budget);
    const auto session = store.engine().session();
    Key key;
    std::string value;
    double misses = 0;
    Measurements figures = measured_once(static_cast<double>(trace.requests.size()), [&] {
        for (const std::size_t number : trace.requests) {
            key.set(number);
            if (session->get(key.bytes(), value)) {
                store.expect(store.values.is(value, number, 0), "a cached key", number);
            } else {
                ++misses;
                session->put(key.bytes(), store.values.of(number, 0));
            }
        }
    });
    figures.miss_ratio = misses / figures.operations;
    return figures;
}

} // namespace

// Each trace runs at 0.5 MiB, and at each larger budget that holds less than 60% of its keys in the reference caches.
// The miss ratio is the geometric mean of these runs.
std::vector<Measurements> cache_traces(MeasuredStore& store) {
    constexpr std::size_t budgets_kib[] = {512, 768, 1024, 1536, 2048, 3072, 4096, 6144, 8192};
    const Options& options = store.options;
    Measurements total;
    double log_sum = 0;
    double runs = 0;
    for (const Trace& trace : options.traces.empty() ? generate_traces(options.reads()) : read_traces(options.traces)) {
        for (const std::size_t kib : budgets_kib) {
            const std::size_t capacity = reference_cache_capacity(kib << 10, options.value_bytes);
            if (kib != budgets_kib[0] && capacity >= trace.numbers.size() * 6 / 10) break;
            const Measurements run = replay(store, trace, kib << 10);
            total.operations += run.operations;
            total.seconds += run.seconds;
            log_sum += std::log(run.miss_ratio);
            ++runs;
        }
    }
    total.miss_ratio = std::exp(log_sum / runs);
    return {total};
}

} // namespace bench::work
