// Checkpoints and live copies of a store that is being written, or cannot write.
#include <kvilt/copy.hpp>

#include "../../databases/every_store.hpp"
#include <cerrno>
#include <string>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE_ON(unreplicated, "a checkpoint never has a write without the earlier ones") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    int written = 0;
    const auto write = [&] {
        for (int n = 0; n < 10; ++n) db.put(std::to_string(1000 + written++), "value").value();
    };
    write();
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::create && (call.path.contains("table-") || call.path.starts_with("copy"))) write();
    });
    db.checkpoint("copy").value();
    world.on_call({});
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    Database copy = site.open_in(*after, "copy");
    int found = 0;
    for (const auto& [key, value] : copy.scan()) REQUIRE(key == std::to_string(1000 + found++));
    CHECK(found >= 10);
}

TEST_CASE_ON(unreplicated, "a store flushes and compacts while a checkpoint is copied to another disk") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    Batch batch;
    for (int n = 0; n < 20; ++n) {
        db.put(std::to_string(n), "old").value();
        batch.put(std::to_string(n), "new");
    }
    world.inject({.kind = CallKind::link, .os_code = EXDEV, .for_ever = true});
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::link) return;
        db.apply(batch).value();
        db.compact().value();
    });
    db.checkpoint("copy").value();
    world.on_call({});
    const Database copy = site.open("copy");
    for (int n = 0; n < 20; ++n) CHECK(copy.get(std::to_string(n)).value() == "old");
    CHECK(db.get("0").value() == "new");
}

TEST_CASE_ON(unreplicated, "a checkpoint needs no room beside the store and can be repeated after a failure") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("flushed", "1").value();
    db.flush().value();
    db.put("logged", "2", {.expires_in = std::chrono::hours(1)}).value();
    world.inject({.kind = CallKind::write, .os_code = ENOSPC, .for_ever = true, .path = "table-"});
    world.inject({.kind = CallKind::create, .path = "CLOCK"});
    REQUIRE(db.checkpoint("copy").error() == Errc::io);
    world.inject({.kind = CallKind::create, .path = "copy/manifest-"});
    REQUIRE(db.checkpoint("copy").error() == Errc::io);
    db.checkpoint("copy").value();
    world.clear_faults();
    const Database copy = site.open("copy");
    CHECK(copy.get("flushed").value() == "1");
    CHECK(copy.get("logged").value() == "2");
}

TEST_CASE_ON(unreplicated, "a live copy keeps no write that a power loss undid in its source") {
    MemoryWorld& world = site.simulate();
    MemoryWorld elsewhere;
    Database source = site.open("store", {.change_feed = true});
    Database target = site.open_in(elsewhere);
    std::unique_ptr<MemoryWorld> after, target_after;
    const auto lose_power = [&](const CopyProgress&) {
        if (after) return;
        after = world.crash(CrashChoice::nothing_unsynced());
        target_after = elsewhere.kill();
    };
    elsewhere.on_call([&](const Call&) { source.put("unsynced", "value").value(); }); // once the feed has started
    LiveCopy(source, target, {.on_progress = lose_power}).catch_up().value();
    elsewhere.on_call({});
    Database recovered = site.open_in(*after);
    Database resumed = site.open_in(*target_after);
    LiveCopy(recovered, resumed).finish().value();
    CHECK(resumed.get("unsynced").value() == "value");
    CHECK(recovered.get("unsynced").value() == "value");
}

} // namespace
