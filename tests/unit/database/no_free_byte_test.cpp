// Another program takes every free byte. A sharded store must cope like one engine, however few shards have keys.
#include "../../databases/every_store.hpp"
#include <cerrno>
#include <memory>
#include <string>
#include <vector>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

constexpr std::uint64_t ample_bytes = 1 << 28;

std::string why(const Result<void>& result) { return result ? "" : result.error().message(); }
void fill(MemoryWorld& world) { world.set_capacity(world.used_bytes()); }

Result<void> erase_batch(Database& db) {
    Batch batch;
    for (int n = 0; n < 40; ++n) batch.erase("k" + std::to_string(n));
    return db.apply(batch);
}
Result<void> erase_prefix(Database& db) { return db.erase_range(prefix("k")); }
Result<void> erase_one(Database& db) { return db.erase("k0", {.sync = true}); }

// Releases up to 0.38 left no reserve in a shard without keys.
void remove_reserves(MemoryWorld& world, bool also_beside_keys) {
    FileSystem& files = world.files();
    for (int shard = -1; shard < 16; ++shard) {
        const std::string directory = shard < 0 ? "store" : "store/shard-" + std::to_string(shard);
        bool has_keys = false;
        for (const std::string& name : files.list(directory).value_or(std::vector<std::string>()))
            has_keys = has_keys || name.starts_with("log-");
        if (also_beside_keys || !has_keys) static_cast<void>(files.remove(directory + "/ballast"));
    }
}

TEST_CASE_ON(unreplicated, "a store with one key erases and closes on a full disk, run after run") {
    for (const std::string before : {"open", "closed", "killed", "resumed"})
        for (const auto erase : {erase_one, erase_batch, erase_prefix}) {
            CAPTURE(before);
            MemoryWorld first({.capacity_bytes = ample_bytes});
            std::unique_ptr<MemoryWorld> killed;
            Database db = site.open_in(first);
            db.put("k0", "value").value();
            if (before == "resumed") {
                first.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
                REQUIRE(!db.sync());
                db.put("k0", "value").value();
                db.flush().value();
                db.put("k0", "value").value(); // a new segment restores the reserve of one engine
            }
            db.sync().value();
            if (before == "killed") killed = first.kill();
            if (before == "killed" || before == "closed") db.close().value();
            MemoryWorld& world = killed != nullptr ? *killed : first;
            for (int run = 0; run < 3; ++run) {
                fill(world);
                if (run > 0 || before == "killed" || before == "closed") db = site.open_in(world);
                REQUIRE(why(erase(db)) == "");
                CHECK(!db.get("k0").value());
                REQUIRE(why(db.close()) == "");
            }
        }
}

TEST_CASE_ON(shards, "shards without a reserve resume in that of another, whichever it is") {
    for (int n = 0; n < 12; ++n)
        for (const auto erase : {erase_batch, erase_prefix}) {
            const std::string key = "k" + std::to_string(n);
            MemoryWorld world({.capacity_bytes = ample_bytes});
            site.open_in(world).put(key, "value").value();
            remove_reserves(world, false);
            fill(world);
            Database db = site.open_in(world);
            REQUIRE(why(db.erase(key)) == "");
            REQUIRE(why(db.close()) == "");
            world.set_capacity(ample_bytes);
            db = site.open_in(world); // one open with room gives every shard its reserve
            CHECK(!db.get(key).value());
            db.close().value();
            fill(world);
            db = site.open_in(world);
            CHECK(why(erase(db)) == "");
        }
}

TEST_CASE_ON(shards, "an attempt to resume on a full disk leaves the reserves for the next run") {
    int resumed = 0;
    for (const std::size_t value_bytes : {1'000U, 1'000'000U}) // the larger WAL has no room to be rewritten
        for (int n = 0; n < 6; ++n) {
            CAPTURE(value_bytes);
            MemoryWorld world({.capacity_bytes = ample_bytes});
            Database db = site.open_in(world);
            db.put("k" + std::to_string(n), std::string(value_bytes, 'v')).value();
            fill(world);
            world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
            REQUIRE(!db.sync());
            resumed += db.close().has_value();
            for (int run = 0; run < 2; ++run) {
                fill(world);
                db = site.open_in(world);
                CHECK(db.stats().writable);
                REQUIRE(why(erase_batch(db)) == "");
                REQUIRE(why(db.close()) == "");
            }
        }
    CHECK(resumed > 0);
    CHECK(resumed <= 6);
}

TEST_CASE_ON(unreplicated, "close() on a full disk succeeds if there is nothing to save, and only then") {
    for (const bool writes : {false, true}) {
        MemoryWorld world({.capacity_bytes = ample_bytes});
        site.open_in(world).put("old", "value").value();
        remove_reserves(world, true);
        fill(world);
        Database db = site.open_in(world);
        REQUIRE(!db.stats().writable);
        if (writes) {
            world.set_capacity(ample_bytes);
            db.put("new", "value").value();
            world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
            REQUIRE(!db.sync());
            remove_reserves(world, true);
            fill(world);
        }
        CHECK(db.close().has_value() == !writes);
        world.set_capacity(ample_bytes);
        CHECK(site.open_in(world).get("old").value() == "value");
    }
}

} // namespace
