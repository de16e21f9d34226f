// Tests disks that are damaged, foreign or from another history. The ring runs without them and leaves them alone.
#include <kvilt/backup.hpp>
#include <kvilt/destroy.hpp>

#include "movable_disks.hpp"

namespace wrong_disk {

using namespace ring;
using Files = FileContents;

using WithLeaders = MovableDisks<ring::SlottedLeaders>;
using Leaderless = MovableDisks<ring::Strict>;

TEST_CASE("no single damaged file keeps a ring closed") {
    for (const std::string directory : {"/disk0/ring", "/disk0/node"})
        for (const auto& file : Leaderless().read(directory))
            for (const Bytes how : {"cut", "flipped", "emptied", "a directory"}) {
                const std::string path = directory + "/" + file.first;
                CAPTURE(path + " is " + std::string(how));
                Leaderless disks;
                std::string bytes = disks.world.contents(path).value();
                const std::size_t middle = (bytes.find_last_not_of('\0') + 1) / 2;
                if (how != "flipped") bytes.resize(how == "cut" ? middle : 0);
                if (how == "flipped" && !bytes.empty()) bytes[middle] ^= 1;
                disks.world.replace(path, bytes).value();
                if (how == "a directory") {
                    disks.world.files().remove(path).value();
                    disks.world.files().create_directory(path).value();
                }
                disks.open();
                disks.store->put("other", "1").value();
                CHECK(disks.store->get("key").value() == "old");
            }
}

TEST_CASE("a foreign disk is outvoted and left alone") {
    for (const std::uint32_t node : {0U, 2U})
        for (const Bytes what : {"ring", "copy", "damaged", "composition", "neighbour", "photos", "cut OWNER"}) {
            CAPTURE(std::string(what) + " at " + std::to_string(node));
            Leaderless disks;
            const std::string path = disks.path(node);
            disks.unplug(node);
            if (what == "ring" || what == "copy" || what == "damaged")
                disks.try_open("-other").value().cluster().join().value();
            if (what == "ring") disks.move(path + "-other", path);
            if (what == "copy" || what == "damaged") disks.write(path, disks.read(path + "-other"));
            if (what == "damaged") REQUIRE(disks.world.flip(path + "/CURRENT", 12, 1));
            if (what == "composition") disks.write(path, WithLeaders().read(path));
            if (what == "neighbour") disks.write(path, disks.read(disks.path(1)));
            if (what == "photos") disks.write(path, {{"photo", "of a cat"}});
            if (what == "cut OWNER") {
                disks.write(path, disks.read(path + "-away"));
                disks.world.replace(path + "/OWNER", disks.read(path)["OWNER"].substr(0, 20)).value();
            }
            const Files files = disks.read(path);
            disks.open();
            CHECK(disks.store->cluster().nodes().size() == 3);
            if (what == "damaged") disks.maintain(); // open() does not wait for its files to be read
            disks.check_left_alone(node, Errc::incompatible, files);
            CHECK(!disks.store->cluster().rebuild(NodeId{node}, DataLoss::accept));
            CHECK(disks.read(path) == files);
            disks.move(path, path + "-foreign");
            disks.plug(node);
            disks.maintain();
            CHECK(disks.store->get("other", level::all).value() == "1");
        }
}

TEST_CASE_FIXTURE(Leaderless, "a locked disk does not keep a ring closed") {
    const auto lock = world.files().lock(path(0), LockMode::exclusive).value();
    const Files files = read(path(0));
    open();
    check_left_alone(0, Errc::locked, files);
}

TEST_CASE_FIXTURE(Leaderless, "replace() needs to lock the new directory, but not the old one") {
    world.files().create_directory("/new").value();
    world.inject({.kind = CallKind::lock, .os_code = EACCES, .for_ever = true, .path = "/new"});
    open();
    CHECK(!store->cluster().replace(NodeId{1}, {.directory = "/new"}));
    CHECK(down_reason(1) == std::nullopt);
    world.clear_faults();
    store->cluster().stop(NodeId{1}).value();
    const auto lock = world.files().lock(path(1), LockMode::exclusive).value();
    store->cluster().replace(NodeId{1}, {.directory = "/new"}).value();
}

TEST_CASE_FIXTURE(Leaderless, "consent to a loss does not outlast the next open()") {
    const char* const consent = "/disk0/ring/KVILT-ACCEPT-STALE";
    for (const bool has_disks : {true, false}) {
        for (std::uint32_t node = 0; !has_disks && node < 3; ++node) unplug(node);
        world.replace(consent, "").value();
        CHECK(try_open().has_value() == has_disks);
        CHECK(!world.files().exists(consent).value());
    }
}

TEST_CASE_FIXTURE(Leaderless, "disks of another ring do not take over a store") {
    try_open("-other").value().close().value();
    for (const std::uint32_t node : {0U, 1U}) write(path(node), read(path(node) + "-other"));
    CHECK(try_open().error() == Errc::incompatible);
    CHECK(read(path(0)) == read(path(0) + "-other"));
}

TEST_CASE_FIXTURE(Leaderless, "the first disk of another ring is outvoted together with its store directory") {
    try_open("-other").value().cluster().join().value();
    const auto swap_disk = [&](const char* out, const char* in) {
        for (const std::string directory : {"/disk0/ring", "/disk0/node"}) {
            move(directory, directory + out);
            move(directory + in, directory);
        }
    };
    swap_disk("-away", "-other");
    const Files root = read("/disk0/ring"), files = read(path(0));
    open();
    check_left_alone(0, Errc::incompatible, files);
    CHECK(read("/disk0/ring") == root);
    swap_disk("-other", "-away");
    maintain();
    CHECK(store->cluster().health().empty());
}

TEST_CASE_FIXTURE(Leaderless, "the store's own directory has no veto") {
    SUBCASE("if it is another ring's") {
        try_open("-other").value().close().value();
        move("/disk0/ring", "/disk0/away");
        move("/disk0/ring-other", "/disk0/ring");
    }
    SUBCASE("if it is not accessible") {
        world.inject({.kind = CallKind::open, .os_code = EACCES, .for_ever = true, .path = "/disk0/ring"});
    }
    SUBCASE("if it is damaged while restored nodes are inside it") {
        Backups backups("/backups", world.environment());
        open();
        backups.add(*store).value();
        close();
        for (const char* disk : {"/disk0", "/disk1", "/disk2"}) remove_tree(world.files(), disk).value();
        backups.restore("/disk0/ring").value();
        reopen_often();
        world.replace("/disk0/ring/CURRENT", "").value();
    }
    open();
    CHECK(store->get("key", level::all).value() == "old");
    maintain();
    CHECK(!store->cluster().health().empty());
}

TEST_CASE("the disk that has a write which an old copy has forgotten is not rolled back") {
    for (const std::uint32_t r : {0U, 2U})
        for (const Bytes how : {"at open", "while running", "after a rebuild", "after a late start"}) {
            CAPTURE(std::string(how) + " at " + std::to_string(r));
            const std::uint32_t a = 1, b = 2 - r;
            WithLeaders disks;
            disks.forget_a_write(a, b, r);
            if (how != "after a late start") disks.plug(b);
            if (how != "while running") disks.reopen_often();
            disks.open();
            if (how == "after a late start") disks.plug(b);
            disks.store->cluster().start(NodeId{b}).value();
            disks.store->put("later", "1").value();
            if (how == "after a rebuild") disks.store->cluster().rebuild(NodeId{a}, DataLoss::accept).value();
            if (how == "at open") disks.close();
            disks.plug(r);
            const Files files = disks.read(disks.path(r));
            if (how == "at open") disks.open();
            CHECK(!disks.store->cluster().start(NodeId{r}));
            disks.check_left_alone(r, Errc::conflict, files);

            if (r == 0) { // keeps the history of that disk
                disks.close();
                for (const std::uint32_t node : {a, b}) disks.unplug(node);
                disks.open();
            }
            const auto losers = r == 0 ? std::vector{NodeId{a}, NodeId{b}} : std::vector{NodeId{r}};
            disks.store->cluster().rebuild(losers, DataLoss::accept).value();
            disks.close();
            disks.open();
            for (const std::uint32_t node : {a, b, r}) CHECK(!disks.down_reason(node));
            CHECK(disks.store->get("key").value() == (r == 0 ? "new" : "old"));
        }
}

TEST_CASE_FIXTURE(WithLeaders, "an old copy that has only run alone is merely outdated") {
    forget_a_write(0, 1, 2);
    reopen_often();
    for (const std::uint32_t node : {1U, 2U}) plug(node);
    open();
    CHECK(down_reason(0) == Errc::not_found);
    CHECK(store->get("key").value() == "new");
}

TEST_CASE_FIXTURE(WithLeaders, "a copy from the same run is revealed once a node has gone down") {
    open();
    const Files old = read(path(0));
    SUBCASE("stopped") { store->cluster().stop(NodeId{1}).value(); }
    SUBCASE("crashed") { store->cluster().faults().crash(NodeId{1}).value(); }
    unplug(1);
    maintain();
    store->put("key", "new").value();
    store.reset();
    write(path(0), old);
    open();
    CHECK(down_reason(0) == Errc::not_found);
}

TEST_CASE_FIXTURE(Leaderless, "a ring without leaders keeps the writes of both histories") {
    forget_a_write(0, 1, 2);
    plug(1);
    reopen_often();
    open();
    store->put("later", "1").value();
    plug(2);
    store->cluster().start(NodeId{2}).value();
    CHECK(down_reason(0) == Errc::not_found);
    store->cluster().rebuild(NodeId{0}).value();
    CHECK(store->get("key").value() == "new");
    CHECK(store->get("later").value() == "1");
}

TEST_CASE_FIXTURE(WithLeaders, "disks that come and go in any order are not taken for old copies") {
    for (int run = 0; run < 30; ++run) {
        const std::uint64_t drawn = world.environment().random->next(), absent = drawn % 7;
        for (std::uint32_t node = 0; node < 3; ++node)
            if (absent >> node & 1) unplug(node);
        open();
        for (std::uint32_t node = 0; node < 3; ++node) {
            REQUIRE(down_reason(node).has_value() == ((absent >> node & 1) != 0));
            if (absent >> node & 1) plug(node);
        }
        const NodeId chosen{static_cast<std::uint32_t>(drawn / 7 % 3)};
        if (run % 3 == 0) store->cluster().start(chosen).value();
        if (absent == 0) store->cluster().rebuild(chosen).value();
        run % 2 == 0 ? close() : store.reset();
    }
}

TEST_CASE_TEMPLATE("the only disk that knows of a membership change may return late", S, ring::Siblings,
                   ring::RangedLeaders) {
    MovableDisks<S> disks;
    disks.open();
    std::vector<std::unique_ptr<MemoryWorld>> killed;
    disks.world.on_call([&](const Call& call) {
        if (call.done && call.kind == CallKind::sync && call.path.contains("/node/log-"))
            killed.push_back(disks.world.kill());
    });
    std::uint32_t late = 0; // the first to store the new table
    SUBCASE("join") { disks.store->cluster().join({.directory = "/new"}).value(); }
    SUBCASE("replace") { late = 1, disks.store->cluster().replace(NodeId{0}, {.directory = "/new"}).value(); }
    disks.world.on_call({});
    for (const auto& world : killed) {
        world->files().rename(disks.path(late), disks.path(late) + "-away").value();
        auto store = disks.try_open("", world.get()).value();
        world->files().rename(disks.path(late) + "-away", disks.path(late)).value();
        store.cluster().start(NodeId{late}).value();
        for (int round = 0; round < 3; ++round, world->clock().advance(1h))
            store.cluster().maintain({.time_max = never, .rebuild_after = 1s});
        for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
        store.close().value();
        store = disks.try_open("", world.get()).value();
        CHECK(store.cluster().health().empty());
        CHECK(store.get("key").value() == "old");
    }
}

TEST_CASE_FIXTURE(Leaderless, "destroy() spares a file copy of another ring's node") {
    try_open("-other").value().close().value();
    const Files files = read(path(1) + "-other");
    unplug(1);
    write(path(1), files);
    SUBCASE("that ring exists") {}
    SUBCASE("that ring is gone") { remove_tree(world.files(), "/disk0/ring-other").value(); }
    const DestroyOptions all{.node_directories = {path(0), path(1), path(2)}, .environment = world.environment()};
    CHECK(!destroy("/disk0/ring", all));
    CHECK(read(path(1)) == files);
    write(path(1), read(path(1) + "-away"));
    destroy("/disk0/ring", all).value();
}

TEST_CASE_FIXTURE(Leaderless, "destroy() tells a ring's nodes by their records, whatever their OWNER says") {
    try_open("-other").value().close().value();
    Files own = read(path(1)), other = read(path(1) + "-other");
    SUBCASE("an earlier ring had the same paths and inodes") { other["OWNER"] = own["OWNER"]; }
    SUBCASE("and its manifest is damaged") { other["OWNER"] = own["OWNER"], other["CURRENT"] = "damaged"; }
    SUBCASE("the file is truncated") { own["OWNER"].resize(20), other["OWNER"].resize(20); }
    write(path(1), other);
    const DestroyOptions all{.node_directories = {path(1), path(0), path(2)}, .environment = world.environment()};
    const Result<void> refused = destroy("/disk0/ring", all);
    CHECK((!refused && refused.error() == Errc::incompatible));
    CHECK(read(path(1)) == other);
    write(path(1), own);
    destroy("/disk0/ring", all).value();
    CHECK(!read(path(1)).contains("CURRENT"));
}

TEST_CASE_FIXTURE(Leaderless, "destroy() of a ring that was restored in place spares the original's disks") {
    Backups backups("/backups", world.environment());
    open();
    backups.add(*store).value();
    close();
    write("/disk0/ring", {});
    backups.restore("/disk0/ring").value();
    SUBCASE("before it has opened") {}
    SUBCASE("afterwards") { reopen_often(); }
    const Files original = read(path(1));
    CHECK(!destroy("/disk0/ring", {.node_directories = {path(1)}, .environment = world.environment()}));
    destroy("/disk0/ring", {.environment = world.environment()}).value();
    CHECK(read(path(1)) == original);
}

TEST_CASE_FIXTURE(Leaderless, "destroy() follows a ring that has lost its own directory") {
    const DestroyOptions all{.node_directories = {path(0), path(1), path(2)}, .environment = world.environment()};
    move("/disk0/ring", "/disk0/aside");
    CHECK(!destroy("/disk0/ring", all));
    SUBCASE("node by node") {
        for (const Path& node : all.node_directories) destroy(node, {.environment = all.environment}).value();
    }
    SUBCASE("after it has run without it") {
        open();
        close();
        CHECK(!destroy("/disk0/aside", all));
    }
    destroy("/disk0/ring", all).value();
    CHECK(!try_open().value().contains("key").value());
}

// Like etcd, a restore starts a new cluster: https://github.com/etcd-io/etcd/issues/15548
TEST_CASE_FIXTURE(Leaderless, "a disk of the original is foreign to a restored ring") {
    Backups backups("/backups", world.environment());
    open();
    backups.add(*store).value();
    close();
    SUBCASE("that is behind") {}
    SUBCASE("that is ahead") { reopen_often(); }
    const Files original = read(path(1));
    for (const std::string& disk : {path(0), path(1), path(2), std::string("/disk0/ring")}) write(disk, {});
    backups.restore("/disk0/ring").value();
    REQUIRE(world.flip("/disk0/ring/node-2/CURRENT", 12, 1)); // so that it moves before it has the new id
    open();
    maintain();
    CHECK(store->cluster().health().empty());
    close();
    write(path(1), original);
    open();
    check_left_alone(1, Errc::incompatible, original);
}

TEST_CASE_FIXTURE(WithLeaders, "a copy from a run without one member is revealed although no close() follows") {
    unplug(1);
    open();
    const Files old = read(path(0));
    store->put("key", "new").value();
    SUBCASE("destroyed") {}
    SUBCASE("killed") {
        maintain();
        for (const std::uint32_t node : {0U, 2U}) store->cluster().faults().crash(NodeId{node}).value();
    }
    store.reset();
    write(path(0), old);
    unplug(2);
    plug(1);
    open();
    store->put("later", "1").value();
    plug(2);
    const Files files = read(path(2));
    CHECK(!store->cluster().start(NodeId{2}));
    check_left_alone(2, Errc::conflict, files);
}

TEST_CASE_FIXTURE(WithLeaders, "two copies from the middle of a run do not roll the third disk back") {
    open();
    const Files first = read(path(0)), second = read(path(1));
    store->put("key", "new").value();
    store.reset();
    write(path(0), first);
    write(path(1), second);
    unplug(2);
    open();
    plug(2);
    CHECK(!store->cluster().start(NodeId{2}));
    CHECK(down_reason(2) == Errc::conflict);
}

TEST_CASE("the loss of a group is no fork from the nodes that had given it away") {
    MemoryWorld world;
    const auto open = [&] {
        return ring::SlottedLeaders::open("/ring", ring::small<ring::SlottedLeaders>(4), world.environment()).value();
    };
    auto store = open();
    const auto write_all = [&] {
        for (int n = 0; n < 200; ++n) store.put(ring::key(n), "").value();
    };
    write_all();
    store.cluster().join().value();
    const std::vector lost{NodeId{0}, NodeId{1}, store.cluster().nodes().back().node};
    for (const NodeId node : lost) {
        store.cluster().faults().crash(node).value();
        ring::lose_disk(world, "/ring/node-" + std::to_string(node.number));
    }
    REQUIRE(store.cluster().rebuild(lost, DataLoss::accept).value().shards_empty != 0);
    write_all();
    store.close().value();
    store = open();
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
}

} // namespace wrong_disk
