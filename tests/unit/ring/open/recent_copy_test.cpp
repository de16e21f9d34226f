// Tests a node that was overwritten with a copy from just before a crash, while a second disk is absent.
#include "../../../rings.hpp"
#include "movable_disks.hpp"

namespace recent_copy {

using namespace ring;
using Files = FileContents;

// Nodes 0 and 2 acknowledge writes without node 1, and the process dies. Then node 0 is replaced by a copy from the
// same generation, node 2 is unplugged, and node 1 returns. No file of those two shows that anything is missing.
template <class S>
struct RecentCopy : MovableDisks<S> {
    void forget_writes(Bytes durability, bool has_voted) {
        const auto write = [&] {
            for (int count = 0; count < (durability == "unsynced" ? 1 : 2); ++count) {
                this->store->put("key", "new", {.sync = durability == "synced"}).value();
                if (durability == "sync()") this->store->sync().value();
            }
        };
        forget(durability, has_voted, write);
    }
    void forget(Bytes durability, bool has_voted, const std::function<void()>& write) {
        this->unplug(1);
        this->world.files().sync_directory("/disk1").value();
        this->open();
        if (has_voted) this->store->put("key", "old").value();
        before_copy();
        const Files old = this->read(this->path(0));
        write();
        next = durability == "unsynced" ? this->world.kill()
                                        : this->world.crash(durability == "synced" || durability == "sync()"
                                                                ? CrashChoice::nothing_unsynced()
                                                                : CrashChoice::everything());
        this->store.reset();
        ring::lose_disk(*next, this->path(0));
        for (const auto& [name, text] : old) next->replace(this->path(0) + "/" + name, text).value();
        move_disk(2, "", "-away");
        move_disk(1, "-away", "");
        reopen();
    }
    void move_disk(std::uint32_t node, const char* from, const char* to) {
        next->files().rename(this->path(node) + from, this->path(node) + to).value();
    }
    void reopen() {
        this->store.reset();
        this->store.emplace(this->try_open("", next.get()).value());
    }
    void maintain() {
        for (int round = 0; round < 3; ++round, next->clock().advance(1h))
            this->store->cluster().maintain({.time_max = never, .bytes_max = 1_GiB});
    }
    void check_history_can_be_kept() {
        this->store.reset();
        for (const std::uint32_t node : {0U, 1U}) move_disk(node, "", "-away");
        reopen();
        this->store->cluster().rebuild({NodeId{0}, NodeId{1}}, DataLoss::accept).value();
        reopen();
        CHECK(this->store->cluster().health().empty());
        CHECK(this->store->get("key").value() == "new");
    }
    // The contents of the node's files of undone writes.
    std::string undone(std::uint32_t node) {
        std::string lines;
        const auto names = next->files().list(this->path(node)).value();
        for (const std::string& name : names)
            if (name.starts_with("KVILT-UNDONE-")) lines += next->contents(this->path(node) + "/" + name).value();
        return lines;
    }
    void damage(std::uint32_t node, Bytes text) {
        const auto names = next->files().list(this->path(node)).value();
        int count = 0;
        for (const std::string& name : names) {
            const std::string file = this->path(node) + "/" + name;
            if (const std::size_t at = next->contents(file).value().find(text); at != name.npos)
                next->flip(file, at, 1).value(), ++count;
        }
        REQUIRE(count > 0);
    }
    ~RecentCopy() { this->store.reset(); }

    std::function<void()> before_copy = [] {};
    std::unique_ptr<MemoryWorld> next{};
};

// The steps of https://github.com/etcd-io/etcd/issues/13509, while the other node with those writes is absent.
TEST_CASE_TEMPLATE("a disk keeps the commits that a copy from the last moments before a crash has forgotten", S,
                   presets::DynamoDb, presets::Mirrored) {
    for (const Bytes durability : {"unsynced", "synced", "sync()"})
        for (const Bytes when : {"at open", "while running"})
            for (const bool has_voted : {true, false}) { // otherwise, both histories could use the same term
                CAPTURE(std::string(durability) + " " + std::string(when) + (has_voted ? "" : " before a vote"));
                RecentCopy<S> disks;
                disks.forget_writes(durability, has_voted);
                disks.store->put("key", "other").value();
                disks.move_disk(2, "-away", "");
                if (when == "at open") disks.reopen();
                CHECK(!disks.store->cluster().start(NodeId{2}));
                disks.maintain();
                CHECK(!disks.store->cluster().rebuild(NodeId{2}));
                CHECK(disks.down_reason(2) == Errc::conflict);
                CHECK(disks.store->get("key").value() == "other");
                disks.check_history_can_be_kept();
            }
}

TEST_CASE_FIXTURE(RecentCopy<presets::DynamoDb>, "a disk that returns in time restores what a copy has forgotten") {
    forget_writes("unsynced", true);
    move_disk(2, "-away", "");
    reopen();
    CHECK(store->get("key").value() == "new");
}

TEST_CASE_FIXTURE(RecentCopy<presets::DynamoDb>, "a running node does not undo its commits for a later leader") {
    forget_writes("unsynced", true);
    move_disk(2, "-away", "");
    reopen();
    store->cluster().faults().cut(NodeId{0}, NodeId{2});
    store->via(NodeId{0}).put("key", "other").value();
    store->cluster().faults().heal_all();
    maintain();
    CHECK(!store->cluster().health().empty());
    check_history_can_be_kept();
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "unsynced writes that a power loss has taken are no fork") {
    forget_writes("unsynced, then a power loss", true);
    store->put("key", "other").value();
    move_disk(2, "-away", "");
    store->cluster().start(NodeId{2}).value();
    maintain();
    CHECK(store->get("key", level::all).value() == "other");
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>,
                  "two copies from just before a crash do not roll the third disk back") {
    open();
    store->put("key", "old").value();
    const Files first = read(path(0)), second = read(path(1));
    for (int write = 0; write < 2; ++write) store->put("key", "new").value();
    next = world.kill();
    for (const std::uint32_t node : {0U, 1U}) {
        ring::lose_disk(*next, path(node));
        for (const auto& [name, text] : node == 0 ? first : second)
            next->replace(path(node) + "/" + name, text).value();
    }
    move_disk(2, "", "-away");
    reopen();
    store->put("key", "other").value();
    move_disk(2, "-away", "");
    CHECK(!store->cluster().start(NodeId{2}));
    CHECK(down_reason(2) == Errc::conflict);
}

// After a power loss, the last commit has no record, so it looks like a write that was never acknowledged.
TEST_CASE_TEMPLATE("a returning disk saves its last commit before anything undoes it", S, presets::DynamoDb,
                   presets::Mirrored) {
    for (const std::string how :
         {"start", "open", "rebuild", "open and rebuild", "start and rebuild", "rebuild at once"}) {
        CAPTURE(how);
        RecentCopy<S> disks;
        disks.forget("synced", true, [&] { disks.store->put("key", "n\"ew\xff\n", {.sync = true}).value(); });
        if (how != "rebuild at once") disks.store->put("key", "other").value();
        disks.move_disk(2, "-away", "");
        if (how.starts_with("open")) disks.reopen();
        if (how.starts_with("start")) disks.store->cluster().start(NodeId{2}).value();
        if (how.contains("rebuild")) disks.store->cluster().rebuild(NodeId{2}).value();
        disks.maintain();
        CHECK(disks.undone(2) == R"({"key":"key","value":"n\u0022ew\udcff\u000a"})"
                                 "\n");
        CHECK(disks.undone(0) + disks.undone(1) == "");
        CHECK(disks.store->cluster().nodes()[2].undone_files == 1);
        CHECK(disks.store->get("key", level::all).value() == (how == "rebuild at once" ? "old" : "other"));
        CHECK(disks.store->cluster().health().empty());
    }
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "undone writes include erases, ranges and TTLs") {
    forget("sync()", true, [&] {
        store->put("b1", "erased with its range").value();
        store->erase_range(range("b", "c")).value();
        store->put("b2", "kept").value();
        store->erase("key").value();
        store->put("ttl", "", {.expires_at = WallTime(4'000'000'000s)}).value();
        store->sync().value();
    });
    store->put("key", "other").value();
    move_disk(2, "-away", "");
    store->cluster().start(NodeId{2}).value();
    maintain();
    CHECK(undone(2) == R"({"erase_from":"b","to":"c"}
{"erase":"b1"}
{"key":"b2","value":"kept"}
{"erase":"key"}
{"key":"ttl","value":"","expires_at":4000000000000000}
)");
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "undone writes are saved even if the key log has been truncated") {
    constexpr int keys = 3'000;
    forget("sync()", true, [&] {
        for (int key = 0; key < keys; ++key) store->put(std::string(1'000, 'k') + std::to_string(key), "new").value();
        store->sync().value();
    });
    store->put("key", "other").value();
    move_disk(2, "-away", "");
    store->cluster().start(NodeId{2}).value();
    maintain();
    CHECK(undone(2).contains(R"({"missing":"erases"})"));
    CHECK(std::ranges::count(undone(2), '\n') == keys + 1);
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "a disk undoes nothing until its last commit is durably saved") {
    forget("synced", true, [&] { store->put("key", "new", {.sync = true}).value(); });
    store->put("key", "other").value();
    move_disk(2, "-away", "");
    CallKind failing = CallKind::write;
    SUBCASE("if a write fails") {}
    SUBCASE("if a sync fails") { failing = CallKind::sync; }
    next->inject({.kind = failing, .for_ever = true, .path = "KVILT-UNDONE-"});
    (void)store->cluster().start(NodeId{2});
    store->put("more", "", {.sync = true}).value();
    maintain();
    CHECK(undone(2) == "");
    CHECK(!store->cluster().health().empty());
    next->clear_faults();
    maintain();
    CHECK(store->cluster().health().empty());
    store->sync().value();
    auto after = next->crash(CrashChoice::nothing_unsynced());
    store.reset();
    next = std::move(after);
    CHECK(undone(2) == "{\"key\":\"key\",\"value\":\"new\"}\n");
}

// Node 2 has the only copy of one commit, and has not returned yet.
struct LostCommit : RecentCopy<presets::Mirrored> {
    LostCommit() {
        forget("synced", true, [&] { store->put("key", "new", {.sync = true}).value(); });
        store->put("key", "other").value();
    }
    static constexpr Bytes line = "{\"key\":\"key\",\"value\":\"new\"}\n";
};

TEST_CASE_FIXTURE(LostCommit, "a disk saves its last commit before it leaves, and its directory can be used again") {
    next->files().create_directory("/disk3").value();
    move_disk(2, "-away", "");
    reopen();
    store->cluster().join({.directory = "/disk3/node"}).value();
    store->cluster().leave(NodeId{2}).value();
    const std::string saved = undone(2);
    CHECK(saved.starts_with(line)); // a group that has split saves its part again
    CHECK(!saved.contains("missing"));
    store->cluster().join({.directory = path(2)}).value();
    CHECK(undone(2) == saved);
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "a disk saves its last commit if it leaves before any election") {
    forget("synced", true, [&] { store->put("key", "new", {.sync = true}).value(); });
    next->files().create_directory("/disk3").value();
    move_disk(2, "-away", "");
    reopen();
    store->cluster().join({.directory = "/disk3/node"}).value();
    store->cluster().leave(NodeId{2}).value();
    CHECK((store->get("key").value() == "new" || undone(2).contains(LostCommit::line)));
}

TEST_CASE_FIXTURE(RecentCopy<presets::DynamoDb>, "a stopped disk saves its last commit before it is removed") {
    world.files().create_directory("/disk3").value();
    open();
    store->cluster().join({.directory = "/disk3/node"}).value();
    std::string key = "k";
    while (std::ranges::max(store->cluster().owners(key)) != NodeId{2}) key += "k";
    store->put(key, "old").value();
    close();
    forget("synced", true, [&] { store->put(key, "new", {.sync = true}).value(); });
    store->put(key, "other").value();
    move_disk(2, "-away", "");
    reopen();
    store->cluster().stop(NodeId{2}).value();
    REQUIRE(undone(2) == "");
    store->cluster().remove(NodeId{2}).value();
    CHECK(undone(2).contains("{\"key\":\"" + key + "\",\"value\":\"new\"}"));
}

TEST_CASE_FIXTURE(RecentCopy<presets::DynamoDb>, "a node can be removed if its disk has failed since it was stopped") {
    world.files().create_directory("/disk3").value();
    open();
    store->cluster().join({.directory = "/disk3/node"}).value();
    store->put("key", "new").value();
    store->cluster().stop(NodeId{2}).value();
    for (const CallKind kind : {CallKind::open_directory, CallKind::open, CallKind::list})
        world.inject({.kind = kind, .os_code = EACCES, .for_ever = true, .path = path(2)});
    store->cluster().remove(NodeId{2}).value();
    CHECK(store->get("key", level::all).value() == "new");
}

TEST_CASE_TEMPLATE("a damaged disk saves its last commit before it is repaired", S, presets::DynamoDb,
                   presets::Mirrored) {
    for (const std::string damaged : {"in an SSTable", "in the WAL", "next to the metadata"})
        for (const std::string how : {"maintain", "rebuild", "rebuild without room for a copy"}) {
            CAPTURE(damaged + ", " + how);
            RecentCopy<S> disks;
            disks.before_copy = [&] {
                for (const char* key : {"table0", "table1", "table2"})
                    if (!damaged.contains("metadata"))
                        disks.store->put(key, std::string(20'000, ' ') + (key[5] == '1' ? "in an SSTable" : ""))
                            .value();
                if (damaged.contains("metadata")) disks.store->put("a", damaged).value();
                disks.store->flush().value();
                disks.store->put("log", "in the WAL", {.sync = true}).value();
                disks.store->put("later", "", {.sync = true}).value();
            };
            Batch last;
            last.put("key", "new");
            if (std::same_as<S, presets::Mirrored>) last.erase("gone"); // elsewhere, it would be a second commit
            disks.forget("synced", true, [&] { disks.store->apply(last, {.sync = true}).value(); });
            disks.store->put("key", "other").value();
            disks.move_disk(2, "-away", "");
            disks.damage(2, damaged);
            if (how.contains("room"))
                disks.next->inject({.kind = CallKind::write, .os_code = ENOSPC, .for_ever = true, .path = "-REPAIR"});
            how == "maintain" ? disks.reopen() : void(disks.store->cluster().rebuild(NodeId{2}).value());
            disks.maintain();
            const std::string saved = disks.undone(0) + disks.undone(1) + disks.undone(2);
            CAPTURE(saved);
            CHECK(saved.contains(LostCommit::line));
            CHECK(saved.contains(R"(:"gone"})") == std::same_as<S, presets::Mirrored>); // erased or unreadable
            CHECK(disks.store->get("key", level::all).value() == "other");
            CHECK(disks.store->cluster().health().empty());
        }
}

TEST_CASE_FIXTURE(LostCommit, "a rebuild saves the last commit on any disk that has room, or needs consent") {
    move_disk(2, "-away", "");
    SUBCASE("if another disk has room") {
        next->inject({.kind = CallKind::sync, .for_ever = true, .path = path(2) + "/KVILT-UNDONE-"});
        store->cluster().rebuild(NodeId{2}).value();
        CHECK(undone(0) == line);
    }
    SUBCASE("if its own disk is too full to be opened") {
        next->inject({.kind = CallKind::write, .os_code = ENOSPC, .for_ever = true, .path = path(2)});
        CHECK(!store->cluster().rebuild(NodeId{2}));
        CHECK(undone(0).contains(line));
    }
    SUBCASE("if writing fails on all of them") {
        next->inject({.kind = CallKind::write, .os_code = EIO, .for_ever = true, .path = "KVILT-UNDONE-"});
        CHECK(store->cluster().rebuild(NodeId{2}).error() == Errc::io);
        next->clear_faults();
        store->cluster().rebuild(NodeId{2}).value();
        CHECK(undone(2) == line);
    }
    SUBCASE("if none has") {
        next->inject({.kind = CallKind::write, .os_code = ENOSPC, .for_ever = true, .path = "KVILT-UNDONE-"});
        CHECK(store->cluster().rebuild(NodeId{2}).error() == Errc::full);
        store->cluster().rebuild(NodeId{2}, DataLoss::accept).value();
    }
}

TEST_CASE_FIXTURE(LostCommit, "a disk saves its last commit even if the others have forgotten its term") {
    for (int run = 0; run < 1'030; ++run) {
        reopen();
        store->put("key", "other").value();
    }
    move_disk(2, "-away", "");
    store->cluster().start(NodeId{2}).value();
    maintain();
    CHECK(undone(2) == line);
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "a disk whose term is forgotten does not fill up with saved writes") {
    bool is_rebuilt = false, has_large_end = false;
    SUBCASE("in a catch-up") {}
    SUBCASE("in a rebuild, after a large commit") { is_rebuilt = has_large_end = true; }
    open();
    for (int n = 0; n < 12; ++n) store->put(std::to_string(n), std::string(100'000, '\xff')).value();
    store->put("key", has_large_end ? std::string(1_MiB, '\xff') : "new", {.sync = true}).value();
    next = world.crash(CrashChoice::nothing_unsynced());
    store.reset();
    move_disk(2, "", "-away");
    for (int run = 0; run < 1'030; ++run) {
        reopen();
        store->put("key", "other").value();
    }
    move_disk(2, "-away", "");
    is_rebuilt ? void(store->cluster().rebuild(NodeId{2}).value()) : store->cluster().start(NodeId{2}).value();
    maintain();
    const std::string saved = undone(2);
    CHECK(saved.size() <= 4_MiB);
    CHECK(saved.starts_with(R"({"missing":"earlier writes"})"));
    CHECK(saved.contains(LostCommit::line) == !has_large_end);
    CHECK(store->get("key", level::all).value() == "other");
    CHECK(store->cluster().health().empty());
}

TEST_CASE_FIXTURE(RecentCopy<presets::Mirrored>, "a disk that has only missed writes saves nothing") {
    open();
    store->put("key", "new", {.sync = true}).value();
    next = world.crash(CrashChoice::nothing_unsynced());
    for (const std::uint32_t node : {0U, 1U, 2U}) {
        store.reset();
        move_disk(node, "", "-away");
        reopen();
        store->put("key", "other").value();
        move_disk(node, "-away", "");
        node == 1 ? void(store->cluster().rebuild(NodeId{node}).value()) : store->cluster().start(NodeId{node}).value();
        maintain();
        CHECK(undone(node) == "");
    }
}

} // namespace recent_copy
