// Checks that a ring behaves like a local store with respect to the directory lock, the threads::One check and
// BasicDatabase.
#include <kvilt/database.hpp>

#include <doctest/doctest.h>

#include "../engine/lock_wait.hpp"
#include "../engine/one_thread.hpp"
#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using ring::Strict;

TEST_CASE("opening a ring waits at most lock_timeout for the lock") { lock_wait::check_timeout<Strict>(); }

#ifndef NDEBUG
TEST_CASE("a second thread in a ring aborts the program") {
    using one_thread::is_stopped_during_a_read;
    CHECK(is_stopped_during_a_read<Strict>([](Strict& store) { (void)store.get("z"); }));
    CHECK(is_stopped_during_a_read<Strict>([](Strict& store) { (void)store.put("z", "3"); }));
}
#endif

TEST_CASE("callbacks may call a ring and threads may take turns") { one_thread::check_turns<Strict>(); }

TEST_CASE("a ring can be wrapped in a type-erased handle") {
    MemoryWorld world;
    BasicDatabase<Capability::durable> db =
        Strict::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    db.put("a", "1", {.sync = true}).value();
    CHECK(db.get("a").value() == "1");
    db.erase("a").value();
    CHECK_FALSE(db.get("a").value());
    CHECK(db.flush());
    CHECK(db.checkpoint("copy").error() == Errc::invalid_argument);
}

TEST_CASE("a ring measures and compacts a range on all replicas") {
    MemoryWorld world;
    auto store = Strict::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    for (const std::size_t bytes : {1'000U, 100U}) {
        for (int n = 10; n < 30; ++n) store.put(std::to_string(n), std::string(bytes, 'v')).value();
        store.flush().value();
    }
    CHECK(store.approximate_size(prefix("1")).value() > 3 * 10 * 1'000);
    store.compact(prefix("1")).value();
    CHECK(store.approximate_size(prefix("1")).value() > 3 * 10 * 100);
    CHECK(store.approximate_size(prefix("1")).value() < 3 * 10 * 300);
    CHECK(store.approximate_size(from("3")).value() == 0);
}
