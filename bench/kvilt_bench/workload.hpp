// The workloads of db_bench and YCSB, for any engine.
#pragma once

#include "../measuring.hpp"
#include "distributions.hpp"
#include "engine.hpp"
#include "keys.hpp"
#include "measurements.hpp"
#include "options.hpp"
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace bench {

// The store that a sequence of workloads runs on, and what its content must be.
class MeasuredStore {
public:
    MeasuredStore(const Candidate& candidate, const Options& options);

    // A `cache_bytes_max` of 0 stands for the size in the options.
    void open(Purpose purpose = Purpose::keys, std::size_t cache_bytes_max = 0);
    // Opens a further, independent store of the same engine in an existing directory.
    std::unique_ptr<Engine> open_another(const std::string& directory, Purpose purpose, std::size_t entries) const;
    void close() { engine_.reset(); }

    const Options options;
    const Description& description;
    const Values values;
    std::uint64_t keys = 0;         // the keys of all numbers below this exist, unless they were removed
    std::uint64_t versions_max = 0; // the greatest version of any value
    bool mixed = false;             // values have different versions, and it is unknown which

    Engine& engine() { return *engine_; }
    const std::string& directory() const { return options.run_directory; }
    double entry_bytes() const { return static_cast<double>(key_bytes + options.value_bytes); }

    // Throws if an answer of the engine is wrong, because then its figures mean nothing.
    void expect(bool right, const char* asked, std::uint64_t number) const {
        if (!right) [[unlikely]]
            wrong(asked, number);
    }

private:
    [[noreturn]] void wrong(const char* asked, std::uint64_t number) const;

    EngineOptions engine_options(Purpose purpose) const;

    const Candidate& candidate_;
    std::unique_ptr<Engine> engine_{};
};

// Properties of a workload; it may have several.
enum class Trait : unsigned {
    writes = 1,         // the store is idle before its bytes written and its disk space are measured
    ordered = 2,        // needs an engine that keeps keys in order
    threads = 4,        // needs an engine for several threads
    by_name = 8,        // runs only if the user names it
    opens = 16,         // opens the store itself
    transactions = 32,  // needs an engine with transactions
    rows = 64,          // needs an engine with typed rows
    expiry = 128,       // needs an engine whose values expire
    loads = 256,        // needs an engine with a bulk load
    durable = 512,      // needs an engine that can be reopened
    in_memory = 1024,   // needs an engine that is empty whenever it is opened
    relational = 2048,  // needs an engine with multi-valued indexes and automatic ids
    secondaries = 4096, // needs an engine with read-only secondary instances
    upkeep = 8192,      // needs an engine with time series, bulk erases and migrations
};
constexpr Trait operator|(Trait a, Trait b) {
    return static_cast<Trait>(static_cast<unsigned>(a) | static_cast<unsigned>(b));
}

struct Workload {
    const char* name;
    const char* does; // for --help
    int sequence;     // the workloads of one sequence run in one process, in this order; the first one fills the store
    // Returns one row, or several that have their own names. Measures only time and user bytes; the caller measures the
    // rest.
    std::vector<Measurements> (*run)(MeasuredStore&);
    Trait traits;

    bool is(Trait trait) const { return (static_cast<unsigned>(traits) & static_cast<unsigned>(trait)) != 0; }
    // Whether the engine has all that the workload needs.
    bool suits(const Description& engine) const {
        return (engine.ordered || !is(Trait::ordered)) && (engine.threads || !is(Trait::threads)) &&
               (engine.transactions || !is(Trait::transactions)) && (engine.rows || !is(Trait::rows)) &&
               (engine.expiry || !is(Trait::expiry)) && (engine.loads || !is(Trait::loads)) &&
               (engine.relational || !is(Trait::relational)) && (engine.secondaries || !is(Trait::secondaries)) &&
               (engine.upkeep || !is(Trait::upkeep)) && (engine.durable || !is(Trait::durable)) &&
               (!engine.durable || !is(Trait::in_memory));
    }
    Purpose purpose() const {
        if (is(Trait::expiry)) return Purpose::expiry;
        if (is(Trait::rows)) return Purpose::rows;
        return is(Trait::transactions | Trait::relational) ? Purpose::collections : Purpose::keys;
    }
};

// The disk space that the files under `directory` occupy.
double bytes_on_disk(const std::string& directory);

// Returns once the engine is idle and its disk space has stopped changing.
void wait_until_at_rest(MeasuredStore& store);

// Makes no call for `seconds`, or for less if there are fewer than a million entries, and then waits for the work that
// the store has started by itself. The other stores do nothing after a delay, so they skip the pause.
void leave_idle(MeasuredStore& store, double seconds);

// Calls `work` in a child process, which is then killed. The caller must have no threads and no open store.
void crash_after(const std::function<void()>& work);

// Returns the number after `name` in a file of /proc, or 0 if the name is missing.
double number_in(const char* path, const std::string& name);

// Suffix for the row of a workload's writer thread.
inline constexpr const char* writer_suffix = "-writes";

// All workloads in the order in which they run. The first one of each sequence begins with an empty directory.
std::span<const Workload> workloads();
// Returns null if there is no such workload.
const Workload* workload_named(const std::string& name);

namespace work {

std::vector<Measurements> fillseq(MeasuredStore&);
std::vector<Measurements> fillrandom(MeasuredStore&);
std::vector<Measurements> fill_unmeasured(MeasuredStore&);
std::vector<Measurements> fillsync(MeasuredStore&);
std::vector<Measurements> fillsync_of_eight(MeasuredStore&);
std::vector<Measurements> fillbatch_of_100(MeasuredStore&);
std::vector<Measurements> fillbatch_of_1000(MeasuredStore&);
std::vector<Measurements> overwrite(MeasuredStore&);
std::vector<Measurements> overwrite_of_two(MeasuredStore&);
std::vector<Measurements> overwrite_sustained(MeasuredStore&);
std::vector<Measurements> fillrandom_of_eight(MeasuredStore&);
std::vector<Measurements> fill_urls(MeasuredStore&);
std::vector<Measurements> read_urls(MeasuredStore&);
std::vector<Measurements> scan_urls(MeasuredStore&);
std::vector<Measurements> scan_urls_in_reverse(MeasuredStore&);
std::vector<Measurements> fill_paths(MeasuredStore&);
std::vector<Measurements> cache_traces(MeasuredStore&);
std::vector<Measurements> read_again(MeasuredStore&);
std::vector<Measurements> read_with_small_cache(MeasuredStore&);
std::vector<Measurements> open_get_close(MeasuredStore&);
std::vector<Measurements> compact(MeasuredStore&);
std::vector<Measurements> readrandom(MeasuredStore&);
std::vector<Measurements> readmissing(MeasuredStore&);
std::vector<Measurements> multireadrandom(MeasuredStore&);
std::vector<Measurements> multireadrandom_of_32(MeasuredStore&);
std::vector<Measurements> readseq(MeasuredStore&);
std::vector<Measurements> readreverse(MeasuredStore&);
std::vector<Measurements> seekrandom(MeasuredStore&);
std::vector<Measurements> deleterandom(MeasuredStore&);
std::vector<Measurements> readwhilewriting(MeasuredStore&);
std::vector<Measurements> recovery(MeasuredStore&);
std::vector<Measurements> reopen(MeasuredStore&);
std::vector<Measurements> ycsb_a(MeasuredStore&);
std::vector<Measurements> ycsb_b(MeasuredStore&);
std::vector<Measurements> ycsb_c(MeasuredStore&);
std::vector<Measurements> ycsb_d(MeasuredStore&);
std::vector<Measurements> ycsb_e(MeasuredStore&);
std::vector<Measurements> ycsb_f(MeasuredStore&);
std::vector<Measurements> transactions(MeasuredStore&);
std::vector<Measurements> transactions_of_four(MeasuredStore&);
std::vector<Measurements> queue_push(MeasuredStore&);
std::vector<Measurements> queue_pop(MeasuredStore&);
std::vector<Measurements> rows_insert(MeasuredStore&);
std::vector<Measurements> rows_insert_100(MeasuredStore&);
std::vector<Measurements> rows_fill_unmeasured(MeasuredStore&);
std::vector<Measurements> rows_get(MeasuredStore&);
std::vector<Measurements> rows_find(MeasuredStore&);
std::vector<Measurements> rows_range(MeasuredStore&);
std::vector<Measurements> rows_at_rest(MeasuredStore&);
std::vector<Measurements> rows_of_team(MeasuredStore&);
std::vector<Measurements> rows_count(MeasuredStore&);
std::vector<Measurements> rows_count_all(MeasuredStore&);
std::vector<Measurements> rows_update(MeasuredStore&);
std::vector<Measurements> rows_insert_more(MeasuredStore&);
std::vector<Measurements> rows_insert_at_once(MeasuredStore&);
std::vector<Measurements> rows_in_transaction(MeasuredStore&);
std::vector<Measurements> rows_in_old_transaction(MeasuredStore&);
std::vector<Measurements> rows_open_get_close(MeasuredStore&);
std::vector<Measurements> rows_sum(MeasuredStore&);
std::vector<Measurements> rows_migrate(MeasuredStore&);
std::vector<Measurements> rows_scan_few(MeasuredStore&);
std::vector<Measurements> rows_scan_after_erase(MeasuredStore&);
std::vector<Measurements> rows_open_after_crash(MeasuredStore&);
std::vector<Measurements> rows_open_after_idle_crash(MeasuredStore&);
std::vector<Measurements> large_rows_insert(MeasuredStore&);
std::vector<Measurements> large_rows_update(MeasuredStore&);
std::vector<Measurements> series_fill(MeasuredStore&);
std::vector<Measurements> series_trim(MeasuredStore&);
std::vector<Measurements> series_latest(MeasuredStore&);
std::vector<Measurements> series_latest_after_appends(MeasuredStore&);
std::vector<Measurements> open_many_stores(MeasuredStore&);
std::vector<Measurements> search_words(MeasuredStore&);
std::vector<Measurements> scan_words(MeasuredStore&);
std::vector<Measurements> auto_increment(MeasuredStore&);
std::vector<Measurements> transactions_on_hot_keys(MeasuredStore&);
std::vector<Measurements> queue_pop_after_writes(MeasuredStore&);
std::vector<Measurements> refresh_secondary(MeasuredStore&);
std::vector<Measurements> load_in_order(MeasuredStore&);
std::vector<Measurements> load_at_random(MeasuredStore&);
std::vector<Measurements> fill_expiring(MeasuredStore&);
std::vector<Measurements> expire(MeasuredStore&);

} // namespace work

// Calls operation(n) for each n below `count` on the caller's thread, and measures it.
template <class Operation>
Measurements measured(std::uint64_t count, std::uint64_t every, Operation operation) {
    Histogram latencies;
    const TickLength tick;
    const Stopwatch watch;
    timed(count, every, latencies, operation);
    Measurements figures{.operations = static_cast<double>(count), .seconds = watch.seconds()};
    figures.take(latencies, tick.nanoseconds());
    return figures;
}

// Like measured(), but also stops after --seconds.
template <class Operation>
Measurements measured_within_seconds(const Options& options, std::uint64_t count, Operation operation) {
    Histogram latencies;
    const TickLength tick;
    const Stopwatch watch;
    const double cpu_before = cpu_seconds();
    std::uint64_t done = 0;
    while (done < count && watch.seconds() < static_cast<double>(options.seconds)) {
        // Reading the clock after every operation would slow down the fast ones.
        const std::uint64_t step = std::min(count - done, std::clamp<std::uint64_t>(done / 64, 1, 256));
        timed(step, options.latency_every, latencies, [&](std::uint64_t n) { operation(done + n); });
        done += step;
    }
    Measurements figures{
        .operations = static_cast<double>(done), .seconds = watch.seconds(), .cpu_seconds = cpu_seconds() - cpu_before};
    figures.take(latencies, tick.nanoseconds());
    return figures;
}

// Calls prepare(n) and operation(n) for each n below `count`, or until --seconds have passed, and measures only the
// operations.
template <class Prepare, class Operation>
Measurements measured_after(const Options& options, std::uint64_t count, Prepare prepare, Operation operation) {
    Histogram latencies;
    Measurements figures;
    const Stopwatch total;
    for (std::uint64_t n = 0; n < count && total.seconds() < static_cast<double>(options.seconds); ++n) {
        prepare(n);
        const Stopwatch watch;
        operation(n);
        const double seconds = watch.seconds();
        figures.seconds += seconds;
        ++figures.operations;
        latencies.add(static_cast<std::uint64_t>(seconds * 1e9));
    }
    figures.take(latencies, 1);
    return figures;
}

// Like measured(), for one long operation, which has no distribution of latencies.
template <class Operation>
Measurements measured_once(double operations, Operation operation) {
    const double cpu_before = cpu_seconds();
    const Stopwatch watch;
    operation();
    return {.operations = operations, .seconds = watch.seconds(), .cpu_seconds = cpu_seconds() - cpu_before};
}

// Adds the processor time of the work that the store starts within a few seconds after a workload.
inline Measurements with_delayed_work(MeasuredStore& store, Measurements figures) {
    const Measurements delayed = measured_once(0, [&] { leave_idle(store, 5); });
    figures.settle_seconds += delayed.seconds;
    figures.cpu_seconds += delayed.cpu_seconds;
    return figures;
}

} // namespace bench
