// Scans remember ranges of erased keys so that later scans can skip them. These tests check that this lowers the cost
// of scans without changing their results.
#include <kvilt/detail/engine/read/empty_ranges.hpp>
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include <atomic>
#include <map>
#include <random>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Expiring = test_stores::ExpiringTree;
using Model = std::map<std::string, std::string>;

std::string key_of(std::uint64_t number) { return std::to_string(1'000'000 + number); }

// The first pairs of a scan, at most eight.
template <class Range>
std::vector<std::pair<std::string, std::string>> some_of(Range range) {
    std::vector<std::pair<std::string, std::string>> pairs;
    for (auto [key, value] : range) {
        pairs.emplace_back(key, value);
        if (pairs.size() == 8) break;
    }
    return pairs;
}
template <class Iterator>
std::vector<std::pair<std::string, std::string>> some_of(Iterator begin, Iterator end) {
    std::vector<std::pair<std::string, std::string>> pairs;
    for (; begin != end && pairs.size() < 8; ++begin) pairs.emplace_back(*begin);
    return pairs;
}

// Compares scans of a range, in both directions, with the model.
template <class S>
void compare(const S& store, const Model& model, std::uint64_t from, std::uint64_t to) {
    const auto low = model.lower_bound(key_of(from)), high = model.lower_bound(key_of(to));
    const auto part = range(key_of(from), key_of(to));
    REQUIRE(some_of(store.scan(part)) == some_of(low, high));
    REQUIRE(some_of(store.scan(part).reverse()) ==
            some_of(std::make_reverse_iterator(high), std::make_reverse_iterator(low)));
}

template <class S>
void play(S& store, std::uint64_t seed) {
    constexpr std::uint64_t keys = 2000;
    INFO("KVILT_SEED=", seed);
    std::mt19937_64 random(seed);
    const auto below = [&](std::uint64_t end) { return random() % end; };
    Model model;
    std::optional<decltype(store.snapshot())> snapshot;
    Model then;
    const std::uint64_t steps = from_environment("KVILT_STEPS", 5'000);
    for (std::uint64_t step = 0; step < steps; ++step) {
        const std::uint64_t at = below(keys), action = below(1000);
        if (action < 300) {
            store.put(key_of(at), std::to_string(step)).value();
            model[key_of(at)] = std::to_string(step);
        } else if (action < 310) {
            for (std::uint64_t key = at; key < at + 400; ++key) store.erase(key_of(key)).value();
            model.erase(model.lower_bound(key_of(at)), model.lower_bound(key_of(at + 400)));
        } else if (action < 312) {
            if constexpr (Provides<std::remove_cvref_t<decltype(store)>, Capability::sstables>) store.flush().value();
        } else if (action < 313) {
            store.compact().value();
        } else if (action < 316) {
            snapshot.emplace(store.snapshot());
            then = model;
        } else if (action < 400 && snapshot) {
            compare(*snapshot, then, at, at + below(keys));
        } else {
            compare(store, model, at, at + below(keys));
        }
    }
}

} // namespace

TEST_CASE("scans are correct after any mix of erases and nearby puts") {
    const std::uint64_t seed = test_seed();
    SUBCASE("in a memtable") {
        test_stores::SharedInMemory store;
        play(store, seed);
    }
    SUBCASE("in SSTables") {
        MemoryWorld world({.file_bytes_max = 64_MiB});
        auto store = test_stores::Tree::open("store", {}, world.environment()).value();
        play(store, seed);
    }
    SUBCASE("in SSTables read through the block cache") {
        MemoryWorld world({.file_bytes_max = 64_MiB});
        auto store = Expiring::open("store", {}, world.environment()).value();
        play(store, seed);
    }
}

TEST_CASE("memtable cursors satisfy the laws and skip map rows") {
    test_stores::SharedInMemory store;
    auto map = Map<std::string, std::string>::open(store, "hidden").value();
    map.put("row", "").value();
    CHECK(laws::check_scans(store, {.seed = from_environment("KVILT_SEED", 1)}) == "");
}

TEST_CASE("cursors satisfy the laws while values expire in cached SSTables") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    const std::vector<std::string> keys = laws::cursor_test_keys();
    const auto disturb = [&](laws::detail::TestRandom& random, laws::Entries& entries) {
        world.clock().advance(1s);
        std::erase_if(entries, [](const auto& entry) { return entry.second == "expires"; });
        for (std::size_t at = random.below(keys.size()); at < keys.size() && !random.one_in(30); ++at)
            store.put(keys[at], entries[keys[at]] = "expires", {.expires_in = std::chrono::seconds(1)}).value();
        (random.one_in(4) ? store.compact() : store.flush()).value();
    };
    CHECK(laws::check_scans(store, {.seed = from_environment("KVILT_SEED", 1), .disturb = disturb}) == "");
}

TEST_CASE("a scan that skips tombstones finds keys that other threads insert between them") {
    constexpr std::uint64_t workers = 3, keys = 3000;
    const std::uint64_t seed = test_seed();
    INFO("KVILT_SEED=", seed);
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = test_stores::SharedTree::open("store", {}, world.environment()).value();
    for (std::uint64_t key = 0; key < keys; ++key) store.put(key_of(key), "old").value();
    store.flush().value();
    for (std::uint64_t key = 0; key < keys; ++key) store.erase(key_of(key)).value();
    std::atomic<int> missed{0};
    // Puts its own keys one by one, and finds each with a scan that starts far away.
    const auto work = [&](std::uint64_t mine) {
        std::mt19937_64 random(seed + mine);
        for (int round = 0; round < 3000; ++round) {
            const std::uint64_t number = random() % (keys / workers) * workers + mine;
            const std::string key = key_of(number);
            store.put(key, "new").value();
            bool found = false;
            const auto look = [&](Bytes seen, Bytes) {
                found = seen == key;
                return found ? Visit::stop : Visit::more;
            };
            store.scan(between(key_of(number - std::min<std::uint64_t>(number, 200)), key), look).value();
            if (!found) missed.fetch_add(1);
            store.erase(key).value();
        }
    };
    std::vector<std::thread> others;
    for (std::uint64_t mine = 0; mine < workers; ++mine) others.emplace_back(work, mine);
    for (std::thread& other : others) other.join();
    CHECK(missed.load() == 0);
}

TEST_CASE("skipping tombstones in a scan of the store's own keys hides no map rows") {
    MemoryWorld world;
    auto store = test_stores::Tree::open("store", {}, world.environment()).value();
    auto map = Map<int, int>::open(store, "map").value();
    map.put(7, 49).value();
    const std::string behind_all_rows = "\xff\xff";
    store.put(behind_all_rows, "last").value();
    store.put("first", "").value();
    store.erase("first").value();
    CHECK(some_of(store.scan(all())).front().first == behind_all_rows);
    CHECK((*map.scan().begin()).second == 49);
}

TEST_CASE("skipping expired keys does not hide them from an older snapshot") {
    MemoryWorld world;
    auto store = Expiring::open("store", {}, world.environment()).value();
    store.put("a", "", {.expires_in = std::chrono::seconds(1)}).value();
    store.put("b", "").value();
    const auto snapshot = store.snapshot();
    world.clock().advance(1s);
    CHECK(some_of(store.scan(all())).front().first == "b");
    CHECK(some_of(snapshot.scan(all())).front().first == "a");
}

namespace {

// The number of table blocks that `act` reads.
template <class S, class Act>
std::uint64_t blocks_read(const S& store, Act act) {
    const auto now = [&] { return store.stats().cache_hits + store.stats().cache_misses; };
    const std::uint64_t before = now();
    act();
    return now() - before;
}

} // namespace

TEST_CASE("after many random erases the first scan reads the tombstones and later scans skip them") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    for (std::uint64_t key = 0; key < 20'000; ++key) store.put(key_of(key), std::string(100, 'v')).value();
    store.flush().value();
    for (std::uint64_t n = 0; n < 20'000; ++n) {
        const std::uint64_t key = n * 7919 % 20'000; // each key once
        if (key != 10'000) store.erase(key_of(key)).value();
    }
    bool reverse = false;
    SUBCASE("forward") {}
    SUBCASE("backward") { reverse = true; }
    const auto first = [&] {
        auto scan = reverse ? store.scan(all()).reverse() : store.scan(all());
        CHECK((*scan.begin()).first == key_of(10'000));
    };
    CHECK(blocks_read(store, first) > 100);
    CHECK(blocks_read(store, first) < 10);
    store.put(key_of(5000), "back").value(); // divides the erased range
    store.erase(key_of(5000)).value();
    CHECK(blocks_read(store, first) < 20);
    CHECK(blocks_read(store, first) < 10); // the two ranges are merged again
}

TEST_CASE("after many sequential erases even the first scan skips the tombstones") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    constexpr std::uint64_t keys = 20'000;
    for (std::uint64_t key = 0; key < keys; ++key) store.put(key_of(key), std::string(100, 'v')).value();
    store.flush().value();
    bool downwards = false;
    SUBCASE("ascending") {}
    SUBCASE("descending") { downwards = true; }
    for (std::uint64_t n = 100; n + 100 < keys; ++n) store.erase(key_of(downwards ? keys - 1 - n : n)).value();
    std::string next;
    const auto visit = [&](Bytes key, Bytes) { return next = key, Visit::stop; };
    CHECK(blocks_read(store, [&] { store.scan(from(key_of(100)), visit).value(); }) < 60); // of 600
    CHECK(next == key_of(keys - 100));
}

TEST_CASE("popping a queue has constant cost regardless of earlier pops") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    std::uint64_t end = 0, taken = 0;
    for (; end < 20'000; ++end) store.put(key_of(end), std::string(100, 'v')).value();
    store.flush().value();
    const auto take = [&] {
        const std::string first((*store.scan(all()).begin()).first);
        REQUIRE(first == key_of(taken++));
        store.erase(first).value();
        store.put(key_of(end++), "next").value();
    };
    const auto take_many = [&] {
        for (int n = 0; n < 1000; ++n) take();
    };
    const std::uint64_t early = blocks_read(store, take_many);
    for (int n = 0; n < 10; ++n) take_many();
    CHECK(blocks_read(store, take_many) < 2 * early);
}

TEST_CASE("only the first scan walks over expired keys") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    for (std::uint64_t key = 0; key < 10'000; ++key)
        store.put(key_of(key), std::string(100, 'v'), {.expires_in = std::chrono::seconds(1)}).value();
    bool any_left = true;
    SUBCASE("up to a live key") { store.put(key_of(5'000), "stays").value(); }
    SUBCASE("with no live key left") { any_left = false; }
    store.flush().value();
    const auto before = store.snapshot();
    world.clock().advance(1s);
    for (const bool reverse : {false, true}) {
        const auto first = [&] {
            auto scan = reverse ? store.scan(all()).reverse() : store.scan(all());
            CHECK((scan.begin() != scan.end()) == any_left);
        };
        if (any_left || !reverse) CHECK(blocks_read(store, first) > 100);
        world.clock().advance(1ms);
        CHECK(blocks_read(store, first) < 10);
    }
    CHECK(some_of(before.scan(from(key_of(100)))).front().first == key_of(100));
}

TEST_CASE("scans and snapshots stay correct while runs of keys disappear and are rewritten") {
    constexpr std::uint64_t keys = 1000;
    const std::uint64_t seed = test_seed();
    INFO("KVILT_SEED=", seed);
    std::mt19937_64 random(seed);
    const auto below = [&](std::uint64_t end) { return random() % end; };
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    Model model; // each value is the second in which it expires
    std::uint64_t second = 0;
    std::optional<decltype(store.snapshot())> snapshot;
    Model then;
    for (std::uint64_t step = from_environment("KVILT_STEPS", 2'000); step > 0; --step) {
        const std::uint64_t at = below(keys), action = below(100);
        if (action < 8) {
            const std::uint64_t ttl = 1 + below(5);
            for (std::uint64_t key = at, end = at + (action < 4 ? 100 : 1); key < end; ++key) {
                const std::string& value = model[key_of(key)] = std::to_string(second + ttl);
                store.put(key_of(key), value, {.expires_in = std::chrono::seconds(ttl)}).value();
            }
        } else if (action < 9) {
            for (std::uint64_t key = at; key < at + 50; ++key)
                store.erase(key_of(key)).value(), model.erase(key_of(key));
        } else if (action < 17) {
            world.clock().advance(1s);
            std::erase_if(model, [now = std::to_string(++second)](const auto& entry) { return entry.second == now; });
        } else if (action < 18) {
            store.flush().value();
        } else if (action < 21) {
            snapshot.emplace(store.snapshot());
            then = model;
        } else if (action < 45 && snapshot) {
            compare(*snapshot, then, at, at + below(keys));
        } else {
            compare(store, model, at, at + below(keys));
        }
    }
}

TEST_CASE("a search for the start of an empty range that runs out of steps hides no live key") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = Expiring::open("store", {}, world.environment()).value();
    for (std::uint64_t key = 0; key <= 8'000; ++key) store.put(key_of(key), "").value();
    store.flush().value();
    for (std::uint64_t n = 0; n < 6'000; ++n) // in random order, so that no search starts yet
        if (const std::uint64_t key = n * 7919 % 6'000; key != 100) store.erase(key_of(key)).value();
    for (std::uint64_t key = 6'000; key < 8'000; ++key) store.erase(key_of(key)).value();
    std::vector<std::pair<std::string, std::string>> left{{key_of(8'000), ""}, {key_of(100), ""}};
    CHECK(some_of(store.scan(all()).reverse()) == left);
    std::swap(left[0], left[1]);
    CHECK(some_of(store.scan(all())) == left);
}
