// Tests secondaries on a simulated disk, where the writer can act between any two of the reader's system calls.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "numbered_commits.hpp"
#include <random>
#include <utility>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

namespace commits = numbered_commits;

template <class S>
struct SimulatedWriter {
    S open() { return S::open("store", commits::small_files<S>(), environment).value(); }

    void step() {
        const auto choice = random() % 40;
        if (choice == 0) store.compact().value();
        if (choice == 1) store.close().value();
        if (choice == 1 || choice == 2) {
            static_cast<void>(S(std::move(store)));
            store = open();
        }
        for (auto count = random() % 12; count > 0; --count, ++acknowledged)
            commits::commit(store, acknowledged + 1).value();
        world.run_pending();
    }

    MemoryWorld world{};
    Environment environment = world.environment();
    S store = open();
    std::mt19937_64 random{test_seed()};
    int acknowledged = 0;
};

struct WriterAndSecondary {
    Database open() { return Database::open("store", {.environment = &environment}).value(); }
    Result<Database> follow() { return open_secondary("store", {.environment = &environment}); }
    void reopen() {
        writer.close().value();
        writer = open();
    }
    std::string file_named(const char* start) {
        const auto names = world.files().list("store").value();
        return "store/" + *std::ranges::find_if(names, [&](const auto& name) { return name.starts_with(start); });
    }

    MemoryWorld world{};
    Environment environment = world.environment();
    Database writer = open();
    Database reader = follow().value();
};

struct Parcel {
    int id = 0;
    int zone = 0;
};
using Parcels = Table<Parcel, PrimaryKey<&Parcel::id>, kvilt::Index<&Parcel::zone>>;
using UnindexedParcels = Table<Parcel, PrimaryKey<&Parcel::id>>;

struct LabelledParcel {
    int id = 0;
    int zone = 0;
    std::string label{};
};

} // namespace

// In RocksDB, a reader that races with a compaction reports a missing file or corruption:
// https://github.com/facebook/rocksdb/issues/12469, https://github.com/HarperFast/rocksdb-js/issues/812
TEST_CASE_TEMPLATE("a secondary sees whole commits when the writer acts between its system calls", S, DefaultStore,
                   commits::Shards, commits::Log) {
    SimulatedWriter<S> writer;
    auto reader = commits::follow<S>("store", writer.environment).value();
    for (std::uint64_t round = 0; round < 40 + shortened(600); ++round) {
        writer.step();
        const int before = writer.acknowledged;
        const auto period = 2 + writer.random() % 60;
        int steps_left = 6;
        bool is_writing = false;
        writer.world.on_call([&](const Call&) {
            if (is_writing || steps_left == 0 || writer.random() % period != 0) return;
            --steps_left;
            is_writing = true;
            writer.step();
            is_writing = false;
        });
        const auto refreshed = reader.refresh();
        writer.world.on_call({});
        refreshed.value();
        REQUIRE(commits::check_prefix(reader) >= before);
    }
}

TEST_CASE_TEMPLATE("a secondary sees whole commits at every system call of the writer", S, DefaultStore,
                   commits::Shards, commits::Log) {
    SimulatedWriter<S> writer;
    auto reader = commits::follow<S>("store", writer.environment).value();
    bool is_reading = false;
    std::uint64_t calls = 0;
    std::string first_problem;
    writer.world.on_call([&](const Call& call) {
        if (is_reading || !call.done || ++calls % crash_every() != 0 || !first_problem.empty()) return;
        is_reading = true;
        try { // the hook may run inside a destructor
            reader.refresh().value();
            if (commits::check_prefix(reader) < writer.acknowledged) first_problem = "stale at " + call.path;
        } catch (const Exception& error) {
            first_problem = error.what();
        } catch (...) {
            first_problem = "partial commit at " + call.path;
        }
        is_reading = false;
    });
    for (int step = 0; step < 80; ++step) writer.step();
    writer.world.on_call({});
    CHECK(first_problem == "");
    CHECK(calls > 100);
}

// https://github.com/facebook/rocksdb/issues/14444, https://github.com/facebook/rocksdb/issues/15051
TEST_CASE_FIXTURE(WriterAndSecondary, "a value that a secondary read from the WAL does not hide a flushed one") {
    writer.put("key", "old").value();
    CHECK(reader.refresh().value());
    CHECK(reader.get("key").value() == "old");
    CHECK(!reader.refresh().value());
    writer.put("key", "new").value();
    writer.flush().value();
    CHECK(reader.get("key").value() == "old");
    CHECK(reader.refresh().value());
    CHECK(reader.get("key").value() == "new");
    CHECK(reader.verify().value() > 0);
    CHECK(!writer.refresh().value());
    CHECK(open_secondary("store", {.error_if_exists = true, .environment = &environment}));
}

// https://github.com/facebook/rocksdb/issues/7815, https://github.com/facebook/rocksdb/issues/12821
TEST_CASE_FIXTURE(WriterAndSecondary, "a refresh reads only the new commits") {
    const auto reads_to_follow = [&](int commit) {
        for (int n = 0; n < 2; ++n) { // the first may have to follow a new manifest
            writer.put("count", std::to_string(commit + n)).value();
            const std::uint64_t before = world.calls(CallKind::read);
            CHECK(reader.refresh().value());
            CHECK(reader.get("count").value() == std::to_string(commit + n));
            if (n == 1) return world.calls(CallKind::read) - before;
        }
        return std::uint64_t{0};
    };
    const std::uint64_t with_short_wal = reads_to_follow(0);
    for (int n = 0; n < 50; ++n) writer.put(std::to_string(n), std::string(1'000, 'v')).value();
    CHECK(reads_to_follow(2) == with_short_wal);
    CHECK(!reader.refresh().value());
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a secondary applies erases and new segments without changing its snapshots") {
    writer.erase_range(range("a", "b")).value(); // the first range tombstone changes the manifest
    for (const char* key : {"a", "b", "c", "d"}) writer.put(key, "old").value();
    reader.refresh().value();
    const auto before = reader.snapshot();
    writer.erase_range(range("a", "c")).value();
    writer.erase("c").value();
    for (int n = 0; n < 300; ++n) writer.put("d", std::string(1'000, 'v') + std::to_string(n)).value();
    CHECK(reader.refresh().value());
    CHECK(std::ranges::distance(reader.scan(all())) == 1);
    CHECK(reader.get("d").value()->ends_with("299"));
    CHECK(reader.verify().ok());
    for (const char* key : {"a", "b", "c", "d"}) CHECK(before.get(key).value() == "old");
    writer.put("a", "new").value();
    CHECK(reader.refresh().value());
    CHECK(std::ranges::distance(reader.scan(all())) == 2);
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a secondary follows new maps across several new manifests") {
    CHECK(Map<int, int>::open_existing(reader, "0").error() == Errc::not_found);
    for (int number = 0; number < 3; ++number) {
        Map<int, int>::open(writer, std::to_string(number)).value().put(1, number).value();
        if (number != 2) writer.flush().value();
        reopen();
    }
    reader.refresh().value();
    for (int number = 0; number < 3; ++number)
        CHECK(Map<int, int>::open(reader, std::to_string(number)).value().get(1).value() == number);
}

// RocksDB's secondary has no snapshots for iterators: https://github.com/facebook/rocksdb/issues/11021
TEST_CASE_FIXTURE(WriterAndSecondary, "scans and snapshots and transactions keep their state across a refresh") {
    auto written = Map<int, int>::open(writer, "map").value();
    for (int key = 0; key < 3; ++key) written.put(key, 1).value();
    writer.flush().value();
    reader.refresh().value();
    auto map = Map<int, int>::open(reader, "map").value();
    const auto overwrite = [&](int value) {
        for (int key = 0; key < 3; ++key) written.put(key, value).value();
        writer.compact().value();
        CHECK(reader.refresh().value());
    };

    int sum = 0;
    for (const auto& [key, value] : map.scan()) {
        overwrite(2);
        sum += value;
    }
    CHECK(sum == 3);

    const auto snapshot = reader.snapshot();
    overwrite(3);
    CHECK(snapshot.in(map).get(0).value() == 2);
    for (const auto& [key, value] : snapshot.in(map).scan()) CHECK(value == 2);

    const auto read_twice = [&](auto& t) -> Result<int> {
        const int first = *t.in(map).get(0).value();
        overwrite(4);
        return first + *t.in(map).get(1).value();
    };
    CHECK(transact(reader, read_twice).value() == 6);
    CHECK(map.get(0).value() == 4);

    reader.close().value();
    CHECK(snapshot.in(map).get(0).error() == Errc::closed);
    CHECK(reader.refresh().error() == Errc::closed);
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a table in a secondary notices a new schema and a dropped index") {
    Parcels::open(writer, "parcels").value().put({1, 7}).value();
    reader.refresh().value();
    auto parcels = Parcels::open(reader, "parcels").value();

    Table<LabelledParcel, PrimaryKey<&LabelledParcel::id>>::open(writer, "parcels").value().put({2, 7, "x"}).value();
    reader.refresh().value();
    CHECK(parcels.by<&Parcel::zone>(7).count().value() == 2);
    CHECK(parcels.get(2).value()->zone == 7);

    UnindexedParcels::open(writer, "parcels").value().drop_index({"zone"}).value();
    reader.refresh().value();
    CHECK(parcels.by<&Parcel::zone>(7).count().error() == Errc::incompatible);
    CHECK(parcels.get(1).value()->zone == 7);
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a table that the writer has replaced does not read as empty") {
    Parcels::open(writer, "parcels").value().put({1, 7}).value();
    reader.refresh().value();
    const auto parcels = Parcels::open(reader, "parcels").value();
    const auto before = reader.snapshot();

    Parcels::open(writer, "next").value().put({1, 8}).value();
    drop_table(writer, "parcels").value();
    rename_table(writer, "next", "parcels").value();
    reader.refresh().value();
    const auto check_fails = [](const auto& table, Errc code) {
        const auto fails = [&](const auto& result) { return !result.ok() && result.error() == code; };
        CHECK(fails(table.get(1)));
        CHECK(fails(table.contains(1)));
        CHECK(fails(table.ttl(1)));
        CHECK(fails(table.get_many(std::vector{1, 2})));
        CHECK(fails(table.count()));
        CHECK_FALSE(table.template by<&Parcel::zone>(7).count().ok());
    };
    check_fails(parcels, Errc::not_found);
    check_fails(reader.snapshot().in(parcels), Errc::not_found);
    CHECK(transact(reader, [&](auto& t) { return !t.in(parcels).get(1).ok(); }).value());

    CHECK(before.in(parcels).count().value() == 1);
    CHECK_FALSE(before.in(parcels).get(2).value());
    const auto reopened = Parcels::open(reader, "parcels").value();
    CHECK(reopened.get(1).value()->zone == 8);
    CHECK_FALSE(reader.snapshot().in(reopened).get(2).value());
    check_fails(before.in(reopened), Errc::incompatible);
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a secondary notices a change in a large catalogue entry") {
    const std::string name(2'000, 'p');
    Parcels::open(writer, name).value();
    reader.refresh().value();
    const auto parcels = Parcels::open(reader, name).value();
    drop_table(writer, name).value();
    Parcels::open(writer, name).value();
    reader.refresh().value();
    CHECK(parcels.count().error() == Errc::not_found);
}

// Tests invariant 5 of FrozenFiles.
TEST_CASE("a secondary of a sharded store sees rows and index entries that match its catalogue") {
    const commits::Shards::Options options{.partition = {.shards = 3}};
    bool starts_indexed = false;
    std::function<void(Database&, int)> change;
    SUBCASE("while an index is built") {
        change = [](Database& db, int) { Parcels::open(db, "parcels").value(); };
    }
    SUBCASE("while an index is dropped") {
        starts_indexed = true;
        change = [](Database& db, int) { UnindexedParcels::open(db, "parcels").value().drop_index({"zone"}).value(); };
    }
    SUBCASE("while a field is added") {
        change = [](Database& db, int id) {
            Table<LabelledParcel, PrimaryKey<&LabelledParcel::id>>::open(db, "parcels").value().put({id, id}).value();
        };
    }
    for (int moment = 1, calls = 1; calls >= moment; moment += 3) {
        MemoryWorld world;
        auto store = commits::Shards::open("store", options, world.environment()).value();
        // One shard must be copied before the catalogue, and one after it.
        REQUIRE(detail::BackendAccess::backend(store).shard_index(detail::map_catalogue_key) == 1);
        Database db = std::move(store);
        // A single row, because the entries of several rows would be one atomic cross-shard batch. Both fields vary,
        // so that the row and its index entry land in varying shards.
        UnindexedParcels::open(db, "parcels").value().put({moment, moment}).value();
        if (starts_indexed) Parcels::open(db, "parcels").value();
        calls = 0;
        world.on_call([&](const Call&) {
            if (++calls == moment) change(db, moment);
        });
        auto reader = open_secondary<commits::Shards, Database>("store", options, world.environment());
        world.on_call({});
        CHECK(UnindexedParcels::open(reader.value(), "parcels").value().get(moment).value());
        if (const auto parcels = Parcels::open(*reader, "parcels"))
            CHECK(parcels->by<&Parcel::zone>(moment).count().value() == 1);
        else
            CHECK(parcels.error() == Errc::read_only);
    }
}

// https://github.com/facebook/rocksdb/issues/10433, https://github.com/facebook/rocksdb/pull/8313
TEST_CASE_FIXTURE(WriterAndSecondary, "a secondary writes no file and rejects writes") {
    writer.put("key", "value", {.expires_in = 1h}).value();
    const auto changes = [&] {
        return world.calls(CallKind::write) + world.calls(CallKind::resize) + world.calls(CallKind::lock) +
               world.calls(CallKind::remove) + world.calls(CallKind::rename);
    };
    const std::uint64_t before = changes();
    reader.refresh().value();
    CHECK(reader.put("key", "other").error().message().contains("open as a secondary"));
    CHECK(reader.compact().error() == Errc::read_only);
    CHECK(Map<int, int>::open(reader, "new").error() == Errc::read_only);
    CHECK(transact(reader, [](auto& t) { return t.put("key", "other"); }).error() == Errc::read_only);
    CHECK(reader.get("key").value() == "value");
    world.clock().sleep_for(2h);
    CHECK(!reader.get("key").value());
    reader.close().value();
    CHECK(changes() == before);
    const auto locked = Database::open("store", {.read_only = true, .environment = &environment});
    CHECK(locked.error().message().contains("open_secondary()"));
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a secondary reports real damage and keeps its state") {
    writer.put("key", "flushed").value();
    writer.flush().value();
    reader.refresh().value();
    for (int n = 0; n < 3; ++n) writer.put("key", "logged", {.sync = true}).value();
    std::string log;
    const auto names = world.files().list("store").value();
    for (const std::string& name : names)
        if (world.contents("store/" + name).value().contains("logged")) log = "store/" + name;

    std::string expected = "flushed";
    SUBCASE("in a synced frame") { world.flip(log, 100, 1).value(); }
    SUBCASE("in a segment header") { world.flip(log, 20, 1).value(); }
    SUBCASE("in the manifest") { world.flip(file_named("manifest-"), 20, 1).value(); }
    SUBCASE("a lost SSTable") {
        world.files().remove(file_named("table-")).value();
        expected = "logged"; // the secondary still has the file open
    }
    CHECK(follow().error() == Errc::corruption);
    static_cast<void>(reader.refresh());
    CHECK(reader.get("key").value() == expected);
}

TEST_CASE("a secondary does not take a long stretch of damage for the end of the WAL") {
    MemoryWorld world;
    const Environment environment = world.environment();
    test_stores::Tree::Options options;
    options.log.segment_bytes_min = 4_MiB;
    auto writer = test_stores::Tree::open("store", options, environment).value();
    for (int n = 0; n < 30; ++n) writer.put("key", std::string(100_KiB, 'x'), {.sync = true}).value();
    const auto names = world.files().list("store").value();
    for (const std::string& name : names)
        if (world.contents("store/" + name).value().contains("xxxxxxxx"))
            world.files()
                .open("store/" + name, OpenMode::write)
                .value()
                ->write_at(4_KiB, std::string(2_MiB, 0))
                .value();
    const auto reader = open_secondary("store", {.environment = &environment});
    REQUIRE_FALSE(reader.has_value());
    CHECK(reader.error() == Errc::corruption);
}

TEST_CASE("a secondary forgets a failed write after resume() whenever it has refreshed") {
    using S = test_stores::SharedWrittenTree;
    bool has_refreshed = true;
    for (int at = 0; std::exchange(has_refreshed, false); ++at) {
        CAPTURE(at);
        MemoryWorld world;
        auto writer = S::open("store", {}, world.environment()).value();
        writer.put("key", "before").value();
        writer.sync().value();
        auto reader = open_secondary<S>("store", {}, world.environment()).value();
        world.inject({.kind = CallKind::write, .bytes_done = 1000, .path = "log-"}); // the whole frame is written
        REQUIRE(!writer.put("key", "failed"));
        world.on_call([&, calls = 0](const Call&) mutable {
            if (calls++ != at) return;
            reader.refresh().value();
            has_refreshed = true;
        });
        writer.resume().value();
        world.on_call({});
        reader.refresh().value();
        CHECK(reader.get("key").value() == "before");
    }
}

// A read is not atomic with a write, so it can return the mark of the synced segment, and then the rest of an edit.
TEST_CASE("a secondary notices a manifest edit whose first bytes it has read too early") {
    bool was_torn = true;
    for (int at = 0; std::exchange(was_torn, false); ++at) {
        CAPTURE(at);
        WriterAndSecondary pair;
        pair.writer.put("key", "value", {.sync = true}).value();
        const std::string path = pair.file_named("manifest-");
        const std::size_t end = detail::engine::Manifest::read(pair.environment, "store").value().bytes();
        const auto file = pair.world.files().open(path, OpenMode::write).value();
        const auto start = [&] { return pair.world.contents(path).value().substr(end, 16); };
        std::string hidden;
        bool is_writing = false;
        pair.world.on_call([&, reads = 0](const Call& call) mutable {
            if (is_writing || call.kind != CallKind::read || !call.path.ends_with(path)) return;
            is_writing = true;
            if (!call.done && reads++ == at) {
                const std::string mark = start();
                pair.writer.flush().value();
                hidden = start();
                file->write_at(end, mark).value();
                was_torn = true;
            } else if (!hidden.empty()) {
                file->write_at(end, std::exchange(hidden, {})).value();
            }
            is_writing = false;
        });
        const auto reader = pair.follow();
        pair.world.on_call({});
        CHECK(reader.value().get("key").value() == "value");
        REQUIRE((was_torn || at > 1));
    }
}

TEST_CASE("a secondary opens while kvilt 0.37 commits a bulk load") {
    const commits::Shards::Options options{.partition = {.shards = 3}};
    MemoryWorld world;
    const auto store = commits::Shards::open("store", options, world.environment()).value();
    world.files().open("store/KVILT-LOADING", OpenMode::create).value();
    CHECK(open_secondary<commits::Shards, Database>("store", options, world.environment()).has_value());
}

TEST_CASE_FIXTURE(WriterAndSecondary, "a secondary survives every failed read and refuses a different store") {
    for (std::uint64_t call = 1;; ++call) {
        writer.put("key", call).value();
        world.inject({.call = call});
        const auto refreshed = reader.refresh();
        world.clear_faults();
        if (refreshed.ok()) break;
        CHECK(reader.get<std::uint64_t>("key").value().value_or(0) == call - 1);
        CHECK(reader.refresh().value());
    }
    writer.close().value();
    remove_tree(world.files(), "store").value();
    CHECK(reader.refresh().error() == Errc::not_found);
    writer = open();
    CHECK(reader.refresh().error() == Errc::incompatible);
    CHECK(reader.contains("key").value());
}
