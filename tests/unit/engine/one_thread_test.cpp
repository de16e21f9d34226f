// Checks that a debug build aborts when two threads are inside a threads::One store at once, and in no other case.
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "one_thread.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace one_thread;

namespace {

using test_stores::Tree;
using Shards = test_stores::RangeShards<test_stores::ArtLog>;

} // namespace

#ifndef NDEBUG

TEST_CASE("any call from a second thread aborts the program") {
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.get("z"); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.put("z", "3"); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.erase_range(prefix("z")); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.flush(); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.stats(); }));
    CHECK(is_stopped_during_a_read<Tree>(
        [](Tree& store) { (void)transact(store, [](auto& t) { return t.put("z", "3"); }); }));
}

TEST_CASE("using a store's scans and other handles from a second thread aborts the program") {
    CHECK(is_stopped_with<Tree>([](Tree& store) {
        auto scan = store.scan(all());
        auto at = scan.begin();
        overlap_a_read(store, [&] { ++at; });
    }));
    CHECK(is_stopped_with<Tree>([](Tree& store) {
        const auto snapshot = store.snapshot();
        overlap_a_read(store, [&] { (void)snapshot.get("z"); });
    }));
    CHECK(is_stopped_with<Tree>([](Tree& store) {
        auto map = Map<int, int>::open(store, "map").value();
        overlap_a_read(store, [&] { (void)map.put(1, 1); });
    }));
}

TEST_CASE("a second thread aborts the program while the first is writing") {
    CHECK(is_stopped([] {
        MemoryWorld world;
        auto store = open_with_two_keys<Tree>(world);
        world.on_call([&](const Call&) { std::thread([&] { (void)store.get("a"); }).join(); });
        (void)store.put("a", "2", {.sync = true});
    }));
}

TEST_CASE("a second thread aborts the program even if it uses another shard") {
    const Shards::Options options{.partition = {.splits = {"m"}}};
    Batch both;
    both.put("b", "3");
    both.put("y", "4");
    CHECK(is_stopped_during_a_read<Shards>([](Shards& store) { (void)store.get("z"); }, options));
    CHECK(is_stopped_during_a_read<Shards>([&](Shards& store) { (void)store.apply(both); }, options));
}

#endif

TEST_CASE_TEMPLATE("callbacks may call the store and threads may take turns", S, Tree, Shards) { check_turns<S>(); }
