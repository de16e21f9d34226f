// Tests syncs in a sharded store when one shard fails.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <cerrno>
#include <set>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Shards = test_stores::RangeShards<test_stores::ArtLog>;

Shards::Options options() { return {.log = {.sync = Sync::every_write}, .partition = {.splits = {"m"}}}; }

} // namespace

TEST_CASE("no synced write succeeds after a batch fails to sync on some shard") {
    MemoryWorld world;
    auto store = Shards::open("store", options(), world.environment()).value();
    store.put("a", "before").value();
    world.inject({.kind = CallKind::sync, .path = "shard-1"});
    Batch batch;
    batch.put("b", "in the batch");
    batch.put("z", "in the batch");
    REQUIRE(!store.apply(batch));
    const bool acknowledged = store.put("c", "behind").has_value();
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    auto again = Shards::open("store", options(), next->environment()).value();
    CHECK(again.get("a").value() == "before");
    CHECK(again.get("c").value().has_value() == acknowledged);
    CHECK(again.get("b").value().has_value() == again.get("z").value().has_value());
}

TEST_CASE("a failed sync on one shard makes the whole store read-only until resume()") {
    MemoryWorld world;
    auto store = Shards::open("store", options(), world.environment()).value();
    world.inject({.kind = CallKind::sync, .path = "shard-1"});
    REQUIRE(!store.put("z", "on the device or not"));
    REQUIRE(!store.put("a", "cannot be safe either"));
    auto refused = store.put("b", "x");
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::read_only);
    CHECK(!store.get("b").value());
    store.resume().value();
    store.put("a", "x").value();
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    auto again = Shards::open("store", options(), next->environment()).value();
    CHECK(again.get("a").value() == "x");
    CHECK(again.get("z").value() == "on the device or not");
}

TEST_CASE("a resume() that fails on one shard cannot make half of a failed batch look complete") {
    using WrittenShards = test_stores::RangeShards<test_stores::SharedWrittenTree>;
    const WrittenShards::Options split{.partition = {.splits = {"m"}}};
    MemoryWorld world;
    auto store = WrittenShards::open("store", split, world.environment()).value();
    for (const char* key : {"a", "z"}) store.put(key, "before").value();
    Batch batch;
    for (const char* key : {"a", "z"}) batch.put(key, "in the batch");
    world.inject({.kind = CallKind::write, .path = "shard-1"});
    REQUIRE(!store.apply(batch));
    world.inject({.kind = CallKind::create, .for_ever = true, .path = "shard-0"});
    REQUIRE(!store.resume());
    const auto check_recovery = [&] {
        const auto next = world.kill();
        const auto again = WrittenShards::open("store", split, next->environment()).value();
        for (const char* key : {"a", "z"}) CHECK(again.get(key).value().value() == "before");
    };
    CHECK(!store.put("y", "would take the sequence of the missing part"));
    check_recovery();
    world.clear_faults();
    store.resume().value();
    store.put("y", "accepted").value();
    check_recovery();
}

TEST_CASE_TEMPLATE("no part of a failed batch returns after resume() and a crash", S,
                   test_stores::RangeShards<test_stores::SharedWrittenTree>,
                   test_stores::RangeShards<test_stores::HashLog>) {
    const typename S::Options split{.partition = {.splits = {"m"}}};
    Batch batch;
    for (const char* key : {"a", "z"}) batch.put(key, "in the batch");
    for (const bool was_synced : {false, true})
        for (const int attempts : {1, 2}) { // the second leaves an empty segment, which a log-only store frees
            CAPTURE(was_synced);
            CAPTURE(attempts);
            MemoryWorld world;
            auto store = S::open("store", split, world.environment()).value();
            for (const char* key : {"a", "z"}) store.put(key, "before").value();
            if (was_synced) store.sync().value();
            for (int attempt = 0; attempt < attempts; ++attempt) {
                world.inject({.kind = CallKind::write, .path = "shard-1"});
                REQUIRE(!store.apply(batch));
                store.resume().value();
            }
            store.put("y", "takes the sequence of the missing part").value();
            REQUIRE(!world.unsynced().empty());
            for (const Unsynced& lost : world.unsynced()) {
                CAPTURE(lost.path);
                const auto next = world.crash(CrashChoice([&](const Unsynced& one) { return one.path != lost.path; }));
                const auto again = S::open("store", split, next->environment()).value();
                for (const char* key : {"a", "z"}) CHECK(again.get(key).value().value() == "before");
            }
        }
}

// The scenario of RocksDB pull request 12995, with shards in place of column families.
TEST_CASE("no shard flushes its part of a batch while another has failed to write its buffered part") {
    using S = test_stores::RangeShards<test_stores::HashTree>;
    const S::Options split{.partition = {.splits = {"m"}}};
    MemoryWorld world;
    auto store = S::open("store", split, world.environment()).value();
    Batch batch;
    for (const char* key : {"a", "z"}) batch.put(key, "in the batch");
    store.apply(batch).value();
    const auto parts_after_kill = [&] {
        const auto next = world.kill();
        const auto again = S::open("store", split, next->environment()).value();
        return int{again.contains("a").value()} + int{again.contains("z").value()};
    };
    world.on_call([&](const Call&) { CHECK(parts_after_kill() != 1); });
    world.inject({.kind = CallKind::write, .path = "shard-1/log-"});
    REQUIRE(!store.flush());
    store.resume().value();
    store.flush().value();
    world.on_call({});
    CHECK(parts_after_kill() == 2);
}

namespace {

// Writes batches to two shards and single keys to a third, and resumes after every error. The WAL of a shard is then
// either rewritten or continued.
template <class S>
class ResumedWrites {
public:
    ResumedWrites() { store_.put("z", "before", {.sync = true}).value(); }

    // Returns false if no call failed.
    bool run(std::uint64_t call, std::uint64_t calls_later, int os_code) {
        const std::uint64_t before = world_.calls();
        world_.inject({.call = call, .os_code = os_code});
        if (calls_later != 0) world_.inject({.call = call + calls_later, .os_code = os_code});
        for (int round = 0; round < rounds; ++round) write_round(round);
        if (world_.calls() - before < call) return false;
        world_.clear_faults();
        store_.resume().value();
        write_round(rounds);
        REQUIRE(synced_.contains("z" + std::to_string(rounds)));
        for (const std::uint64_t seed : {1U, 2U}) check(*world_.crash(CrashChoice::seeded(call + seed, 50)));
        check(*world_.crash(CrashChoice::nothing_unsynced()));
        return true;
    }

private:
    static constexpr int rounds = 3;

    bool succeeds(const Result<void>& result) {
        if (result) return true;
        if (store_.resume()) check(*world_.crash(CrashChoice::nothing_unsynced()));
        return false;
    }

    void write_round(int round) {
        const std::string number = std::to_string(round);
        Batch batch;
        for (const char* shard : {"a", "n"}) batch.put(shard + number, "in the batch");
        if (succeeds(store_.apply(batch))) accepted_.insert({"a" + number, "n" + number});
        if (round == 1) succeeds(store_.compact());
        if (succeeds(store_.put("z" + number, "synced", {.sync = true}))) {
            accepted_.insert("z" + number);
            synced_ = accepted_;
        }
    }

    void check(MemoryWorld& next) const {
        const auto again = S::open("store", split_, next.environment()).value();
        for (const std::string& key : synced_) REQUIRE(again.contains(key).value());
        for (int round = 0; round <= rounds; ++round) {
            const std::string number = std::to_string(round);
            REQUIRE(again.contains("a" + number).value() == again.contains("n" + number).value());
        }
    }

    const typename S::Options split_{.partition = {.splits = {"m", "y"}}};
    MemoryWorld world_{{.capacity_bytes = 64_MiB}};
    S store_ = S::open("store", split_, world_.environment()).value();
    std::set<std::string> accepted_{"z"};
    std::set<std::string> synced_{"z"};
};

} // namespace

TEST_CASE_TEMPLATE("synced writes survive a power loss after any failed call and resume()", S, Shards,
                   test_stores::RangeShards<test_stores::SharedWrittenTree>) {
    for (const int os_code : {EIO, ENOSPC})                   // the store resumes by itself only after the second
        for (const std::uint64_t calls_later : {0U, 7U, 19U}) // a second failure interrupts resuming
            for (std::uint64_t call = 1;; ++call) {
                INFO("error ", os_code, " in call ", call, " and ", calls_later, " calls later");
                if (!ResumedWrites<S>().run(call, calls_later, os_code)) break;
            }
}
