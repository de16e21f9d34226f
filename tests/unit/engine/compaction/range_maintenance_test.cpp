// Tests compact(range), approximate_size() and the misuse of cursors.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../simulation/crash_during.hpp"
#include "../../../stores.hpp"
#include "../../error_of.hpp"
#include <chrono>
#include <map>
#include <random>
#include <string>

namespace range_maintenance {

using namespace kvilt;
using namespace kvilt::testing;
using test_stores::Tree;
using Content = std::map<std::string, std::string>;

template <class S = Tree>
typename S::Options small_files() {
    return {
        .memtable = {.bytes_max = 256_KiB}, .log = {.segment_bytes_min = 4_KiB}, .table = {.file_bytes_max = 16_KiB}};
}

std::string name(std::size_t number) { return std::to_string(100'000 + number); }
Range names(std::size_t first, std::size_t end) { return range(name(first), name(end)); }

void load(auto& store, std::size_t count, std::size_t value_bytes = 200) {
    for (std::size_t n = 0; n < count; ++n) store.put(name(n), std::string(value_bytes, 'v')).value();
}

Content read_all(const auto& source) {
    Content content;
    for (auto [key, value] : source.scan()) content.emplace(key, value);
    return content;
}

std::uint64_t table_bytes_written(MemoryWorld& world, auto work) {
    std::uint64_t bytes = 0;
    world.on_call([&](const Call& call) {
        if (call.done && call.kind == CallKind::write && call.path.contains("table-")) bytes += call.bytes;
    });
    work();
    world.on_call({});
    return bytes;
}

struct Note {
    int id = 0;
    std::string topic{};
};

TEST_CASE("compacting a range frees its space and rewrites little else") {
    MemoryWorld world;
    auto store = Tree::open("store", small_files(), world.environment()).value();
    load(store, 2'000);
    store.compact().value();
    store.put(name(1'900), "outside the range").value();
    const Stats before = store.stats();
    const auto compact = [&] { store.compact(names(500, 700)).value(); };
    CHECK(table_bytes_written(world, compact) == 0);
    store.erase(name(1'900)).value();

    SUBCASE("erased one by one") { // https://github.com/syndtr/goleveldb/issues/127
        for (std::size_t n = 500; n < 700; ++n) store.erase(name(n)).value();
    }
    SUBCASE("erased by a range tombstone") { // https://github.com/facebook/rocksdb/issues/2752
        store.erase_range(names(500, 700)).value();
    }
    CHECK(table_bytes_written(world, compact) < before.sstable_bytes / 6);
    CHECK(store.approximate_size(names(500, 700)).value() == 0);
    CHECK(store.stats().sstable_entries == 1'801);
    CHECK(store.stats().sstable_tombstones == 1); // it still hides a value in a file outside the range
    CHECK(read_all(store).size() == 1'799);
    CHECK(table_bytes_written(world, compact) == 0);
}

// https://github.com/google/leveldb/issues/227
// Building a file takes memory in proportion to its size, and a store may have moved to a smaller container.
TEST_CASE("a range compaction splits a file that was written with a larger limit") {
    MemoryWorld world;
    auto store = Tree::open("store", {}, world.environment()).value();
    load(store, 2'000);
    store.compact().value();
    store.close().value();
    store = Tree::open("store", small_files(), world.environment()).value();
    store.erase(name(5)).value();
    store.compact(names(4, 6)).value();
    CHECK(store.stats().sstable_bytes / store.stats().sstables < 64_KiB);
    CHECK(read_all(store).size() == 1'999);
}

TEST_CASE("one range compaction frees a large batch that was erased") {
    MemoryWorld world;
    auto store = Tree::open("store", small_files(), world.environment()).value();
    Batch batch;
    for (std::size_t n = 0; n < 10; ++n) batch.put(name(n), std::string(100'000, 'v'));
    store.apply(batch).value();
    for (std::size_t n = 0; n < 10; ++n) store.erase(name(n)).value();
    store.compact(names(0, 10)).value();
    CHECK(store.stats().sstable_bytes == 0);
}

// https://github.com/google/leveldb/issues/454
TEST_CASE("a range compaction keeps what a snapshot sees and drops it once the snapshot is gone") {
    MemoryWorld world;
    auto store = Tree::open("store", small_files(), world.environment()).value();
    load(store, 50);
    {
        const auto snapshot = store.snapshot();
        load(store, 50, 10);
        store.compact(names(0, 50)).value();
        CHECK(snapshot.get(name(7)).value() == std::string(200, 'v'));
        CHECK(store.stats().sstable_entries == 100);
    }
    store.compact(names(0, 50)).value();
    CHECK(store.stats().sstable_entries == 50);
}

TEST_CASE("a range compaction drops expired values without uncovering older ones") {
    using S = test_stores::ExpiringTree;
    MemoryWorld world;
    auto store = S::open("store", small_files<S>(), world.environment()).value();
    load(store, 500);
    store.flush().value();
    for (const std::size_t n : {10U, 400U}) store.put(name(n), "brief", {.expires_in = std::chrono::hours(1)}).value();
    store.put(name(5) + "x", "brief", {.expires_in = std::chrono::hours(1)}).value();
    store.flush().value();
    world.clock().advance(std::chrono::hours(2));
    store.compact(names(0, 20)).value();
    CHECK(read_all(store).size() == 498);
    CHECK(store.approximate_size(names(10, 11)).value() == 0);
    CHECK(store.approximate_size(prefix(name(5) + "x")).value() == 0);
}

// Erased keys reappeared after a manual compaction: https://github.com/google/leveldb/issues/184
TEST_CASE("a crash during a range compaction loses nothing and resurrects nothing") {
    Content expected;
    const auto check = [&](const sim::detail::CrashState& crash) -> std::string {
        const auto world = crash.world();
        auto store = Tree::open("store", small_files(), world->environment());
        if (!store) return store.error().message();
        return read_all(*store) == expected ? "" : "the contents have changed";
    };
    const auto work = [&](Tree& store, sim::detail::CrashTester& crashes, MemoryWorld& world) {
        std::mt19937_64 random(from_environment("KVILT_SEED", 1));
        for (std::size_t run = 0; run < 3; ++run) {
            store.flush().value();
            for (std::size_t n = 0; n < 200; ++n)
                if (random() % 3 <= run)
                    store.erase(name(n + random() % 2)).value();
                else
                    store.put(name(n), std::string(300, static_cast<char>('a' + run))).value();
            store.erase_range(names(run * 70, run * 70 + 5)).value();
        }
        store.sync().value();
        expected = read_all(store);
        crashes.watch(world);
        store.compact(names(60, 90)).value();
        CHECK(read_all(store) == expected);
    };
    CHECK(crash_during<Tree>(small_files(), check, work) == "");
}

TEST_CASE("a failed range compaction changes no contents and can be repeated") {
    MemoryWorld world;
    auto store = Tree::open("store", small_files(), world.environment()).value();
    load(store, 100);
    store.flush().value();
    store.erase(name(5)).value();
    store.flush().value();
    world.inject({.kind = CallKind::write, .path = "table-"});
    CHECK(error_of(store.compact(names(0, 10))) == Errc::io);
    CHECK(read_all(store).size() == 99);
    store.compact(names(0, 10)).value();
    CHECK(store.stats().sstable_entries == 99);
    store.close().value();
    CHECK(error_of(store.compact(names(0, 10))) == Errc::closed);
    CHECK(error_of(store.approximate_size()) == Errc::closed);
    auto reader = Tree::open("store", {.read_only = true}, world.environment()).value();
    CHECK(error_of(reader.compact(names(0, 10))) == Errc::read_only);
}

TEST_CASE("size estimates are close in memtables and in SSTables") {
    MemoryWorld world;
    auto store = Tree::open("store", {.table = {.file_bytes_max = 128_KiB}}, world.environment()).value();
    load(store, 5'000);
    for (const bool flushed : {false, true}) {
        CAPTURE(flushed);
        if (flushed) store.flush().value();
        for (const std::size_t count : {1U, 30U, 450U, 3'777U}) {
            const std::uint64_t bytes = store.approximate_size(names(1'111, 1'111 + count)).value();
            CHECK(bytes > count * 170);
            CHECK(bytes < count * 280 + (count == 30 ? 4_KiB : 0)); // three blocks are estimated from the index
        }
        // Ranges with one key had size 0: https://github.com/facebook/rocksdb/issues/10733
        for (std::size_t n = 0; n < 50; ++n) CHECK(store.approximate_size(names(n, n + 1)).value() > 200);
        CHECK(store.approximate_size(prefix(name(7) + "x")).value() == 0);
        CHECK(store.approximate_size(names(9, 3)).value() == 0);
    }
}

TEST_CASE("the size estimate of a memtable copes with skewed and nested keys") {
    test_stores::ArtInMemory store;
    for (char letter = 'a'; letter <= 'z'; ++letter) store.put(std::string(1, letter), "").value();
    for (std::size_t n = 0; n < 2'000; ++n) store.put("q" + name(n), std::string(200, 'v')).value();
    CHECK(store.approximate_size().value() > 2'000 * 200);
    CHECK(store.approximate_size().value() < 2'000 * 280);
    for (std::size_t n = 1; n <= 300; ++n) store.put(std::string(n, '\xff'), std::string(1'000, 'v')).value();
    CHECK(store.approximate_size(from("\xff")).value() > 300 * 1'000);
    CHECK(store.approximate_size(from("\xff")).value() < 300 * 1'300);
}

TEST_CASE("maps and tables and plain keys have separate sizes") {
    MemoryWorld world;
    auto store = Tree::open("store", {}, world.environment()).value();
    auto map = Map<int, std::string>::open(store, "map").value();
    auto notes = Table<Note, PrimaryKey<&Note::id>, Index<&Note::topic>>::open(store, "notes").value();
    CHECK(map.approximate_size().value() == 0);
    for (int n = 0; n < 100; ++n) map.put(n, std::string(1'000, 'v')).value();
    for (int n = 0; n < 100; ++n) notes.put({n, std::string(100, 't')}).value();
    CHECK(map.approximate_size().value() / 10'000 == 10);
    CHECK(notes.approximate_size().value() > 100 * 2 * 100); // the topic is in the row and in the index
    CHECK(notes.approximate_size().value() < 100 * 400);
    CHECK(store.snapshot().in(map).approximate_size().value() == map.approximate_size().value());
    CHECK(store.approximate_size().value() == 0);
    CHECK(!store.cursor().last().value());
}

// The position was lost when the current key was erased: https://github.com/boltdb/bolt/issues/260
TEST_CASE("a cursor is unaffected by writes and compactions and reports misuse") {
    MemoryWorld world;
    auto store = Tree::open("store", small_files(), world.environment()).value();
    for (int n = 0; n < 5; ++n) store.put(key<int>(n), n * 10).value();
    store.flush().value();
    auto cursor = store.snapshot().cursor<int, int>();
    CHECK(thrown_by([&] { (void)cursor.key(); }) == Errc::invalid_argument);
    CHECK(cursor.seek(key<int>(2)).value());
    store.erase_range(all()).value();
    store.compact(from(key<int>(1))).value();
    CHECK(cursor.next().value());
    CHECK(cursor.value() == 30);
    CHECK(cursor.last().value());
    CHECK(cursor.key() == 4);
    store.close().value();
    CHECK(!cursor.valid());
    CHECK(thrown_by([&] { (void)cursor.value(); }) == Errc::closed);
    CHECK(error_of(cursor.prev()) == Errc::closed);
    CHECK(error_of(cursor.last()) == Errc::closed);
}

} // namespace range_maintenance
