// Tests which history the change feed gives up for its size limit and on a small disk.
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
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

TEST_CASE("an archived segment that cannot be opened for a moment is not a gap") {
    StoreWithFeed store({}, 1_MiB);
    const std::string first = store.position();
    for (int n = 0; n < 3; ++n) store.write(30'000);
    store.world.inject({.kind = CallKind::open, .os_code = EMFILE, .path = "history-"});
    CHECK(error_of(subscribe(store.db, first)) == Errc::io);
    CHECK(subscribe(store.db, first).ok());
}

TEST_CASE("one file that cannot be deleted neither lets the history grow nor displaces newer files") {
    StoreWithFeed store({}, 100_KiB);
    store.world.inject({.kind = CallKind::remove, .os_code = EACCES, .for_ever = true, .path = "history-000001"});
    for (int n = 0; n < 8; ++n) store.write(30'000);
    CHECK(store.history_sizes().size() == 4);
}

TEST_CASE("a small history limit makes WAL segments smaller") {
    const auto largest_segment = [](std::size_t history_bytes) {
        StoreWithFeed store({.file_bytes_max = 64_MiB}, history_bytes);
        std::uint64_t largest = 0;
        store.world.on_call([&](const Call& call) {
            if (call.kind == CallKind::reserve && call.path.contains("log-")) largest = std::max(largest, call.bytes);
        });
        for (int n = 0; n < 300; ++n) store.db.put("key", std::string(60'000, 'x')).value();
        store.world.on_call({});
        return largest;
    };
    CHECK(largest_segment(1_MiB) < largest_segment(1_GiB));
}

TEST_CASE("history takes between an eighth and three quarters of the space that it could free") {
    MemoryWorld world({.capacity_bytes = 64_MiB});
    auto store = test_stores::SharedFeedTree::open("db", {}, world.environment()).value();
    for (int n = 0; n < 20; ++n) {
        store.put("key", std::string(20'000, 'x')).value();
        store.flush().value();
        world.run_pending();
    }
    auto& wal = *kvilt::detail::BackendAccess::backend(store).state().log;
    const std::size_t file_bytes = wal.history().bytes() / 20;
    const auto files_left = [&](std::size_t merged_files) {
        wal.fit_history(file_bytes / 2, merged_files * file_bytes);
        return wal.history().bytes() / file_bytes;
    };
    SUBCASE("beside a small merge") { CHECK(files_left(5) == 10); }
    SUBCASE("beside a merge that cannot fit") { CHECK(files_left(100) == 2); }
    SUBCASE("on a disk that keeps filling up") {
        CHECK(files_left(0) == 15);
        CHECK(files_left(0) == 11);
    }
    SUBCASE("on a file system that is late to report freed space") {
        std::vector<std::unique_ptr<File>> held;
        const auto names = world.files().list("db").value();
        for (const std::string& name : names) held.push_back(world.files().open("db/" + name, OpenMode::read).value());
        CHECK(files_left(0) == 15);
        CHECK(files_left(0) == 15);
        world.clock().advance(1min);
        CHECK(files_left(0) == 11);
    }
}

TEST_CASE("a subscriber reads the history piecemeal, and continues after a failed read") {
    StoreWithFeed store({.file_bytes_max = 64_MiB}, 1_GiB);
    const std::string first = store.position();
    constexpr std::size_t count = 300;
    const auto value_of = [](std::size_t n) { return std::string(n % 50 == 7 ? 200'000 : 31 * n, char('a' + n % 26)); };
    for (std::size_t n = 0; n < count; ++n) store.db.put("key", value_of(n)).value();
    store.db.flush().value();
    store.write(10'000);
    store.write(10'000);
    auto feed = subscribe(store.db, first).value();
    std::size_t failures = 0;
    for (std::size_t n = 0; n < count; ++n) {
        store.world.inject({.kind = CallKind::read, .for_ever = true, .path = "history-"});
        auto commit = feed.next();
        store.world.clear_faults();
        if (!commit.ok()) {
            CHECK(commit.error() == Errc::io);
            ++failures;
            commit = feed.next();
        }
        REQUIRE(commit.value().has_value());
        for (const auto& change : **commit) CHECK(change.value == value_of(n));
    }
    CHECK(failures > 2 * store.history_sizes().size());
}

TEST_CASE("an idle subscriber does not keep a segment that the log has freed") {
    StoreWithFeed store({.file_bytes_max = 64_MiB}, 1_GiB);
    const std::string first = store.position();
    for (const char* value : {"a", "b", "c"}) store.db.put("key", value).value();
    auto feed = subscribe(store.db, first).value();
    std::string values;
    const auto read_one = [&] {
        const Commit commit = feed.next().value().value();
        for (const auto& change : commit) values += change.value.value();
    };
    SUBCASE("before its first commit") {}
    SUBCASE("after a commit") { read_one(); }
    for (int flushes = 0; flushes < 3; ++flushes) store.write(10'000);
    store.world.inject({.kind = CallKind::read, .path = "history-"});
    CHECK(error_of(feed.next()) == Errc::io); // it has no copy in memory
    while (values.size() < 3) read_one();
    CHECK(values == "abc");
}
