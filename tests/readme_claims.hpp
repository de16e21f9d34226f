// The claims that the README makes for several of its stores. Each check opens the store with default options.
// docs/design/readme_claims.md maps the claims to these checks.
#pragma once

#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "golden/files.hpp"
#include "unit/env/temporary_directory.hpp"
#include "unit/error_of.hpp"
#include "unit/store/child_process.hpp"
#include <atomic>
#include <future>

namespace readme {

// A value with a custom format.
struct Color {
    unsigned char red = 0;
};

} // namespace readme

template <>
struct kvilt::ValueCodec<readme::Color> {
    static constexpr std::string_view schema = "red";

    static void append(std::string& to, const readme::Color& color) { to += static_cast<char>(color.red); }
    static Result<readme::Color> decode(Bytes bytes) { return readme::Color{static_cast<unsigned char>(bytes.at(0))}; }
};

namespace readme {

using namespace kvilt;
using kvilt::testing::Call, kvilt::testing::CallKind, kvilt::testing::CrashChoice, kvilt::testing::MemoryWorld;

template <class S>
using Open = Result<S> (*)(const std::string& directory, const Environment& environment);

template <class S>
Result<S> open_store(const std::string& directory, const Environment& environment) {
    return S::open(directory, {}, environment);
}

template <class S>
struct Fixture {
    explicit Fixture(Open<S> how) : open(how) {}
    S open_in(MemoryWorld& other) const { return open("store", other.environment()).value(); }

    Open<S> open;
    MemoryWorld world{};
    S store = open_in(world);
};

struct Post {
    CaseInsensitive author{};
    Descending<int> time{};
};
using Posts = Table<Post, PrimaryKey<&Post::author, &Post::time>>;

struct Account {
    int id = 0;
    std::string owner{};
    std::vector<int> cards{};
    int cents = 0;
};
inline bool is_rich(const Account& account) { return account.cents > 100; }
inline constexpr auto rich = computed<"rich", 1, is_rich>;
using Accounts = Table<Account, PrimaryKey<&Account::id>, AutoIncrement, UniqueIndex<&Account::owner>,
                       kvilt::Index<&Account::cards>, kvilt::Index<rich>>;
using Numbers = Map<int, int>;

// Whether a read of `key` returns while a synced write of the key "written" is stuck in the sync of the WAL.
template <class S>
bool reads_during_a_write(Open<S> open, const char* key) {
    std::atomic<bool> hangs{false}, is_stuck{false};
    MemoryWorld world;
    world.on_call([&](const Call& call) {
        if (call.done || call.kind != CallKind::sync || !call.path.contains("/log-") || !hangs) return;
        is_stuck = true;
        is_stuck.notify_all();
        hangs.wait(true);
    });
    ext::ThreadExecutor threads;
    Environment environment = world.environment();
    environment.executor = &threads;
    environment.clock = Environment::system().clock;
    S store = open("store", environment).value();
    for (const char* one : {"other", "written"}) store.put(one, "old", {.sync = true}).value();
    store.sync().value();
    hangs = true;
    const std::jthread writer([&] { (void)store.put("written", "new", {.sync = true}); });
    is_stuck.wait(false);
    std::this_thread::sleep_for(std::chrono::milliseconds(20)); // lets the write reach the other replicas
    auto read = std::async(std::launch::async, [&] { return store.contains(key).value(); });
    const bool has_returned = read.wait_for(std::chrono::minutes(2)) == std::future_status::ready;
    hangs = false;
    hangs.notify_all();
    return read.get() && has_returned;
}

template <class S>
void check_any_durable_store(Open<S> open) {
    SUBCASE("a store creates its directory and refuses a second process") {
        const TemporaryDirectory place;
        const auto open_it = [&] { return open(place / "store", Environment::system()); };
        const S store = open_it().value();
        CHECK(child_process::exited_cleanly(
            child_process::fork_child([&] { return thrown_by([&] { open_it().value(); }) == Errc::locked; })));
    }
    SUBCASE("a write survives a kill and a synced write survives power loss") {
        Fixture f(open);
        f.store.put("unsynced", "1").value();
        CHECK(f.open_in(*f.world.kill()).get("unsynced").value() == "1");
        CHECK(!f.open_in(*f.world.crash(CrashChoice::nothing_unsynced())).contains("unsynced").value());
        f.store.put("synced", "2", {.sync = true}).value();
        const auto after = f.world.crash(CrashChoice::nothing_unsynced());
        const S reopened = f.open_in(*after);
        CHECK(reopened.get("synced").value() == "2");
        if (!S::template has<Capability::sharded>) CHECK(reopened.get("unsynced").value() == "1");
    }
    SUBCASE("maps and tables have codecs and pages") {
        Fixture f(open);
        auto colors = Map<int, Color>::open(f.store, "colors").value();
        colors.put(1, {200}).value();
        CHECK(colors.get(1).value()->red == 200);
        auto posts = Posts::open(f.store, "posts").value();
        for (const int time : {1, 3, 2}) posts.put({"Ann", time}).value();
        const auto first = posts.query("ANN").limit(2).page().value();
        const auto second = posts.query("ann").after(first.next).limit(2).page().value();
        REQUIRE((first.rows.size() == 2 && second.rows.size() == 1));
        CHECK((first.rows[0].time == 3 && second.rows[0].time == 1));
    }
    SUBCASE("a migration converts old rows") {
        Fixture f(open);
        Numbers::open(f.store, "prices").value().put(1, 5).value();
        const auto to_cents = migration<1>([](int units) { return 100 * units; });
        CHECK(Numbers::open(f.store, "prices", to_cents).value().get(1).value() == 500);
    }
    SUBCASE("a range is measured and compacted") {
        Fixture f(open);
        for (int n = 10; n < 30; ++n) f.store.put(std::to_string(n), std::string(1000, 'v')).value();
        f.store.flush().value();
        const std::uint64_t total = f.store.approximate_size().value();
        const std::uint64_t half = f.store.approximate_size(prefix("1")).value();
        CHECK((total >= 20'000 && half > total / 3 && half < total * 2 / 3));
        for (int n = 10; n < 20; ++n) f.store.erase(std::to_string(n)).value();
        f.store.compact(prefix("1")).value();
        CHECK(f.store.approximate_size(prefix("1")).value() < half / 4);
    }
    SUBCASE("a backup is restored") {
        Fixture f(open);
        f.store.put("key", "old").value();
        Backups backups("backups", f.world.environment());
        backups.add(f.store).value();
        f.store.erase("key").value();
        backups.restore("restored").value();
        CHECK(open("restored", f.world.environment()).value().get("key").value() == "old");
    }
    SUBCASE("a read does not wait for a write of another key") { CHECK(reads_during_a_write(open, "other")); }
}

// Crashes a copy of the store in every call that writes, and after every commit.
template <class S>
void check_crashes_during_commits(Open<S> open) {
    Fixture f(open);
    auto accounts = Accounts::open(f.store, "accounts").value();
    const std::string padding(600, '.'); // so that a commit spans sectors
    for (const char* owner : {"ann", "bob"}) accounts.insert({.owner = owner + padding, .cents = 100}).value();
    f.store.sync().value();
    std::vector<std::unique_ptr<MemoryWorld>> images;
    const auto crash = [&] { images.push_back(f.world.crash(CrashChoice::seeded(images.size(), 85))); };
    f.world.on_call([&](const Call& call) {
        if (call.done && call.kind == CallKind::write) crash();
    });
    for (int round = 0; round < 4; ++round) {
        const int amount = round % 2 == 0 ? 20 : -40;
        const auto pay = [&](Transaction<S>& t) {
            t.in(accounts).update(1, [&](Account& ann) { ann.cents -= amount; }).value();
            t.in(accounts).update(2, [&](Account& bob) { bob.cents += amount, bob.cards = {round}; }).value();
        };
        transact(f.store, pay, {.sync = round == 2}).value();
        crash();
        Batch batch;
        for (const char* key : {"a", "b"}) batch.put(key, padding + std::to_string(round));
        f.store.apply(batch).value();
        crash();
    }
    f.world.on_call({});
    for (const auto& image : images) {
        S store = f.open_in(*image);
        const auto found = Accounts::open(store, "accounts").value();
        CHECK(found.get(1).value()->cents + found.get(2).value()->cents == 200);
        CHECK(found.verify().value() == 2);
        CHECK(store.get("a").value() == store.get("b").value());
    }
}

template <class S>
void check_transactional_store(Open<S> open) {
    SUBCASE("cursors and snapshots keep their state and a queue is ordered") {
        Fixture f(open);
        for (const char* key : {"a", "b"}) f.store.put(key, "old").value();
        const auto snapshot = f.store.snapshot();
        auto cursor = f.store.cursor();
        f.store.erase_range(all()).value();
        CHECK(snapshot.get("a").value() == "old");
        CHECK((cursor.last().value() && cursor.key() == "b" && cursor.prev().value() && cursor.key() == "a"));
        auto queue = Numbers::open(f.store, "queue").value();
        for (const int n : {2, 1}) queue.put(n, n).value();
        CHECK(queue.pop_first().value()->first == 1);
        CHECK(queue.count().value() == 1);
    }
    SUBCASE("a table has ids and every kind of index") {
        Fixture f(open);
        auto accounts = Accounts::open(f.store, "accounts").value();
        CHECK(accounts.insert({0, "ann", {7, 8}, 120}).value() == 1);
        CHECK(accounts.insert({0, "bob", {8}, 77}).value() == 2);
        CHECK(error_of(accounts.insert({0, "bob"})) == Errc::exists);
        CHECK(accounts.template by<&Account::cards>(8).count().value() == 2);
        CHECK(accounts.template by<rich>(true).first().value()->owner == "ann");
    }
    SUBCASE("a transaction is retried or conflicts and an error rolls it back") {
        Fixture f(open);
        int attempts = 0;
        transact(f.store, [&](Transaction<S>& t) {
            const bool is_taken = t.contains("taken").value();
            if (++attempts == 1) std::jthread([&] { f.store.put("taken", "1").value(); });
            t.put("seen", is_taken ? "taken" : "free");
        }).value();
        CHECK((attempts == 2 && f.store.get("seen").value() == "taken"));

        auto first = begin_transaction(f.store).value(), second = begin_transaction(f.store).value();
        first.put("x", second.contains("x").value() ? "" : "write skew");
        second.put("y", first.contains("y").value() ? "" : "write skew");
        CHECK(first.commit().has_value());
        CHECK(error_of(second.commit()) == Errc::conflict);

        const auto fail = [](Transaction<S>& t) -> Result<void> { return t.put("y", "1"), failure(Errc::full, "t"); };
        CHECK(error_of(transact(f.store, fail)) == Errc::full);
        CHECK(!f.store.contains("y").value());
    }
    SUBCASE("a crash tears no batch or transaction or index") { check_crashes_during_commits(open); }
}

// Flips a bit of `text` in the file of the store whose name starts with `kind`.
inline void damage(MemoryWorld& world, const char* kind, const char* text) {
    for (const auto& [path, bytes] : golden::files_in(world, "store"))
        if (path.contains(kind) && bytes.contains(text)) return world.flip(path, bytes.find(text), 1).value();
    FAIL("no file contains " << text);
}

template <class S>
void check_unreplicated_store(Open<S> open) {
    SUBCASE("a bulk load writes an SSTable") {
        Fixture f(open);
        BulkLoad load(f.store);
        for (const char* key : {"b", "a"}) load.put(key, "loaded");
        load.commit().value();
        CHECK(f.store.get("a").value() == "loaded");
        CHECK(f.store.stats().sstable_entries == 2);
    }
    SUBCASE("another process reads while the store is open") {
        const TemporaryDirectory place;
        S store = open(place.path(), Environment::system()).value();
        store.put("key", "value").value();
        CHECK(child_process::exited_cleanly(
            child_process::fork_child([&] { return open_secondary<S>(place.path())->get("key").value() == "value"; })));
    }
    SUBCASE("a read does not wait for a write of the same key") { CHECK(reads_during_a_write(open, "written")); }
    SUBCASE("damage is detected except in an unsynced WAL tail") {
        Fixture f(open);
        f.store.put("a", "in an SSTable").value();
        f.store.flush().value();
        f.store.put("b", "synced", {.sync = true}).value();
        f.store.put("c", "in the tail").value();
        const auto damaged = [&](const char* kind, const char* text) {
            auto world = f.world.kill();
            damage(*world, kind, text);
            return world;
        };
        CHECK(error_of(f.open_in(*damaged("/table-", "in an SSTable")).get("a")) == Errc::corruption);
        CHECK(error_of(open("store", damaged("/log-", "synced")->environment())) == Errc::corruption);
        CHECK(!f.open_in(*damaged("/log-", "in the tail")).contains("c").value());

        CHECK(f.store.get("a").value() == "in an SSTable");
        damage(f.world, "/table-", "in an SSTable"); // after the first read
        CHECK(error_of(f.store.verify()) == Errc::corruption);
    }
    SUBCASE("the stores of earlier releases open") {
        for (const auto& [release, name] : {std::pair{"v1", "tree"}, {"v9", "urls"}, {"v10", "urls"}}) {
            const auto world = golden::copy_of(release, name);
            CHECK(golden::text_of(golden::pairs_of(open(name, world->environment()).value())) ==
                  golden::read_file(golden::golden_directory / release / (std::string(name) + ".txt")));
        }
    }
}

} // namespace readme
