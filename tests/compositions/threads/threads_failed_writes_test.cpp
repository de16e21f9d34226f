// Runs other calls in the middle of a write that fails, and in the middle of the resume() that follows it.
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <atomic>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

// An ordered store without SSTables scans its index with another cursor.
using SharedWrittenLog = Store<memtable::Art<threads::Many>, log::Written>;

// Calls `write` and fails its first write to a path that contains `path`, after `read` has run on another thread.
// Nothing orders the reader before the failure, so TSan reports a conflict between the two in every run.
void fail_after_reading(MemoryWorld& world, const std::string& path, const std::function<Result<void>()>& write,
                        const std::function<void()>& read) {
    std::thread reader;
    std::atomic<bool> has_read = false;
    world.inject({.kind = CallKind::write, .path = path});
    world.on_call([&, writer = std::this_thread::get_id()](const Call& call) {
        if (std::this_thread::get_id() != writer || reader.joinable()) return;
        if (call.kind != CallKind::write || !call.path.contains(path)) return;
        reader = std::thread([&] {
            read();
            has_read.store(true, std::memory_order_relaxed);
        });
        while (!has_read.load(std::memory_order_relaxed)) std::this_thread::yield();
    });
    const bool failed = !write();
    REQUIRE(reader.joinable());
    reader.join();
    world.on_call({});
    REQUIRE(failed);
}

// Overwrites, adds and erases a key, on both sides of "m".
Batch failing_batch() {
    Batch batch;
    batch.put("a", "failed");
    batch.put("b", "failed");
    batch.erase("z");
    return batch;
}

template <class S>
S open_with_two_keys(MemoryWorld& world, const typename S::Options& options = {}) {
    auto store = S::open("store", options, world.environment()).value();
    for (const char* key : {"a", "z"}) store.put(key, "old").value();
    return store;
}

template <class Rows>
std::string listed(Rows&& rows) {
    std::string list;
    for (auto [key, value] : rows) list += std::string(key) + "=" + std::string(value) + " ";
    return list;
}

template <class S>
std::string looked_up(const S& store) {
    std::string list;
    for (const std::string key : {"a", "b", "z"})
        if (const auto value = store.get(key).value()) list += key + "=" + *value + " ";
    return list;
}

} // namespace

TEST_CASE_TEMPLATE("no reader sees or races with a write that fails", S, SharedWrittenTree, SharedWrittenLog,
                   SharedHashLog) {
    MemoryWorld world;
    auto store = open_with_two_keys<S>(world);
    const auto fail_after = [&](const std::function<void()>& read) {
        fail_after_reading(world, "log-", [&] { return store.apply(failing_batch()); }, read);
        store.resume().value();
    };
    const auto snapshot = store.snapshot();
    fail_after([&] { CHECK(looked_up(store) == "a=old z=old "); });
    fail_after([&] { CHECK(looked_up(snapshot) == "a=old z=old "); });
    fail_after([&] {
        const std::vector<std::optional<std::string>> expected{"old", std::nullopt, "old"};
        CHECK(store.get_many(std::vector<std::string>{"a", "b", "z"}).value() == expected);
    });
    if constexpr (S::provides.has(Capability::scans)) {
        fail_after([&] { CHECK(listed(store.scan()) == "a=old z=old "); });
        fail_after([&] { CHECK(listed(store.scan().reverse()) == "z=old a=old "); });
        fail_after([&] { CHECK(listed(snapshot.scan()) == "a=old z=old "); });
    }
    for (const char* key : {"c", "c", "c"}) store.put(key, "new").value(); // takes the batch's sequence numbers
    CHECK(looked_up(store) == "a=old z=old ");
}

// Otherwise, verify() could be in the middle of that part when it is rolled back, and would report corruption.
TEST_CASE("a part of a cross-shard batch is not in the log until every part has been written") {
    using Shards = RangeShards<SharedWrittenTree>;
    MemoryWorld world;
    auto store = open_with_two_keys<Shards>(world, {.partition = {.splits = {"m"}}});
    const std::uint64_t bytes_before = store.verify().value();
    fail_after_reading(
        world, "shard-1", [&] { return store.apply(failing_batch()); },
        [&] {
            CHECK(store.verify().value() == bytes_before);
            CHECK(looked_up(store) == "a=old z=old ");
        });
    CHECK(store.verify().value() == bytes_before);
    store.resume().value();
    CHECK(looked_up(store) == "a=old z=old ");
}

TEST_CASE("resume() makes no shard writable if a batch fails during the call") {
    using Shards = RangeShards<SharedWrittenTree>;
    const Shards::Options three{.partition = {.splits = {"m", "zz"}}};
    MemoryWorld world;
    auto store = open_with_two_keys<Shards>(world, three);
    store.put("zzz", "starts the log").value();
    world.inject({.kind = CallKind::write, .path = "shard-2"});
    REQUIRE(!store.put("zzz", "failed"));
    std::atomic<bool> has_failed = false;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::write || !call.path.contains("shard-2") || has_failed.exchange(true)) return;
        world.inject({.kind = CallKind::write, .path = "shard-1"});
        std::thread([&] { CHECK(!store.apply(failing_batch())); }).join();
        world.inject({.kind = CallKind::write, .for_ever = true, .path = "shard-0"}); // it keeps its part
    });
    CHECK(!store.resume());
    REQUIRE(has_failed);
    world.on_call({});
    CHECK(!store.put("y", "would take the sequence of the missing part"));
    const auto next = world.kill();
    CHECK(looked_up(Shards::open("store", three, next->environment()).value()) == "a=old z=old ");
    world.clear_faults();
    store.resume().value();
    CHECK(store.put("y", "accepted"));
}

TEST_CASE_TEMPLATE("resume() does not close a file that verify() is reading", S, SharedWrittenTree, SharedHashLog) {
    MemoryWorld world;
    auto store = open_with_two_keys<S>(world);
    world.inject({.kind = CallKind::write, .path = "log-"});
    REQUIRE(!store.apply(failing_batch()));
    std::thread resumer;
    std::atomic<bool> has_resumed = false;
    world.on_call([&, verifier = std::this_thread::get_id()](const Call& call) {
        if (std::this_thread::get_id() != verifier || resumer.joinable()) return;
        if (call.kind != CallKind::read || !call.path.contains("log-")) return;
        resumer = std::thread([&] { has_resumed = store.resume().has_value(); });
        for (int wait = 0; wait < 200 && !has_resumed; ++wait)
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
        CHECK(!has_resumed);
    });
    CHECK(store.verify().ok());
    REQUIRE(resumer.joinable());
    resumer.join();
    world.on_call({});
    CHECK(has_resumed);
}
