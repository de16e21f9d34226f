// Checks that TTLs are exact after the system clock has been wrong, and when the store persists its time.
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

void step(MemoryWorld& world, std::chrono::seconds by) { world.clock().set_wall_time(world.clock().wall_time() + by); }

void idle(MemoryWorld& world, std::chrono::seconds time) {
    for (; time > 0s; --time) {
        world.clock().advance(1s);
        world.run_pending();
    }
}

void run_ahead_once(MemoryWorld& world, auto& store, std::chrono::seconds by) {
    store.put("expired", "", {.expires_in = 10s}).value();
    step(world, by);
    CHECK_FALSE(store.get("expired").value());
    step(world, -by);
}

} // namespace

TEST_CASE("new TTLs are exact after the clock was ahead") {
    enum Restart { none, closed, killed, rebooted };
    for (const std::chrono::minutes ahead : {1min, 60min, 365 * 24 * 60min}) {
        for (const Restart how : {none, closed, killed, rebooted}) {
            CAPTURE(ahead.count());
            CAPTURE(how);
            auto world = std::make_unique<MemoryWorld>();
            Environment environment = world->environment();
            std::optional db(Database::open("store", {.environment = &environment}).value());
            const auto pass = [&](Duration time) {
                if (how == none) return world->clock().advance(time);
                if (how != killed) db->close().value();
                auto next = how == rebooted ? world->crash(CrashChoice::nothing_unsynced()) : world->kill();
                db.reset();
                world = std::move(next);
                world->clock().advance(time);
                environment = world->environment();
                db.emplace(Database::open("store", {.environment = &environment}).value());
            };
            run_ahead_once(*world, *db, ahead);
            pass(1s);
            db->put("relative", "", {.expires_in = 24h}).value();
            db->put("absolute", "", {.expires_at = world->clock().wall_time() + 24h}).value();
            db->put("past", "", {.expires_at = world->clock().wall_time() - 1s}).value();
            for (const char* key : {"expired", "past"}) CHECK_FALSE(db->get(key).value());
            pass(23h);
            for (const char* key : {"relative", "absolute"}) CHECK(db->ttl(key).value() == 1h);
            pass(1h);
            for (const char* key : {"relative", "absolute"}) CHECK_FALSE(db->get(key).value());
        }
    }
}

TEST_CASE("correcting a clock that was behind ages no value") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto db = Database::open("store", {.environment = &environment}).value();
    db.put("before", "", {.expires_in = 1h}).value();
    step(world, -400'000h);
    db.put("during", "", {.expires_in = 1h}).value();
    SUBCASE("while the store is open") { step(world, 400'000h - 1min); }
    SUBCASE("while it is closed") {
        db.close().value();
        step(world, 400'000h);
        db = Database::open("store", {.environment = &environment}).value();
    }
    db.put("after", "", {.expires_at = world.clock().wall_time() + 1h}).value();
    for (const char* key : {"before", "during", "after"}) CHECK(db.ttl(key).value() == 1h);
}

TEST_CASE("feeds and copies convert expiry times between stores whose clocks were ahead") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto source = test_stores::SharedFeedTree::open("source", {}, environment).value();
    auto target = Database::open("target", {.environment = &environment}).value();
    run_ahead_once(world, source, 1'000h);
    run_ahead_once(world, target, 50h);
    auto feed = subscribe(source).value();
    source.put("token", "", {.expires_in = 1h}).value();
    SUBCASE("a commit") {
        target.put("at", feed.position()).value();
        const auto commit = feed.next().value();
        CHECK(commit->begin()->expires_at == world.clock().wall_time() + 1h);
        kvilt::apply(target, *commit, "at").value();
        target.erase("stray").value(); // a Database counts its writes too
        CHECK(kvilt::apply(target, *commit, "at").error() == Errc::history_unavailable);
    }
    SUBCASE("the initial copy") {
        copy_and_subscribe(source, [&](const Commit& part) { return kvilt::apply(target, part, "at"); }).value();
    }
    SUBCASE("a copy") { kvilt::copy(source, target).value(); }
    CHECK(target.ttl("token").value() == 1h);
}

TEST_CASE("the clock is not written while nothing expires") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto db = Database::open("store", {.environment = &environment}).value();
    db.put("expired", "", {.expires_in = 1s}).value();
    db.put("token", "", {.expires_in = 1h}).value();
    const auto writes_in = [&](int minutes) {
        const std::uint64_t before = world.calls(CallKind::write);
        for (; minutes > 0; --minutes) {
            world.clock().advance(1min);
            world.run_pending();
            CHECK_FALSE(db.get("expired").value());
            CHECK(db.ttl("token").value().has_value() == db.cursor(all()).first().value());
        }
        return world.calls(CallKind::write) - before;
    };
    writes_in(10);
    CHECK(writes_in(40) == 0);
    CHECK(writes_in(20) != 0);
    CHECK(writes_in(40) == 0);
}

TEST_CASE("other reads continue while one waits for a sync of the clock") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto db = Database::open("store", {.environment = &environment}).value();
    db.put("a/expired", "", {.expires_in = 1s}).value();
    db.put("a/live", "", {.expires_in = 1h}).value();
    db.put("b", "", {.expires_in = 1min}).value();
    world.clock().advance(1min);
    int syncs = 0;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::sync || call.done) return;
        ++syncs;
        std::thread([&] {
            world.clock().advance(1min);
            CHECK(db.get("a/live").value());
            CHECK_FALSE(db.snapshot().get("a/expired").value());
            CHECK(db.cursor(prefix("a/")).first().value());
        }).join();
    });
    CHECK_FALSE(db.get("b").value());
    world.on_call({});
    CHECK(syncs == 1);
}

TEST_CASE("an expiry survives a crash and a step back, whatever has noticed it") {
    enum Witness { get, scan, flush, timer };
    for (const Witness witness : {get, scan, flush, timer}) {
        CAPTURE(witness);
        MemoryWorld world;
        const Environment environment = world.environment();
        auto db = Database::open("store", {.environment = &environment}).value();
        db.put("token", "", {.expires_in = 1h}).value();
        db.flush().value();
        db.put("twin", "", {.expires_in = 1h}).value();
        db.put("later", "", {.expires_in = 100h, .sync = true}).value();
        step(world, 2h);
        world.clock().advance(1s);
        if (witness == get) CHECK_FALSE(db.get("twin").value());
        if (witness == scan) CHECK_FALSE(db.cursor(prefix("t")).first().value());
        if (witness == flush) db.flush().value();
        if (witness == timer) world.run_pending();
        for (const auto& next : {world.kill(), world.crash(CrashChoice::nothing_unsynced())}) {
            step(*next, -2h);
            const Environment after = next->environment();
            CHECK_FALSE(Database::open("store", {.environment = &after}).value().get("token").value());
        }
    }
}

TEST_CASE("an expiry that only a secondary has seen survives a small step back") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto db = Database::open("store", {.environment = &environment}).value();
    db.put("token", "", {.expires_in = 100s}).value();
    db.put("later", std::string(10'000, 'v'), {.expires_in = 130s}).value();
    db.flush().value();
    idle(world, 102s);
    auto secondary = open_secondary("store", {.environment = &environment}).value();
    CHECK_FALSE(secondary.get("token").value());
    step(world, -10s);
    SUBCASE("in the same secondary") {
        db.put("other", "").value();
        db.flush().value();
        CHECK(secondary.refresh().value());
    }
    SUBCASE("in a new one") { secondary = open_secondary("store", {.environment = &environment}).value(); }
    CHECK_FALSE(secondary.get("token").value());
    idle(world, 300s);
    const std::uint64_t writes = world.calls(CallKind::write);
    world.clock().set_wall_time(world.clock().wall_time() - 20ms);
    idle(world, 30s);
    CHECK(world.calls(CallKind::write) == writes);
}

TEST_CASE("a new secondary has the time of its writer, whatever has happened to the system clock") {
    enum Past { nothing, closed, killed, rebooted, suspended, slewed };
    for (const Past past : {nothing, closed, killed, rebooted, suspended, slewed}) {
        for (const std::chrono::seconds back : {0s, 10s, 7'200s}) {
            CAPTURE(past);
            CAPTURE(back.count());
            auto world = std::make_unique<MemoryWorld>();
            Environment environment = world->environment();
            std::optional db(Database::open("store", {.environment = &environment}).value());
            db->put("token", "", {.expires_in = 100h, .sync = true}).value();
            idle(*world, 2s);
            if (past == suspended || past == slewed) {
                step(*world, past == slewed ? -2s : 600s);
                idle(*world, 60s);
            } else if (past != nothing) {
                if (past == closed) db->close().value();
                auto next = past == rebooted ? world->crash(CrashChoice::nothing_unsynced()) : world->kill();
                db.reset();
                world = std::move(next);
                world->clock().advance(1h);
                step(*world, -30min); // the next writer cannot know of this
                environment = world->environment();
                db.emplace(Database::open("store", {.environment = &environment}).value());
            }
            const std::uint64_t writes = world->calls(CallKind::write);
            world->clock().advance(1h); // without a tick
            const auto left = *db->ttl("token").value();
            step(*world, -back);
            const auto seen = *open_secondary("store", {.environment = &environment}).value().ttl("token").value();
            CHECK((seen <= left && seen >= left - 260ms));
            if (back == 0s) idle(*world, 20s);
            CHECK(world->calls(CallKind::write) == writes);
        }
    }
}

TEST_CASE("a failed write of the clock is repeated") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto db = Database::open("store", {.environment = &environment}).value();
    db.put("token", "", {.expires_in = 1h, .sync = true}).value();
    idle(world, 2s);
    world.clock().advance(1h);
    world.inject({.kind = CallKind::write, .path = "CLOCK"});
    CHECK_FALSE(db.get("token").value());
    world.clock().advance(2s);
    SUBCASE("by the timer") { world.run_pending(); }
    SUBCASE("by a read") { CHECK_FALSE(db.get("token").value()); }
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    step(*next, -2h);
    const Environment after = next->environment();
    CHECK_FALSE(Database::open("store", {.environment = &after}).value().get("token").value());
}

TEST_CASE("the timer syncs the clock for TTLs that are written seldom but regularly") {
    MemoryWorld world;
    const Environment environment = world.environment();
    auto db = Database::open("store", {.environment = &environment}).value();
    for (int n = 0; n < 6; ++n) {
        const std::uint64_t syncs = world.calls(CallKind::sync);
        db.put("token", "", {.expires_in = 1h}).value();
        if (n >= 2) CHECK(world.calls(CallKind::sync) == syncs);
        idle(world, 15s);
    }
}
