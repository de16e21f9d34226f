// The program has ended without close(). Then an operator "cleans up logs", or the disk loses the end of the WAL.
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>

#include "../../databases/every_store.hpp"
#include "../env/temporary_directory.hpp"
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <future>
#include <string>
#include <vector>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

// Deletes or truncates the newest files of the WAL, from none to all. Every reader must report any loss.
void check_deleted_wal(const MemoryWorld& world, const std::string& last_key,
                       std::initializer_list<unsigned> lengths = {~0U, 0U, 104U}) {
    std::vector<std::string> names = world.kill()->files().list("store").value();
    std::erase_if(names, [](const std::string& name) { return !name.starts_with("log-"); });
    for (const unsigned length : lengths)
        for (std::size_t kept = 0; kept <= names.size(); ++kept) {
            const auto after = world.kill();
            for (std::size_t at = kept; at < names.size(); ++at)
                (length != ~0U ? after->truncate("store/" + names[at], length)
                               : after->files().remove("store/" + names[at]))
                    .value();
            const Environment environment = after->environment();
            if (const auto secondary = open_secondary("store", {.environment = &environment}))
                CHECK(secondary->get(last_key).value().has_value());
            if (const auto db = Database::open("store", {.environment = &environment})) {
                REQUIRE(db->get(last_key).value().has_value());
            } else {
                CHECK(kept < names.size());
                CHECK(db.error() == Errc::corruption);
                CHECK(!salvage("store", "saved", {.environment = environment}).value().losses.empty());
            }
        }
}

// Returns the paths of the files in `directory` and its subdirectories whose names start with `prefix`.
std::vector<std::string> files_named(MemoryWorld& world, const std::string& directory, Bytes prefix) {
    std::vector<std::string> paths;
    for (const std::string& name : world.files().list(directory).value_or(std::vector<std::string>())) {
        if (name.starts_with(prefix)) paths.push_back(directory + "/" + name);
        if (name.starts_with("shard-") || name.starts_with("disk"))
            for (std::string& path : files_named(world, directory + "/" + name, prefix)) paths.push_back(path);
    }
    return paths;
}

// Fills the WAL files with `byte`, from the last copy of `value` to their ends. That includes their sync marks.
void wipe_from(MemoryWorld& world, Bytes value, char byte, std::size_t files_max = 3) {
    std::size_t wiped = 0;
    for (const std::string& path : files_named(world, "store", "log-")) {
        std::string bytes = world.contents(path).value();
        const std::size_t at = bytes.rfind(value);
        if (at == bytes.npos || wiped == files_max) continue;
        world.replace(path, bytes.replace(at, bytes.npos, bytes.size() - at, byte)).value();
        ++wiped;
    }
    REQUIRE(wiped > 0);
}

TEST_CASE_ON(unreplicated, "damage that wipes out the end of the WAL never loses a synced write silently") {
    MemoryWorld& world = site.simulate();
    for (const bool map_files : {true, false}) {
        Database db = site.open("store", {.map_files = map_files});
        std::vector<std::string> values;
        for (int n = 0; n < 10; ++n) {
            if (n == 5) {
                db.flush().value();
                values.clear();
            }
            values.push_back("value " + std::to_string(n) + (map_files ? " mapped" : " written"));
            db.put(values.back(), values.back() + std::string(n % 2 == 0 ? 0 : 40'000, '.'), {.sync = n % 3 != 1})
                .value();
            if (n % 3 == 1) db.sync().value();
            if (n == 7) db.put("ttl", "", {.expires_in = std::chrono::hours(1)}).value(); // rewrites the manifest
            for (const std::string& value : values)
                for (const char byte : {'\0', '\xff'}) {
                    CAPTURE(value);
                    const auto after = byte == 0 ? world.kill() : world.crash(CrashChoice::everything());
                    wipe_from(*after, value, byte);
                    CHECK_THROWS_WITH(site.open_in(*after), doctest::Contains("damage, not a torn tail"));
                    if (site.kind() != databases::disk) continue;
                    const Environment environment = after->environment();
                    const auto secondary = open_secondary("store", {.environment = &environment});
                    CHECK((!secondary && secondary.error() == Errc::corruption));
                    CHECK(!salvage("store", "saved", {.environment = environment}).value().losses.empty());
                }
        }
        db.close().value();
    }
}

void check_wiping_is_reported(const databases::Site& site, std::unique_ptr<MemoryWorld> after, Bytes value) {
    wipe_from(*after, value, '\0');
    CHECK_THROWS_WITH(site.open_in(*after), doctest::Contains("damage, not a torn tail"));
}

TEST_CASE_ON(disk, "the manifest keeps its mark at every step of an edit or a rewrite") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("flushed", "").value();
    bool is_written = false, is_synced = false;
    const auto put_once = [&] {
        if (std::exchange(is_written, true)) return;
        db.put("key", "synced value", {.sync = true}).value();
        world.write_back(CrashChoice::everything());
        is_synced = true;
    };
    const auto check = [&](const Call& call) {
        if (call.path.contains("table-")) put_once();
        if (!is_synced) return;
        check_wiping_is_reported(site, world.kill(), "synced value");
        check_wiping_is_reported(site, world.crash(CrashChoice::nothing_unsynced()), "synced value");
    };
    world.on_call(check);
    db.flush().value();
    REQUIRE(is_synced);
    db.put("ttl", "", {.expires_in = std::chrono::hours(1)}).value(); // rewrites the manifest
    world.on_call({});
}

// Makes a synced write at the call `step` of `change`, and then kills the process at each later call. Returns false if
// there is no such step.
bool check_sync_during(const databases::Site& site, int step, void (*change)(Database&)) {
    MemoryWorld world;
    Database db = site.open_in(world);
    db.put("flushed", "", {.sync = true}).value();
    bool is_synced = false;
    world.on_call([&](const Call& call) {
        const bool is_manifest = call.path.contains("manifest-") || call.path.contains("CURRENT");
        if (is_manifest && call.kind != CallKind::write && step-- == 0) { // a sync waits for these writes
            db.put("key", "synced value", {.sync = true}).value();
            is_synced = true;
        }
        if (is_synced) check_wiping_is_reported(site, world.kill(), "synced value");
    });
    change(db);
    world.on_call({});
    return is_synced;
}

TEST_CASE_ON(disk, "a sync is marked at once, at whichever step of an edit or a rewrite it happens") {
    const auto edit = [](Database& db) { db.flush().value(); };
    const auto rewrite = [](Database& db) { db.put("ttl", "", {.expires_in = std::chrono::hours(1)}).value(); };
    for (const auto change : {+edit, +rewrite}) {
        int step = 0;
        while (check_sync_during(site, step, change)) ++step;
        CHECK(step >= 2);
    }
}

// Checks that `sync` repairs a mark that an earlier sync could not write, whichever shard it belongs to.
void check_mark_is_retried(const databases::Site& site, void (*sync)(Database&)) {
    for (int n = 0; n < 8; ++n) {
        MemoryWorld world;
        Database db = site.open_in(world);
        db.put("first", "", {.sync = true}).value();
        world.inject({.kind = CallKind::write, .path = "manifest-"});
        db.put(std::to_string(n), "synced value", {.sync = true}).value();
        sync(db);
        check_wiping_is_reported(site, world.kill(), "synced value");
    }
}

TEST_CASE_ON(unreplicated, "the next sync of any kind writes a mark that could not be written") {
    check_mark_is_retried(site, [](Database& db) { db.sync().value(); });
    check_mark_is_retried(site, [](Database& db) { db.put("other", "", {.sync = true}).value(); });
    check_mark_is_retried(site, [](Database& db) { db.erase("first", {.sync = true}).value(); });
    check_mark_is_retried(site, [](Database& db) { db.apply(Batch(), {.sync = true}).value(); });
}

TEST_CASE_ON(disk, "a WAL file that resume() has not renamed durably does not count as synced") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("flushed", "").value();
    bool is_written = false;
    world.on_call([&](const Call& call) {
        if (call.path.contains("table-") && !std::exchange(is_written, true)) db.put("key", "value").value();
    });
    world.inject({.kind = CallKind::sync, .path = "manifest-"});
    REQUIRE(!db.flush());
    world.on_call({});
    world.inject({.kind = CallKind::sync_directory, .call = 2}); // the first is for the segment of the flush
    REQUIRE(!db.resume());
    const bool is_synced = db.sync().ok();
    const CrashChoice only_manifest([](const Unsynced& change) { return change.path.contains("manifest-"); });
    auto after = world.crash(only_manifest);
    const bool has_survived = site.open_in(*after).get("key").value() == "value";
    CHECK((has_survived || !is_synced));
    db.resume().value();
    after = world.crash(only_manifest);
    CHECK(site.open_in(*after).get("key").value() == "value");
}

TEST_CASE_ON(shards, "closing a shard does not write to the WAL of one that is already closed") {
    for (int large = 0; large < 8; ++large) {
        MemoryWorld world;
        Database db = site.open_in(world);
        Batch batch;
        for (int n = 0; n < 32; ++n) batch.put(std::to_string(n), std::string(n == large ? 400'000 : 1, 'v'));
        db.apply(batch).value();
        std::vector<std::string> closed; // their manifests have been synced since a seal
        std::string sealed;
        world.on_call([&](const Call& call) {
            const std::string shard = call.path.substr(0, call.path.rfind('/'));
            if (call.kind == CallKind::sync && call.path.contains("manifest-") && shard == sealed)
                closed.push_back(shard);
            if (call.kind != CallKind::write || !call.path.contains("log-")) return;
            CHECK(std::ranges::count(closed, shard) == 0);
            sealed = shard;
        });
        db.close().value();
        world.on_call({});
        REQUIRE(!closed.empty());
    }
}

// A worker syncs all shards, so it could write to one that is closed, or make them read-only after they have resumed.
TEST_CASE_ON(shards, "no shard has background work left when close() resumes or closes the first one") {
    for (const bool was_full : {false, true}) {
        MemoryWorld world({.capacity_bytes = 1 << 30}); // a store resumes only if the disk reports its free space
        Database db = site.open_in(world);
        for (int n = 0; world.executor().pending() < 2; ++n)
            db.put(std::to_string(n), std::string(100'000, 'v')).value();
        if (was_full) {
            world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
            REQUIRE(!db.sync());
        }
        std::size_t pending_max = 0;
        world.on_call([&](const Call&) { pending_max = std::max(pending_max, world.executor().pending()); });
        db.close().value();
        world.on_call({});
        CHECK(pending_max == 0);
    }
}

TEST_CASE_ON(disk, "a sync waits for its mark while another thread writes a mark or an edit") {
    for (const bool is_edit : {false, true}) {
        MemoryWorld world;
        Database db = site.open_in(world);
        db.put("first", "", {.sync = true}).value();
        if (!is_edit) db.put("key", "synced value").value(); // the follower then finds the WAL durable already
        std::future<std::unique_ptr<MemoryWorld>> follower;
        std::atomic<bool> has_started = false;
        world.on_call([&](const Call& call) {
            if (call.kind != CallKind::write || !call.path.contains("manifest-") || has_started.exchange(true)) return;
            if (is_edit) db.put("key", "synced value").value();
            follower = std::async(std::launch::async, [&] {
                db.sync().value();
                return world.kill();
            });
            follower.wait_for(std::chrono::milliseconds(100)); // gives a follower that does not wait the time to return
        });
        (is_edit ? db.flush() : db.sync()).value();
        check_wiping_is_reported(site, follower.get(), "synced value");
        world.on_call({});
    }
}

TEST_CASE_ON(shards, "a synced write does not wait for the manifest of a shard that has nothing to sync") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("first", "", {.sync = true}).value();
    std::future<bool> follower;
    std::atomic<bool> has_started = false;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::write || !call.path.contains("manifest-") || has_started.exchange(true)) return;
        follower = std::async(std::launch::async, [&] { return db.apply(Batch(), {.sync = true}).has_value(); });
        CHECK(follower.wait_for(std::chrono::minutes(1)) == std::future_status::ready); // ends a deadlock
    });
    db.flush().value();
    world.on_call({});
    CHECK(follower.get());
}

TEST_CASE_ON(disk, "salvage reports a last commit that has turned to zeros without a trace") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("first", "value", {.sync = true}).value();
    const std::string path = files_named(world, "store", "log-").at(0), before = world.contents(path).value();
    db.put("second", "value", {.sync = true}).value();
    const auto after = world.kill();
    after->replace(path, before).value(); // as if the disk had dropped the write
    CHECK_THROWS_WITH(site.open_in(*after), doctest::Contains("damage, not a torn tail"));
    CHECK(salvage("store", "saved", {.environment = after->environment()}).value().losses.size() == 1);
    CHECK(site.open_in(*after, "saved").get("first").value() == "value");
}

TEST_CASE_ON(unreplicated, "the end of the WAL is still a torn tail if it was not synced") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("a", "synced", {.sync = true}).value();
    db.put("a", "only written").value();
    const auto after = world.kill();
    wipe_from(*after, "only written", '\0');
    CHECK(site.open_in(*after).get("a").value() == "synced");
}

TEST_CASE_ON(mirrored, "a mirror keeps a synced write that is wiped out of its WALs, or reports the loss") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    for (const char* value : {"first value", "second value"}) db.put("key", value, {.sync = true}).value();
    for (const std::size_t disks : {1U, 2U, 3U}) {
        CAPTURE(disks);
        const auto after = world.kill();
        wipe_from(*after, "second value", '\0', disks);
        if (disks == 1)
            CHECK(site.open_in(*after).get("key").value() == "second value");
        else if (disks == 2) // the third disk cannot know whether it has every acknowledged write
            CHECK(site.open_in(*after).get("key").error() == Errc::unavailable);
        else
            CHECK_THROWS_WITH(site.open_in(*after), doctest::Contains("damage, not a torn tail"));
    }
}

TEST_CASE_ON(disk, "deleting WAL files never loses a synced write silently") {
    MemoryWorld& world = site.simulate();
    for (const bool map_files : {true, false}) {
        Database db = site.open("store", {.map_files = map_files});
        std::string key = map_files ? "a" : "b";
        for (int n = 0; n < 8; ++n) {
            if (n == 4) db.flush().value();
            db.put(key += 'k', std::string(40'000, 'v'), {.sync = true}).value();
            if (n == 6) db.put("ttl", "", {.expires_in = std::chrono::hours(1)}).value(); // rewrites the manifest
            check_deleted_wal(world, key);
        }
        db.close().value();
        site.open().close().value(); // the next open keeps the manifest
    }
}

TEST_CASE_ON(disk, "a WAL file that is cut at any offset never loses a synced write silently") {
    MemoryWorld& world = site.simulate();
    SUBCASE("a new segment") {}
    SUBCASE("a segment that an earlier run has begun") {
        Database earlier = site.open();
        earlier.put("earlier", "").value();
        earlier.close().value();
    }
    Database db = site.open();
    for (const char* key : {"a", "b", "c"}) db.put(key, "", {.sync = true}).value();
    for (unsigned length = 56; length < 320; length += 8) {
        CAPTURE(length);
        check_deleted_wal(world, "c", {length});
    }
}

TEST_CASE_ON(disk, "a WAL file that is cut after it was reopened never loses a write silently") {
    MemoryWorld& world = site.simulate();
    Database earlier = site.open();
    for (const char* key : {"a", "b", "c"}) earlier.put(key, "", {.sync = true}).value();
    earlier.close().value();
    const Database db = site.open();
    constexpr unsigned end_of_commits = 208; // only an empty frame follows, whose loss salvage() need not report
    for (unsigned length = 56; length < end_of_commits; length += 4) {
        CAPTURE(length);
        check_deleted_wal(world, "c", {length});
    }
}

TEST_CASE_ON(disk, "a sync repeats a failed write of the manifest's mark") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    world.inject({.kind = CallKind::write, .path = "manifest-"});
    for (const char* key : {"a", "b"}) db.put(key, "", {.sync = true}).value();
    check_deleted_wal(world, "b");
}

TEST_CASE("the change feed does not truncate a WAL file that a hard-linked copy shares") {
    namespace fs = std::filesystem;
    const TemporaryDirectory root; // a MemoryWorld does not count links
    Database running = Database::open(root / "running", {.change_feed = true}).value();
    running.put("synced", "value", {.sync = true}).value();
    fs::copy(root / "running", root / "killed");
    fs::copy(root / "killed", root / "copy", fs::copy_options::recursive | fs::copy_options::create_hard_links);
    fs::remove(root / "copy/LOCK");
    Database original = Database::open(root / "killed").value();
    original.flush().value();
    original.close().value();
    CHECK(Database::open(root / "copy").value().get("synced").value() == "value");
}

TEST_CASE_ON(disk, "open() reports a deleted WAL file that was first synced during a flush") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    std::string key;
    for (const char* file : {"table-", "manifest-"})
        for (const CallKind kind : {CallKind::write, CallKind::sync}) {
            if (kind == CallKind::write && Bytes(file) == "manifest-") continue; // a sync would wait for this thread
            db.put("flushed", "").value();
            bool is_written = false;
            world.on_call([&](const Call& call) {
                if (call.kind == kind && call.path.contains(file) && !std::exchange(is_written, true))
                    db.put(key += 'k', std::string(100, 'v'), {.sync = true}).value();
            });
            db.flush().value();
            world.on_call({});
            REQUIRE(is_written);
            check_deleted_wal(world, key);
        }
}

TEST_CASE_ON(disk, "the shorter WAL file that resume() writes does not count as truncated") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("synced", "value", {.sync = true}).value();
    world.inject({.kind = CallKind::sync, .path = "log-"});
    REQUIRE(!db.put("failed", "value", {.sync = true}));
    const auto recover = [&](const Call&) {
        const auto after = world.kill();
        const Environment environment = after->environment();
        CHECK(open_secondary("store", {.environment = &environment}).value().get("synced").value() == "value");
        CHECK(salvage("store", "saved", {.environment = environment}).value().losses.empty());
        CHECK(site.open_in(*after).get("synced").value() == "value");
    };
    world.on_call(recover);
    db.resume().value();
    world.on_call({});
}

// Gives the manifest's mark, if there is one, the second word that an earlier release would have written.
bool replace_mark_check(MemoryWorld& world, std::uint64_t (*check)(std::uint64_t identity, std::uint64_t word)) {
    bool replaced = false;
    for (const std::string& path : files_named(world, "store", "manifest-")) {
        std::string bytes = world.contents(path).value();
        const auto header = ext::FileHeader::read(bytes, "man");
        if (!header) continue;
        const std::size_t at = bytes.find_last_not_of('\0') / 8 * 8;
        const auto word = detail::coding::load<std::uint64_t>(&bytes[at - 8]);
        const auto end = detail::coding::load<std::uint32_t>(&bytes[at]);
        if (detail::coding::load<std::uint64_t>(&bytes[at]) !=
            detail::engine::Manifest::mark_check(header->identity, word, end))
            continue;
        detail::coding::store(&bytes[at], check(header->identity, word));
        world.replace(path, bytes).value();
        replaced = true;
    }
    return replaced;
}

TEST_CASE_ON(disk, "the mark of kvilt 0.36 to 0.38 still shows that a WAL file is missing") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("synced", "value", {.sync = true}).value();
    const auto older = world.kill();
    REQUIRE(replace_mark_check(*older, [](std::uint64_t id, std::uint64_t word) { return detail::mix(~id, word); }));
    check_deleted_wal(*older, "synced");
}

TEST_CASE_ON(disk, "a store opens after a crash that followed a resume() by kvilt 0.35") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    db.put("synced", "value", {.sync = true}).value();
    world.inject({.kind = CallKind::sync, .path = "log-"});
    REQUIRE(!db.put("failed", "value", {.sync = true}));
    std::size_t converted = 0;
    world.on_call([&](const Call&) {
        const auto after = world.kill();
        const std::vector<std::string> names = after->files().list("store").value();
        for (const std::string& name : names) {
            const auto file = after->files().open("store/" + name, OpenMode::write).value();
            std::string bytes(file->size().value(), '\0');
            file->read_at(0, bytes.data(), bytes.size()).value();
            if (name.starts_with("log-") && bytes.size() > 64 && bytes.size() < 512) {
                file->resize(bytes.size() - log::detail::trailer_bytes).value();
                ++converted;
            }
        }
        replace_mark_check(*after,
                           [](std::uint64_t identity, std::uint64_t word) { return detail::mix(identity, word); });
        CHECK(site.open_in(*after).get("synced").value() == "value");
    });
    db.resume().value();
    world.on_call({});
    CHECK(converted > 0);
}

} // namespace
