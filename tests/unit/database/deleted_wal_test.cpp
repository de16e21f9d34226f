// An operator "cleans up logs" after the program has ended without close().
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>

#include "../../databases/every_store.hpp"
#include "../env/temporary_directory.hpp"
#include <filesystem>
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
            } else if (const auto header = ext::FileHeader::read(bytes, "man")) {
                const std::size_t at = bytes.find_last_not_of('\0') / 8 * 8;
                const auto word = detail::coding::load<std::uint64_t>(&bytes[at - 8]);
                if (detail::coding::load<std::uint64_t>(&bytes[at]) !=
                    detail::engine::Manifest::mark_check(header->identity, word))
                    continue;
                detail::coding::store(&bytes[at], detail::mix(header->identity, word));
                file->write_at(0, bytes).value();
            }
        }
        CHECK(site.open_in(*after).get("synced").value() == "value");
    });
    db.resume().value();
    world.on_call({});
    CHECK(converted > 0);
}

} // namespace
