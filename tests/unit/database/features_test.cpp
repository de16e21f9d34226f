// Tests backups, bulk loads, the change feed, compression, metrics and events on a Database, alone and together.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/map.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../error_of.hpp"
#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Algorithm = compression::Kind;
using Keys = std::vector<std::string>;

// Stands in for LZ4 in a build without it. Encodes runs as pairs of a length and a byte.
struct RunLengths {
    [[maybe_unused]] static constexpr Algorithm kind = Algorithm::lz4;

    static bool compress(Bytes from, std::string& to) {
        to.clear();
        for (std::size_t run = 0; !from.empty(); from.remove_prefix(run)) {
            run = std::min({from.find_first_not_of(from[0]), from.size(), std::size_t{127}});
            to += {static_cast<char>(run), from[0]};
        }
        return true;
    }
    static bool decompress(Bytes from, char* to, std::size_t bytes) {
        std::string body;
        for (; from.size() >= 2; from.remove_prefix(2)) body.append(static_cast<unsigned char>(from[0]), from[1]);
        return body.size() == bytes && body.copy(to, bytes) == bytes;
    }
};

#ifdef KVILT_WITH_LZ4
using Available = compression::Linked;
#else
using Available = compression::Libraries<RunLengths>;
#endif

template <class Libraries = Available>
Result<Database> open_in(MemoryWorld& world, DatabaseOptions options = {}, const std::string& directory = "db") {
    const Environment environment = world.environment();
    options.environment = &environment;
    if (!options.map_files) world.inject({.kind = CallKind::map, .for_ever = true, .path = directory + "/"});
    return Database::open<Libraries>(directory, options);
}

// Calls check(options) with no feature, with each feature alone, and with all of them.
void with_each_option(void (*check)(const DatabaseOptions&)) {
    std::vector<DatabaseOptions> all{
        {},
        {.compression = Algorithm::lz4},
        {.change_feed = true},
        {.map_files = true},
        {.compression = Algorithm::lz4, .map_files = true, .change_feed = true},
        {.metrics = true},
        {.compression = Algorithm::lz4, .change_feed = true, .on_event = [](const Event&) {}}};
    if (Available::codecs.has(Algorithm::zstd)) all.push_back({.compression = Algorithm::zstd});
    for (std::size_t variant = 0; variant < all.size(); ++variant) {
        CAPTURE(variant);
        all[variant].memtable_bytes_max = 64_KiB;
        all[variant].cache_bytes_max = 64_KiB;
        check(all[variant]);
    }
}

constexpr int filler_count = 600;
constexpr std::size_t filler_bytes = filler_count * 1000;

std::string filler_key(int n) { return "filler/" + std::to_string(1000 + n); }
std::string filler_value(int n) { return std::string(1000, static_cast<char>('a' + n % 26)); }

// Writes several memtables' worth of compressible values.
void fill(Database& db) {
    for (int n = 0; n < filler_count; ++n) db.put(filler_key(n), filler_value(n)).value();
    db.flush().value();
}

bool is_filled(const Database& db) {
    int right = 0;
    for (int n = 0; n < filler_count; ++n) right += db.get(filler_key(n)).value() == filler_value(n);
    int n = filler_count;
    for (const auto& [key, value] : db.scan(prefix("filler/")).reverse()) {
        --n;
        right += key == filler_key(n) && value == filler_value(n);
    }
    return right == 2 * filler_count;
}

bool is_compressed(Database& db) {
    db.compact().value();
    return db.stats().sstable_bytes < filler_bytes * 3 / 4;
}

Keys drain(auto& feed) {
    Keys keys;
    while (const auto commit = feed.next().value())
        for (const Change& change : *commit) keys.emplace_back(change.key);
    return keys;
}

std::size_t count_files(MemoryWorld& world, Bytes start, const std::string& directory = "db") {
    const Keys names = world.files().list(directory).value();
    return static_cast<std::size_t>(std::ranges::count_if(names, [&](Bytes name) { return name.starts_with(start); }));
}

struct Town {
    int id = 0;
    std::string country;
};
using Towns = Table<Town, PrimaryKey<&Town::id>, AutoIncrement, kvilt::Index<&Town::country>>;

void load_towns(Database& db) {
    auto towns = Towns::open(db, "towns").value();
    BulkLoad load(db, {.memory_bytes_max = 64_KiB});
    for (int id = 2000; id > 0; --id) load.in(towns).put({id, id % 2 == 0 ? "even" : "odd"});
    load.put("loaded", "briefly", {.expires_in = 10s});
    CHECK(!towns.contains(7).value());
    load.commit().value();
}

bool has_towns(Database& db) {
    const auto towns = Towns::open(db, "towns").value();
    return towns.verify().value() == 2000 && towns.by<&Town::country>("odd").count().value() == 1000 &&
           db.ttl("loaded").value() > 9s && db.ttl("loaded").value() <= 10s;
}

} // namespace

TEST_SUITE("database features") {
    TEST_CASE("a removed drive yields errors, and loses nothing once it is back") {
        MemoryWorld world;
        const Environment environment = world.environment();
        const DatabaseOptions options{
            .memtable_bytes_max = 64_KiB, .cache_bytes_max = 64_KiB, .change_feed = true, .environment = &environment};
        auto db = Database::open("db", options).value();
        auto feed = subscribe(db).value();
        fill(db);
        CHECK(drain(feed).size() == filler_count);
        auto secondary = open_secondary("db", options).value();
        for (const char* value : {"first", "second", "third"}) {
            db.put("unflushed", value).value();
            secondary.refresh().value();
            CHECK(secondary.get("unflushed").value() == value);
        }
        CHECK(is_filled(secondary));
        db.verify().value();

        world.inject({.for_ever = true});
        int failures = 0;
        for (int n = 0; n < filler_count; ++n) {
            const auto value = db.get(filler_key(n));
            failures += !value.ok();
            CHECK((value.ok() ? value.value() == filler_value(n) : value.error() == Errc::io));
        }
        CHECK(failures > filler_count / 2);
        CHECK(db.put("refused", "").error() == Errc::io);
        CHECK_FALSE(db.verify().ok());
        world.clear_faults();
        db.resume().value();
        CHECK(is_filled(db));
        CHECK(world.calls(CallKind::map) == 0);

        for (const bool maps : {false, true}) {
            const auto killed = world.kill();
            const auto reopened = open_in(*killed, {.map_files = maps}).value();
            CHECK(is_filled(reopened));
            CHECK(reopened.get("unflushed").value() == "third");
        }
    }

    TEST_CASE("the filters and indexes count against the cache") {
        constexpr int count = 20'000;
        MemoryWorld world;
        Database db = open_in(world).value();
        BulkLoad load(db);
        for (int n = 0; n < count; ++n) load.put(std::to_string(100'000 + 2 * n), "");
        load.commit().value();
        db.close().value();
        for (const std::size_t limit : {std::size_t{64_KiB}, std::size_t{1_MiB}}) {
            CAPTURE(limit);
            db = open_in(world, {.cache_bytes_max = limit}).value();
            for (int n = 0; n < count; n += 100) CHECK(!db.get(std::to_string(100'001 + 2 * n)).value());
            CHECK(db.stats().cache_bytes <= limit);
            if (limit == 1_MiB) CHECK(db.stats().cache_bytes > 4 * count); // the whole filter
            if (limit == 64_KiB) CHECK(db.stats().cache_misses > 50);      // its pages
            for (int n = 0; n < count; n += 100) CHECK(db.get(std::to_string(100'000 + 2 * n)).value() == "");
            db.close().value();
        }
    }

    TEST_CASE("cursors satisfy the laws with every option") {
        with_each_option([](const DatabaseOptions& options) {
            MemoryWorld world;
            Database db = open_in(world, options).value();
            CHECK(laws::check_scans(db, {.cursors = 4}) == "");
        });
    }

    TEST_CASE("a restored backup and a checkpoint keep loaded tables, TTLs, the compression and the feed's setting") {
        with_each_option([](const DatabaseOptions& options) {
            MemoryWorld world;
            Database db = open_in(world, options).value();
            fill(db);
            load_towns(db);
            db.put("last", "in the WAL").value();
            const std::string position = options.change_feed ? subscribe(db).value().position() : "";
            Backups backups("backups", world.environment());
            backups.add(db).value();
            const Backup second = backups.add(db).value();
            CHECK(second.written_bytes < second.bytes / 2);
            backups.keep_last(1).value();
            CHECK(world.files().exists("backups/000001").value() == false);
            CHECK(backups.verify().value() > 0);
            backups.restore("restored").value();
            db.checkpoint("checkpoint").value();
            for (const char* directory : {"restored", "checkpoint"}) {
                Database copy = open_in(world, {}, directory).value();
                CHECK(is_filled(copy));
                CHECK(has_towns(copy));
                CHECK(copy.get("last").value() == "in the WAL");
                CHECK(is_compressed(copy) == options.compression.has_value());
                CHECK(error_of(subscribe(copy, position)) ==
                      (options.change_feed ? Errc::history_unavailable : Errc::invalid_option));
                CHECK(subscribe(copy).has_value() == options.change_feed);
            }
        });
    }

    TEST_CASE("secondaries, read-only opens, salvage, copy and destroy work with every option") {
        with_each_option([](const DatabaseOptions& options) {
            MemoryWorld world;
            const Environment environment = world.environment();
            Database db = open_in(world, options).value();
            fill(db);
            const DatabaseOptions reading{.map_files = options.map_files, .environment = &environment};
            Database secondary = open_secondary<Database, Available>("db", reading).value();
            load_towns(db);
            db.compact().value();
            CHECK(is_filled(secondary));
            CHECK(secondary.refresh().value());
            CHECK(has_towns(secondary));
            Database copied = open_in(world, options, "copied").value();
            kvilt::copy(db, copied).value();
            CHECK(compare(db, copied).value().count == 0);
            db.close().value();

            CHECK(salvage<Database, Available>("db", "saved", {.environment = environment}).value().losses.empty());
            CHECK(is_filled(open_in(world, {}, "saved").value()));
            db = open_in(world, {.map_files = options.map_files, .read_only = true}).value();
            CHECK(is_filled(db));
            CHECK(Backups("backups", environment).add(db));
            CHECK(error_of(BulkLoad(db).commit()) == Errc::read_only);
            CHECK(error_of(discard_history(db)) == Errc::read_only);
            CHECK(subscribe(db).has_value() == options.change_feed);
            db.close().value();
            CHECK(kvilt::destroy("db", {.environment = environment}));
            CHECK(world.files().exists("db").value() == false);
        });
    }

    TEST_CASE("a secondary refuses what needs the writer and has metrics of its own") {
        MemoryWorld world;
        const Environment environment = world.environment();
        Database db = open_in(world, {.change_feed = true}).value();
        Database secondary =
            open_secondary("db", {.change_feed = true, .metrics = true, .environment = &environment}).value();
        CHECK(error_of(Backups("backups", environment).add(secondary)) == Errc::read_only);
        CHECK(error_of(BulkLoad(secondary).commit()) == Errc::read_only);
        CHECK(error_of(subscribe(secondary)) == Errc::invalid_argument);
        CHECK(error_of(discard_history(secondary)) == Errc::invalid_argument);
        const std::uint64_t before = metrics_of(secondary)[StoreCall::get].count();
        CHECK(!secondary.get("a").value());
        CHECK(metrics_of(secondary)[StoreCall::get].count() == before + 1);
    }

    TEST_CASE("feeds and loads outlive their database") {
        MemoryWorld world;
        Database first = open_in(world, {.change_feed = true, .metrics = true}).value();
        auto feed = subscribe(first).value();
        BulkLoad load(first, {.memory_bytes_max = 64_KiB});
        for (int n = filler_count; n-- > 0;) load.put(filler_key(n), filler_value(n));
        Database db = std::move(first);
        db.put("a", "1").value();
        CHECK(drain(feed) == Keys{"a"});
        CHECK(count_files(world, "table-") > 0);
        db.close().value();
        CHECK(count_files(world, "table-") == 0);
        CHECK(error_of(load.commit()) == Errc::closed);
        CHECK(error_of(feed.next(1s)) == Errc::closed);
        CHECK(error_of(subscribe(db)) == Errc::closed);
        CHECK(error_of(discard_history(db)) == Errc::closed);
        CHECK(error_of(Backups("backups", world.environment()).add(db)) == Errc::closed);
        CHECK(error_of(BulkLoad(db).commit()) == Errc::closed);
        CHECK(thrown_by([&] { (void)metrics_of(db); }) == Errc::closed);
    }

    TEST_CASE("the callbacks of backups and initial copies cannot close the database") {
        MemoryWorld world;
        Database db = open_in(world, {.change_feed = true}).value();
        db.put("a", "1").value();
        std::vector<std::optional<Errc>> errors;
        CHECK(copy_and_subscribe(db, [&](const Commit&) { errors.push_back(error_of(db.close())); }));
        Backups backups("backups", world.environment());
        backups.on_progress([&](std::uint64_t, std::uint64_t) { errors.push_back(error_of(db.close())); });
        CHECK(backups.add(db));
        CHECK(errors.size() >= 2);
        CHECK(std::ranges::all_of(errors, [](auto error) { return error == Errc::invalid_argument; }));
    }

    TEST_CASE("a load refuses the collections of another database and an indexed table that has rows") {
        MemoryWorld world;
        Database db = open_in(world).value();
        Database other = open_in(world, {}, "other").value();
        const auto numbers = Map<int, int>::open(other, "numbers").value();
        BulkLoad foreign(db);
        foreign.in(numbers).put(1, 1);
        CHECK(error_of(foreign.commit()) == Errc::invalid_argument);
        load_towns(db);
        auto towns = Towns::open(db, "towns").value();
        CHECK(towns.insert({.country = "new"}).value() == 2001);
        BulkLoad again(db);
        again.in(towns).put({3000, "late"});
        CHECK(error_of(again.commit()) == Errc::exists);
    }

    TEST_CASE("a database with all features off writes no history and an idle open writes nothing") {
        MemoryWorld world;
        Database db = open_in(world, {.memtable_bytes_max = 64_KiB}).value();
        fill(db);
        CHECK(is_filled(db));
        CHECK(!is_compressed(db));
        CHECK(error_of(subscribe(db)) == Errc::invalid_option);
        CHECK(discard_history(db));
        CHECK(thrown_by([&] { (void)metrics_of(db); }) == Errc::invalid_option);
        db.compact().value();
        db.put("a", "1").value();
        db.close().value();
        CHECK(count_files(world, "HISTORY") + count_files(world, "history-") == 0);
        open_in(world).value().close().value();
        const auto changes = [&] { return world.calls(CallKind::write) + world.calls(CallKind::sync); };
        const std::uint64_t before = changes();
        open_in(world, {.compression = Algorithm::lz4, .metrics = true}).value().close().value();
        CHECK(changes() == before);
        CHECK(error_of(subscribe(db = open_in(world, {.change_feed = true, .read_only = true}).value())) ==
              Errc::invalid_option);
    }

    TEST_CASE("loads spill within the memory budget, and the last value wins over several merge passes") {
        MemoryWorld world;
        Database db = open_in(world, {.memory_bytes_max = 1_MiB}).value();
        BulkLoad even(db);
        BulkLoad odd(db);
        for (int stale = 4; stale >= 0; --stale)
            for (int n = filler_count; n-- > 0;) (n % 2 == 0 ? even : odd).put(filler_key(n), filler_value(n + stale));
        CHECK(count_files(world, "table-") >= 5 * filler_bytes / 64_KiB - 4);
        even.commit().value();
        odd.commit().value();
        CHECK(is_filled(db));
        CHECK(count_files(world, "table-") <= 2);
    }

    TEST_CASE("the feed and its limit survive a power loss and opens with default options") {
        MemoryWorld first;
        open_in(first).value().put("before", "the feed", {.sync = true}).value();
        Database db = open_in(first, {.change_feed = true, .history_bytes_max = 2 * filler_bytes}).value();
        const std::string position = subscribe(db).value().position();
        const auto world = first.crash(CrashChoice::nothing_unsynced());
        for (const bool exceeds_limit : {false, true}) {
            Database reopened = open_in(*world, {.memtable_bytes_max = 64_KiB}).value();
            fill(reopened);
            if (exceeds_limit) fill(reopened);
            auto feed = subscribe(reopened, position);
            CHECK(error_of(feed) == (exceeds_limit ? std::optional(Errc::history_unavailable) : std::nullopt));
            if (feed) CHECK(drain(*feed).size() == filler_count);
        }
    }

    TEST_CASE("discard_history turns the feed off atomically") {
        MemoryWorld world;
        Database db = open_in(world, {.memtable_bytes_max = 64_KiB, .change_feed = true}).value();
        auto feed = subscribe(db).value();
        fill(db);
        REQUIRE(count_files(world, "history-") > 0);
        std::vector<std::unique_ptr<MemoryWorld>> crashed;
        world.on_call([&](const Call&) { crashed.push_back(world.crash(CrashChoice::seeded(crashed.size(), 50))); });
        discard_history(db).value();
        world.on_call({});
        crashed.push_back(world.crash(CrashChoice::nothing_unsynced()));
        bool is_on = true;
        for (const auto& after : crashed) {
            Database recovered = open_in(*after).value();
            auto resumed = subscribe(recovered, feed.position());
            if ((is_on = resumed.has_value()))
                CHECK(drain(*resumed).size() == filler_count);
            else
                CHECK(count_files(*after, "history-") == 0);
        }
        CHECK(!is_on);
        CHECK(error_of(feed.next()) == Errc::history_unavailable);
        CHECK(error_of(subscribe(db)) == Errc::invalid_option);
        fill(db);
        CHECK(count_files(world, "HISTORY") + count_files(world, "history-") == 0);
        db.close().value();
        db = open_in(world, {.change_feed = true}).value();
        CHECK(error_of(subscribe(db, feed.position())) == Errc::history_unavailable);
        CHECK(is_filled(db));
    }

    TEST_CASE("an I/O error during an open never turns the feed off") {
        MemoryWorld first;
        Database db = open_in(first, {.memtable_bytes_max = 64_KiB, .change_feed = true}).value();
        const std::string position = subscribe(db).value().position();
        fill(db);
        db.close().value();
        for (std::uint64_t call = 1; call <= 16; ++call) {
            const auto world = first.kill();
            world->inject({.call = call, .path = "HISTORY"});
            static_cast<void>(open_in(*world));
            world->clear_faults();
            Database reopened = open_in(*world).value();
            auto feed = subscribe(reopened, position).value();
            CHECK(drain(feed).size() == filler_count);
        }
    }

    TEST_CASE("a replica follows typed changes with TTLs and starts over after a bulk load") {
        MemoryWorld world;
        Database db = open_in(world, {.compression = Algorithm::lz4, .change_feed = true}).value();
        auto numbers = Map<int, int>::open(db, "numbers").value();
        auto feed = subscribe(db).value();
        transact(db, [&](auto& t) { t.in(numbers).put(1, 10, {.expires_in = 20s}); }).value();
        int seen = 0;
        const auto add = [&](int key, std::optional<int> value, auto expires_at) {
            seen += expires_at ? key + *value : 0;
        };
        numbers.visit_changes(*feed.next().value(), add).value();
        CHECK(seen == 11);
        load_towns(db);
        CHECK(thrown_by([&] { drain(feed); }) == Errc::history_unavailable);

        Database replica = open_in(world, {}, "replica").value();
        const auto write = [&](const Commit& commit) { return kvilt::apply(replica, commit, "position"); };
        feed = copy_and_subscribe(db, write).value();
        numbers.put(2, 20).value();
        while (const auto commit = feed.next().value()) write(*commit).value();
        CHECK(has_towns(replica));
        CHECK(Map<int, int>::open(replica, "numbers").value().ttl(1).value() == 20s);
        CHECK(Map<int, int>::open(replica, "numbers").value().get(2).value() == 20);

        Database moved = open_in(world, {}, "moved").value();
        LiveCopy move(db, moved);
        move.catch_up().value();
        numbers.put(3, 30, {.expires_in = 30s}).value();
        move.finish().value();
        CHECK(compare(db, moved).value().count == 0);
    }

    TEST_CASE("compression can be turned on and off, and continues if the option is omitted") {
        MemoryWorld world;
        Database db = open_in(world).value();
        fill(db);
        CHECK(!is_compressed(db));
        const auto rewrite = [&](std::optional<Algorithm> algorithm) {
            db.close().value();
            db = open_in(world, {.compression = algorithm, .cache_bytes_max = 64_KiB}).value();
            db.put(filler_key(7), filler_value(7)).value();
            db.flush().value();
            CHECK(is_filled(db)); // from files of both kinds
            return is_compressed(db);
        };
        CHECK(rewrite(Algorithm::lz4));
        CHECK(rewrite(std::nullopt));
        CHECK(db.stats().cache_misses > 0);
        CHECK(db.verify().value() > 0);
        CHECK(!rewrite(Algorithm::none));
        CHECK(!rewrite(std::nullopt));
        db.close().value();
        CHECK(open_in<compression::Libraries<>>(world));
    }

    TEST_CASE("a build without the library says how to get it and changes nothing") {
        using Nothing = compression::Libraries<>;
        const auto says_how = [](const auto& result, Errc code) {
            return error_of(result) == code && result.error().message().contains("link the CMake target kvilt::lz4");
        };
        MemoryWorld world;
        const Environment environment = world.environment();
        CHECK(says_how(open_in<Nothing>(world, {.compression = Algorithm::lz4}), Errc::invalid_option));
        CHECK(error_of(open_in(world, {.compression = Algorithm{200}})) == Errc::invalid_option);
        CHECK(world.files().exists("db").value() == false);
        Database db = open_in(world, {.compression = Algorithm::lz4}).value();
        fill(db);
        db.close().value();
        const std::uint64_t writes = world.calls(CallKind::write);
        CHECK(says_how(open_in<Nothing>(world, {.change_feed = true}), Errc::incompatible));
        CHECK(says_how(open_secondary<Database, Nothing>("db", {.environment = &environment}), Errc::incompatible));
        CHECK(world.calls(CallKind::write) == writes);
        CHECK(says_how(salvage<Database, Nothing>("db", "saved", {.environment = environment}), Errc::incompatible));
        CHECK(is_filled(open_in(world).value()));
    }

    TEST_CASE("compact() applies a new compression option to a store that has nothing else to compact") {
        MemoryWorld world;
        std::vector<std::uint64_t> sizes;
        for (const Algorithm algorithm : {Algorithm::none, Algorithm::lz4, Algorithm::none}) {
            Database db = open_in(world, {.compression = algorithm}).value();
            if (sizes.empty()) db.put("key", std::string(20'000, 'v')).value();
            db.compact().value();
            sizes.push_back(db.stats().sstable_bytes);
        }
        CHECK(sizes[1] < sizes[0] / 2);
        CHECK(sizes[2] == sizes[0]);
    }

    TEST_CASE("a read-only checkpoint can be subscribed to from its end") {
        MemoryWorld world;
        Database db = open_in(world, {.change_feed = true}).value();
        db.put("key", "value").value();
        db.checkpoint("copy").value();
        const Environment environment = world.environment();
        Database copy = Database::open("copy", {.read_only = true, .environment = &environment}).value();
        CHECK(!subscribe(copy).value().next().value());
    }

    TEST_CASE("a damaged compressed block is reported and salvage keeps the others") {
        MemoryWorld world;
        Database db = open_in(world, {.compression = Algorithm::lz4}).value();
        fill(db);
        db.close().value();
        const Keys names = world.files().list("db").value();
        for (const std::string& name : names)
            if (name.starts_with("table-")) world.flip("db/" + name, 20, 1).value();
        db = open_in(world).value();
        CHECK(error_of(db.get(filler_key(0))) == Errc::corruption);
        CHECK(error_of(db.verify()) == Errc::corruption);
        CHECK(error_of(Backups("backups", world.environment()).add(db)) == Errc::corruption);
        db.close().value();
        CHECK(salvage<Database, Available>("db", "saved", {.environment = world.environment()}).value().losses.size() ==
              1);
        CHECK(open_in(world, {}, "saved").value().get(filler_key(500)).value() == filler_value(500));
    }

    TEST_CASE("metrics count calls, searches, tasks, errors and the age of snapshots") {
        MemoryWorld world;
        Database db = open_in(world, {.metrics = true}).value();
        db.put("a", "1").value();
        db.flush().value();
        CHECK(db.get("a").value() == "1");
        transact(db, [](auto& t) { t.put("b", "2"); }).value();
        for (const auto& [key, value] : db.scan(prefix("a"))) CHECK(value == "1");
        const auto snapshot = db.snapshot();
        world.clock().advance(3s);
        world.inject({.kind = CallKind::sync});
        CHECK(error_of(db.sync()) == Errc::io);
        const Metrics metrics = metrics_of(db);
        for (const StoreCall call : {StoreCall::put, StoreCall::get, StoreCall::transaction, StoreCall::scan})
            CHECK(metrics[call].count() == 1);
        CHECK(metrics[TableSearch::found] == 1);
        CHECK(metrics[BackgroundTask::flush].count() == 1);
        CHECK(metrics[StallCause::sync].count() > 0);
        CHECK(metrics[Errc::io] == 1);
        CHECK(metrics.oldest_snapshot_age == 3s);
        CHECK(metrics.prometheus().contains("kvilt_writable 0"));
    }

    TEST_CASE("a hook implies metrics, may read and throw, and cannot close the database") {
        MemoryWorld world;
        std::optional<Database> db;
        std::vector<EventKind> kinds;
        const auto hook = [&](const Event& event) {
            kinds.push_back(event.kind);
            if (event.kind != EventKind::flush) return;
            CHECK(db->get("a").value() == "1");
            CHECK(error_of(db->close()) == Errc::invalid_argument);
            throw 1;
        };
        db = open_in(world, {.on_event = hook}).value();
        db->put("a", "1").value();
        db->flush().value();
        CHECK(kinds == std::vector{EventKind::opened, EventKind::flush});
        load_towns(*db);
        db->flush().value();
        CHECK(std::ranges::count(kinds, EventKind::load) == 1);
        CHECK(metrics_of(*db)[BackgroundTask::load].count() == 1);
    }

    TEST_CASE("sync_interval makes writes durable after that time") {
        MemoryWorld world;
        CHECK(error_of(open_in(world, {.sync_interval = -1ms})) == Errc::invalid_option);
        Database db = open_in(world, {.sync_interval = 5ms}).value();
        db.put("a", "1").value();
        const auto is_durable = [&] {
            const auto after = world.crash(CrashChoice::nothing_unsynced());
            return open_in(*after).value().contains("a").value();
        };
        CHECK(!is_durable());
        world.clock().advance(5ms);
        world.run_pending();
        CHECK(is_durable());
    }

    TEST_CASE("backups, a subscriber and discard_history run while threads write to real files") {
        std::string top = (std::filesystem::temp_directory_path() / "kvilt-features-XXXXXX").string();
        REQUIRE(::mkdtemp(top.data()) != nullptr);
        std::atomic<int> events = 0;
        Database db = Database::open<Available>(top + "/db", {.memtable_bytes_max = 64_KiB,
                                                              .compression = Algorithm::lz4,
                                                              .change_feed = true,
                                                              .on_event = [&](const Event&) { ++events; }})
                          .value();
        auto feed = subscribe(db).value();
        std::thread writer([&] {
            for (int round = 0; round < 3; ++round) fill(db);
        });
        for (int n = 0; n < filler_count;)
            if (const auto commit = feed.next(1s).value()) REQUIRE(commit->begin()->key == filler_key(n++));
        Backups backups(top + "/backups");
        backups.add(db).value();
        discard_history(db).value();
        writer.join();
        CHECK(metrics_of(db).stats.flushes > 3);
        db.close().value();
        CHECK(events > 3);
        for (const auto& entry : std::filesystem::directory_iterator(top + "/db"))
            CHECK(!entry.path().filename().string().starts_with("history-"));
        backups.restore(top + "/restored").value();
        CHECK(is_filled(Database::open<Available>(top + "/restored").value()));
        std::filesystem::remove_all(top);
    }
}
