// Checks that a ring's backup opens as a ring, and that missing nodes are rebuilt from the others.
#include <kvilt/backup.hpp>

#include "../error_of.hpp"
#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

Strict open(MemoryWorld& world, const std::string& directory = "ring") {
    return Strict::open(directory, small<Strict>(), world.environment()).value();
}

void put_all(Strict& store, int begin, int end) {
    for (int n = begin; n < end; ++n) store.put(key(n), value(n)).value();
}

void check_all(const Strict& store, int begin, int end) {
    for (int n = begin; n < end; ++n) REQUIRE(store.get(key(n)).value() == value(n));
}

std::string file_of(MemoryWorld& world, const std::string& directory, const std::string& prefix) {
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (name.starts_with(prefix)) return directory + "/" + name;
    return "";
}

using Numbers = std::vector<std::uint64_t>;

// Returns the numbers of the backups that stay.
Numbers add_and_keep_one(Backups& backups, auto& store) {
    backups.add(store).value();
    backups.keep_last(1).value();
    Numbers numbers;
    const std::vector<Backup> list = backups.list().value();
    for (const Backup& one : list) numbers.push_back(one.number);
    return numbers;
}

} // namespace

TEST_CASE("a ring backup is incremental and restores all nodes") {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto store = open(world);
    put_all(store, 0, 2000);
    store.flush().value();
    const Backup first = backups.add(store).value();
    CHECK(first.lost_nodes.empty());
    CHECK(first.written_bytes == first.bytes);
    put_all(store, 2000, 2010);
    store.erase(key(0)).value();
    const Backup second = backups.add(store).value();
    CHECK(second.written_bytes < second.bytes / 5);
    put_all(store, 3000, 3010);

    CHECK(backups.restore("restored").value().lost_nodes.empty());
    auto restored = open(world, "restored");
    CHECK(restored.cluster().nodes()[4].is_up);
    check_all(restored, 1, 2010);
    CHECK_FALSE(restored.get(key(0)).value());
    CHECK_FALSE(restored.get(key(3000)).value());
    restored.cluster().repair().value();
    CHECK(restored.cluster().differences().value() == 0);
    CHECK(restored.cluster().health().empty());
    put_all(restored, 4000, 4010); // the copy is independent
    restored.close().value();
    backups.verify().value();
    backups.restore("first", 1).value();
    check_all(open(world, "first"), 0, 2000);
}

TEST_CASE("nodes that are down or damaged in a backup are rebuilt from the others") {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto store = open(world);
    put_all(store, 0, 1000);
    store.flush().value();
    store.cluster().stop(NodeId{1}).value();
    put_all(store, 1000, 1100);
    CHECK(backups.add(store).value().lost_nodes == std::vector{NodeId{1}});
    store.cluster().start(NodeId{1}).value();
    CHECK(backups.add(store).value().lost_nodes.empty());

    const auto check = [&](const std::string& directory, std::uint32_t lost) {
        auto restored = open(world, directory);
        CHECK_FALSE(restored.cluster().nodes()[lost].is_up);
        REQUIRE(restored.cluster().health().size() >= 1);
        check_all(restored, 0, 1100);
        restored.cluster().rebuild(NodeId{lost}).value();
        restored.cluster().repair().value();
        CHECK(restored.cluster().differences().value() == 0);
        CHECK(restored.cluster().health().empty());
        check_all(restored, 0, 1100);
    };
    backups.restore("without-1", 1).value();
    check("without-1", 1);

    world.flip(file_of(world, "backups/000002/node-3", "table-"), 5'000, 1).value();
    CHECK(backups.restore("damaged").value().lost_nodes == std::vector{NodeId{3}});
    check("damaged", 3);
    for (const char* const node : {"0", "1", "2", "4"})
        world.flip(file_of(world, "backups/000002/node-" + std::string(node), "manifest-"), 50, 1).value();
    CHECK(backups.restore("nothing").error() == Errc::corruption);
    CHECK(world.files().list("nothing").value().empty());
}

TEST_CASE("keep_last() keeps an older backup of a ring while the newer ones lack some of its nodes") {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto store = open(world);
    put_all(store, 0, 20);
    backups.add(store).value();
    CHECK(add_and_keep_one(backups, store) == Numbers{2});
    store.cluster().stop(NodeId{1}).value();
    CHECK(add_and_keep_one(backups, store) == Numbers{2, 3});
    CHECK(add_and_keep_one(backups, store) == Numbers{2, 4});
    store.cluster().stop(NodeId{2}).value();
    CHECK(add_and_keep_one(backups, store) == Numbers{2, 4, 5});
    store.cluster().start(NodeId{1}).value();
    store.cluster().start(NodeId{2}).value();
    CHECK(add_and_keep_one(backups, store) == Numbers{6});
}

TEST_CASE("keep_last() requires backups to include joined nodes but not departed ones") {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    backups.add(store).value();
    const NodeId joined = store.cluster().join().value().node;
    store.cluster().leave(NodeId{0}).value();
    store.cluster().stop(joined).value();
    CHECK(add_and_keep_one(backups, store) == Numbers{1, 2});
    store.cluster().start(joined).value();
    CHECK(add_and_keep_one(backups, store) == Numbers{3});
}

TEST_CASE("a ring cannot be closed by the progress callback of a backup or of a join") {
    MemoryWorld world;
    auto store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    int refused = 0;
    const auto close = [&](const auto&...) { refused += error_of(store.close()) == Errc::invalid_argument; };
    store.cluster().join({}, close).value();
    CHECK(std::exchange(refused, 0) > 0);
    Backups backups("backups", world.environment());
    backups.on_progress(close);
    backups.add(store).value();
    CHECK(refused > 0);
    CHECK(store.close());
}

TEST_CASE("a backup taken after a join opens without the ring's original disks") {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    const auto open = [&](const std::string& directory) {
        return Slotted::open(directory, small<Slotted>(3), world.environment()).value();
    };
    {
        auto store = open("ring");
        for (int n = 0; n < 300; ++n) store.put(key(n), value(n)).value();
        store.cluster().join({.directory = "disk"}).value();
        backups.add(store).value();
        for (int n = 0; n < 300; ++n) store.put(key(n), "later").value();
    }
    backups.restore("restored").value();
    for (const bool with_disk : {true, false}) {
        auto restored = open("restored");
        CHECK(restored.cluster().nodes().size() == 4);
        CHECK(restored.cluster().differences().value() == 0);
        for (int n = 0; n < 300; ++n) REQUIRE(restored.get(key(n)).value() == value(n));
        restored.close().value();
        if (with_disk) world.files().rename("disk", "gone").value();
    }
}

TEST_CASE("a power loss during a backup of a ring harms neither the ring nor earlier backups") {
    std::uint64_t calls = 1;
    for (std::uint64_t at = 1, crashes = 0; at < calls || crashes == 0; at += 1 + calls / 12, ++crashes) {
        MemoryWorld world;
        Backups backups("backups", world.environment());
        auto store = open(world);
        put_all(store, 0, 300);
        backups.add(store).value();
        put_all(store, 300, 350);
        store.sync().value();
        std::unique_ptr<MemoryWorld> after;
        const std::uint64_t before = world.calls();
        world.on_call([&](const Call& call) {
            if (!call.done && call.number == before + at) after = world.crash(CrashChoice::nothing_unsynced());
        });
        backups.add(store).value();
        world.on_call({});
        calls = world.calls() - before;
        if (after == nullptr) break;
        CAPTURE(at);
        check_all(open(*after), 0, 350);
        Backups later("backups", after->environment());
        const std::vector<Backup> list = later.list().value();
        for (const Backup& one : list) {
            const std::string directory = "restored" + std::to_string(one.number);
            CHECK(later.restore(directory, one.number).value().lost_nodes.empty());
            check_all(open(*after, directory), 0, one.number == 1 ? 300 : 350);
        }
        auto again = open(*after);
        later.add(again).value();
        later.verify().value();
    }
    CHECK(calls > 12);
}
