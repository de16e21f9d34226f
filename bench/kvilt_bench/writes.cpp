// Workloads that write.
#include "parallel.hpp"
#include <functional>

namespace bench::work {

namespace {

constexpr std::uint64_t fill_order = 1;
constexpr std::uint64_t overwrite_order = 2;
constexpr std::uint64_t delete_order = 3;

template <class Order>
Measurements put_all(MeasuredStore& store, Order order, std::uint64_t version) {
    const auto session = store.engine().session();
    Key key;
    const std::uint64_t count = store.options.entries;
    Measurements figures = measured(count, store.options.latency_every, [&](std::uint64_t n) {
        const std::uint64_t number = order(n);
        key.set(number);
        session->put(key.bytes(), store.values.of(number, version));
    });
    figures.user_bytes = static_cast<double>(count) * store.entry_bytes();
    return figures;
}

// Each thread takes every n-th number of a random permutation, so that its keys are spread over the whole range.
Measurements fill_in_parallel(MeasuredStore& store, std::size_t threads, std::uint64_t each, bool synced) {
    const Permutation order(threads * each, fill_order);
    const std::uint64_t every = synced ? 1 : store.options.latency_every;
    Measurements figures = measured_in_parallel(threads, each, every, [&](std::size_t thread) {
        return [&, thread, session = store.engine().session(), key = Key()](std::uint64_t n) mutable {
            const std::uint64_t number = order(n * threads + thread);
            key.set(number);
            const Bytes value = store.values.of(number, 0);
            synced ? session->put_synced(key.bytes(), value) : session->put(key.bytes(), value);
        };
    });
    figures.user_bytes = figures.operations * store.entry_bytes();
    store.keys = threads * each;
    return figures;
}

// Returns an operation that overwrites a random key. Each `seed` gives an independent stream of keys.
auto random_overwriter(MeasuredStore& store, std::uint64_t seed) {
    return [&store, session = store.engine().session(), random = Random(seed), key = Key()](std::uint64_t) mutable {
        const std::uint64_t number = random.below(store.keys);
        key.set(number);
        session->put(key.bytes(), store.values.of(number, store.versions_max));
    };
}

Measurements put_batches(MeasuredStore& store, std::size_t batch) {
    const auto session = store.engine().session();
    const std::uint64_t count = store.options.entries;
    const Permutation order(count, fill_order);
    std::vector<Key> keys(batch);
    std::vector<Entry> entries(batch);
    Measurements figures = measured((count + batch - 1) / batch, 1, [&](std::uint64_t n) {
        const std::uint64_t first = n * batch;
        const std::size_t size = std::min<std::uint64_t>(batch, count - first);
        for (std::size_t at = 0; at < size; ++at) {
            const std::uint64_t number = order(first + at);
            keys[at].set(number);
            entries[at] = {keys[at].bytes(), store.values.of(number, 0)};
        }
        session->put_batch(std::span(entries).first(size));
    });
    figures.operations = static_cast<double>(count);
    figures.user_bytes = figures.operations * store.entry_bytes();
    store.keys = count;
    return figures;
}

template <class Order>
Measurements load_all(MeasuredStore& store, Order order, bool in_order) {
    const std::uint64_t count = store.options.entries;
    Measurements figures = measured_once(static_cast<double>(count), [&] {
        const auto session = store.engine().load(in_order);
        Key key;
        for (std::uint64_t n = 0; n < count; ++n) {
            const std::uint64_t number = order(n);
            key.set(number);
            session->put(key.bytes(), store.values.of(number, 0));
        }
        session->commit();
    });
    figures.user_bytes = figures.operations * store.entry_bytes();
    store.keys = count;
    const auto session = store.engine().session();
    std::string value;
    for (std::uint64_t number = 0; number < count; number += 1 + count / 1000)
        store.expect(session->get(Key(number).bytes(), value) && store.values.is(value, number, 0), "a loaded key",
                     number);
    return figures;
}

} // namespace

std::vector<Measurements> load_in_order(MeasuredStore& store) {
    return {load_all(store, [](std::uint64_t n) { return n; }, true)};
}

std::vector<Measurements> load_at_random(MeasuredStore& store) {
    return {load_all(store, Permutation(store.options.entries, fill_order), false)};
}

std::vector<Measurements> fillseq(MeasuredStore& store) {
    Measurements figures = put_all(store, [](std::uint64_t n) { return n; }, 0);
    store.keys = store.options.entries;
    return {figures};
}

std::vector<Measurements> fillrandom(MeasuredStore& store) {
    Measurements figures = put_all(store, Permutation(store.options.entries, fill_order), 0);
    store.keys = store.options.entries;
    return {figures};
}

// Puts the entries of fillrandom in the same order, in batches that are small compared with any write buffer.
std::vector<Measurements> fill_unmeasured(MeasuredStore& store) {
    constexpr std::size_t batch_bytes = 256 << 10;
    return {put_batches(store, 1 + batch_bytes / (key_bytes + store.options.value_bytes))};
}

std::vector<Measurements> fillrandom_of_eight(MeasuredStore& store) {
    return {fill_in_parallel(store, 8, store.options.entries / 8, false)};
}

std::vector<Measurements> fillsync(MeasuredStore& store) {
    return {fill_in_parallel(store, 1, store.options.synced, true)};
}

std::vector<Measurements> fillsync_of_eight(MeasuredStore& store) {
    return {fill_in_parallel(store, 8, (store.options.synced + 1) / 2, true)};
}

std::vector<Measurements> fillbatch_of_100(MeasuredStore& store) { return {put_batches(store, 100)}; }

std::vector<Measurements> fillbatch_of_1000(MeasuredStore& store) { return {put_batches(store, 1000)}; }

std::vector<Measurements> overwrite(MeasuredStore& store) {
    const std::uint64_t version = ++store.versions_max;
    Measurements figures = put_all(store, Permutation(store.options.entries, overwrite_order), version);
    store.mixed = false;
    const auto session = store.engine().session();
    std::string value;
    for (std::uint64_t number = 0; number < store.keys; number += 1 + store.keys / 1000)
        store.expect(session->get(Key(number).bytes(), value) && store.values.is(value, number, version),
                     "an overwritten key", number);
    return {figures};
}

std::vector<Measurements> overwrite_of_two(MeasuredStore& store) {
    ++store.versions_max;
    store.mixed = true;
    Measurements figures =
        measured_in_parallel(2, store.keys / 2, store.options.latency_every,
                             [&](std::size_t thread) { return random_overwriter(store, 40 + thread); });
    figures.user_bytes = figures.operations * store.entry_bytes();
    return {figures};
}

// The peak disk space includes the compactions that follow the last put.
std::vector<Measurements> overwrite_sustained(MeasuredStore& store) {
    constexpr std::uint64_t puts_per_clock_check = 64;
    ++store.versions_max;
    store.mixed = true;
    Measurements figures;
    std::jthread sampler([&](const std::stop_token& stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds(100)))
            figures.peak_disk_bytes = std::max(figures.peak_disk_bytes, bytes_on_disk(store.directory()));
    });
    auto put = random_overwriter(store, 42);
    Histogram latencies;
    const TickLength tick;
    for (const Stopwatch watch; figures.seconds < static_cast<double>(store.options.seconds);) {
        timed(puts_per_clock_check, store.options.latency_every, latencies, std::ref(put));
        figures.operations += puts_per_clock_check;
        if (const auto rate = static_cast<double>(store.options.puts_per_second); rate != 0)
            std::this_thread::sleep_for(std::chrono::duration<double>(figures.operations / rate - watch.seconds()));
        figures.seconds = watch.seconds();
    }
    figures.take(latencies, tick.nanoseconds());
    figures.user_bytes = figures.operations * store.entry_bytes();
    const Stopwatch settling;
    wait_until_at_rest(store);
    figures.settle_seconds = settling.seconds();
    sampler.request_stop();
    sampler.join();
    return {figures};
}

std::vector<Measurements> deleterandom(MeasuredStore& store) {
    const auto session = store.engine().session();
    const Permutation order(store.keys, delete_order);
    Key key;
    Measurements figures = measured(store.keys, store.options.latency_every, [&](std::uint64_t n) {
        key.set(order(n));
        session->remove(key.bytes());
    });
    figures.user_bytes = static_cast<double>(store.keys * key_bytes);
    std::string value;
    for (std::uint64_t number = 0; number < store.keys; number += 1 + store.keys / 1000)
        store.expect(!session->get(Key(number).bytes(), value), "a removed key", number);
    store.keys = 0;
    return {figures};
}

std::vector<Measurements> compact(MeasuredStore& store) {
    return {measured_once(1, [&] { store.engine().compact(); })};
}

} // namespace bench::work
