// Tests destroy(), error_if_exists, and directories that belong to other databases.
#include <kvilt/backup.hpp>
#include <kvilt/database.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/testing/detail/sim/crash_tester.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include "../error_of.hpp"
#include <chrono>
#include <string>
#include <vector>

namespace destroy_tests {

using namespace kvilt;
using namespace kvilt::testing;
using test_stores::Tree;
using Shards = test_stores::HashShards<Tree>;
using Names = std::vector<std::string>;

const Shards::Options one_shard_elsewhere{.log = {.segment_bytes_min = 4_KiB},
                                          .partition = {.nodes = {{}, {.directory = "disk"}}}};

template <class S>
void create(const Environment& environment, const typename S::Options& options = {.log = {.segment_bytes_min = 4_KiB}},
            const std::string& directory = "store") {
    auto store = S::open(directory, options, environment).value();
    for (int n = 0; n < 20; ++n) {
        store.put(std::to_string(n), "value").value();
        if (n == 10) store.flush().value();
    }
    store.close().value();
}

void write_file(FileSystem& files, const std::string& path, Bytes text = "not kvilt's") {
    files.open(path, OpenMode::create).value()->write_at(0, text).value();
}

Result<void> destroy_in(MemoryWorld& world, const std::string& directory = "store", Names nodes = {}) {
    return destroy(directory, {.node_directories = {nodes.begin(), nodes.end()}, .environment = world.environment()});
}

// Files of a newer kind were left behind: https://github.com/google/leveldb/issues/214
TEST_CASE("destroy removes every kind of file and then the directory") {
    const TemporaryDirectory root;
    FileSystem& files = *Environment::system().files;
    {
        auto store = test_stores::SharedFeedTree::open(root / "store").value();
        store.put("a", "1", {.expires_in = std::chrono::hours(1)}).value();
        store.flush().value();
        store.put("b", "2").value();
        store.checkpoint(root / "copy").value();
        CHECK(error_of(destroy(root / "store")) == Errc::locked);
        CHECK(store.verify().ok());
    }
    destroy(root / "store").value();
    CHECK(files.list(root.path()).value() == Names{"copy"});
    REQUIRE(::symlink("copy", (root / "link").c_str()) == 0);
    destroy(root / "link").value();
    CHECK(files.list(root / "link").value().empty());
    // Destroying a missing store created its directory: https://github.com/Level/rocksdb/issues/30
    destroy(root / "missing/store").value();
    CHECK(files.list(root.path()).value() == Names{"copy", "link"});
}

// https://github.com/go-kivik/kivik/issues/744
TEST_CASE("destroy keeps files that are not the store's") {
    MemoryWorld world;
    FileSystem& files = world.files();
    create<Tree>(world.environment());
    create<Tree>(world.environment(), {}, "store/shard-0");
    const Names others{"CLOCKS", "LOCK.txt", "history-notes", "log-000001.bak", "manifest-old", "table-1"};
    for (const std::string& name : others) write_file(files, "store/" + name);
    destroy_in(world).value();
    CHECK(files.list("store").value().size() == others.size() + 1);
    CHECK(Tree::open("store/shard-0", {.create = false}, world.environment()).value().contains("7").value());

    files.create_directory("home").value();
    for (const char* name : {"home/HISTORY", "home/ballast"}) write_file(files, name);
    destroy_in(world, "home").value();
    write_file(files, "home/log-20261227", "kviltlog");
    CHECK(error_of(destroy_in(world, "home")) == Errc::corruption);
    CHECK(files.list("home").value() == Names{"HISTORY", "ballast", "log-20261227"});
}

TEST_CASE("destroy removes a damaged store even on a full disk but not a backup") {
    MemoryWorld world;
    create<Tree>(world.environment());
    {
        auto store = Tree::open("store", {}, world.environment()).value();
        Backups("backups", world.environment()).add(store).value();
    }
    CHECK(error_of(destroy_in(world, "backups/000001")) == Errc::incompatible);
    SUBCASE("without CURRENT") { world.files().remove("store/CURRENT").value(); }
    SUBCASE("with a damaged CURRENT") { world.flip("store/CURRENT", 3, 1).value(); }
    SUBCASE("on a full disk") { world.set_capacity(world.used_bytes()); }
    destroy_in(world).value();
    CHECK(!world.files().exists("store").value());
}

TEST_CASE("destroy checks every shard before it deletes any") {
    MemoryWorld world;
    create<Shards>(world.environment(), one_shard_elsewhere);
    create<Tree>(world.environment(), {}, "unrelated");
    const Shards::Options elsewhere{.partition = {.nodes = {{.directory = "disk 1"}, {.directory = "disk 2"}}}};
    create<Shards>(world.environment(), elsewhere, "other");
    CHECK(error_of(destroy_in(world, "other")) == Errc::invalid_argument);
    CHECK(error_of(destroy_in(world, "store", {"disk", "unrelated"})) == Errc::incompatible);
    CHECK(error_of(destroy_in(world, "store", {"disk", "disk 1"})) == Errc::incompatible);
    {
        const auto reader = world.files().lock("disk", LockMode::shared).value();
        CHECK(error_of(destroy_in(world, "store", {"disk"})) == Errc::locked);
    }
    CHECK(Shards::open("store", one_shard_elsewhere, world.environment()).value().contains("7").value());
    destroy_in(world, "store", {"disk", "store/shard-0"}).value();
    CHECK(!world.files().exists("store").value());
    CHECK(world.files().list("disk").value().empty());
}

TEST_CASE("destroy deletes nothing unless it finds every shard") {
    MemoryWorld world;
    Shards::Options options = one_shard_elsewhere;
    SUBCASE("with fewer nodes than shards") {}
    SUBCASE("with one node per shard") { options.partition.shards = 2; }
    create<Shards>(world.environment(), options);
    world.files().create_directory("mount point").value();
    for (const Names& listed : {Names{}, Names{"dsik"}, Names{"mount point"}, Names{"store/shard-0", "store"}})
        CHECK(error_of(destroy_in(world, "store", listed)) == Errc::invalid_argument);
    CHECK(Shards::open("store", options, world.environment()).value().contains("7").value());
    world.files().remove("store/CURRENT").value();
    CHECK(error_of(destroy_in(world)) == Errc::invalid_argument);
    CHECK(destroy_in(world, "store", {"disk"}));
}

TEST_CASE("destroy reads the number of nodes from every kind of layout") {
    const auto count = [](const char* layout) {
        return detail::removal::initial_node_count({{"partition layout", layout}});
    };
    CHECK(count("range/") == 1);
    CHECK(count("range/g,nodes") == 3);
    CHECK(count("range/g,nodes/nodes/2") == 2);
    CHECK(count("slots/4096/nodes/3:1,2@nodes@site,0.5@@site") == 3);
    CHECK(detail::removal::initial_node_count({{"partition layout", "hash_mod/2"}, {"node", "nodes/3"}}) == 3);
    CHECK(detail::removal::initial_node_count({{"node", "7"}}) == 1);
}

TEST_CASE("destroy can be repeated if the directory of a shard remains") {
    MemoryWorld world;
    create<Shards>(world.environment(), one_shard_elsewhere);
    write_file(world.files(), "store/shard-0/notes");
    destroy_in(world, "store", {"disk"}).value();
    CHECK(destroy_in(world, "store", {"disk"}));
    CHECK(world.files().list("store/shard-0").value() == Names{"notes"});
}

TEST_CASE("a sharded store is not created around a shard of an earlier store") {
    MemoryWorld world;
    const auto open = [&] { return Shards::open("store", one_shard_elsewhere, world.environment()); };
    Batch batch;
    for (int n = 0; n < 20; ++n) batch.put(std::to_string(n), "value");
    open().value().apply(batch, {.sync = true}).value();

    SUBCASE("after destroy() was told to ignore that shard") {
        destroy("store", {.ignore_missing_nodes = true, .environment = world.environment()}).value();
        for (int attempt = 0; attempt < 2; ++attempt) CHECK(error_of(open()) == Errc::incompatible);
        destroy_in(world, "disk").value();
        CHECK(open());
    }
    SUBCASE("while the disk with the store's directory is not mounted") {
        world.files().rename("store", "unmounted").value();
        CHECK(error_of(open()) == Errc::incompatible);
        remove_tree(world.files(), "store").value();
        world.files().rename("unmounted", "store").value();
        const auto store = open().value();
        for (int n = 0; n < 20; ++n) CHECK(store.contains(std::to_string(n)).value());
    }
}

// Returns what is wrong with the state that an interrupted destroy() has left, and with finishing the job.
template <class S>
std::string check_interrupted(MemoryWorld& world, const typename S::Options& options) {
    const auto copy = world.kill();
    if (const auto store = S::open("store", options, copy->environment())) {
        int found = 0;
        for (int n = 0; n < 20; ++n) found += store->contains(std::to_string(n)).value() ? 1 : 0;
        if (found != 0 && found != 20) return "the store opens with part of its data";
    } else if (store.error() != Errc::incompatible) {
        return store.error().message();
    }
    if (const auto again = destroy_in(world, "store", {"disk"}); !again) return again.error().message();
    for (const char* directory : {"store", "disk"})
        if (const auto names = world.files().list(directory); names && !names->empty())
            return names->front() + " is left";
    return "";
}

template <class S>
void interrupt_destroy(const typename S::Options& options) {
    MemoryWorld world({.file_bytes_max = 1_MiB});
    create<S>(world.environment(), options);
    for (std::uint64_t call = 1;; call += crash_every()) {
        const auto failing = world.kill();
        failing->inject({.call = call, .for_ever = true});
        if (destroy_in(*failing, "store", {"disk"})) break;
        failing->clear_faults();
        REQUIRE(check_interrupted<S>(*failing, options) == "");
    }
    sim::detail::CrashTester crashes({.every = crash_every()}, [&](const sim::detail::CrashState& crash) {
        return check_interrupted<S>(*crash.world(), options);
    });
    crashes.watch(world);
    destroy_in(world, "store", {"disk"}).value();
    crashes.unwatch(world);
    CHECK(crashes.violation() == "");
    CHECK(crashes.points() > 20);
}

TEST_CASE("an interrupted destroy never leaves a partial store and can be finished") {
    interrupt_destroy<Tree>({.log = {.segment_bytes_min = 4_KiB}});
    interrupt_destroy<Shards>(one_shard_elsewhere);
}

TEST_CASE("error_if_exists opens only a store that it creates") {
    MemoryWorld world;
    const Environment environment = world.environment();
    CHECK(Tree::open("plain", {.error_if_exists = true}, environment));
    CHECK(error_of(Tree::open("plain", {.error_if_exists = true}, environment)) == Errc::exists);
    CHECK(Database::open("erased", {.error_if_exists = true, .environment = &environment}));
    CHECK(error_of(Database::open("erased", {.error_if_exists = true, .environment = &environment})) == Errc::exists);

    Shards::Options options = one_shard_elsewhere;
    options.error_if_exists = true;
    CHECK(Shards::open("store", options, environment));
    CHECK(error_of(Shards::open("store", options, environment)) == Errc::exists);
    world.files().remove("store/CURRENT").value(); // as after a crash during creation
    create<Shards>(environment, options);
    world.files().remove("store/CURRENT").value(); // now the shards have data
    CHECK(error_of(Shards::open("store", options, environment)) == Errc::exists);
}

TEST_CASE("a LevelDB or RocksDB directory is named as such and left untouched") {
    MemoryWorld world;
    FileSystem& files = world.files();
    files.create_directory("store").value();
    for (const char* name : {"store/MANIFEST-000004", "store/000005.ldb"}) write_file(files, name);
    std::string owner = "LevelDB";
    SUBCASE("without CURRENT") {}
    SUBCASE("LevelDB") { write_file(files, "store/CURRENT", "MANIFEST-000004\n"); }
    SUBCASE("RocksDB") {
        write_file(files, "store/CURRENT", "MANIFEST-000004\n");
        write_file(files, "store/IDENTITY");
        owner = "RocksDB";
    }
    const Names before = files.list("store").value();
    const auto opened = Tree::open("store", {}, world.environment());
    REQUIRE(error_of(opened) == Errc::incompatible);
    CHECK(opened.error().message().contains("is a " + owner + " database"));
    CHECK(error_of(Shards::open("store", one_shard_elsewhere, world.environment())) == Errc::incompatible);
    CHECK(error_of(destroy_in(world)) == Errc::incompatible);
    CHECK(files.list("store").value() == before);
    CHECK(world.calls(CallKind::lock) == 0);
}

} // namespace destroy_tests
