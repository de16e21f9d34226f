// Tests the behaviour that type erasure could lose in Database and BasicDatabase. The conformance suite covers the
// operations on raw keys.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/default_store.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../error_of.hpp"
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;
using Ordered = BasicDatabase<Capability::scans, Capability::transactions>;

struct Order {
    std::string user;
    int id = 0;
    std::string status;
};
using OrderKey = PrimaryKey<&Order::user, &Order::id>;
using Orders = Table<Order, OrderKey, kvilt::Index<&Order::status>>;

Database open_default(MemoryWorld& world, DatabaseOptions options = {}) {
    const Environment environment = world.environment();
    options.environment = &environment;
    return Database::open("db", options).value();
}

Database open_shards(MemoryWorld& world) {
    return Shards::open("db", {.partition = {.nodes = 3}}, world.environment()).value();
}

template <class Check>
void on_both_stores(Check check) {
    for (const bool sharded : {false, true}) {
        CAPTURE(sharded);
        MemoryWorld world;
        Database db = sharded ? open_shards(world) : open_default(world);
        check(db, world);
    }
}

} // namespace

TEST_SUITE("database") {
    TEST_CASE("Database cursors satisfy the laws") {
        on_both_stores([](Database& db, MemoryWorld&) { CHECK(laws::check_scans(db, {.cursors = 10}) == ""); });
    }

    TEST_CASE("maps work in transactions as well as in snapshots and batches") {
        on_both_stores([](Database& db, MemoryWorld&) {
            Map<int, int> numbers = Map<int, int>::open(db, "numbers").value();
            numbers.put(1, 10).value();
            const auto before = db.snapshot();
            int attempts = 0;
            transact(db, [&](auto& t) {
                const int seen = *t.in(numbers).get(1).value();
                if (++attempts == 1) std::thread([&] { numbers.put(1, 20).value(); }).join();
                t.in(numbers).put(2, seen);
                CHECK(t.in(numbers).query().count().value() == 2);
            }).value();
            CHECK(attempts == 2);
            CHECK(numbers.get(2).value() == 20);

            Batch batch;
            batch.in(numbers).put(3, 30);
            batch.put("own", "value");
            db.apply(batch).value();
            CHECK(numbers.query().count().value() == 3);
            CHECK(db.get_many({"none", "own"}).value() == std::vector<std::optional<std::string>>{{}, "value"});
            numbers.clear().value();
            CHECK(numbers.query().count().value() == 0);
            CHECK(before.in(numbers).get(1).value() == 10);
            CHECK(before.in(numbers).query().count().value() == 1);
        });
    }

    TEST_CASE("a transaction that waits for another writer commits after it has tried to hold writers back") {
        on_both_stores([](Database& db, MemoryWorld&) {
            db.put("count", 0).value();
            int runs = 0;
            transact(db, [&](auto& t) {
                const int count = t.template get<int>("count").value().value();
                if (++runs <= 4) std::thread([&] { db.put("count", count + 1).value(); }).join();
                t.put("count", count + 10);
            }).value();
            CHECK(runs == 5);
            CHECK(db.get<int>("count").value() == 14);
        });
    }

    TEST_CASE("a scan can be replaced by another") {
        on_both_stores([](Database& db, MemoryWorld&) {
            for (const char* key : {"a", "b", "c"}) db.put(key, "1").value();
            auto entries = db.scan(below("b"));
            entries = db.scan(from("b"));
            std::string keys;
            for (const auto& [key, value] : entries) keys += key;
            CHECK(keys == "bc");
        });
    }

    TEST_CASE("an index is built for existing rows and its entries expire with them") {
        on_both_stores([](Database& db, MemoryWorld& world) {
            {
                auto plain = Table<Order, OrderKey>::open(db, "orders").value();
                for (int id = 0; id < 9; ++id) plain.put({"user" + std::to_string(id), id, "open"}).value();
                plain.put({"ann", 1, "open"}, {.expires_in = 10s}).value();
                plain.put({"bob", 1, "open"}).value();
                plain.erase(plain.query("bob")).value(); // in the shard of this partition
            }
            Orders orders = Orders::open(db, "orders").value();
            CHECK(orders.by<&Order::status>("open").count().value() == 10);
            CHECK(orders.update("ann", 1, [](Order& order) { order.status = "paid"; }).value());
            CHECK(orders.ttl("ann", 1).value() == 10s);
            world.clock().advance(10s);
            CHECK(orders.by<&Order::status>("paid").count().value() == 0);
            CHECK(orders.verify().value() == 9);
        });
    }

    TEST_CASE("a migration rewrites the rows and a drop erases them") {
        on_both_stores([](Database& db, MemoryWorld&) {
            Map<int, int>::open(db, "numbers").value().put(1, 21).value();
            const auto twice = migration<1>([](int n) { return 2 * n; });
            CHECK(Map<int, int>::open(db, "numbers", twice).value().get(1).value() == 42);
            CHECK(Map<int, int>::open(db, "numbers", migration<1>()).value().get(1).value() == 42);
            rename_map(db, "numbers", "old").value();
            CHECK(drop_map(db, "old").value());
            CHECK(map_names(db).value().empty());
        });
    }

    TEST_CASE("the catalogue is synced if and only if the underlying store is sharded") {
        MemoryWorld sharded;
        Database shards = open_shards(sharded);
        Map<int, int>::open(shards, "numbers").value();
        const auto after = sharded.crash(CrashChoice::nothing_unsynced());
        Database recovered = open_shards(*after);
        CHECK(map_names(recovered).value() == std::vector<std::string>{"numbers"});

        MemoryWorld single;
        Database db = open_default(single);
        db.put("a", "1").value();
        int syncs = 0;
        single.on_call([&](const Call& call) { syncs += call.kind == CallKind::sync; });
        Map<int, int>::open(db, "numbers").value();
        CHECK(syncs == 0);
        single.on_call({});
    }

    TEST_CASE("open() forwards its options and DefaultStore opens the same directory") {
        MemoryWorld world;
        const Environment environment = world.environment();
        CHECK(Database::open("db", {.create = false, .environment = &environment}).error() == Errc::not_found);
        CHECK(Database::open("db", {.memtable_bytes_max = 1, .environment = &environment}).error() ==
              Errc::invalid_option);
        CHECK(Database::open("db", {.memory_bytes_max = 1, .environment = &environment}).error() ==
              Errc::invalid_option);
        Database db = open_default(world, {.sync_every_write = true});
        db.put("a", "1").value();
        const auto after = world.crash(CrashChoice::nothing_unsynced());
        CHECK(DefaultStore::open("db", {}, after->environment()).value().get("a").value() == "1");
        CHECK(open_default(*after, {.read_only = true}).put("b", "2").error() == Errc::read_only);
    }

    TEST_CASE("the plain LSM store opens a database unless its feed is on") {
        MemoryWorld world;
        const auto open_plain = [&] { return test_stores::SharedTree::open("db", {}, world.environment()); };
        open_plain().value().put("a", "1").value();
        open_default(world, {.metrics = true}).flush().value();
        CHECK(open_plain().value().get("a").value() == "1");
        open_default(world, {.change_feed = true}).close().value();
        CHECK(error_of(open_plain()) == Errc::incompatible);
        Database db = open_default(world);
        discard_history(db).value();
        db.close().value();
        CHECK(open_plain().value().get("a").value() == "1");
        CHECK(error_of(test_stores::SharedTree::open("db", {.table = {.compression = compression::Kind::none}},
                                                     world.environment())) == Errc::invalid_option);
    }

    TEST_CASE("a DefaultStore with more options has the features of a Database") {
        MemoryWorld world;
        auto options = default_store_options({.change_feed = true, .metrics = true});
        options.table.file_bytes_max = 4_KiB;
        CHECK(describe<DefaultStore>(options).contains("table.compression = unset\ntable.codecs = set\n"));
        Database db = DefaultStore::open("db", options, world.environment()).value();
        auto feed = subscribe(db).value();
        for (const char* key : {"a", "b"}) db.put(key, std::string(8_KiB, 'v')).value();
        db.flush().value();
        CHECK(metrics_of(db).stats.sstables == 2);
        CHECK(feed.next().value()->begin()->key == "a");
    }

    TEST_CASE("a wrapped sharded store has backups, loads and a feed") {
        MemoryWorld world;
        Database db = open_shards(world);
        auto feed = subscribe(db).value();
        Batch batch;
        for (const char* key : {"a", "b", "c", "d", "e", "f"}) batch.put(key, "1");
        db.apply(batch).value();
        CHECK(feed.next().value()->records().count() == 6);
        const auto orders = Orders::open(db, "orders").value();
        BulkLoad indexed(db);
        indexed.in(orders).put({"ann", 1, "open"});
        CHECK(error_of(indexed.commit()) == Errc::incompatible);
        BulkLoad load(db);
        for (int n = 0; n < 100; ++n) load.put(std::to_string(n), n);
        load.commit().value();
        Backups backups("backups", world.environment());
        backups.add(db).value();
        backups.restore("restored").value();
        Database restored = Shards::open("restored", {.partition = {.nodes = 3}}, world.environment()).value();
        CHECK(compare(db, restored).value().count == 0);
        CHECK(restored.get<int>("77").value() == 77);
    }

    TEST_CASE("a wrapped store that lacks a feature says so") {
        MemoryWorld world;
        Database db = test_stores::SharedExpiringLog::open("db", {}, world.environment()).value();
        BulkLoad load(db);
        load.put("a", "1");
        CHECK(error_of(load.commit()) == Errc::invalid_argument);
        CHECK(error_of(subscribe(db)) == Errc::invalid_argument);
        CHECK(error_of(discard_history(db)) == Errc::invalid_argument);
        CHECK(thrown_by([&] { (void)metrics_of(db); }) == Errc::invalid_argument);
        CHECK(Backups("backups", world.environment()).add(db));
    }

    TEST_CASE("maintenance calls are forwarded to the store") {
        MemoryWorld world;
        Database db = open_default(world);
        db.put("a", "1").value();
        db.flush().value();
        CHECK(db.stats().sstables == 1);
        CHECK(db.verify().value() > 0);
        db.checkpoint("copy").value();
        CHECK(DefaultStore::open("copy", {}, world.environment()).value().get("a").value() == "1");
        db.erase("a").value();
        db.compact().value();
        CHECK(db.stats().sstable_entries == 0);
        db.resume().value();
        db.put("b", "2").value();
        db.sync().value();
        CHECK(open_default(*world.crash(CrashChoice::nothing_unsynced())).get("b").value() == "2");
    }

    TEST_CASE("maps opened through the store and through the database belong to the same store") {
        MemoryWorld world;
        auto store = DefaultStore::open("db", {}, world.environment()).value();
        auto direct = Map<int, int>::open(store, "numbers").value();
        Batch batch;
        batch.in(direct).put(1, 1);
        Database db = std::move(store);
        db.apply(batch).value();
        CHECK(drop_map(db, "numbers").error() == Errc::locked);
        auto erased = Map<int, int>::open(db, "numbers").value();
        CHECK(!transact(db, [&](auto&) {
            CHECK(direct.put(2, 2).error() == Errc::invalid_argument);
            CHECK(erased.put(2, 2).error() == Errc::invalid_argument);
            CHECK(!direct.get(1).ok());
            CHECK(!erased.get(1).ok());
            CHECK(!db.get("a").ok());
        }));
        transact(db, [&](auto& t) {
            CHECK(db.close().error() == Errc::invalid_argument);
            t.in(direct).put(2, 4);
        }).value();
        CHECK(erased.get(2).value() == 4);
        CHECK(db.view("none", [](Bytes) {}).value() == false);
        db.put("a", "1").value();
        db.view("a", [&](Bytes) { CHECK(db.close().error() == Errc::invalid_argument); }).value();

        MemoryWorld elsewhere;
        CHECK(open_default(elsewhere).apply(batch).error() == Errc::invalid_argument);
        db.close().value();
        CHECK(direct.get(1).error() == Errc::closed);
    }

    TEST_CASE("handles outlive their database") {
        MemoryWorld world;
        std::optional<Database> first = open_default(world);
        auto numbers = Map<int, int>::open(*first, "numbers").value();
        numbers.put(1, 1).value();
        const auto snapshot = first->snapshot();
        auto entries = numbers.scan();
        auto entry = entries.begin();
        std::optional<Database> second = std::move(*first);
        CHECK(first->put("a", "1").error() == Errc::closed);
        CHECK(numbers.get(1).value() == 1);
        second.reset();
        CHECK(numbers.put(1, 2).error() == Errc::closed);
        CHECK(snapshot.get("a").error() == Errc::closed);
        CHECK(thrown_by([&] { ++entry; }) == Errc::closed);

        auto closed = DefaultStore::open("db", {}, world.environment()).value(); // so the directory was unlocked
        closed.close().value();
        const Database empty = std::move(closed);
        CHECK(empty.get("a").error() == Errc::closed);
    }

    TEST_CASE("a forked child cannot write and does not close the files of its parent") {
        std::string directory = (std::filesystem::temp_directory_path() / "kvilt-database-XXXXXX").string();
        REQUIRE(::mkdtemp(directory.data()) != nullptr);
        auto store = DefaultStore::open(directory + "/store").value();
        std::optional<BasicDatabase<Capability::conditional_writes, Capability::expires>> db =
            DefaultStore::open(directory + "/db").value();
        auto numbers = Map<int, int>::open(*db, "numbers").value();
        const pid_t child = ::fork();
        if (child == 0) {
            ::alarm(60);
            const auto is_refused = [](const Result<void>& result) {
                return !result && result.error() == Errc::closed;
            };
            const bool refused = is_refused(db->put("a", "1")) && is_refused(numbers.put(1, 1)) &&
                                 is_refused(Database(std::move(store)).put("a", "1"));
            db.reset();
            ::_exit(refused ? 0 : 1);
        }
        int status = -1;
        ::waitpid(child, &status, 0);
        CHECK(status == 0);
        CHECK(numbers.put(1, 1));
        CHECK(db->close());
        CHECK(store.close());
        std::filesystem::remove_all(directory);
    }

    TEST_CASE("an in-memory store supports indexed tables through a handle with fewer capabilities") {
        Ordered db = Store<>();
        static_assert(!Ordered::has<Capability::expires> && Ordered::has<Capability::range_erase>);
        auto orders = Orders::open(db, "orders").value();
        transact(db, [&](auto& t) { t.in(orders).put({"ann", 1, "open"}); }).value();
        CHECK(orders.by<&Order::status>("open").count().value() == 1);
    }

    TEST_CASE("indexes work behind a handle that does not list snapshots") {
        BasicDatabase<Capability::ordered_keys, Capability::conditional_writes, Capability::batches> db = Store<>();
        auto orders = Orders::open(db, "orders").value();
        orders.put({"ann", 1, "open"}).value();
        CHECK(orders.verify().value() == 1);
    }

    TEST_CASE("a copy between databases keeps maps and TTLs") {
        on_both_stores([](Database& db, MemoryWorld& world) {
            Map<int, int>::open(db, "numbers").value().put(1, 10, {.expires_in = 20s}).value();
            db.put("a", "1", {.expires_in = 10s}).value();
            db.put("b", "2").value();
            const Environment environment = world.environment();
            const auto check = [](Database& to) {
                CHECK(Map<int, int>::open(to, "numbers").value().ttl(1).value() == 20s);
                CHECK(to.ttl("a").value() == 10s);
                CHECK(to.ttl("b").value() == forever);
            };
            Database copied = Database::open("copied", {.environment = &environment}).value();
            CHECK(kvilt::copy(db, copied).value().entries == 3);
            check(copied);

            Database second = Database::open("second", {.environment = &environment}).value();
            auto both = write_to_both(db, second).value();
            both.copy().value();
            Map<int, int>::open(both, "numbers").value().put(2, 20).value();
            both.finish().value();
            check(second);
            CHECK(Map<int, int>::open(second, "numbers").value().get(2).value() == 20);
        });
    }

    TEST_CASE("the hook of a monitored store may use the handle but not close it") {
        using Watched = Monitored<test_stores::SharedWrittenTree, std::function<void(const Event&)>>;
        MemoryWorld world;
        std::optional<BasicDatabase<Capability::durable>> db;
        std::optional<Result<void>> closed;
        const auto hook = [&](const Event& event) {
            if (event.kind == EventKind::flush && !closed) closed = db->close();
        };
        db = Watched::open("db", {.on_event = hook}, world.environment()).value();
        db->put("a", "1").value();
        db->flush().value();
        REQUIRE(closed);
        CHECK(closed->error() == Errc::invalid_argument);
        CHECK(metrics_of(*db)[BackgroundTask::flush].count() == 1);
        CHECK(db->close());
    }

    TEST_CASE("a cache can be wrapped in a type-erased handle") {
        BasicDatabase<Capability::evicting, Capability::conditional_writes> cache = Store<memtable::Cache<>>();
        CHECK(cache.put_if_absent("a", "1").value());
        CHECK(cache.get("a").value() == "1");
    }
}

TEST_CASE("closing a database rolls back its explicit transactions") {
    MemoryWorld world;
    Database db = open_default(world);
    Transaction<> t = begin_transaction(db).value();
    t.put("key", "value");
    auto rows = t.scan();
    CHECK((*rows.begin()).first == "key");
    t.view("key", [&](Bytes) {
         CHECK(error_of(db.close()) == Errc::invalid_argument);
         CHECK(error_of(t.commit()) == Errc::invalid_argument);
     }).value();
    db.close().value();
    CHECK(error_of(t.commit()) == Errc::closed);
    CHECK(!open_default(world).contains("key").value());
}
