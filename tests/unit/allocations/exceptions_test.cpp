// Checks that an exception during a flush or compaction loses no data and leaves the store usable.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "allocations.hpp"
#include <new>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Lsm = test_stores::Tree;

constexpr Lsm::Options small{
    .memtable = {.bytes_max = 128_KiB}, .log = {.segment_bytes_min = 4096}, .table = {.file_bytes_max = 512_KiB}};
constexpr int keys = 3000; // 660 KiB in total, which is two files after a compaction

std::string name(int i) { return "key" + std::to_string(i); }
std::string value(int i) { return std::string(200, static_cast<char>('a' + i % 26)); }

// Throws in call number `at` of those that create, write or sync table files.
void throw_at(MemoryWorld& world, int at) {
    world.on_call([at, seen = 0](const Call& call) mutable {
        const bool writes =
            call.kind == CallKind::create || call.kind == CallKind::write || call.kind == CallKind::sync;
        if (!writes || call.done || call.path.find("table-") == std::string::npos) return;
        if (++seen == at) throw std::bad_alloc();
    });
}

void check_all(Lsm& store) {
    for (int i = 0; i < keys; ++i) REQUIRE(store.get(name(i)).value() == value(i));
}

} // namespace

TEST_CASE("a flush that runs out of memory loses no record and is retried") {
    for (int at = 1; at <= 6; ++at) {
        CAPTURE(at);
        MemoryWorld world;
        auto store = Lsm::open("store", small, world.environment()).value();
        throw_at(world, at);
        int thrown = 0;
        for (int i = 0; i < keys; ++i) try {
                store.put(name(i), value(i)).value();
            } catch (const std::bad_alloc&) {
                ++thrown;
            }
        REQUIRE(thrown == 1);
        store.flush().value();
        check_all(store);
        store.close().value();
        auto again = Lsm::open("store", small, world.environment()).value();
        check_all(again);
    }
}

TEST_CASE("a compaction that runs out of memory loses no record and is retried") {
    for (int at = 1; at <= 6; ++at) { // creates, writes and syncs of the files
        CAPTURE(at);
        MemoryWorld world;
        auto store = Lsm::open("store", small, world.environment()).value();
        for (int i = 0; i < keys; ++i) store.put(name(i * 7 % keys), value(i * 7 % keys)).value();
        store.flush().value();
        throw_at(world, at);
        bool thrown = false;
        try {
            store.compact().value();
        } catch (const std::bad_alloc&) {
            thrown = true;
        }
        REQUIRE(thrown);
        store.compact().value();
        CHECK(store.stats().runs == 1);
        CHECK(store.stats().sstable_entries == keys);
        check_all(store);
    }
}

// No failed allocation may cost a record, whether the store goes on afterwards or refuses writes.
TEST_CASE("no failed allocation in a flush or compaction loses a record even after reopening") {
    constexpr int key_count = 300;
    constexpr Lsm::Options tiny{.log = {.segment_bytes_min = 4096}, .table = {.file_bytes_max = 32_KiB}};
    std::size_t failed = 0;
    std::size_t refused = 0;
    for (std::size_t nth = 1;; ++nth) {
        CAPTURE(nth);
        MemoryWorld world({.file_bytes_max = 4_MiB});
        auto store = Lsm::open("store", tiny, world.environment()).value();
        for (int i = 0; i < key_count; ++i) store.put(name(i), value(i)).value();
        store.flush().value();
        for (int i = 0; i < key_count; i += 2) store.put(name(i), value(i + 1)).value();
        bool thrown = false;
        allocation_to_fail = allocations + nth;
        try {
            (void)store.flush();
            (void)store.compact();
        } catch (const std::bad_alloc&) {
            thrown = true;
        }
        allocation_to_fail = 0;
        const auto all_there = [&](Lsm& at) {
            for (int i = 0; i < key_count; ++i) REQUIRE(at.get(name(i)).value() == value(i + (i % 2 == 0)));
        };
        all_there(store);
        if (store.stats().writable) {
            store.compact().value();
            all_there(store);
            store.close().value();
        } else {
            ++refused;
            if (store.resume()) store.compact().value();
            {
                const Lsm gone(std::move(store));
            }
        }
        auto again = Lsm::open("store", tiny, world.environment()).value();
        all_there(again);
        again.verify().value();
        again.compact().value();
        all_there(again);
        if (!thrown) break;
        ++failed;
    }
    MESSAGE(failed << " allocations failed, " << refused << " of them made the store read-only");
    CHECK(failed > 100);
    CHECK(refused == 0);
}
