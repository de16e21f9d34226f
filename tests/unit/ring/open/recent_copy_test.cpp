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
        this->unplug(1);
        this->world.files().sync_directory("/disk1").value();
        this->open();
        if (has_voted) this->store->put("key", "old").value();
        const Files old = this->read(this->path(0));
        for (int write = 0; write < (durability == "unsynced" ? 1 : 2); ++write) {
            this->store->put("key", "new", {.sync = durability == "synced"}).value();
            if (durability == "sync()") this->store->sync().value();
        }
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
    ~RecentCopy() { this->store.reset(); }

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

} // namespace recent_copy
