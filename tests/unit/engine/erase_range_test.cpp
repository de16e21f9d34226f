// Tests range erases at every stage of a range tombstone's life.
#include <kvilt/bulk_load.hpp>
#include <kvilt/map.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../seed.hpp"
#include <map>
#include <optional>
#include <random>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Lsm = test_stores::Tree;
using Log = test_stores::ArtLog;
using Model = std::map<std::string, std::string>;

constexpr const char* directory = "store";

template <class S>
constexpr bool has_tables = S::template has<Capability::sstables>;

template <class S = Lsm>
typename S::Options small() {
    typename S::Options options{.log = {.segment_bytes_min = 4_KiB}};
    if constexpr (has_tables<S>) {
        options.memtable.bytes_max = 64_KiB;
        options.table = {.file_bytes_max = 16_KiB, .level_bytes_base = 64_KiB};
    }
    return options;
}

std::string key_of(std::size_t number) { return std::to_string(1'000 + number); }

template <class Source>
Model content_of(const Source& source, bool reverse = false) {
    Model found;
    auto scan = source.scan(all());
    if (reverse) scan = std::move(scan).reverse();
    for (auto [key, value] : scan) found.emplace(key, value);
    return found;
}

// As erase_range(), which erases few keys one by one.
void erase_by_tombstone(auto& store, const Range& range) {
    detail::BackendAccess::backend(store).commit(detail::range_tombstones(range), Always(), {}).value();
}

void erase_in(Model& model, const Range& range) {
    std::erase_if(model, [&](const auto& pair) { return range.contains(pair.first); });
}

template <class Source>
void compare(const Source& source, const Model& model) {
    REQUIRE(content_of(source) == model);
    REQUIRE(content_of(source, true) == model);
    for (std::size_t n = 0; n < 400; n += 7) {
        const auto wanted = model.find(key_of(n));
        REQUIRE(source.get(key_of(n)).value() ==
                (wanted == model.end() ? std::nullopt : std::optional(wanted->second)));
    }
}

template <class S>
void play(std::uint64_t number) {
    std::mt19937_64 random(number);
    const auto below = [&](std::size_t bound) { return static_cast<std::size_t>(random() % bound); };
    MemoryWorld world;
    std::optional<S> store = S::open(directory, small<S>(), world.environment()).value();
    Model model;
    std::optional<decltype(store->snapshot())> snapshot;
    Model seen;
    for (std::size_t step = 0; step < 3'000; ++step) {
        const std::size_t draw = below(1'000);
        if (draw < 700) {
            const std::string key = key_of(below(400)), value = std::to_string(step) + std::string(below(200), 'x');
            store->put(key, value).value();
            model[key] = value;
        } else if (draw < 800) {
            const std::string key = key_of(below(400));
            store->erase(key).value();
            model.erase(key);
        } else if (draw < 840) {
            const std::size_t from = below(400);
            Range erased = range(key_of(from), key_of(from + below(draw % 2 == 0 ? 20 : 300)));
            if (draw == 839) erased = all();
            if (draw == 838) erased.to.reset();
            if (draw % 3 != 0)
                store->erase_range(erased).value();
            else
                erase_by_tombstone(*store, erased);
            erase_in(model, erased);
        } else if (draw < 850) {
            if (snapshot) {
                compare(*snapshot, seen);
                snapshot.reset();
            } else {
                snapshot.emplace(store->snapshot());
                seen = model;
            }
        } else if (draw < 860) {
            if constexpr (has_tables<S>) store->flush().value();
        } else if (draw < 865) {
            store->compact().value();
            if (snapshot) continue;
            const Stats stats = store->stats();
            REQUIRE((has_tables<S> ? stats.sstable_entries : stats.memtable_keys) == model.size());
        } else if (draw < 870) {
            snapshot.reset();
            if (draw % 2 == 0) store->close().value();
            store.reset();
            store = S::open(directory, small<S>(), world.environment()).value();
        } else if (draw < 872) {
            const std::string copy = "copy" + std::to_string(step);
            store->checkpoint(copy).value();
            compare(S::open(copy, small<S>(), world.environment()).value(), model);
        } else if (draw < 920) {
            compare(*store, model);
        }
    }
    compare(*store, model);
    store->verify().value();
}

} // namespace

TEST_CASE("a store with range erases matches std::map") {
    const std::uint64_t first = seed();
    for (std::uint64_t number = first; number < first + 4; ++number) {
        CAPTURE(number); // KVILT_SEED repeats it
        play<Lsm>(number);
        play<Log>(number);
    }
}

TEST_CASE_TEMPLATE("cursors satisfy the laws during range erases and maintenance", S, Lsm, Log) {
    MemoryWorld world;
    auto store = S::open(directory, small<S>(), world.environment()).value();
    auto& backend = detail::BackendAccess::backend(store);
    const std::vector<std::string> keys = laws::cursor_test_keys();
    const auto disturb = [&](laws::detail::TestRandom& random, laws::Entries& entries) {
        const Range erased{keys[random.below(keys.size())], keys[random.below(keys.size())]};
        if (!erased.empty() && *erased.to < detail::row_marker) {
            erase_by_tombstone(store, erased);
            std::erase_if(entries, [&](const auto& entry) { return erased.contains(entry.first); });
        }
        if constexpr (has_tables<S>)
            if (random.one_in(2)) store.flush().value();
        if (random.one_in(6)) store.compact().value();
    };
    const auto write = [&](Bytes key, std::optional<Bytes> value) {
        (value ? store.put(key, *value) : store.erase(key)).value();
    };
    const auto open = [&](const Range& range) { return backend.cursor(range, {}, KeySpace::user); };
    CHECK(laws::check_cursor(open, write, {.seed = seed(), .disturb = disturb}) == "");
}

TEST_CASE("a set of range tombstones hides the union of its ranges from every reader") {
    std::mt19937_64 random(seed());
    const auto below = [&](std::size_t bound) { return static_cast<std::size_t>(random() % bound); };
    for (int round = 0; round < 50; ++round) {
        RangeTombstonesPtr set;
        std::vector<Sequence> readers{0};
        for (Sequence now = 10; now < 500; now += 10) {
            RangeTombstone added;
            added.from = key_of(below(100));
            added.to = below(10) == 0 ? "" : key_of(below(100) + 1);
            added.sequence = now;
            if (!added.ends_above(added.from)) continue;
            if (below(3) == 0) readers.push_back(readers.back() + below(now - readers.back()));
            if (readers.size() > 3) readers.erase(readers.begin() + static_cast<int>(below(3)));
            set.reset(set ? new RangeTombstones(*set, added, readers) : new RangeTombstones(std::vector{added}));
            if (set->elements().size() > 1 && set->elements().front().sequence <= readers.front() && below(2) == 0)
                set = set->without_oldest();
            const RangeTombstonesPtr recovered = kvilt::detail::set_of_recovered(set->elements());
            for (int look = 0; look < 50; ++look) {
                const std::string key = key_of(below(100));
                const Sequence written = below(now);
                const Sequence at =
                    below(2) == 0 ? readers[below(readers.size())] : readers.back() + below(now + 5 - readers.back());
                REQUIRE(recovered->hides(key, written, now) == set->hides(key, written, now));
                const auto hides = [&](const RangeTombstone& one) {
                    return one.contains(key) && written < one.sequence && one.sequence <= at;
                };
                const auto& all = set->elements();
                REQUIRE(set->hides(key, written, at) == std::any_of(all.begin(), all.end(), hides));
            }
        }
    }
}

TEST_CASE("thousands of small ranges are erased without a range tombstone for each") {
    MemoryWorld world;
    auto store = Lsm::open(directory, {}, world.environment()).value();
    std::size_t most = 0;
    for (std::size_t n = 0; n < 2'000; ++n) {
        for (std::size_t key = 0; key < n % 100; ++key) store.put(key_of(n) + key_of(key), "1").value();
        store.erase_range(prefix(key_of(n))).value();
        const auto& live = detail::BackendAccess::backend(store).state().current_view().range_tombstones;
        if (live) most = std::max(most, live->elements().size());
    }
    CHECK(content_of(store).empty());
    CHECK(most > 10);
    CHECK(most <= 100);
}

TEST_CASE("an erased range is reclaimed without compact() and without reading its files") {
    MemoryWorld world;
    auto store = Lsm::open(directory, small(), world.environment()).value();
    const std::string value(500, 'v');
    for (std::size_t n = 0; n < 4'000; ++n) store.put(key_of(n), value).value();
    store.compact().value();
    const std::uint64_t before = store.stats().sstable_bytes;
    std::uint64_t written = 0;
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::write && !call.done && call.path.find("table-") != std::string::npos) ++written;
    });
    store.erase_range(range(key_of(100), key_of(3'900))).value();
    for (std::size_t n = 0; n < 300; ++n) store.put("z", value).value(); // with threads::One, writers do the work
    world.on_call({});
    CHECK(store.stats().sstable_bytes < before / 10);
    CHECK(written < 100);
    CHECK(store.get(key_of(99)).value() == value);
    CHECK(store.get(key_of(100)).value() == std::nullopt);
}

TEST_CASE("a file is dropped unread exactly if newer range tombstones leave no gap in it") {
    TableFile file;
    file.key_first = "b";
    file.key_last = "f";
    file.sequence_highest = 10;
    const auto covers = [&](Sequence first, std::initializer_list<std::pair<Bytes, Bytes>> ranges) {
        std::vector<RangeTombstone> pieces;
        for (const auto& [from, to] : ranges) {
            pieces.emplace_back().sequence = first++;
            pieces.back().from = from;
            pieces.back().to = to;
        }
        return table::detail::covers_all_of(RangeTombstones(std::move(pieces)), file);
    };
    CHECK(covers(11, {{"b", "c"}, {"x", "y"}, {"c", "e"}, {"d", "g"}}));
    CHECK(covers(11, {{"", "c"}, {"c", ""}}));
    CHECK(!covers(10, {{"", "c"}, {"c", ""}}));
    CHECK(!covers(11, {{"a", "c"}, {"c0", "g"}}));
    CHECK(!covers(11, {{"a", "c"}, {"c", "f"}}));
    CHECK(!covers(11, {{"b0", "c"}, {"c", "g"}}));
}

TEST_CASE("an erased range is reclaimed even if its keys were in a memtable awaiting flush") {
    using Threaded = test_stores::SharedTree;
    MemoryWorld world;
    auto store = Threaded::open(directory, {.memtable = {.bytes_max = 64_KiB}}, world.environment()).value();
    const std::string value(500, 'v');
    for (std::size_t n = 0; n < 150; ++n) store.put(key_of(n), value).value();
    REQUIRE(store.stats().flushes == 0);
    store.erase_range(all()).value();
    world.run_pending();
    CHECK(store.stats().flushes > 0);
    CHECK(store.stats().sstable_bytes == 0);
}

TEST_CASE("a range erase conflicts with a transaction that read inside the range") {
    MemoryWorld world;
    auto store = Lsm::open(directory, small(), world.environment()).value();
    for (const char* key : {"a", "b", "c"}) store.put(key, "there").value();
    const auto attempts = [&](auto read, const Range& erased) {
        int runs = 0;
        transact(store, [&](auto& t) {
            read(t);
            if (++runs == 1) erase_by_tombstone(store, erased);
            t.put("written", "x");
        }).value();
        return runs;
    };
    const auto get = [](auto& t) { (void)t.get("b").value(); };
    const auto scan = [](auto& t) {
        for (auto pair : t.scan(range("b", "c"))) (void)pair;
    };
    CHECK(attempts(get, range("a", "b")) == 1);
    CHECK(attempts(get, range("b", "c")) == 2);
    CHECK(attempts(scan, range("c", "d")) == 1);
    CHECK(attempts(scan, from("bb")) == 2);
}

TEST_CASE("a store that rejects writes also rejects a range erase even if the range is empty") {
    MemoryWorld world;
    Lsm::open(directory, small(), world.environment()).value().put("a", "1").value();
    auto store = Lsm::open(directory, {.read_only = true}, world.environment()).value();
    for (const char* from : {"a", "b"}) CHECK(store.erase_range(range(from, "c")).error() == Errc::read_only);
}

TEST_CASE("maps keep their rows when all keys of the store are erased") {
    MemoryWorld world;
    auto store = Lsm::open(directory, small(), world.environment()).value();
    auto numbers = Map<std::string, int>::open(store, "numbers").value();
    numbers.put("one", 1).value();
    store.put("own", "1").value();
    store.put("\xffz", "behind the maps").value();
    store.erase_range(all()).value();
    CHECK(content_of(store).empty());
    CHECK(numbers.get("one").value() == 1);
    CHECK(map_names(store).value() == std::vector<std::string>{"numbers"});
}

TEST_CASE("keys erased before a bulk load stay erased and loaded keys are visible") {
    MemoryWorld world;
    {
        auto store = Lsm::open(directory, small(), world.environment()).value();
        for (const char* key : {"a", "b", "c"}) store.put(key, "old").value();
        store.flush().value();
        const auto snapshot = store.snapshot(); // keeps the old values in their table
        store.erase_range(all()).value();
        BulkLoad load(store);
        load.put("b", "loaded");
        load.commit().value();
        CHECK(content_of(store) == Model{{"b", "loaded"}});
    }
    const auto store = Lsm::open(directory, small(), world.environment()).value();
    CHECK(content_of(store) == Model{{"b", "loaded"}});
}

TEST_CASE("a store without SSTables sweeps the nested trims that a snapshot has delayed") {
    MemoryWorld world;
    auto store = Log::open(directory, small<Log>(), world.environment()).value();
    {
        const auto snapshot = store.snapshot();
        for (std::size_t n = 1; n <= 800; ++n) {
            store.put(key_of(n), "value").value();
            erase_by_tombstone(store, range(key_of(0), key_of(n)));
        }
    }
    store.compact().value();
    CHECK(store.stats().memtable_keys == 1);
    compare(store, {{key_of(800), "value"}});
}
