// Checks that backups restore the captured state, share unchanged files, and survive crashes and corruption.
#include <kvilt/backup.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <map>
#include <string>
#include <unistd.h>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using test_stores::Tree;
using TreeWithoutLog = test_stores::UnloggedTree;
using test_stores::BufferedLog;
using Shards = test_stores::MergedShards<test_stores::SharedExpiringLog>;

using Content = std::map<int, std::string>;
constexpr int keys = 400;

// Writes about `count` of the keys, and erases some.
template <class S>
void change(S& store, Content& content, int count, int round) {
    for (int n = 0; n < count; ++n) {
        const int key = static_cast<int>(mix(static_cast<unsigned>(round), static_cast<unsigned>(n)) % keys);
        if (n % 7 == 6) {
            store.erase(std::to_string(key)).value();
            content.erase(key);
        } else {
            content[key] = std::string(100, static_cast<char>('a' + round % 26)) + std::to_string(n);
            store.put(std::to_string(key), content[key]).value();
        }
    }
}

template <class S>
Content content_of(const S& store) {
    Content content;
    for (int key = 0; key < keys; ++key)
        if (const auto value = store.get(std::to_string(key)).value()) content[key] = *value;
    return content;
}

template <class S>
Content restored(Backups& backups, MemoryWorld& world, std::uint64_t number, const typename S::Options& options = {}) {
    static int copies = 0;
    const std::string directory = "restored" + std::to_string(++copies);
    const auto backup = backups.restore(directory, number);
    REQUIRE_MESSAGE(backup, (backup ? "" : backup.error().message()));
    S store = S::open(directory, options, world.environment()).value();
    store.verify().value();
    Content content = content_of(store);
    store.put("written", "later").value(); // the copy is independent of the backups
    store.compact().value();
    store.close().value();
    return content;
}

void check_refused(const auto& result, Errc code, const std::string& part) {
    REQUIRE_FALSE(result.has_value());
    CHECK(result.error() == code);
    CHECK_MESSAGE(result.error().message().find(part) != std::string::npos, result.error().message());
}

std::vector<std::string> paths_in(MemoryWorld& world, const std::string& directory, const std::string& prefix) {
    std::vector<std::string> paths;
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (name.starts_with(prefix)) paths.push_back(directory + "/" + name);
    return paths;
}

} // namespace

TEST_CASE_TEMPLATE("each of the last ten backups restores the state it captured", S, Tree, TreeWithoutLog, BufferedLog,
                   Shards) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    S store = S::open("store", {}, world.environment()).value();
    Backups backups("backups", world.environment());
    std::vector<Content> contents(1);
    change(store, contents[0], 2 * keys, 0);
    for (int round = 1; round <= 12; ++round) {
        const Backup made = backups.add(store).value();
        CHECK(made.number == static_cast<unsigned>(round));
        contents.push_back(contents.back());
        change(store, contents.back(), keys / 50, round);
    }
    backups.keep_last(10).value();
    CHECK(backups.list().value().size() == 10);
    CHECK(backups.verify().value() > 0);
    store.close().value();
    for (unsigned number = 3; number <= 12; ++number)
        CHECK_MESSAGE(restored<S>(backups, world, number) == contents[number - 1], "backup ", number);
    CHECK(restored<S>(backups, world, 0) == contents[11]);
    CHECK(backups.verify().value() > 0);
    check_refused(backups.restore("later", 2), Errc::not_found, "has no backup 2");
}

TEST_CASE("an incremental backup writes and stores only the changes since the previous backup") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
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

TEST_CASE("without SSTables a backup writes only the log segments that changed") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    const BufferedLog::Options small{.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB}};
    BufferedLog store = BufferedLog::open("store", small, world.environment()).value();
    Backups backups("backups", world.environment());
    for (int key = 0; key < keys; ++key) store.put(std::to_string(key), std::string(100, 'x')).value();
    std::optional snapshot(store.snapshot()); // so that newer versions have links to the older ones
    for (int key = 0; key < keys; ++key) store.put(std::to_string(key), std::string(100, 'n')).value();
    const Backup first = backups.add(store).value();
    snapshot.reset();
    store.close().value();
    store = BufferedLog::open("store", small, world.environment()).value(); // at other addresses
    store.put("1", "y").value();
    CHECK(backups.add(store).value().written_bytes < first.bytes / 8);
}

TEST_CASE_TEMPLATE("a backup is a consistent snapshot despite concurrent writes", S, Tree, BufferedLog) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    const typename S::Options options{.memtable = {.bytes_max = 64_KiB}, .log = {.segment_bytes_min = 4_KiB}};
    S store = S::open("store", options, world.environment()).value();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    backups.add(store).value();
    change(store, content, keys, 1);
    if constexpr (S::template has<Capability::sstables>) {
        store.erase_range({.from = "2", .to = "3"}).value(); // it is only in the log
        std::erase_if(content, [](const auto& pair) { return std::to_string(pair.first).starts_with('2'); });
    }
    const Content before = content;
    int rounds = 0;
    world.on_call([&](const Call& call) {
        if (!call.done || !call.path.starts_with("backups/000002.incomplete/") || rounds == 5) return;
        if (call.path.ends_with("/CURRENT")) return; // written before the snapshot is taken
        change(store, content, keys, 2 + rounds++);  // with tables, this removes log segments,
        store.compact().value();                     // and this removes tables; without, it uses segments again
    });
    backups.add(store).value();
    world.on_call({});
    CHECK(rounds == 5);
    CHECK(restored<S>(backups, world, 2) == before);
    CHECK(content_of(store) == content);
}

TEST_CASE_TEMPLATE("a backup interrupted by a crash harms no other backup and the next one cleans up", S, Tree,
                   Shards) {
    MemoryWorld world({.file_bytes_max = 1_MiB});
    typename S::Options options{.log = {.segment_bytes_min = 4_KiB}};
    if constexpr (requires { options.partition.shards; }) options.partition.shards = 2;
    S store = S::open("store", options, world.environment()).value();
    Backups backups("backups", world.environment());
    Content first;
    change(store, first, keys, 0);
    backups.add(store).value();
    Content second = first;
    change(store, second, 20, 1);

    std::size_t crashes = 0;
    std::size_t complete = 0;
    const auto check = [&](MemoryWorld& after) {
        ++crashes;
        Backups found("backups", after.environment());
        const auto all = found.list().value();
        REQUIRE((all.size() == 1 || all.size() == 2));
        complete += all.size() == 2;
        found.verify().value();
        REQUIRE(restored<S>(found, after, 1, options) == first);
        if (all.size() == 2) REQUIRE(restored<S>(found, after, 2, options) == second);
        S again = S::open("store", options, after.environment()).value();
        const Backup next = found.add(again).value();
        REQUIRE(paths_in(after, "backups", "").size() == all.size() + 2); // LOCK, and no more
        REQUIRE(restored<S>(found, after, next.number, options) == content_of(again));
    };
    std::size_t points = 0;
    world.on_call([&](const Call& call) {
        if (call.done || call.kind == CallKind::read || !call.path.starts_with("backups")) return;
        const std::size_t point = points++;
        if (point % (S::template has<Capability::sharded> ? 3 : 1) != 0) return;
        if (point % 8 == 7) check(*world.kill());
        if (point % 8 == 3) check(*world.crash(CrashChoice::everything()));
        if (point % 2 == 0) check(*world.crash(CrashChoice::seeded(point, point % 4 == 0 ? 0 : 50)));
    });
    backups.add(store).value();
    world.on_call({});
    check(*world.crash(CrashChoice::nothing_unsynced()));
    CHECK(crashes > 20);
    CHECK(complete > 0);
}

TEST_CASE("a corrupt shared file is reported for every backup that uses it and the next backup is intact") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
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
    CHECK(restored<Tree>(backups, world, 4) == content);

    world.flip("backups/000004/FILES", 50, 1).value();
    check_refused(backups.restore("copy"), Errc::corruption, "backups/000004/FILES is damaged");
    CHECK_FALSE(backups.list().value().back().readable);
    backups.add(store).value();
    CHECK(restored<Tree>(backups, world, 5) == content);
}

TEST_CASE("a rolled-back store does not share a file that has the same name and size but different contents") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Backups backups("backups", world.environment());
    bool flushes = true;
    SUBCASE("in SSTables") {}
    SUBCASE("in the log") { flushes = false; }
    const auto write = [&](const std::string& directory, const std::string& value) {
        Tree store = Tree::open(directory, {}, world.environment()).value();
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
    CHECK(restored<Tree>(backups, world, 2).at(7) == "two");
    CHECK(restored<Tree>(backups, world, 3).at(7) == "six");
}

TEST_CASE("a store on a full disk can be backed up to another disk") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    MemoryWorld other;
    Tree store = Tree::open("store", {}, world.environment()).value();
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    change(store, content, keys, 1);
    world.inject({.kind = CallKind::create, .os_code = ENOSPC, .for_ever = true, .path = "store"});
    CHECK_FALSE(store.flush());
    Backups backups("backups", other.environment());
    backups.add(store).value();
    CHECK(restored<Tree>(backups, other, 1) == content);
}

TEST_CASE("a backup cannot be opened as a store or written to a directory with unrelated files") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    store.put("a", "1").value();
    check_refused(Backups("store/backups", world.environment()).add(store), Errc::invalid_argument,
                  "is inside the store's own directory");
    Backups backups("backups", world.environment());
    backups.add(store).value();
    check_refused(Tree::open("backups/000001", {}, world.environment()), Errc::incompatible,
                  "backups/000001 is a backup: restore it");
    check_refused(backups.restore("store"), Errc::exists, "is not empty");
    check_refused(Backups("backups/000001", world.environment()).add(store), Errc::exists, "has other files");
    check_refused(Backups("absent", world.environment()).restore("copy"), Errc::not_found, "absent");
    const auto lock = world.files().lock("backups", LockMode::shared).value();
    check_refused(backups.add(store), Errc::locked, "backups/LOCK");
    backups.verify().value();
}

TEST_CASE("a file missing from one backup is taken from another backup that shares it") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    for (int round = 1; round <= 3; ++round) backups.add(store).value();
    for (const std::string missing : {"backups/000001", "backups/000002"}) {
        const std::string table = paths_in(world, missing, "table-").front();
        world.files().remove(table).value();
        for (unsigned number = 1; number <= 3; ++number) CHECK(restored<Tree>(backups, world, number) == content);
        backups.verify().value();
        CHECK(world.files().exists(table).value());
    }
}

TEST_CASE("a failed backup leaves no files on a full disk") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    Content content;
    change(store, content, keys, 0);
    world.inject({.kind = CallKind::create, .os_code = ENOSPC, .for_ever = true, .path = "FILES"});
    check_refused(Backups("backups", world.environment()).add(store), Errc::full, "FILES");
    CHECK(world.files().list("backups").value() == std::vector<std::string>{"LOCK"});
}

TEST_CASE("a directory of unrelated files is left untouched regardless of their names") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    world.files().create_directory("downloads/film.incomplete").value();
    check_refused(Backups("downloads", world.environment()).add(store), Errc::exists, "has other files");
    CHECK(world.files().list("downloads").value() == std::vector<std::string>{"film.incomplete"});
}

TEST_CASE_TEMPLATE("a new store at the path of a lost store does not evict the lost store's backups", S, Tree, Shards) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Backups backups("backups", world.environment());
    S lost = S::open("lost", {}, world.environment()).value();
    backups.add(lost).value();
    S store = S::open("store", {}, world.environment()).value();
    check_refused(backups.add(store), Errc::exists, "backups/000001 is a backup of another store");
    backups.add(lost).value();
    CHECK(backups.list().value().size() == 2);
}

TEST_CASE("a corrupt SSTable is not backed up and the last good backup is kept") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    backups.add(store).value();
    world.flip(paths_in(world, "store", "table-").front(), 5000, 1).value();
    check_refused(backups.add(store), Errc::corruption, "store/table-");
    backups.keep_last(1).value();
    CHECK(restored<Tree>(backups, world, 0) == content);
}

TEST_CASE("a backup does not share a file that is corrupt in the previous backup") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    Backups backups("backups", world.environment());
    Content content;
    change(store, content, keys, 0);
    store.flush().value();
    change(store, content, 20, 1);
    backups.add(store).value();
    for (const char* kind : {"table-", "log-"})
        world.flip(paths_in(world, "backups/000001", kind).front(), 500, 1).value();
    backups.add(store).value();
    CHECK(restored<Tree>(backups, world, 2) == content);
}

TEST_CASE("keep_last() removes nothing if all remaining backups would be corrupt") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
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

TEST_CASE_TEMPLATE("a clone never displaces the backups of its original", S, Tree, Shards) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    S store = S::open("store", {}, world.environment()).value();
    Backups backups("backups", world.environment());
    backups.add(store).value();
    SUBCASE("restored") { backups.restore("clone").value(); }
    SUBCASE("a checkpoint") { store.checkpoint("clone").value(); }
    SUBCASE("a plain copy of the files") {
        backups.restore("clone").value();
        world.files().remove("clone/LINEAGE").value();
    }
    S clone = S::open("clone", {}, world.environment()).value();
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

TEST_CASE("a renamed store continues its backup series even if a copy takes its old path") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Backups backups("backups", world.environment());
    const auto back_up = [&](const std::string& directory) {
        Tree store = Tree::open(directory, {}, world.environment()).value();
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
    Tree store = Tree::open(directory / "store").value();
    store.put("key", "value").value();
    Backups backups(directory / "backups");
    for (int night = 0; night < 2; ++night) backups.add(store).value();
    for (const char* link : {"backups/000001/source", "backups/000007.incomplete"})
        REQUIRE(::symlink((directory / "store").c_str(), (directory / link).c_str()) == 0);
    backups.add(store).value();
    backups.keep_last(1).value();
    CHECK(backups.list().value().size() == 1);
    store.close().value();
    CHECK(Tree::open(directory / "store").value().get("key").value() == "value");
}

TEST_CASE("files larger than the copy buffer are copied whole") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {.log = {.segment_bytes_min = 4_MiB}}, world.environment()).value();
    Content content;
    for (int key = 0; key < 25; ++key) {
        content[key] = std::string(100'000, static_cast<char>('a' + key));
        store.put(std::to_string(key), content[key]).value();
    }
    Backups backups("backups", world.environment());
    backups.add(store).value(); // from the WAL
    store.flush().value();
    backups.add(store).value(); // from an SSTable
    REQUIRE(world.contents(paths_in(world, "store", "table-").front()).value().size() > 2_MiB);
    for (const unsigned number : {1U, 2U}) CHECK((restored<Tree>(backups, world, number) == content));
    world.inject({.kind = CallKind::link, .os_code = EXDEV, .for_ever = true});
    store.checkpoint("copy").value();
    CHECK((content_of(Tree::open("copy", {}, world.environment()).value()) == content));
}

TEST_CASE("a WAL segment with a corrupt header is not backed up") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    store.put("key", "value").value();
    world.flip("store/log-000001", 16, 1).value();
    Backups backups("backups", world.environment());
    check_refused(backups.add(store), Errc::corruption, "the header of WAL segment 1 is damaged");
    CHECK(backups.list().value().empty());
}

TEST_CASE("an SSTable that is corrupted at the destination fails the backup and the error names the copy") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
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
    CHECK(restored<Tree>(backups, world, 0) == content);
}

TEST_CASE("an SSTable that still has its temporary name is backed up") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    Tree store = Tree::open("store", {}, world.environment()).value();
    Content content;
    change(store, content, keys, 0);
    world.inject({.kind = CallKind::rename, .for_ever = true, .path = "store/table-"});
    store.flush().value();
    REQUIRE(paths_in(world, "store", "table-").front().ends_with(detail::sstable::new_table_suffix));
    Backups backups("backups", world.environment());
    backups.add(store).value();
    CHECK(restored<Tree>(backups, world, 0) == content);
}
