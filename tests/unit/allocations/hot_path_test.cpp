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
