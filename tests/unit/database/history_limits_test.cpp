// Tests which history the change feed gives up for its size limit and on a small disk.
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../error_of.hpp"
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

struct StoreWithFeed {
    StoreWithFeed(const MemoryWorld::Options& disk, std::size_t history_bytes)
        : world(disk), environment(world.environment()),
          db(Database::open("db",
                            {.change_feed = true, .history_bytes_max = history_bytes, .environment = &environment})
                 .value()) {}

    // Overwrites 1 MB of entries.
    void write(std::size_t bytes) {
        for (std::size_t n = 0; n < bytes / 10'000; ++n) {
            db.put(std::to_string(n * 37 % 100), std::string(10'000, 'x')).value();
            world.run_pending();
        }
        db.flush().value();
    }
    std::string position() { return subscribe(db).value().position(); }
    std::vector<std::size_t> history_sizes() {
        std::vector<std::size_t> sizes;
        const auto names = world.files().list("db").value();
        for (const std::string& name : names)
            if (name.starts_with("history-")) sizes.push_back(world.contents("db/" + name).value().size());
        return sizes;
    }

    MemoryWorld world;
    Environment environment;
    Database db;
};

} // namespace

TEST_CASE("a history that is smaller than the memtable keeps the newest commits") {
    StoreWithFeed store({.file_bytes_max = 64_MiB}, 1_MiB);
    const std::string first = store.position();
    store.write(9_MiB);
    const std::string recent = store.position();
    store.write(400_KiB);
    CHECK(subscribe(store.db, recent).ok());
    CHECK(error_of(subscribe(store.db, first)) == Errc::history_unavailable);

    const std::string before_large = store.position();
    store.db.put("large", std::string(2_MiB, 'x')).value();
    for (int flushes = 0; flushes < 20; ++flushes) store.write(10'000); // nearly empty segments count for little
    CHECK(subscribe(store.db, before_large).ok());
    store.write(600_KiB);
    CHECK(error_of(subscribe(store.db, before_large)) == Errc::history_unavailable);
}

TEST_CASE("an archived segment that is deleted before a subscriber opens it is a gap") {
    StoreWithFeed store({}, 1_MiB);
    const std::string first = store.position();
    store.write(100_KiB);
    store.write(100_KiB);
    const auto names = store.world.files().list("db").value();
    for (const std::string& name : names)
        if (name.starts_with("history-")) store.world.files().remove("db/" + name).value();
    CHECK(error_of(subscribe(store.db, first)) == Errc::history_unavailable);
}

TEST_CASE("history on a small disk leaves room for a merge") {
    constexpr std::size_t capacity = 8_MiB;
    StoreWithFeed store({.capacity_bytes = capacity}, 1_GiB);
    for (int round = 0; round < 12; ++round) {
        store.write(1_MiB);
        const std::string recent = store.position();
        store.write(100_KiB);
        CHECK(store.world.used_bytes() < capacity - 2_MiB);
        CHECK(subscribe(store.db, recent).ok());
    }
}

TEST_CASE("history that could not be deleted or truncated stays readable and is trimmed later") {
    for (const CallKind kind : {CallKind::open, CallKind::remove}) {
        StoreWithFeed store({}, 100_KiB);
        const std::string first = store.position();
        store.world.inject(
            {.kind = kind, .os_code = kind == CallKind::open ? EMFILE : EACCES, .for_ever = true, .path = "history-"});
        for (int n = 0; n < 6; ++n) store.write(30'000);
        store.world.clear_faults();
        CHECK(subscribe(store.db, first).ok());
        store.write(30'000);
        store.world.run_pending();
        CHECK(store.history_sizes().size() == 3);
        for (const std::size_t bytes : store.history_sizes()) CHECK(bytes < 31'000);
    }
}

TEST_CASE("tiny flushes leave a bounded number of history files") {
    StoreWithFeed store({}, 1_MiB);
    for (int n = 0; n < 270; ++n) {
        store.db.put("key", "").value();
        store.db.flush().value();
        store.world.run_pending();
    }
    CHECK(store.history_sizes().size() == 256);
}
