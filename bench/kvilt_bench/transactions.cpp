// Workloads of transactions and queues.
#include "collections.hpp"
#include "parallel.hpp"

namespace bench::work {

namespace {

// The number with which the value of each key begins.
std::vector<std::uint64_t> amounts(MeasuredStore& store) {
    const auto session = store.engine().session();
    std::vector<std::uint64_t> all(store.keys);
    std::string value;
    for (std::uint64_t number = 0; number < store.keys; ++number) {
        store.expect(session->get(Key(number).bytes(), value) && value.size() == store.options.value_bytes,
                     "an existing key", number);
        std::memcpy(&all[number], value.data(), sizeof all[number]);
    }
    return all;
}

// Chooses two different keys.
std::pair<std::uint64_t, std::uint64_t> next_pair(Random& random, std::uint64_t keys) {
    const std::uint64_t from = random.below(keys);
    return {from, (from + 1 + random.below(keys - 1)) % keys};
}

Measurements transfer(MeasuredStore& store, std::size_t threads) {
    constexpr std::uint64_t seed = 20;
    const std::uint64_t each = store.options.reads() / threads;
    std::vector<std::uint64_t> expected = amounts(store);
    Measurements figures = measured_in_parallel(threads, each, store.options.latency_every, [&](std::size_t thread) {
        return [&store, session = store.engine().transactions(), random = Random(seed + thread), from = Key(),
                to = Key()](std::uint64_t) mutable {
            const auto [first, second] = next_pair(random, store.keys);
            from.set(first);
            to.set(second);
            session->transfer(from.bytes(), to.bytes());
        };
    });
    figures.user_bytes = 2 * figures.operations * store.entry_bytes();
    // The amounts depend on the number of transfers, but not on their order.
    for (std::size_t thread = 0; thread < threads; ++thread) {
        Random random(seed + thread);
        for (std::uint64_t n = 0; n < each; ++n) {
            const auto [from, to] = next_pair(random, store.keys);
            --expected[from];
            ++expected[to];
        }
    }
    store.expect(amounts(store) == expected, "the amounts after all transfers", threads * each);
    return figures;
}

} // namespace

std::vector<Measurements> transactions(MeasuredStore& store) { return {transfer(store, 1)}; }

std::vector<Measurements> transactions_of_four(MeasuredStore& store) { return {transfer(store, 4)}; }

std::vector<Measurements> transactions_on_hot_keys(MeasuredStore& store) {
    store.keys = 4;
    for (std::uint64_t number = 0; number < store.keys; ++number)
        store.engine().session()->put(Key(number).bytes(), store.values.of(number, 0));
    return {transfer(store, 8)};
}

std::vector<Measurements> queue_push(MeasuredStore& store) {
    const auto session = store.engine().transactions();
    const std::uint64_t count = store.options.entries;
    Measurements figures =
        measured(count, store.options.latency_every, [&](std::uint64_t n) { session->push(n, store.values.of(n, 0)); });
    figures.user_bytes = static_cast<double>(count * (sizeof count + store.options.value_bytes));
    store.keys = count;
    return {figures};
}

std::vector<Measurements> queue_pop(MeasuredStore& store) {
    const auto session = store.engine().transactions();
    std::string item;
    Measurements figures = measured(store.keys, store.options.latency_every, [&](std::uint64_t n) {
        store.expect(session->pop(item) && store.values.is(item, n, 0), "the first item of a queue", n);
    });
    store.expect(!session->pop(item), "an empty queue", store.keys);
    figures.user_bytes = static_cast<double>(store.keys * sizeof store.keys);
    store.keys = 0;
    return {figures};
}

// The popped items leave tombstones at the head of the queue, which a pop should not have to skip again.
std::vector<Measurements> queue_pop_after_writes(MeasuredStore& store) {
    constexpr std::uint64_t times = 20;
    const std::uint64_t popped = store.options.entries / 10;
    const auto queue = store.engine().transactions();
    const auto others = store.engine().session();
    std::string item;
    const auto pop = [&](std::uint64_t n) {
        store.expect(queue->pop(item) && store.values.is(item, n, 0), "the first item of a queue", n);
    };
    for (std::uint64_t n = 0; n < popped + times; ++n) queue->push(n, store.values.of(n, 0));
    for (std::uint64_t n = 0; n < popped; ++n) pop(n);
    const auto write = [&](std::uint64_t version) {
        for (std::uint64_t number = 0; number < store.options.entries / 50; ++number)
            others->put(Key(number).bytes(), store.values.of(number, version));
    };
    return {measured_after(store.options, times, write, [&](std::uint64_t n) { pop(popped + n); })};
}

} // namespace bench::work
