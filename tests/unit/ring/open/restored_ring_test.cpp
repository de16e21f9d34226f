// Checks that a restored ring opens with the options of the original, and takes only directories that are free.
#include <kvilt/backup.hpp>
#include <kvilt/destroy.hpp>

#include "../../../rings.hpp"
#include "../ring.hpp"

namespace restored_ring {

using namespace ring;

template <class S>
Result<S> try_open(MemoryWorld& world, const std::string& directory) {
    typename S::Options options;
    options.partition.nodes = {{.directory = "a"}, {.directory = "b"}, {.directory = "c"}};
    return S::open(directory, options, world.environment());
}
template <class S>
S open(MemoryWorld& world, const std::string& directory) {
    return try_open<S>(world, directory).value();
}

template <class S>
int misplaced(S&& store) {
    int count = 0;
    for (const HealthProblem& problem : store.cluster().health())
        count += problem.kind == HealthProblem::Kind::node_misplaced;
    return count;
}

// Backs `store` up, loses all its disks, and restores it to "ring".
template <class S>
void restore_after_disaster(MemoryWorld& world, S store) {
    Backups backups("backups", world.environment());
    store.put("before", "1").value();
    store.cluster().repair().value();
    backups.add(store).value();
    store.close().value();
    remove_tree(world.files(), "ring").value();
    for (const char* disk : {"a", "b", "c", "d"}) {
        lose_disk(world, disk);
        (void)world.files().sync_directory(disk);
    }
    backups.restore("ring").value();
}

// Checks that the ring is on its disks, and survives the loss of its own directory.
template <class S>
void check_moved(MemoryWorld& world) {
    auto store = open<S>(world, "ring");
    store.put("moved", "1").value();
    store.cluster().repair().value();
    for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
    store.close().value();
    for (const char* file : {"ring/node-0/CURRENT", "a/KVILT-MOVING"}) CHECK(!world.files().exists(file).value());
    CHECK(world.files().exists("a/CURRENT").value());
    remove_tree(world.files(), "ring").value();
    store = open<S>(world, "ring");
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
    for (const char* name : {"before", "moved"}) CHECK(store.get(name).value() == "1");
}

// Returns the number of nodes that are up.
template <class S>
int check_restored(S store, const std::string& directory) {
    int up = 0;
    for (const NodeStatus& node : store.cluster().nodes()) {
        CHECK(node.directory.contains(directory + "/node-"));
        up += node.is_up;
    }
    CHECK(misplaced(store) == 3);
    CHECK(store.get("before").value() == "1");
    CHECK_FALSE(store.get("after").value());
    store.put("restored", "1").value();
    return up;
}

TEST_CASE_TEMPLATE("a restored ring moves to the directories in the options once they are free", S,
                   documented::ReadmeRing, presets::RedisCluster) {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto live = open<S>(world, "ring");
    live.put("before", "1").value();
    live.cluster().repair().value();
    backups.add(live).value();
    live.cluster().stop(NodeId{1}).value();
    backups.add(live).value();
    live.put("after", "1").value();

    backups.restore("whole", 1).value();
    CHECK(check_restored(open<S>(world, "whole"), "whole") == 3);
    live.close().value();
    CHECK(check_restored(open<S>(world, "whole"), "whole") == 3);
    backups.restore("partial", 2).value();
    CHECK(check_restored(open<S>(world, "partial"), "partial") == 2);
    destroy("whole", {.environment = world.environment()}).value();
    CHECK_FALSE(world.files().exists("whole").value());

    live = open<S>(world, "ring");
    for (const NodeStatus& node : live.cluster().nodes()) CHECK(node.is_up);
    CHECK(live.get("after").value() == "1");
    CHECK_FALSE(live.get("restored").value());
    live.close().value();

    lose_disk(world, "ring"); // the nodes still name this directory as their owner
    backups.restore("ring", 1).value();
    CHECK(check_restored(open<S>(world, "ring"), "ring") == 3);

    for (const char* disk : {"a", "b", "c"}) {
        CHECK(misplaced(open<S>(world, "ring")) == 3);
        lose_disk(world, disk);
    }
    world.files().rename("b", "unmounted").value();
    CHECK(misplaced(open<S>(world, "ring")) == 3);
    world.files().rename("unmounted", "b").value();
    world.inject({.kind = CallKind::write, .os_code = ENOSPC, .path = "c/manifest"});
    CHECK(misplaced(open<S>(world, "ring")) == 3);
    CHECK(!world.files().exists("a/CURRENT").value());
    check_moved<S>(world);
}

TEST_CASE_TEMPLATE("a stale disk does not become the latest backup", S, Siblings, presets::Mirrored) {
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto store = open<S>(world, "ring");
    store.cluster().stop(NodeId{2}).value();
    store.put("key", "new").value();
    store.cluster().stop(NodeId{1}).value();
    CHECK(backups.add(store).value().lost_nodes.size() == 2); // the remaining node is current
    store.cluster().stop(NodeId{0}).value();
    for (const char* disk : {"a", "b"}) lose_disk(world, disk);
    SUBCASE("in the same run") { store.cluster().start(NodeId{2}).value(); }
    SUBCASE("after a restart") {
        (void)store.close();
        store = open<S>(world, "ring");
    }
    const auto refused = backups.add(store);
    CHECK((!refused && refused.error() == Errc::unavailable));
    CHECK(backups.list().value().size() == 1);
}

TEST_CASE("the move of a restored ring survives a crash at any point") {
    for (const int changes : {0, 1, 2}) {
        MemoryWorld world;
        auto store = open<Siblings>(world, "ring");
        if (changes > 0) store.cluster().join({.directory = "d"}).value();
        if (changes > 1) store.cluster().leave(NodeId{0}).value();
        restore_after_disaster(world, std::move(store));
        std::vector<std::unique_ptr<MemoryWorld>> crashed;
        world.on_call([&](const Call& call) {
            if (call.done || call.kind != CallKind::sync_directory) return;
            crashed.push_back(world.crash(CrashChoice::nothing_unsynced()));
            crashed.push_back(world.kill());
        });
        store = open<Siblings>(world, "ring");
        world.on_call({});
        for (const auto& after : crashed) check_moved<Siblings>(*after);
    }
}

TEST_CASE_TEMPLATE("a restored ring finds the places of nodes that had joined or were replaced", S, Siblings,
                   presets::Mirrored) {
    MemoryWorld world;
    auto store = open<S>(world, "ring");
    store.cluster().replace(NodeId{1}, {.directory = "spare"}).value();
    store.cluster().join({.directory = "d"}).value();
    store.cluster().leave(NodeId{2}).value();
    restore_after_disaster(world, std::move(store));
    for (const char* disk : {"c", "d"}) world.files().remove(disk).value();
    for (int run = 0; run < 2; ++run) CHECK(misplaced(open<S>(world, "ring")) == 1);
    SUBCASE("its previous directory") { world.files().create_directory("d").value(); }
    SUBCASE("the directory of the node that has left") { world.files().create_directory("c").value(); }
    check_moved<S>(world);
}

TEST_CASE("a restored ring uses all directories in the options, whichever nodes have left") {
    for (const std::string names : {"dbc", "bcd", "xbc", "xyz"}) {
        CAPTURE(names);
        MemoryWorld world;
        auto store = open<Siblings>(world, "ring");
        store.cluster().join({.directory = "d"}).value();
        store.cluster().leave(NodeId{0}).value();
        restore_after_disaster(world, std::move(store));
        std::vector<NodeSpec> nodes;
        for (const char name : names) nodes.push_back({.directory = std::string(1, name)});
        for (const NodeSpec& node : nodes) world.files().create_directory(node.directory).value();
        for (int run = 0; run < 2; ++run) {
            store = Siblings::open("ring", {.partition = {.nodes = NodeList(nodes)}}, world.environment()).value();
            CHECK(misplaced(store) == 0);
            for (const NodeStatus& node : store.cluster().nodes()) CHECK(names.contains(node.directory.back()));
            CHECK(store.get("before", level::all).value() == "1");
            store.close().value();
            if (run == 0) CHECK(misplaced(open<Siblings>(world, "ring")) == (names == "xyz" ? 3 : 1));
            lose_disk(world, "ring");
        }
    }
}

TEST_CASE("a restored node is misplaced until it moves, even if another node takes its directory") {
    MemoryWorld world;
    restore_after_disaster(world, open<Siblings>(world, "ring"));
    world.files().remove("a").value();
    auto store = open<Siblings>(world, "ring");
    store.cluster().replace(NodeId{0}, {.directory = "b"}).value();
    store.cluster().replace(NodeId{1}, {.directory = "c"}).value();
    CHECK(misplaced(store) == 1);
    store.close().value();
    CHECK(misplaced(open<Siblings>(world, "ring")) == 1);
    world.files().create_directory("a").value();
    store = open<Siblings>(world, "ring");
    CHECK(misplaced(store) == 0);
    CHECK(store.cluster().nodes()[2].directory.ends_with("a"));
}

TEST_CASE("options that no longer lead to any node are reported") {
    MemoryWorld world;
    auto store = open<Siblings>(world, "ring");
    for (const std::uint32_t node : {0U, 1U, 2U})
        store.cluster().replace(NodeId{node}, {.directory = "new-" + std::to_string(node)}).value();
    store.close().value();
    for (const char* disk : {"a", "b", "c"}) {
        CHECK(misplaced(open<Siblings>(world, "ring")) == 0);
        remove_tree(world.files(), disk).value();
    }
    CHECK(misplaced(open<Siblings>(world, "ring")) == 1);
}

TEST_CASE_TEMPLATE("destroy() finds the nodes that the store's directory failed to record", S, Siblings,
                   presets::Mirrored) {
    MemoryWorld world;
    auto store = open<S>(world, "ring");
    SUBCASE("in its first table") {}
    SUBCASE("in a later table") { store.cluster().replace(NodeId{1}, {.directory = "d"}).value(); }
    world.inject({.kind = CallKind::write, .os_code = ENOSPC, .for_ever = true, .path = "ring/"});
    store.cluster().replace(NodeId{0}, {.directory = "e"}).value();
    store.cluster().join({.directory = "f"}).value();
    store.close().value();
    const DestroyOptions options{.node_directories = {"a", "b", "c"}, .environment = world.environment()};
    world.files().rename("e", "unmounted").value();
    CHECK(!destroy("ring", options));
    world.files().rename("unmounted", "e").value();
    destroy("ring", options).value();
    for (const std::string disk : {"a", "b", "c", "d", "e", "f"})
        CHECK(!world.files().exists(disk + "/CURRENT").value());
}

TEST_CASE("a restored ring keeps its new directories when its members change, and rebuilds a lost node there") {
    MemoryWorld world;
    restore_after_disaster(world, open<Siblings>(world, "ring"));
    remove_tree(world.files(), "ring/node-1").value();
    auto store = open<Siblings>(world, "ring");
    store.cluster().rebuild(NodeId{1}).value();
    store.cluster().join({.directory = "d"}).value();
    store.close().value();
    check_moved<Siblings>(world);
}

TEST_CASE("replace() does not wipe a remounted disk that has the only copy of a write") {
    MemoryWorld world;
    auto store = open<presets::Cassandra>(world, "ring");
    for (const std::uint32_t node : {1U, 2U}) store.cluster().stop(NodeId{node}).value();
    store.put("key", "1").value();
    store.close().value();
    world.files().rename("a", "remounted").value();
    store = open<presets::Cassandra>(world, "ring");
    CHECK(!store.cluster().replace(NodeId{0}, {.directory = "remounted"}));
    world.files().rename("remounted", "a").value();
    store.cluster().start(NodeId{0}).value();
    CHECK(store.get("key", level::all).value() == "1");
}

TEST_CASE("a ring whose nodes have all been replaced can lose its members file") {
    MemoryWorld world;
    Siblings::Options options{.partition = {.nodes = 3}};
    const auto reopen = [&] { return Siblings::open("ring", options, world.environment()).value(); };
    SUBCASE("that were inside it") {}
    SUBCASE("that were restored inside it") { restore_after_disaster(world, reopen()); }
    SUBCASE("whose disks are now empty") {
        options.partition.nodes = {{.directory = "a"}, {.directory = "b"}, {.directory = "c"}};
    }
    auto store = reopen();
    for (const std::uint32_t node : {0U, 1U, 2U})
        store.cluster().replace(NodeId{node}, {.directory = "new-" + std::to_string(node)}).value();
    store.close().value();
    for (const char* disk : {"a", "b", "c"}) lose_disk(world, disk);
    reopen().put("key", "1").value();
    const auto names = world.files().list("ring").value();
    for (const std::string& name : names)
        if (name.starts_with("MEMBERS-")) world.replace("ring/" + name, "").value();
    CHECK(reopen().get("key", level::all).value() == "1");
    lose_disk(world, "ring");
    CHECK(reopen().get("key", level::all).value() == "1");
}

TEST_CASE("with W = 1, a restart does not stand in for consent") {
    MemoryWorld world;
    auto store = open<presets::Cassandra>(world, "ring");
    const auto reopen = [&] { (void)store.close(), store = open<presets::Cassandra>(world, "ring"); };
    for (const std::uint32_t node : {1U, 2U}) store.cluster().stop(NodeId{node}).value();
    store.put("key", "1").value();
    store.cluster().stop(NodeId{0}).value();
    world.files().rename("a", "away").value();
    for (const std::uint32_t node : {1U, 2U}) store.cluster().start(NodeId{node}).value();
    for (int run = 0; run < 3; ++run, reopen()) CHECK(!store.cluster().rebuild(NodeId{0}));
}

TEST_CASE("with W = 1, remove() does not give up a disk that has come back") {
    for (const int error : {ENOENT, EIO, EACCES}) {
        CAPTURE(error);
        MemoryWorld world;
        auto store = open<presets::Cassandra>(world, "ring");
        store.cluster().join({.directory = "d"}).value();
        store.cluster().repair().value();
        store.close().value();
        for (const char* other : {"b/", "c/", "d/"}) world.inject({.for_ever = true, .path = other});
        store = open<presets::Cassandra>(world, "ring");
        int written = 0;
        while (!store.put(key(written), "1")) ++written;
        store.close().value();
        world.clear_faults();
        world.inject({.os_code = error, .for_ever = true, .path = "a/"});
        store = open<presets::Cassandra>(world, "ring");
        world.clear_faults();
        REQUIRE(!store.cluster().remove(NodeId{0}));
        store.cluster().start(NodeId{0}).value();
        CHECK(store.get(key(written), level::all).value() == "1");
    }
}

TEST_CASE("two spellings of one directory never hold two nodes") {
    MemoryWorld world;
    const Siblings::Options twice{
        .partition = {.nodes = {{.directory = "a"}, {.directory = "b"}, {.directory = "b/../a"}}}};
    CHECK(Siblings::open("new", twice, world.environment()).error() == Errc::invalid_option);
    restore_after_disaster(world, open<Siblings>(world, "ring"));
    CHECK(misplaced(Siblings::open("ring", twice, world.environment()).value()) == 3);
}

TEST_CASE("the nodes of a restored ring can move to new disks, but not to the original's") {
    using S = documented::TutorialRing;
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto live = open<S>(world, "ring");
    live.put("before", "1").value();
    backups.add(live).value();
    live.close().value();
    backups.restore("restored").value();
    auto restored = open<S>(world, "restored");
    restored.cluster().stop(NodeId{0}).value();
    CHECK_FALSE(restored.cluster().replace(NodeId{0}, {.directory = "a"}).has_value());
    restored.cluster().replace(NodeId{0}, {.directory = "new"}).value();
    restored.close().value();
    restored = open<S>(world, "restored");
    CHECK(restored.cluster().nodes()[0].directory.ends_with("new"));
    CHECK(misplaced(restored) == 3); // the options still name the original's directories
    CHECK(restored.get("before", level::all).value() == "1");
    CHECK(open<S>(world, "ring").get("before", level::all).value() == "1");
}

TEST_CASE("the original's nodes do not stand in for a restored ring whose directory is missing") {
    using S = documented::ReadmeRing;
    for (const std::string path : {"ring", "restored"})
        for (const bool have_left : {false, true}) {
            if (have_left && path != "ring") continue; // nothing leads to the original, so this would be a new ring
            CAPTURE(path);
            CAPTURE(have_left);
            MemoryWorld world;
            Backups backups("backups", world.environment());
            auto live = open<S>(world, "ring");
            live.put("before", "1").value();
            for (std::uint32_t node = 0; have_left && node < 3; ++node) {
                live.cluster().join({.directory = "new-" + std::to_string(node)}).value();
                live.cluster().leave(NodeId{node}).value();
            }
            backups.add(live).value();
            live.put("after", "1").value();
            live.close().value();
            world.files().rename("ring", "original").value();
            backups.restore(path).value();
            CHECK(check_restored(open<S>(world, path), path) == 3);

            const auto is_refused = [&] {
                const auto store = try_open<S>(world, path);
                return !store && store.error().message().contains("holds no readable store");
            };
            world.files().rename(path, "unmounted").value();
            CHECK(is_refused());
            world.files().create_directory(path).value(); // a bare mount point
            CHECK(is_refused());
            remove_tree(world.files(), path).value();

            world.files().rename("original", "ring").value();
            CHECK(open<S>(world, "ring").contains("after").value());
            remove_tree(world.files(), "ring").value();
            CHECK(open<S>(world, "ring").contains("after").value());
        }
}

TEST_CASE("a restored ring that has moved to the original's disks can lose its directory") {
    using S = documented::ReadmeRing;
    MemoryWorld world;
    Backups backups("backups", world.environment());
    auto store = open<S>(world, "ring");
    backups.add(store).value();
    store.close().value();
    remove_tree(world.files(), "ring").value();
    backups.restore("ring").value();
    store = open<S>(world, "ring");
    for (std::uint32_t node = 0; node < 3; ++node) {
        const std::string disk(1, "abc"[node]);
        lose_disk(world, disk);
        store.cluster().replace(NodeId{node}, {.directory = disk}).value();
    }
    store.close().value();
    open<S>(world, "ring").put("restored", "1").value();
    remove_tree(world.files(), "ring").value();
    CHECK(open<S>(world, "./ring/").contains("restored").value());
}

TEST_CASE("a ring that has lost its directory opens at another path only after confirmation") {
    using S = documented::ReadmeRing;
    MemoryWorld world;
    open<S>(world, "ring").put("key", "1").value();
    remove_tree(world.files(), "ring").value();
    lose_disk(world, "c");
    world.files().create_directory("other").value();
    CHECK(!try_open<S>(world, "other"));
    CHECK(world.files().list("c").value().empty());
    for (const char* file : {"a/OWNER", "b/OWNER"}) world.files().remove(file).value();
    CHECK(open<S>(world, "other").contains("key").value());
}

} // namespace restored_ring
