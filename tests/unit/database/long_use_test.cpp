// A store whose manifest, range tombstones or running calls have grown large, and syncs without a write.
#include <kvilt/bulk_load.hpp>

#include "../../databases/every_store.hpp"
#include <cerrno>
#include <future>
#include <string>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE_ON(unreplicated, "a store with a large manifest opens on a full disk and frees its space") {
    MemoryWorld& world = site.simulate();
    world.set_capacity(4 << 20);
    const auto long_key = [](int n) { return std::to_string(1000 + n) + std::string(4000, 'k'); };
    Database db = site.open();
    for (int n = 0; db.put(long_key(n), "value"); ++n) world.run_pending();
    db.close().value();
    world.set_capacity(world.used_bytes());
    db = site.open();
    db.erase_range(all()).value();
    db.put(long_key(0), "value").value();
}

TEST_CASE_ON(disk, "a new manifest that does not fit leaves no file behind") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    for (int n = 0; n < 100; ++n) db.put(std::to_string(n), "value").value();
    const auto before = world.files().list("store").value();
    world.inject({.kind = CallKind::reserve, .os_code = ENOSPC, .for_ever = true, .path = "manifest-"});
    CHECK(db.erase_range(all()).error() == Errc::full);
    CHECK(world.files().list("store").value().size() == before.size());
    db.flush().value();
}

TEST_CASE_ON(disk, "repeated trims leave few range tombstones under a snapshot and after recovery") {
    site.simulate();
    int end = 10'000;
    const auto trim = [&](Database& db) { // erases key by key once there are more range tombstones than keys
        for (int n = 0; n < 66; ++n) db.put(std::to_string(end++), "").value();
        const auto before = db.stats().sequence;
        db.erase_range(range("1", std::to_string(end))).value();
        REQUIRE(db.stats().sequence == before + 1);
    };
    {
        Database db = site.open();
        trim(db);
        const std::string kept = std::to_string(end);
        db.put(kept, "old").value();
        const auto snapshot = db.snapshot();
        for (int n = 0; n < 70; ++n) trim(db);
        CHECK(snapshot.get(kept).value() == "old");
        CHECK(!snapshot.get("10000").value());
    }
    Database db = site.open();
    CHECK(!db.get(std::to_string(end - 1)).value());
    trim(db);
}

TEST_CASE_ON(disk, "a long verify() keeps only the files that it checks") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    const auto overwrite = [&] {
        db.put("key", std::string(100'000, 'v')).value();
        db.compact().value();
    };
    overwrite();
    std::uint64_t used = 0;
    world.on_call([&](const Call& call) {
        if (used != 0 || !call.path.contains("table-")) return;
        used = 1;
        for (int n = 0; n < 30; ++n) overwrite();
        used = world.used_bytes();
    });
    db.verify().value();
    world.on_call({});
    CHECK(used > 100'000);
    CHECK(used < 3'000'000);
}

TEST_CASE_ON(unreplicated, "an empty bulk load makes earlier writes durable") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("key", "value").value();
    BulkLoad(db).commit().value();
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    CHECK(site.open_in(*after).get("key").value() == "value");
}

TEST_CASE_ON(disk, "with sync_every_write a conditional write does not rely on an unsynced value") {
    MemoryWorld& world = site.simulate();
    Database db = site.open("store", {.sync_every_write = true});
    db.put("first", "value").value();
    std::future<bool> is_durable;
    const auto repeat = [&] {
        if (db.put_if_absent("key", "again").value()) return false;
        const auto after = world.crash(CrashChoice::nothing_unsynced());
        return site.open_in(*after).get("key").value() == "value";
    };
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::sync || is_durable.valid()) return;
        is_durable = std::async(std::launch::async, repeat);
        is_durable.wait_for(std::chrono::milliseconds(100));
    });
    db.put("key", "value").value();
    CHECK(is_durable.get());
    world.on_call({});
}

} // namespace
