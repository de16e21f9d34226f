// Puts and gets of small entries (16-byte keys, 100-byte values) must not allocate.
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include "hot_path.hpp"

using namespace kvilt;
using hot_path::Key;

TEST_CASE("put and view of 16/100 bytes do not allocate; get allocates only its result") {
    SUBCASE("in an in-memory hash table") {
        Store<memtable::Hash<>> store;
        hot_path::count(store);
    }
    SUBCASE("in a durable store with SSTables") {
        const TemporaryDirectory directory;
        auto store = test_stores::Tree::open(directory / "store", {.log = {.segment_bytes_min = 1_MiB}}).value();
        hot_path::count(store);
        store.flush().value();
        for (unsigned i = 0; i < 1000; ++i) store.view(Key(i), [](Bytes) {}).value(); // fills the block cache
        const std::size_t before = allocations_of_thread;
        for (unsigned i = 0; i < 1000; ++i) CHECK(store.view(Key(i), [](Bytes) {}).value());
        CHECK(allocations_of_thread - before == 0);
    }
    SUBCASE("in a durable multi-threaded store") {
        const TemporaryDirectory directory;
        auto store =
            test_stores::SharedHashLog::open(directory / "store", {.log = {.segment_bytes_min = 1_MiB}}).value();
        hot_path::count(store);
    }
}

TEST_CASE("put and get of a small struct in a map do not allocate") {
    using Point = std::array<std::int64_t, 4>;
    const TemporaryDirectory directory;
    auto store = test_stores::Tree::open(directory / "store", {.log = {.segment_bytes_min = 1_MiB}}).value();
    auto points = Map<std::string, Point>::open(store, "points").value();
    const Point point{1, 2, 3, 4};
    const auto put_and_get = [&] {
        for (unsigned i = 0; i < 100; ++i) {
            points.put(Bytes(Key(i)), point).value();
            CHECK(points.get(Bytes(Key(i))).value() == point);
        }
    };
    put_and_get(); // allocates the index nodes
    const std::size_t before = allocations_of_thread;
    put_and_get();
    CHECK(allocations_of_thread - before == 0);
}

TEST_CASE("for_each on a map reuses its strings unless the visitor takes them") {
    const TemporaryDirectory directory;
    auto store = test_stores::Tree::open(directory / "store").value();
    auto texts = Map<std::string, std::string>::open(store, "texts").value();
    const auto text = [](unsigned i) { return std::string(i == 0 ? 10'000 : 100 - i / 2 % 3, static_cast<char>(i)); };
    for (unsigned i = 0; i < 200; ++i) texts.put(Bytes(Key(i)), text(i)).value();

    std::size_t bytes = 0;
    const std::size_t before = allocations_of_thread;
    texts.query().for_each([&](const std::string&, const std::string& value) { bytes += value.size(); }).value();
    CHECK(allocations_of_thread - before < 50);
    CHECK(bytes > 29'000);

    unsigned i = 0;
    const auto take_some = [&](std::string&& key, std::string&& value) {
        CHECK(key == Bytes(Key(i)));
        CHECK(value == text(i));
        if (++i % 5 != 0) return;
        const std::string taken = std::move(value);
        CHECK(taken.capacity() < 1000); // not the buffer of the first value
    };
    texts.query().for_each(take_some).value();
    CHECK(i == 200);
}

TEST_CASE("an empty store takes less than 1 MiB") {
    const TemporaryDirectory directory;
    auto store = test_stores::Tree::open(directory / "store").value();
    store.put("a", "b").value();
    CHECK(store.stats().memory_bytes() < 1_MiB);
    CHECK(store.stats().disk_bytes() < 1_MiB);
    Store<memtable::Hash<>> in_memory;
    in_memory.put("a", "b").value();
    CHECK(in_memory.stats().memory_bytes() < 1_MiB);
}

TEST_CASE("types for thread safety take no space in a single-threaded store") {
    CHECK(std::is_empty_v<threads::One::Mutex>);
    CHECK(sizeof(threads::One::Atomic<std::uint64_t>) == 8);
}
