// Checks that backups capture the files of each kind of engine: with and without a WAL or SSTables, and sharded.
#include "../../stores.hpp"
#include "contents.hpp"

using namespace backup_contents;

namespace {

using test_stores::Tree;
using TreeWithoutLog = test_stores::UnloggedTree;
using test_stores::BufferedLog;
using Shards = test_stores::MergedShards<test_stores::SharedExpiringLog>;

template <class S>
Content restored(Backups& backups, MemoryWorld& world, std::uint64_t number, const typename S::Options& options = {}) {
    return restored_by(backups, number, [&](const std::string& directory) {
        return S::open(directory, options, world.environment()).value();
    });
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
