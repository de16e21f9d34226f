// Checks that backups restore the captured state, share unchanged files, and survive crashes and corruption.
#include <kvilt/backup.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../env/temporary_directory.hpp"
#include "contents.hpp"
#include <string>
#include <unistd.h>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace backup_contents;

namespace {

Content restored(const databases::Site& site, Backups& backups, MemoryWorld& world, std::uint64_t number) {
    return restored_by(backups, number, [&](const std::string& directory) { return site.open_in(world, directory); });
}

// Three backups that share one SSTable.
struct ThreeBackups {
    explicit ThreeBackups(databases::Site& site) : world(site.simulate()) {
        Database store = site.open();
        change(store, content, keys, 0);
        store.flush().value();
        for (int round = 1; round <= 3; ++round) backups.add(store).value();
    }

    MemoryWorld& world;
    Backups backups{"backups", world.environment()};
    Content content{};
};

// Replaces the backup's link to its first SSTable with a damaged copy, and returns the path.
std::string damage_unlinked_table(MemoryWorld& world, const std::string& backup) {
    const std::string table = paths_in(world, backup, "table-").front();
    const std::string bytes = world.contents(table).value();
    world.files().remove(table).value();
    world.replace(table, bytes).value();
    world.flip(table, 1000, 1).value();
    return table;
}

} // namespace

TEST_CASE_ON(unreplicated, "an incremental backup writes and stores only the changes since the previous backup") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, 2 * keys, 0);
    const Backup first = backups.add(store).value();
    CHECK(first.written_bytes == first.bytes);
    change(store, content, 4, 1);
    const Backup second = backups.add(store).value();
    CHECK(second.bytes > first.bytes);
    CHECK(second.written_bytes < first.bytes / 2);
}

TEST_CASE_ON(disk, "a corrupt shared file is reported for every backup that uses it and the next backup is intact") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    for (int round = 1; round <= 3; ++round) {
        store.flush().value();
        backups.add(store).value();
        change(store, content, 5, round);
    }
    const std::string shared = paths_in(world, "backups/000001", "table-").front();
    const std::string last = paths_in(world, "backups/000003", "table-").back();
    world.flip(shared, 1000, 1).value();
    check_refused(backups.restore("copy", 2), Errc::corruption,
                  "backups/000002/table-000002 is damaged or missing, so backups 1, 2, 3 cannot be restored");
    CHECK(world.files().list("copy").value().empty());
    world.flip(last, 100, 1).value();
    check_refused(backups.verify(), Errc::corruption, "so backups 1, 2, 3 cannot be restored; ");
    check_refused(backups.verify(), Errc::corruption, "so backup 3 cannot be restored");
    backups.add(store).value();
    CHECK(restored(site, backups, world, 4) == content);

    world.flip("backups/000004/FILES", 50, 1).value();
    check_refused(backups.restore("copy"), Errc::corruption, "backups/000004/FILES is damaged");
    CHECK_FALSE(backups.list().value().back().readable);
    backups.add(store).value();
    CHECK(restored(site, backups, world, 5) == content);
}

TEST_CASE_ON(disk, "a rolled-back store does not share a file that has the same name and size but different contents") {
    MemoryWorld& world = site.simulate();
    Backups backups("backups", world.environment());
    bool flushes = true;
    SUBCASE("in SSTables") {}
    SUBCASE("in the log") { flushes = false; }
    const auto write = [&](const std::string& directory, const std::string& value) {
        Database store = site.open(directory);
        for (int key = 0; key < keys; ++key) store.put(std::to_string(key), value).value();
        if (flushes) store.flush().value();
        backups.add(store).value();
        store.close().value();
    };
    write("store", "one");
    for (const std::string value : {"two", "six"}) {
        world.files().rename("store", "before " + value).value();
        backups.restore("store", 1).value();
        write("store", value);
    }
    const auto last_of = [&](const std::string& backup) {
        return paths_in(world, backup, flushes ? "table-" : "log-").back().substr(backup.size());
    };
    CHECK(last_of("backups/000002") == last_of("backups/000003"));
    CHECK(restored(site, backups, world, 2).at(7) == "two");
    CHECK(restored(site, backups, world, 3).at(7) == "six");
}

TEST_CASE_ON(unreplicated, "a store on a full disk can be backed up to another disk") {
    MemoryWorld& world = site.simulate();
    MemoryWorld other;
    Database store = site.open();
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    change(store, content, keys, 1);
    world.inject({.kind = CallKind::create, .os_code = ENOSPC, .for_ever = true, .path = "store"});
    CHECK_FALSE(store.flush());
    Backups backups("backups", other.environment());
    backups.add(store).value();
    CHECK(restored(site, backups, other, 1) == content);
}

TEST_CASE_ON(disk, "a backup cannot be opened as a store or written to a directory with unrelated files") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    store.put("a", "1").value();
    check_refused(Backups("store/backups", world.environment()).add(store), Errc::invalid_argument,
                  "is inside the store's own directory");
    Backups backups("backups", world.environment());
    backups.add(store).value();
    const Environment environment = world.environment();
    check_refused(Database::open("backups/000001", {.environment = &environment}), Errc::incompatible,
                  "backups/000001 is a backup: restore it");
    check_refused(backups.restore("store"), Errc::exists, "is not empty");
    check_refused(Backups("backups/000001", world.environment()).add(store), Errc::exists, "has other files");
    check_refused(Backups("absent", world.environment()).restore("copy"), Errc::not_found, "absent");
    const auto lock = world.files().lock("backups", LockMode::shared).value();
    check_refused(backups.add(store), Errc::locked, "backups/LOCK");
    backups.verify().value();
}

TEST_CASE_ON(disk, "a file missing from one backup is taken from another backup that shares it") {
    auto [world, backups, content] = ThreeBackups(site);
    for (const std::string missing : {"backups/000001", "backups/000002"}) {
        const std::string table = paths_in(world, missing, "table-").front();
        world.files().remove(table).value();
        for (unsigned number = 1; number <= 3; ++number) CHECK(restored(site, backups, world, number) == content);
        backups.verify().value();
        CHECK(world.files().exists(table).value());
    }
}

TEST_CASE_ON(local, "a failed backup leaves no files on a full disk") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Content content;
    change(store, content, keys, 0);
    world.inject({.kind = CallKind::create, .os_code = ENOSPC, .for_ever = true, .path = "FILES"});
    check_refused(Backups("backups", world.environment()).add(store), Errc::full, "FILES");
    CHECK(world.files().list("backups").value() == std::vector<std::string>{"LOCK"});
}

TEST_CASE_ON(local, "a directory of unrelated files is left untouched regardless of their names") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    world.files().create_directory("downloads/film.incomplete").value();
    check_refused(Backups("downloads", world.environment()).add(store), Errc::exists, "has other files");
    CHECK(world.files().list("downloads").value() == std::vector<std::string>{"film.incomplete"});
}

TEST_CASE_ON(local, "a new store at the path of a lost store does not evict the lost store's backups") {
    MemoryWorld& world = site.simulate();
    Backups backups("backups", world.environment());
    Database lost = site.open("lost");
    backups.add(lost).value();
    Database store = site.open();
    check_refused(backups.add(store), Errc::exists, "backups/000001 is a backup of another store");
    backups.add(lost).value();
    CHECK(backups.list().value().size() == 2);
}

TEST_CASE_ON(disk, "a corrupt SSTable is not backed up and the last good backup is kept") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    backups.add(store).value();
    world.flip(paths_in(world, "store", "table-").front(), 5000, 1).value();
    check_refused(backups.add(store), Errc::corruption, "store/table-");
    backups.keep_last(1).value();
    CHECK(restored(site, backups, world, 0) == content);
}

TEST_CASE_ON(disk, "a backup does not share a file that is corrupt in the previous backup") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    change(store, content, 20, 1);
    backups.add(store).value();
    for (const char* kind : {"table-", "log-"})
        world.flip(paths_in(world, "backups/000001", kind).front(), 500, 1).value();
    backups.add(store).value();
    CHECK(restored(site, backups, world, 2) == content);
}

TEST_CASE_ON(disk, "keep_last() removes nothing if all remaining backups would be corrupt") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Backups backups("backups", world.environment());
    Content content;
    for (int round = 0; round < 3; ++round) {
        change(store, content, 50, round);
        store.flush().value();
        backups.add(store).value();
    }
    const std::string newest = paths_in(world, "backups/000003", "table-").back();
    world.flip(newest, 500, 1).value();
    SUBCASE("corrupted after they were made") {}
    SUBCASE("corrupt from the start as version 0.6.0 allowed") {
        auto list = detail::engine::BackupList::read(world.environment(), "backups/000003");
        for (detail::engine::BackupFile& file : list.files)
            if (newest.ends_with(file.path)) file.hash = hash_key(world.contents(newest).value());
        world.replace("backups/000003/FILES", list.encode()).value();
    }
    check_refused(backups.keep_last(0), Errc::invalid_argument, "keep at least one");
    check_refused(backups.keep_last(1), Errc::corruption, "none was removed");
    CHECK(backups.list().value().size() == 3);
    backups.keep_last(2).value();
    CHECK(backups.list().value().front().number == 2);
    check_refused(backups.restore("copy"), Errc::corruption, "backup 3 cannot be restored");
    check_refused(backups.verify(), Errc::corruption, "backup 3 cannot be restored");
}

TEST_CASE_ON(unreplicated, "a clone never displaces the backups of its original") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Backups backups("backups", world.environment());
    backups.add(store).value();
    SUBCASE("restored") { backups.restore("clone").value(); }
    SUBCASE("a checkpoint") { store.checkpoint("clone").value(); }
    SUBCASE("a plain copy of the files") {
        backups.restore("clone").value();
        world.files().remove("clone/LINEAGE").value();
    }
    Database clone = site.open("clone");
    check_refused(backups.add(clone), Errc::exists, "another copy of this store that still exists");

    world.files().rename("store", "on another machine").value();
    for (int night = 0; night < 3; ++night) {
        backups.add(clone).value();
        backups.keep_last(1).value();
    }
    const std::vector<Backup> left = backups.list().value();
    REQUIRE(left.size() == 2);
    CHECK(left[0].source == "store");
    CHECK(left[1].source == "clone");
    CHECK(left[1].number == 4);
}

TEST_CASE_ON(disk, "a renamed store continues its backup series even if a copy takes its old path") {
    MemoryWorld& world = site.simulate();
    Backups backups("backups", world.environment());
    const auto back_up = [&](const std::string& directory) {
        Database store = site.open(directory);
        backups.add(store).value();
        backups.keep_last(1).value();
        CHECK(backups.list().value().size() == 1);
    };
    back_up("store");
    world.files().remove("backups/000001/SOURCE").value(); // as version 0.6.0 made it
    back_up("store");
    world.files().rename("store", "renamed").value();
    backups.restore("store").value();
    world.files().remove("store/LINEAGE").value();
    back_up("renamed");
}

TEST_CASE("removing a backup follows no symbolic link") {
    const TemporaryDirectory directory;
    Database store = Database::open(directory / "store").value();
    store.put("key", "value").value();
    Backups backups(directory / "backups");
    for (int night = 0; night < 2; ++night) backups.add(store).value();
    for (const char* link : {"backups/000001/source", "backups/000007.incomplete"})
        REQUIRE(::symlink((directory / "store").c_str(), (directory / link).c_str()) == 0);
    backups.add(store).value();
    backups.keep_last(1).value();
    CHECK(backups.list().value().size() == 1);
    store.close().value();
    CHECK(Database::open(directory / "store").value().get("key").value() == "value");
}

TEST_CASE_ON(disk, "a WAL segment with a corrupt header is not backed up") {
    MemoryWorld& world = site.simulate();
    Database store = site.open("store", {.map_files = true}); // otherwise, the backup copies intact memory
    store.put("key", "value").value();
    world.flip("store/log-000001", 16, 1).value();
    Backups backups("backups", world.environment());
    check_refused(backups.add(store), Errc::corruption, "the header of WAL segment 1 is damaged");
    CHECK(backups.list().value().empty());
}

TEST_CASE_ON(disk, "an SSTable that is corrupted at the destination fails the backup and the error names the copy") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::sync && call.done && call.path.contains(".incomplete/table-"))
            world.flip(call.path, 1000, 1).value();
    });
    Backups backups("backups", world.environment());
    check_refused(backups.add(store), Errc::corruption, "backups/000001.incomplete/table-");
    world.on_call({});
    backups.add(store).value();
    CHECK(restored(site, backups, world, 0) == content);
}

TEST_CASE_ON(disk, "an SSTable that still has its temporary name is backed up") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Content content;
    change(store, content, keys, 0);
    world.inject({.kind = CallKind::rename, .for_ever = true, .path = "store/table-"});
    store.flush().value();
    REQUIRE(paths_in(world, "store", "table-").front().ends_with(detail::sstable::new_table_suffix));
    Backups backups("backups", world.environment());
    backups.add(store).value();
    CHECK(restored(site, backups, world, 0) == content);
}

TEST_CASE_ON(disk, "verify reads every copy of a shared file whose hard links were not preserved") {
    auto [world, backups, content] = ThreeBackups(site);
    damage_unlinked_table(world, "backups/000002");
    check_refused(backups.restore("copy", 2), Errc::corruption, "so backup 2 cannot be restored");
    backups.verify().value();
    CHECK(restored(site, backups, world, 2) == content);
}

TEST_CASE_ON(disk, "verify repairs a backup on a file system without hard links") {
    auto [world, backups, content] = ThreeBackups(site);
    const std::string table = damage_unlinked_table(world, "backups/000001");
    world.inject({.kind = CallKind::link, .os_code = EPERM, .for_ever = true});
    world.inject({.kind = CallKind::write, .os_code = ENOSPC, .path = table});
    check_refused(backups.verify(), Errc::corruption, table);
    CHECK_FALSE(world.files().exists(table).value());
    world.on_call([&](const Call& call) { CHECK_FALSE((call.kind == CallKind::write && call.path.ends_with(table))); });
    backups.verify().value();
    world.on_call({});
    CHECK(world.files().exists(table).value());
    CHECK(restored(site, backups, world, 1) == content);
    backups.keep_last(1).value();
    CHECK(paths_in(world, "backups", "0").size() == 1);
}

TEST_CASE_ON(disk, "verify repairs earlier backups from the copy that a later backup has written") {
    auto [world, backups, content] = ThreeBackups(site);
    const std::string table = paths_in(world, "backups/000001", "table-").front();
    world.flip(table, 1000, 1).value();
    check_refused(backups.verify(), Errc::corruption, "so backups 1, 2, 3 cannot be restored");
    Database store = site.open();
    backups.add(store).value();
    SUBCASE("by linking") {}
    SUBCASE("by copying") { world.inject({.kind = CallKind::link, .os_code = EPERM, .for_ever = true}); }
    SUBCASE("unless that copy is damaged too") {
        world.flip(paths_in(world, "backups/000004", "table-").front(), 2000, 1).value();
        check_refused(backups.verify(), Errc::corruption, "so backups 1, 2, 3 cannot be restored");
        CHECK_FALSE(world.files().exists(table).value());
        backups.add(store).value();
    }
    backups.verify().value();
    for (std::uint64_t number = 1; number <= 4; ++number) CHECK(restored(site, backups, world, number) == content);
    backups.keep_last(1).value();
    CHECK(paths_in(world, "backups", "0").size() == 1);
    CHECK(restored(site, backups, world, 0) == content);
}

TEST_CASE_ON(disk, "verify reads only one of the hard links to a file") {
    ThreeBackups made(site);
    made.world.inject({.kind = CallKind::open, .for_ever = true, .path = "000003/table-"});
    CHECK(made.backups.verify().ok());
}

TEST_CASE_ON(disk, "the first backup ignores the entries that operating systems put on a new disk") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    for (const std::string name : {"", "/lost+found", "/System Volume Information", "/.Trash-1000", "/._.Trashes"})
        world.files().create_directory("backups" + name).value();
    CHECK(Backups("backups", world.environment()).add(store).value().number == 1);
}
