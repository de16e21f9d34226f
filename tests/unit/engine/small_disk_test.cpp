// Runs stores with default options on small, real disks. For a long run, set KVILT_DISK_MIB=64 KVILT_DISK_WRITES=20.
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../overwrites.hpp"
#include "../../small_disk.hpp"
#include "../../stores.hpp"
#include <random>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;

namespace {

using overwrites::error_of;
using overwrites::key_of;
using overwrites::overwrite;
using test_stores::ArtLog;
using test_stores::SharedExpiringLog;
using test_stores::SharedFeedTree;
using test_stores::SharedTree; // the README's durable store
using test_stores::Tree;
using TreeShards = test_stores::HashShards<SharedTree>;

template <class Target>
std::uint64_t put_until_full(Target& target) {
    for (std::uint64_t count = 0;; ++count)
        if (const auto put = target.put(key_of(count * 7919 % 100'000), std::string(4000, 'v')); !put) {
            REQUIRE_MESSAGE(put.error() == Errc::full, error_of(put));
            return count;
        }
}

} // namespace

TEST_CASE_TEMPLATE("random overwrites never fill a small disk", S, Database, SharedTree, Tree, TreeShards, ArtLog,
                   SharedExpiringLog) {
    overwrite<S>(false);
}

TEST_CASE_TEMPLATE("sequential overwrites never fill a small disk", S, Database, ArtLog) { overwrite<S>(true); }

TEST_CASE_TEMPLATE("concurrent overwrites never fill a small disk", S, Database, TreeShards, SharedExpiringLog) {
    const SmallDisk disk(16);
    if (!disk) return;
    auto store = S::open(disk.store()).value();
    std::string errors[4];
    std::vector<std::thread> writers;
    for (std::string& error : errors)
        writers.emplace_back([&store, &error, random = std::mt19937_64(test_seed() + writers.size())]() mutable {
            for (auto left = 1000 * from_environment("KVILT_DISK_WRITES", 2); left > 0 && error.empty(); --left)
                error = error_of(store.put(key_of(random() % 1600), std::string(4000, 'v')));
        });
    for (std::thread& writer : writers) writer.join();
    for (const std::string& error : errors) CHECK(error == "");
}

TEST_CASE_TEMPLATE("overwrites continue after another program has taken most of the disk", S, Database, ArtLog) {
    const SmallDisk disk(128);
    if (!disk) return;
    auto store = S::open(disk.store()).value();
    for (std::uint64_t n = 0; n < 4000; ++n) {
        if (n == 1000) {
            disk.fill();
            disk.leave(1_MiB);
        }
        REQUIRE(error_of(store.put(key_of(n % 100), std::string(4000, 'v'))) == "");
    }
}

TEST_CASE_TEMPLATE("puts resume by themselves after erases on a full disk", S, Database, SharedTree, Tree, TreeShards,
                   ArtLog) {
    const SmallDisk disk(6);
    if (!disk) return;
    auto store = S::open(disk.store()).value();
    const std::uint64_t count = put_until_full(store);
    CHECK(count * 4000 > 3_MiB);
    for (std::uint64_t n = 0; n < count; n += 2) REQUIRE(error_of(store.erase(key_of(n * 7919 % 100'000))) == "");
    for (std::uint64_t n = 0; n < count / 4; ++n)
        REQUIRE(error_of(store.put("new" + key_of(n), std::string(4000, 'v'))) == "");
}

TEST_CASE("a closed store opens, erases, drops a map and writes again after another program has filled the disk") {
    for (const bool has_tables : {true, false})
        for (const std::uint64_t rows : {300U, 1500U}) {
            INFO(has_tables, " ", rows);
            const SmallDisk disk(12);
            if (!disk) return;
            const auto open = [&] {
                return has_tables ? Database::open(disk.store()).value()
                                  : Database(SharedExpiringLog::open(disk.store()).value());
            };
            {
                auto db = open();
                auto cache = Map<std::string, std::string>::open(db, "cache").value();
                for (std::uint64_t n = 0; n < rows; ++n) cache.put(key_of(n), std::string(4000, 'v')).value();
                db.put("kept", "value").value();
            }
            for (std::uint64_t run = 0; run < 10; ++run) {
                disk.fill();
                auto db = open();
                REQUIRE(error_of(Map<std::string, std::string>::open(db, "cache").value().erase(key_of(run))) == "");
                REQUIRE(error_of(db.close()) == "");
            }
            auto db = open();
            REQUIRE(error_of(drop_map(db, "cache")) == "");
            CHECK(put_until_full(db) > rows / 4);
            CHECK(db.get("kept").value() == "value");
        }
}

TEST_CASE("erases of single keys leave enough of the reserve to drop a map") {
    for (const bool reopens : {false, true}) {
        const SmallDisk disk(64);
        if (!disk) return;
        auto db = Database::open(disk.store()).value();
        {
            auto cache = Map<std::string, std::string>::open(db, "cache").value();
            const auto long_key = [](std::uint64_t n) { return key_of(n * 7 % 600) + std::string(1000, 'k'); };
            for (std::uint64_t n = 0; n < 600; ++n) cache.put(long_key(n), std::string(500, 'v')).value();
            db.flush().value();
            db.close().value();
            disk.fill();
            db = Database::open(disk.store()).value();
            cache = Map<std::string, std::string>::open(db, "cache").value();
            std::uint64_t erased = 0;
            while (erased < 600 && cache.erase(long_key(erased))) ++erased;
            REQUIRE(erased < 600);
        }
        if (reopens) {
            REQUIRE(error_of(db.close()) == "");
            db = Database::open(disk.store()).value();
        }
        REQUIRE(error_of(drop_map(db, "cache")) == "");
        CHECK(put_until_full(db) > 50);
    }
}

TEST_CASE("a short run restores a reserve that is missing, is sparse or has lost its name to the user") {
    for (const char* replace : {"true", "truncate -s 128K ballast", "echo mine >ballast"}) {
        INFO(std::string(replace));
        const SmallDisk disk(4);
        if (!disk) return;
        Database::open(disk.store()).value().put("old", "value").value();
        REQUIRE(std::system(("cd " + disk.store() + " && rm ballast && " + replace).c_str()) == 0);
        Database::open(disk.store()).value().put("new", "value").value();
        disk.fill();
        CHECK(error_of(Database::open(disk.store()).value().erase("old")) == "");
    }
}

TEST_CASE("a store that had no room to write anything closes without an error") {
    const SmallDisk disk(4);
    if (!disk) return;
    Database::open(disk.store()).value().put("old", "value", {.sync = true}).value();
    REQUIRE(std::remove((disk.store() + "/ballast").c_str()) == 0);
    disk.fill();
    for (int run = 0; run < 2; ++run) {
        auto db = Database::open(disk.store()).value();
        CHECK(db.get("old").value() == "value");
        CHECK(error_of(db.close()) == "");
    }
}

TEST_CASE_TEMPLATE("a store without a reserve opens on a full disk and resumes later", S, Database, TreeShards,
                   ArtLog) {
    const SmallDisk disk(8);
    if (!disk) return;
    S::open(disk.store()).value().put("old", "value").value();
    REQUIRE(std::system(("find " + disk.store() + " -name ballast -delete").c_str()) == 0);
    disk.fill();
    auto store = S::open(disk.store()).value();
    CHECK(store.get("old").value() == "value");
    CHECK(put_until_full(store) == 0);
    disk.unfill();
    REQUIRE(error_of(store.put("new", "value")) == "");
    REQUIRE(error_of(store.close()) == "");
    store = S::open(disk.store()).value();
    for (const char* key : {"old", "new"}) CHECK(store.get(key).value() == "value");
}

TEST_CASE("a store with history opens on a full disk without a reserve, and its subscribers keep their positions") {
    for (const std::size_t free_bytes : {0U, 4096U, 8192U, 12'288U})
        for (const bool writes_first : {false, true}) {
            INFO(free_bytes, " ", writes_first);
            const SmallDisk disk(4);
            if (!disk) return;
            auto store = SharedFeedTree::open(disk.store()).value();
            std::string position = subscribe(store).value().position();
            store.put("old", "value").value();
            store.close().value();
            REQUIRE(std::remove((disk.store() + "/ballast").c_str()) == 0);
            disk.fill();
            disk.leave(free_bytes);
            store = SharedFeedTree::open(disk.store()).value();
            CHECK(store.get("old").value() == "value");
            if (free_bytes == 0) CHECK(subscribe(store, position).error() == Errc::full);
            disk.unfill();
            if (!writes_first) position = subscribe(store, position).value().position();
            REQUIRE(error_of(store.put("new", "value")) == "");
            position = subscribe(store, position).value().position(); // now in the new timeline
            store.close().value();
            store = SharedFeedTree::open(disk.store()).value();
            auto feed = subscribe(store, position).value();
            int commits = 0;
            while (feed.next().value()) ++commits;
            CHECK(commits == 2);
        }
}

TEST_CASE_TEMPLATE("a full Btrfs disk fails writes without a signal, until there is room again", S, Database, ArtLog) {
    const SmallDisk disk(128, "btrfs");
    if (!disk) return;
    auto store = S::open(disk.store()).value();
    std::uint64_t count = 0;
    const auto put = [&] { return store.put(key_of(count), std::string(1000, 'v'), {.sync = count % 50 == 0}); };
    for (const bool reopens : {false, true}) {
        for (int n = 0; n < 1000; ++n, ++count) REQUIRE(error_of(put()) == "");
        disk.fill();
        for (int failures = 0; failures < 3;) {
            const auto done = put();
            if (done) ++count;
            if (!done) REQUIRE_MESSAGE(done.error() == Errc::full, error_of(done));
            failures += !done;
        }
        if (reopens) {
            static_cast<void>(store.close());
            disk.fill();
            store = S::open(disk.store()).value();
        }
        disk.unfill();
        REQUIRE(error_of(put()) == "");
    }
    CHECK(error_of(store.verify()) == "");
    while (count-- > 0) REQUIRE(store.get(key_of(count)).value().has_value());
}
