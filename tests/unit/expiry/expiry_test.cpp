// Tests TTLs: the write options, space reclamation, and the effect on the on-disk format.
#include <kvilt/core/commit.hpp>
#include <kvilt/default_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <chrono>
#include <filesystem>
#include <limits>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using InMemory = test_stores::ExpiringInMemory;
using Tree = test_stores::ExpiringTree;
using PlainTree = test_stores::Tree;

constexpr std::size_t pairs = 20'000;
constexpr std::size_t value_bytes = 100;

// Fills a store: every other value expires within an hour. Then a day passes, and nobody calls the store.
template <class S>
void fill_and_wait(S& store, MemoryWorld& world) {
    for (std::size_t n = 0; n < pairs; ++n) {
        const std::string key = std::to_string(n);
        const std::string value(value_bytes, 'v');
        if (n % 2 == 0)
            store.put(key, value).value();
        else
            store.put(key, value, {.expires_in = std::chrono::seconds(n % 3'600)}).value();
        if (n % 100 == 0) world.run_pending();
    }
    world.run_pending();
}
void pass_a_day(MemoryWorld& world) {
    for (int hour = 0; hour < 24; ++hour) {
        world.clock().advance(1h);
        world.run_pending();
    }
}

template <class S>
std::size_t count(const S& store) {
    std::size_t found = 0;
    for (std::size_t n = 0; n < pairs; ++n) found += store.get(std::to_string(n)).value() ? 1 : 0;
    return found;
}

} // namespace

TEST_CASE("expiry can be a TTL or an absolute time") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    const auto now = clock.wall_time();
    store.put("in", "", {.expires_in = 2s}).value();
    store.put("at", "", {.expires_at = now + 3s}).value();
    store.put("both", "", {.expires_in = 5s, .expires_at = now + 4s}).value();
    store.put("never", "", {.expires_in = forever}).value();
    store.put("plain", "").value();
    store.put("past", "", {.expires_at = now - 1s}).value();
    store.put("negative", "", {.expires_in = -1s}).value();
    CHECK(store.ttl("in").value() == 2s);
    CHECK(store.ttl("at").value() == 3s);
    CHECK(store.ttl("both").value() == 4s);
    CHECK(store.ttl("never").value() == forever);
    CHECK(store.ttl("plain").value() == forever);
    for (const char* absent : {"past", "negative", "other"}) CHECK(store.ttl(absent).value() == std::nullopt);
    clock.advance(1'999ms);
    CHECK(store.get("in").value() == "");
    clock.advance(1ms);
    CHECK(store.get("in").value() == std::nullopt);
}

TEST_CASE("a put replaces the TTL and an update keeps it") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    store.put("a", "1", {.expires_in = 1min}).value();
    CHECK(store.compare_and_set("a", "1", "2").value());
    CHECK(store.ttl("a").value() == 1min);
    CHECK(store.compare_and_set("a", "2", "3", {.expires_in = 2min}).value());
    CHECK(store.ttl("a").value() == 2min);
    CHECK(store.compare_and_set("a", "3", "4", {.expires_in = forever}).value());
    CHECK(store.ttl("a").value() == forever);
    store.put("a", "5", {.expires_in = 1min}).value();
    store.put("a", "6").value();
    CHECK(store.ttl("a").value() == forever);
}

TEST_CASE("map entries expire") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    auto visits = Map<std::string, int>::open(store, "visits").value();
    visits.put("ann", 1, {.expires_in = 1min}).value();
    CHECK(visits.update("ann", [](int& count) { ++count; }).value());
    CHECK(visits.ttl("ann").value() == 1min);
    CHECK(!visits.put_if_absent("ann", 7, {.expires_in = 1h}).value());
    Batch batch;
    batch.in(visits).put("bob", 1, {.expires_in = 2min}).value();
    store.apply(batch).value();
    clock.advance(1min);
    CHECK(!visits.contains("ann").value());
    CHECK(!visits.update("ann", [](int& count) { ++count; }).value());
    CHECK(visits.take("ann").value() == std::nullopt);
    CHECK(visits.put_if_absent("ann", 7, {.expires_in = 1h}).value());
    CHECK(visits.update("bob", [](int&) {}, {.expires_in = 1h}).value()); // a session that is used goes on
    clock.advance(3min);
    CHECK(visits.pop_first().value() == std::pair<std::string, int>("ann", 7));
    CHECK(visits.ttl("bob").value() == 57min);
}

TEST_CASE("a transaction can set TTLs and keeps the TTLs of values it updates") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    auto visits = Map<std::string, int>::open(store, "visits").value();
    visits.put("ann", 1, {.expires_in = 1min}).value();
    store.put("old", "", {.expires_in = 1min}).value();
    transact(store, [&](auto& t) {
        CHECK(t.in(visits).update("ann", [](int& count) { ++count; }).value());
        CHECK(t.in(visits).ttl("ann").value() == 1min);
        t.in(visits).put("bob", 1, {.expires_in = 2min}).value();
        t.put("key", "value", {.expires_in = 3min});
        t.put("old", "new");
        t.put("past", "value", {.expires_in = 0s});
        CHECK(t.get("past").value() == std::nullopt);
    }).value();
    CHECK(visits.ttl("ann").value() == 1min);
    CHECK(visits.ttl("bob").value() == 2min);
    CHECK(store.ttl("key").value() == 3min);
    CHECK(store.ttl("old").value() == forever);
    CHECK(store.get("past").value() == std::nullopt);
    clock.advance(1min);
    transact(store, [&](auto& t) {
        CHECK(t.in(visits).get("ann").value() == std::nullopt);
        std::size_t all = 0;
        for (const auto& [name, count] : t.in(visits).scan()) all += static_cast<std::size_t>(count);
        CHECK(all == 1);
    }).value();
}

TEST_CASE("a transaction retries if a value it read expires before the commit") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    for (const bool scans : {false, true}) {
        store.put("lock", "mine", {.expires_in = 1min}).value();
        int runs = 0;
        transact(store, [&](auto& t) {
            bool locked = false;
            if (scans)
                for (const auto& pair : t.scan(prefix("lock"))) locked = pair.first == "lock";
            else
                locked = t.get("lock").value().has_value();
            CHECK(locked == (runs == 0));
            if (++runs == 1) clock.advance(1min);
            CHECK((t.get("lock").value().has_value() || scans) == (locked || scans)); // one time for all reads
            t.put("written", locked ? "with the lock" : "without it");
        }).value();
        CHECK(runs == 2);
        CHECK(store.get("written").value() == "without it");
    }
}

TEST_CASE("a long transaction that preserves a TTL retries if another write extended it") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store =
        Tree::open("store", {.log = {.segment_bytes_min = 16_KiB, .segment_bytes_max = 64_KiB}}, world.environment())
            .value();
    auto visits = Map<std::string, int>::open(store, "visits").value();
    visits.put("ann", 1, {.expires_in = 1min}).value();
    const auto extend = [&] { CHECK(visits.update("ann", [](int&) {}, {.expires_in = 1h}).value()); };
    int runs = 0;
    transact(store, [&](auto& t) {
        CHECK(t.in(visits).update("ann", [](int& count) { ++count; }).value());
        if (++runs > 1) return;
        std::thread(extend).join();
        std::thread([&] {
            for (int n = 0; n < 1'000; ++n) store.put(kvilt::key<int>(n), std::string(200, 'x')).value();
        }).join();
        store.flush().value(); // frees the log, which would show the conflict
    }).value();
    CHECK(runs == 2);
    CHECK(visits.get("ann").value() == 2);
    CHECK(visits.ttl("ann").value() == 1h);
}

TEST_CASE("indexed tables coexist with expiring values") {
    struct Row {
        std::string name;
        int age = 0;
    };
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    auto rows = Table<Row, PrimaryKey<&Row::name>, Index<&Row::age>>::open(store, "rows").value();
    rows.put({"ann", 30}).value();
    CHECK(rows.update("ann", [](Row& row) { ++row.age; }).value());
    CHECK(rows.verify().value() == 1);
    CHECK(transact(store, [&](auto& t) { return t.in(rows).take("ann").value()->age; }).value() == 31);
    transact(store, [&](auto& t) {
        t.in(rows).put({"bob", 40}, {.expires_in = 1min}).value();
        CHECK(t.in(rows).update("bob", [](Row& row) { ++row.age; }).value());
    }).value();
    CHECK(rows.ttl("bob").value() == 1min);
    CHECK(transact(store, [&](auto& t) { return t.in(rows).update("bob", [](Row& row) { ++row.age; }); }).value());
    CHECK(rows.ttl("bob").value() == 1min);
    CHECK(rows.verify().value() == 1);
    clock.advance(1min);
    CHECK(rows.verify().value() == 0); // the entry has gone with the row
}

TEST_CASE("a batch with TTLs is rejected by another store") {
    InMemory store;
    Store<> other;
    Batch batch;
    batch.in(store).put("a", "b", {.expires_in = 1min}).value();
    CHECK(other.apply(batch).error() == Errc::invalid_argument);
    CHECK(batch.in(store).put(detail::row_marker, "b", {}).error() == Errc::invalid_argument);
}

TEST_CASE("a store can be opened without the TTL policy until it stores a deadline") {
    MemoryWorld world;
    const auto environment = world.environment();
    PlainTree::open("store", {}, environment).value().put("old", "1").value();
    {
        auto store = Tree::open("store", {}, environment).value();
        store.put("new", "2").value();
        store.close().value();
    }
    CHECK(PlainTree::open("store", {}, environment).value().get("new").value() == "2");
    {
        auto store = Tree::open("store", {}, environment).value();
        store.put("session", "3", {.expires_in = 1min}).value();
        store.close().value();
    }
    const auto refused = PlainTree::open("store", {}, environment);
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::incompatible);
    CHECK(refused.error().message().find("expiry is \"1\" on disk and nothing in this program") != std::string::npos);
    const auto store = Tree::open("store", {}, environment).value();
    CHECK(store.get("old").value() == "1");
    CHECK(store.ttl("session").value() <= 1min);
}

TEST_CASE("a store resumes tracking time after its CLOCK file is deleted") {
    MemoryWorld world;
    Tree::open("store", {}, world.environment()).value().put("session", "1", {.expires_in = 1h}).value();
    world.files().remove("store/CLOCK").value();
    const WallTime before = world.clock().wall_time();
    {
        const auto store = Tree::open("store", {}, world.environment()).value();
        CHECK(store.get("session").value() == "1");
        world.clock().advance(1h);
        CHECK(!store.get("session").value());
    }
    world.clock().set_wall_time(before);
    CHECK(!Tree::open("store", {}, world.environment()).value().get("session").value());
}

TEST_CASE("the expiry clock continues after a kill despite clock steps and runs ahead after power loss") {
    MemoryWorld world;
    auto store = Tree::open("store", {}, world.environment()).value();
    store.put("lock", "mine", {.expires_in = 1h, .sync = true}).value();
    const WallTime before = world.clock().wall_time();
    world.clock().set_wall_time(before + 5s);
    store.put("other", "", {.expires_in = 1h}).value(); // persists the time
    CHECK(store.ttl("lock").value() == 1h - 5s);
    const auto killed = world.kill(), off = world.crash(CrashChoice::nothing_unsynced());
    const auto ttl = [&](MemoryWorld& next) {
        next.clock().set_wall_time(before);
        next.clock().advance(2s);
        return Tree::open("store", {}, next.environment()).value().ttl("lock").value().value();
    };
    CHECK(ttl(*killed) <= 1h - 7s);
    CHECK(ttl(*killed) >= 1h - 9s - 4ms); // each call lets two seconds pass
    CHECK(ttl(*off) == 1h - 15s);

    std::string file = world.contents("store/CLOCK").value();
    for (const int copy : {0, 512}) std::fill_n(file.begin() + copy + 16, 24, '\0');
    const auto older = world.kill(); // version 0.3.0 before its release
    older->replace("store/CLOCK", file).value();
    CHECK(ttl(*older) == 1h - 15s);
}

TEST_CASE("the system clock catches up with an expiry clock that is ahead") {
    MemoryWorld world;
    auto store = Tree::open("store", {}, world.environment()).value();
    store.put("session", "1", {.expires_in = 1h}).value();
    world.clock().set_wall_time(world.clock().wall_time() - 10s);
    const auto left = [&] {
        const auto now = world.clock().wall_time();
        store.put("until", "", {.expires_at = now + 1min}).value();
        return store.ttl("until").value();
    };
    CHECK(left() == 50s);
    for (int second = 0; second < 100; ++second) {
        world.clock().advance(1s);
        CHECK(store.get("session").value() == "1");
    }
    CHECK(left() == 55s);
    world.clock().advance(100s);
    CHECK(left() == 60s);
}

TEST_CASE("a checkpoint makes no value permanent if the store's first TTL is set meanwhile") {
    using Log = assemble<memtable::Art<>, log::Mapped, conflict::Expiring>;
    MemoryWorld world;
    auto store = Log::open("store", {}, world.environment()).value();
    bool written = false;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::create || call.path.find("copy") == std::string::npos) return;
        if (!std::exchange(written, true)) store.put("session", "1", {.expires_in = 1h}).value();
    });
    store.checkpoint("copy").value();
    world.on_call({});
    REQUIRE(written);
    store.checkpoint("later").value();
    const auto copy = Log::open("copy", {}, world.environment()).value();
    const auto later = Log::open("later", {}, world.environment()).value();
    CHECK(later.get("session").value() == "1");
    world.clock().advance(1h);
    CHECK(!copy.get("session").value());
    CHECK(!later.get("session").value());
}

TEST_CASE("an idle LSM tree reclaims the space of expired values") {
    MemoryWorld world;
    using Workers = DefaultStore;
    auto store = Workers::open("store", {.memtable = {.bytes_max = 256_KiB}, .table = {.file_bytes_max = 256_KiB}},
                               world.environment())
                     .value();
    fill_and_wait(store, world);
    store.flush().value();
    world.run_pending();
    const Stats before = store.stats();
    pass_a_day(world);
    const Stats after = store.stats();
    CHECK(after.sstable_bytes < before.sstable_bytes * 6 / 10);
    CHECK(after.sstable_entries <= pairs / 2 * 11 / 10);
    CHECK(count(store) == pairs / 2);
}

TEST_CASE("an idle log reclaims the space of expired values") {
    MemoryWorld world;
    using Workers = test_stores::SharedExpiringLog;
    auto store = Workers::open("store", {.log = {.segment_bytes_min = 4_KiB}}, world.environment()).value();
    fill_and_wait(store, world);
    const Stats before = store.stats();
    pass_a_day(world);
    const Stats after = store.stats();
    CHECK(after.live_bytes < before.live_bytes * 6 / 10);
    CHECK(after.memtable_keys < pairs * 6 / 10);
    CHECK(after.log_disk_bytes < 2 * after.live_bytes + 2_MiB);
    CHECK(count(store) == pairs / 2);
}

TEST_CASE("without a worker the writers reclaim the space of expired values") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    for (std::size_t n = 0; n < pairs; ++n)
        store.put(std::to_string(n), std::string(value_bytes, 'v'), {.expires_in = 1h}).value();
    const Stats before = store.stats();
    clock.advance(1h);
    for (std::size_t n = 0; n < pairs; ++n) store.put("one", std::string(value_bytes, 'w')).value();
    const Stats after = store.stats();
    CHECK(after.memtable_keys < pairs / 10);
    CHECK(after.log_bytes < before.log_bytes / 4);
}

TEST_CASE("expired values make room in a full store") {
    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}, .memory_bytes_max = 4_MiB});
    const auto fill = [&](const std::string& keys) {
        std::size_t n = 0;
        while (store.put(keys + std::to_string(n), std::string(value_bytes, 'v'), {.expires_in = 1h})) ++n;
        return n;
    };
    const std::size_t first = fill("a");
    CHECK(first > 1'000);
    clock.advance(1h);
    CHECK(fill("b") > first * 8 / 10);
}

TEST_CASE("a file summary estimates when a quarter of the file will have expired") {
    DeadlineSummary summary(1'000'000);
    for (Deadline n = 0; n < 1'000; ++n) summary.add(2'000'000 + n * 1'000, 10);
    const FileDeadlines all = summary.deadlines();
    CHECK(all.first == 2'000'000);
    CHECK(all.quarter >= 2'249'000);
    CHECK(all.quarter <= 2'249'000 + 1'249'000 / 8);
    CHECK(summary.last() == 2'999'000);
    summary.add(no_deadline, 40'000);
    CHECK(summary.deadlines().quarter == 0);
    summary.restart(5);
    CHECK(summary.deadlines() == FileDeadlines{});
    summary.add(no_deadline - 1, 1);
    CHECK(summary.deadlines().quarter == no_deadline - 1);
}

TEST_CASE("threads read and write expiring values concurrently with maintenance") {
    const std::string directory = "expiry_threads";
    MemoryWorld world({.file_bytes_max = 64_MiB});
    ThreadExecutor executor;
    Environment environment = world.environment();
    environment.executor = &executor;
    using Workers = DefaultStore;
    auto store = Workers::open(directory, {.memtable = {.bytes_max = 64_KiB}}, environment).value();
    std::vector<std::thread> threads;
    for (int thread = 0; thread < 4; ++thread)
        threads.emplace_back([&, thread] {
            for (int n = 0; n < 3'000; ++n) {
                const std::string key = std::to_string(n % 500);
                if (thread == 3) world.clock().advance(1ms);
                if (thread == 2)
                    for (auto [one, value] : store.scan({"1", "2"})) (void)value.size();
                if (n % 10 != 0 || thread == 2) continue;
                store.put(key, std::string(100, 'v'), {.expires_in = std::chrono::milliseconds(n % 50)}).value();
                (void)store.ttl(key).value();
            }
        });
    for (std::thread& thread : threads) thread.join();
    world.clock().advance(1min);
    CHECK(store.scan(all()).begin() == std::default_sentinel);
    CHECK(store.stats().last_error == "");
}

TEST_CASE("a TTL or an expiry time of any unit saturates instead of overflowing") {
    using namespace std::chrono;
    using Options = detail::ExpiringWriteOptions;
    using Real = duration<double>;
    constexpr Deadline now = 1'800'000'000'000'000;
    for (const Options& options :
         {Options{.expires_in = seconds::max()}, Options{.expires_in = hours::max() - 1h},
          Options{.expires_in = microseconds::max() - 1us}, Options{.expires_in = duration<std::uint64_t>::max()},
          Options{.expires_in = Real::max()}, Options{.expires_in = Real(std::numeric_limits<double>::quiet_NaN())},
          Options{.expires_in = std::optional(minutes::max())}, Options{.expires_at = sys_seconds::max()},
          Options{.expires_at = sys_days::max()}, Options{.expires_at = sys_time<Real>::max()}})
        CHECK(options.deadline(now) == no_deadline);
    for (const Options& options : {Options{.expires_in = seconds::min()}, Options{.expires_in = Real::min()},
                                   Options{.expires_in = -1ns}, Options{.expires_at = sys_seconds::min()}})
        CHECK(options.deadline(now) <= now);
    CHECK(Options{.expires_in = Real(0.3)}.deadline(now) == now + 300'000);
    CHECK(Options{.expires_in = 2'000ns}.deadline(now) == now + 2);
    CHECK(BasicWriteOptions<true, true>{.expires_in = seconds::max()}.deadline(now) == no_deadline);
    CHECK(Timeout(seconds::max()) == 100 * 365 * 24h);

    ManualClock clock;
    InMemory store({.conflict = {.clock = &clock}});
    const sys_days far = year(2500) / 1 / 1;
    store.put("far", "v", {.expires_at = far}).value();
    CHECK(store.ttl("far").value() == far - clock.wall_time());
    Batch batch;
    batch.in(store).put("batch", "v", {.expires_at = far}).value();
    CHECK(Commit(batch).begin()->expires_at == system_clock::time_point::max());
    transact(store, [](auto& t) { t.put("long", "v", {.expires_in = seconds::max()}); }).value();
    CHECK(store.ttl("long").value() == forever);
}

TEST_CASE("a hard-linked copy keeps its own expiry clock") {
    namespace fs = std::filesystem;
    const TemporaryDirectory root;
    const auto has_key_at = [&](const char* name, std::uint64_t wall_us) {
        ManualClock clock{WallTime(detail::from_us(wall_us))};
        Environment environment = Environment::system();
        environment.clock = &clock;
        Tree store = Tree::open(root / name, {}, environment).value();
        const bool present = store.get("key").value().has_value();
        store.close().value();
        return present;
    };
    Tree::open(root / "original").value().put("key", "value", {.expires_in = 720h}).value();
    fs::copy(root / "original", root / "copy", fs::copy_options::recursive | fs::copy_options::create_hard_links);
    const std::uint64_t now_us = detail::to_us(Environment::system().clock->wall_time());
    CHECK_FALSE(has_key_at("original", now_us + std::uint64_t{365} * 86'400'000'000));
    CHECK(has_key_at("copy", now_us));
}
