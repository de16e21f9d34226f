// Tests TTLs in sharded stores, whose shards share one expiry clock.
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <algorithm>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using InMemory = test_stores::MergedShards<test_stores::ExpiringInMemory>;
using Tree = test_stores::HashShards<test_stores::ExpiringTree>;
using PlainTree = test_stores::HashShards<test_stores::Tree>;

// Moves on by a millisecond whenever somebody looks at it.
class HastyClock final : public Clock {
public:
    std::chrono::microseconds monotonic_time() const override { return now_; }
    WallTime wall_time() const override { return WallTime(now_ += 1ms); }
    void sleep_for(Duration) override {}

private:
    mutable std::chrono::microseconds now_ = 1'700'000'000s;
};

// Whether all these reads were made at one time: n is absent if n + 1 is.
template <class Get>
bool one_time(std::size_t keys, Get get) {
    std::vector<bool> present;
    for (std::size_t n = 0; n < keys; ++n) present.push_back(get(std::to_string(n)));
    return std::is_sorted(present.begin(), present.end()) && !present.front() && present.back();
}

} // namespace

TEST_CASE("all shards share one expiry clock even if only one of them saw a clock that ran ahead") {
    ManualClock clock;
    InMemory store({.partition = {.shards = 8}, .conflict = {.clock = &clock}});
    const WallTime before = clock.wall_time();
    for (int n = 0; n < 50; ++n) store.put(std::to_string(n), "", {.expires_in = 1h}).value();
    clock.advance(1h);
    CHECK(!store.get("0").value());
    clock.set_wall_time(before);
    for (int n = 0; n < 50; ++n) CHECK(!store.get(std::to_string(n)).value());
}

TEST_CASE("a cross-shard snapshot or transaction reads at a single point in time") {
    HastyClock clock;
    InMemory store({.partition = {.shards = 8}, .conflict = {.clock = &clock}});
    constexpr std::size_t keys = 400;
    const std::uint64_t begin = detail::to_us(clock.wall_time());
    for (std::size_t n = 0; n < keys; ++n) {
        const auto deadline = std::chrono::microseconds(begin + (keys * 3 + n) * 1'000);
        store.put(std::to_string(n), "", {.expires_at = std::chrono::system_clock::time_point(deadline)}).value();
    }
    while (store.get("100").value()) {
    }
    const auto snapshot = store.snapshot();
    CHECK(one_time(keys, [&](const std::string& key) { return snapshot.get(key).value().has_value(); }));
    std::size_t scanned = 0, found = 0;
    for (const auto& pair : snapshot.scan(all())) scanned += pair.second.empty() ? 1 : 0;
    for (std::size_t n = 0; n < keys; ++n) found += snapshot.get(std::to_string(n)).value() ? 1 : 0;
    CHECK(scanned == found);
    CHECK(transact(store, [&](auto& t) {
              return one_time(keys, [&](const std::string& key) { return t.get(key).value().has_value(); });
          }).value());
}

TEST_CASE("a cross-shard transaction retries if a value it read expires before the commit") {
    ManualClock clock;
    InMemory store({.partition = {.shards = 4}, .conflict = {.clock = &clock}});
    for (const bool scans : {false, true}) {
        for (const char* key : {"lock", "other", "third"}) store.put(key, "mine", {.expires_in = 1min}).value();
        int runs = 0;
        transact(store, [&](auto& t) {
            std::size_t locked = 0;
            if (scans)
                for (const auto& pair : t.scan(prefix("lock"))) locked += pair.second.size();
            else
                locked = t.get("lock").value().has_value();
            CHECK((locked != 0) == (runs == 0));
            if (++runs == 1) clock.advance(1min);
            t.put("written", locked != 0 ? "with the lock" : "without it", {.expires_in = 1h});
        }).value();
        CHECK(runs == 2);
        CHECK(store.get("written").value() == "without it");
        CHECK(store.ttl("written").value() == 1h);
    }
}

TEST_CASE("maps and indexed tables support TTLs across shards") {
    struct Row {
        std::string name;
        int age = 0;
    };
    ManualClock clock;
    InMemory store({.partition = {.shards = 4}, .conflict = {.clock = &clock}});
    auto visits = Map<std::string, int>::open(store, "visits").value();
    auto rows = Table<Row, PrimaryKey<&Row::name>, Index<&Row::age>>::open(store, "rows").value();
    for (int n = 0; n < 20; ++n) {
        const std::string name = "name" + std::to_string(n);
        visits.put(name, n, {.expires_in = std::chrono::minutes(n + 1)}).value();
        rows.put({name, n % 3}, {.expires_in = std::chrono::minutes(n + 1)}).value();
        CHECK(visits.update(name, [](int& count) { ++count; }).value());
        CHECK(rows.update(name, [](Row& row) { row.age += 30; }).value());
        CHECK(transact(store, [&](auto& t) { return t.in(rows).update(name, [](Row& row) { ++row.age; }); }).value());
        CHECK(visits.ttl(name).value() == std::chrono::minutes(n + 1));
        CHECK(rows.ttl(name).value() == std::chrono::minutes(n + 1));
    }
    CHECK(rows.verify().value() == 20);
    clock.advance(10min);
    CHECK(rows.verify().value() == 10); // the entries have gone with the rows
    std::size_t left = 0;
    for (const auto& pair : visits.scan()) left += pair.second > 10 ? 1 : 0;
    CHECK(left == 10);
}

TEST_CASE("shards can be opened without the TTL policy until any of them stores a deadline") {
    for (int key = 0; key < 8; ++key) {
        MemoryWorld world;
        const auto environment = world.environment();
        const std::string name = std::to_string(key);
        PlainTree::open("store", {}, environment).value().put("old", "1").value();
        Tree::open("store", {}, environment).value().put("new", "2").value();
        CHECK(PlainTree::open("store", {}, environment).value().get("new").value() == "2");
        {
            auto store = Tree::open("store", {}, environment).value();
            Batch batch;
            batch.in(store).put(name, "3", {.expires_in = 1min}).value();
            store.apply(batch, {.sync = true}).value();
            store.close().value();
        }
        const auto refused = PlainTree::open("store", {}, environment);
        REQUIRE(!refused);
        CHECK(refused.error() == Errc::incompatible);
        CHECK(refused.error().message().find("expiry is \"1\" on disk") != std::string::npos);
        const auto store = Tree::open("store", {}, environment).value();
        CHECK(store.get("old").value() == "1");
        CHECK(store.ttl(name).value() == 1min);
        world.clock().advance(1min);
        CHECK(!store.get(name).value());
    }
}

TEST_CASE("idle shards reclaim the space of expired values") {
    MemoryWorld world;
    using Workers = test_stores::MergedShards<test_stores::SharedExpiringLog>;
    auto store =
        Workers::open("store", {.log = {.segment_bytes_min = 4_KiB}, .partition = {.shards = 3}}, world.environment())
            .value();
    for (int n = 0; n < 20'000; ++n) {
        store.put(std::to_string(n), std::string(100, 'v'), {.expires_in = n % 2 == 0 ? forever : 1h}).value();
        if (n % 100 == 0) world.run_pending();
    }
    const Stats before = store.stats();
    for (int hour = 0; hour < 24; ++hour) {
        world.clock().advance(1h);
        world.run_pending();
    }
    const Stats after = store.stats();
    CHECK(after.live_bytes < before.live_bytes * 6 / 10);
    CHECK(after.memtable_keys < 12'000);
}

TEST_CASE("batches for one shard also sweep the other shards if there is no maintenance thread") {
    ManualClock clock;
    InMemory store({.partition = {.shards = 4}, .conflict = {.clock = &clock}});
    for (int n = 0; n < 1'000; ++n) store.put(std::to_string(n), std::string(4_KiB, 'v'), {.expires_in = 1h}).value();
    clock.advance(2h);
    Batch batch;
    batch.put("one key", std::string(4_KiB, 'v'));
    for (int n = 0; n < 500; ++n) store.apply(batch).value();
    CHECK(store.stats().memtable_keys < 500); // one shard has a quarter; active segments are not swept
}

TEST_CASE("expired values make room for batches in full shards") {
    ManualClock clock;
    InMemory store({.partition = {.shards = 2}, .conflict = {.clock = &clock}, .memory_bytes_max = 4_MiB});
    const auto fill = [&](const std::string& keys) {
        for (std::size_t n = 0;; n += 4) {
            Batch batch;
            for (std::size_t key = n; key < n + 4; ++key)
                batch.in(store).put(keys + std::to_string(key), std::string(100, 'v'), {.expires_in = 1h}).value();
            if (!store.apply(batch)) return n;
        }
    };
    const std::size_t first = fill("a");
    CHECK(first > 1'000);
    clock.advance(1h);
    CHECK(fill("b") > first * 8 / 10);
}

TEST_CASE("several threads may race to write the first TTL while others take snapshots") {
    MemoryWorld world;
    using Workers = test_stores::MergedShards<test_stores::SharedExpiringLog>;
    auto store = Workers::open("store", {.partition = {.shards = 3}}, world.environment()).value();
    std::vector<std::thread> threads;
    for (int thread = 0; thread < 3; ++thread)
        threads.emplace_back([&store, thread] {
            for (int n = 0; n < 50; ++n) {
                const std::string key = std::to_string(thread) + "," + std::to_string(n);
                store.put(key, "", {.expires_in = 1h}).value();
                if (!store.snapshot().get(key).value()) store.put("missed", "a snapshot").value();
            }
        });
    for (std::thread& thread : threads) thread.join();
    std::size_t found = 0;
    for (const auto& pair : store.scan(all())) found += pair.second.empty() ? 1 : 0;
    CHECK(found == 150);
    CHECK(!store.get("missed").value());
    world.clock().advance(1h);
    CHECK(store.scan(all()).begin() == std::default_sentinel);
}

TEST_CASE("expiry stops being a conflict only while a transaction keeps the writers of all shards blocked") {
    using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;
    MemoryWorld world;
    auto store = Shards::open("store", {.partition = {.shards = 2}}, world.environment()).value();
    for (int n = 1; n <= 9; ++n) store.put(std::to_string(n), "", {.expires_in = std::chrono::seconds(n)}).value();
    bool intrudes = false;
    SUBCASE("no other thread writes") {}
    SUBCASE("another thread outwaits the lease") { intrudes = true; }
    int runs = 0;
    transact(store, [&](auto& t) {
        CHECK(t.ttl(std::to_string(++runs)).value() == 1s);
        world.clock().advance(1s);
        if (intrudes && runs == 4) std::thread([&] { store.put("other", "").value(); }).join();
        t.put("written", "");
    }).value();
    CHECK(runs == (intrudes ? 8 : 4)); // these two attempts block other writers
}
