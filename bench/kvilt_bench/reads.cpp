// Workloads that read.
#include "workload.hpp"
#include <array>
#include <atomic>
#include <latch>
#include <thread>
#ifdef __GLIBC__
#include <malloc.h>
#endif

namespace bench::work {

namespace {

constexpr std::size_t steps_after_seek = 50;

bool right(const MeasuredStore& store, Bytes value, std::uint64_t number) {
    return store.mixed ? store.values.is_any(value, number, store.versions_max)
                       : store.values.is(value, number, store.versions_max);
}

Measurements get_random(MeasuredStore& store, Session& session, std::uint64_t count, std::uint64_t seed = 11) {
    Random random(seed);
    Key key;
    std::string value;
    return measured(count, store.options.latency_every, [&](std::uint64_t) {
        const std::uint64_t number = random.below(store.keys);
        key.set(number);
        store.expect(session.get(key.bytes(), value) && right(store, value, number), "an existing key", number);
    });
}

template <std::size_t keys_at_once>
std::vector<Measurements> get_many_random(MeasuredStore& store) {
    const auto session = store.engine().session();
    Random random(keys_at_once); // so that one workload does not warm the cache for the other
    std::array<std::uint64_t, keys_at_once> numbers{};
    std::array<Key, keys_at_once> keys;
    std::array<Bytes, keys_at_once> asked;
    std::array<std::string, keys_at_once> found;
    const std::uint64_t calls = store.options.reads() / keys_at_once + 1;
    Measurements figures = measured(calls, 1, [&](std::uint64_t) {
        for (std::size_t n = 0; n < keys_at_once; ++n) {
            numbers[n] = random.below(store.keys);
            keys[n].set(numbers[n]);
            asked[n] = keys[n].bytes();
        }
        store.expect(session->get_many(asked, found) == keys_at_once, "a multi-get", numbers[0]);
        for (std::size_t n = 0; n < keys_at_once; ++n)
            store.expect(right(store, found[n], numbers[n]), "a multi-get", numbers[n]);
    });
    figures.operations = static_cast<double>(calls * keys_at_once);
    return {figures};
}

// Returns 0 if the C library cannot tell.
double heap_bytes() {
#ifdef __GLIBC__
#if __GLIBC_PREREQ(2, 33)
    const auto info = ::mallinfo2();
    return static_cast<double>(info.uordblks + info.hblkhd);
#endif
#endif
    return 0;
}

// Totals that a full scan must return.
ScanTotals sum_of_all(const MeasuredStore& store) {
    ScanTotals sum;
    for (std::uint64_t number = 0; number < store.keys; ++number)
        sum.add(Key(number).bytes(), store.values.of(number, store.versions_max));
    return sum;
}

// A small store is scanned several times, because a single pass is too short to time.
std::vector<Measurements> walk(MeasuredStore& store, Direction direction) {
    const std::uint64_t passes = std::clamp<std::uint64_t>(5'000'000 / store.options.entries, 1, 10);
    const ScanTotals expected = sum_of_all(store);
    const auto session = store.engine().session();
    return {measured_once(static_cast<double>(passes * store.keys), [&] {
        for (std::uint64_t pass = 0; pass < passes; ++pass) {
            ScanTotals sum;
            session->scan({}, direction, ~std::size_t{0}, sum);
            const bool tails = store.mixed || sum.tails == expected.tails;
            store.expect(sum.entries == expected.entries && sum.bytes == expected.bytes && tails,
                         "a scan of all entries", sum.entries);
        }
    })};
}

} // namespace

std::vector<Measurements> readrandom(MeasuredStore& store) {
    const auto session = store.engine().session();
    return {get_random(store, *session, store.options.reads())};
}

std::vector<Measurements> read_again(MeasuredStore& store) {
    const auto session = store.engine().session();
    return {get_random(store, *session, store.options.reads(), 17)};
}

std::vector<Measurements> read_with_small_cache(MeasuredStore& store) {
    store.close();
    const double heap_before = heap_bytes();
    store.open(Purpose::keys, store.options.cache_bytes_max != 0 ? store.options.cache_bytes_max : 16 << 20);
    Measurements figures = get_random(store, *store.engine().session(), store.options.reads(), 18);
    figures.heap_bytes = heap_bytes() - heap_before;
    figures.cache_bytes = static_cast<double>(store.engine().reported_cache_bytes());
    store.close();
    store.open();
    return {figures};
}

std::vector<Measurements> readmissing(MeasuredStore& store) {
    const auto session = store.engine().session();
    Random random(12);
    Key key;
    std::string value;
    return {measured(store.options.reads(), store.options.latency_every, [&](std::uint64_t) {
        const std::uint64_t number = random.below(store.keys);
        key.set_missing(number);
        store.expect(!session->get(key.bytes(), value), "a missing key", number);
    })};
}

std::vector<Measurements> multireadrandom(MeasuredStore& store) { return get_many_random<16>(store); }

std::vector<Measurements> multireadrandom_of_32(MeasuredStore& store) { return get_many_random<32>(store); }

std::vector<Measurements> readseq(MeasuredStore& store) { return walk(store, Direction::forward); }

std::vector<Measurements> readreverse(MeasuredStore& store) { return walk(store, Direction::reverse); }

std::vector<Measurements> seekrandom(MeasuredStore& store) {
    const auto session = store.engine().session();
    Random random(14);
    Key key;
    return {measured(std::max<std::uint64_t>(store.options.reads() / 10, 100), 1, [&](std::uint64_t) {
        const std::uint64_t number = random.below(store.keys);
        key.set(number);
        ScanTotals sum;
        session->scan(key.bytes(), Direction::forward, 1 + steps_after_seek, sum);
        const std::uint64_t there = std::min<std::uint64_t>(1 + steps_after_seek, store.keys - number);
        store.expect(sum.entries == there && sum.bytes == there * (key_bytes + store.options.value_bytes),
                     "a scan from a key", number);
    })};
}

// The reader does a fixed number of reads; the writer overwrites at full speed until the reader has finished.
std::vector<Measurements> readwhilewriting(MeasuredStore& store) {
    const std::uint64_t version = ++store.versions_max;
    store.mixed = true;
    std::atomic<bool> done{false};
    std::latch begun(2);
    Measurements writes;
    std::exception_ptr failure;
    std::jthread writer([&] {
        begun.arrive_and_wait();
        try {
            const auto session = store.engine().session();
            Random random(15);
            Key key;
            Histogram latencies;
            const TickLength tick;
            const Stopwatch watch;
            while (!done.load(std::memory_order_relaxed)) {
                constexpr std::uint64_t between_looks = 64;
                timed(between_looks, store.options.latency_every, latencies, [&](std::uint64_t) {
                    const std::uint64_t number = random.below(store.keys);
                    key.set(number);
                    session->put(key.bytes(), store.values.of(number, version));
                });
                writes.operations += static_cast<double>(between_looks);
            }
            writes.seconds = watch.seconds();
            writes.take(latencies, tick.nanoseconds());
        } catch (...) {
            failure = std::current_exception();
        }
    });
    const auto finish = [&] {
        done = true;
        writer.join();
    };
    Measurements reads;
    begun.arrive_and_wait();
    try {
        const auto session = store.engine().session();
        reads = get_random(store, *session, store.options.reads());
    } catch (...) {
        finish();
        throw;
    }
    finish();
    if (failure) std::rethrow_exception(failure);
    writes.workload = std::string("readwhilewriting") + writer_suffix;
    reads.user_bytes = writes.operations * store.entry_bytes();
    return {reads, writes};
}

} // namespace bench::work
