// A ring needs neither the disk with its own directory, nor any one replica of its catalogue.
#include <kvilt/backup.hpp>

#include "../../../rings.hpp"
#include "../isolation/slow_world.hpp"

namespace first_disk {

using namespace kvilt;
using namespace kvilt::testing;
using Tutorial = documented::TutorialRing;

struct Disks {
    Disks() {
        options.partition.nodes = {{.directory = "/a/node"}, {.directory = "/b/node"}, {.directory = "/c/node"}};
        world.files().create_directory("/d").value();
        auto store = open().value();
        store.put("key", "old").value();
        store.close().value();
    }
    Result<Tutorial> open() { return Tutorial::open("/a/ring", options, environment); }
    void unmount(const std::string& disk) { world.files().rename(disk, disk + "-away").value(); }
    void mount(const std::string& disk) { world.files().rename(disk + "-away", disk).value(); }
    void check_whole(const char* value) {
        auto store = open().value();
        for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
        CHECK(store.get("key").value() == value);
    }

    MemoryWorld world{};
    Environment environment = world.environment();
    Tutorial::Options options{};
};

TEST_CASE_FIXTURE(Disks, "a ring opens and changes its members while the disk with its own directory fails") {
    SUBCASE("EIO") { world.inject({.for_ever = true, .path = "/a/"}); }
    SUBCASE("read-only") {
        for (const CallKind kind : {CallKind::lock, CallKind::create, CallKind::write})
            world.inject({.kind = kind, .os_code = EROFS, .for_ever = true, .path = "/a/"});
    }
    {
        auto store = open().value();
        CHECK(open().error() == Errc::locked);
        store.put("key", "new", {.expires_in = 1000s}).value();
        store.cluster().replace(NodeId{0}, {.directory = "/d/node"}).value();
        store.cluster().join({.directory = "/d/joined"}).value();
        store.cluster().leave(NodeId{1}).value();
        store.close().value();
    }
    CHECK(presets::Cassandra::open("/a/ring", {.partition = {.nodes = options.partition.nodes}}, environment).error() ==
          Errc::incompatible);
    check_whole("new");
    world.clear_faults(); // the directory and the replaced node return, both out of date
    check_whole("new");
}

TEST_CASE_FIXTURE(Disks, "a series of backups continues while the first disk is dead and after it has returned") {
    Backups backups("/d/backups", environment);
    auto store = open().value();
    store.flush().value();
    backups.add(store).value();
    world.inject({.for_ever = true, .path = "/a/"});
    store.put("key", "new").value();
    for (const bool returns : {false, true}) {
        CHECK(backups.add(store).value().lost_nodes.size() == 1);
        const std::string restored = returns ? "/d/second" : "/d/first";
        backups.restore(restored).value();
        CHECK(Tutorial::open(restored, options, environment).value().get("key").value() == "new");
        (void)store.close();
        if (returns) world.clear_faults();
        store = open().value();
    }
    CHECK(backups.add(store).value().lost_nodes.empty());
}

TEST_CASE_FIXTURE(Disks, "an unmounted first disk is left alone and is used again once it is mounted") {
    options.create = false;
    unmount("/a");
    open().value().put("key", "new").value();
    CHECK(!world.files().exists("/a").value());
    mount("/a");
    check_whole("new");
}

TEST_CASE_FIXTURE(Disks, "a ring's directory may return after it was created again") {
    unmount("/a/ring");
    for (int run = 0; run < 2; ++run) check_whole("old");
    remove_tree(world.files(), "/a/ring").value();
    mount("/a/ring");
    check_whole("old");
}

TEST_CASE_FIXTURE(Disks, "a ring rewrites its own damaged manifest") {
    REQUIRE(world.flip("/a/ring/" + detail::engine::manifest_name(1), 9, 1));
    check_whole("old");
    CHECK(detail::engine::Manifest::read(environment, "/a/ring").has_value());
}

TEST_CASE_FIXTURE(Disks, "a ring heals if its own manifest and two of its nodes are damaged") {
    for (const char* directory : {"/a/ring", "/a/node", "/b/node"})
        REQUIRE(world.flip(directory + std::string("/CURRENT"), 12, 1));
    check_whole("old");
}

TEST_CASE_FIXTURE(Disks, "health() reports the ring's own directory until it is back and locked") {
    world.inject({.for_ever = true, .path = "/a/ring"});
    auto store = open().value();
    store.cluster().maintain();
    CHECK(store.cluster().health().at(0).kind == HealthProblem::Kind::directory_failed);
    world.clear_faults();
    world.clock().advance(1min);
    store.cluster().maintain();
    CHECK(store.cluster().health().empty());
    CHECK(!world.files().lock("/a/ring", LockMode::shared).has_value());
}

TEST_CASE_FIXTURE(Disks, "a minority of the nodes opens without the ring's directory only after confirmation") {
    unmount("/a");
    unmount("/b");
    CHECK(open().error().message().contains("may be stale"));
    world.files().create_directory("/a/ring").value(); // as a bare mount point would be
    REQUIRE(!open());
    world.files().open("/a/ring/KVILT-ACCEPT-STALE", OpenMode::create).value();
    CHECK(open().value().get("key", level::one).value() == "old");
}

TEST_CASE_FIXTURE(Disks, "open() gives up on a first disk that hangs in every call") {
    ThreadExecutor threads;
    environment.executor = &threads;
    environment.clock = Environment::system().clock;
    options.replication.slow_disks.disk_timeout = 10'000s;
    const auto hangs = std::make_shared<std::atomic<bool>>(true);
    world.on_call([hangs](const Call& call) {
        if (!call.done && call.path.contains("/a/")) hangs->wait(true);
    });
    auto store = open().value();
    store.put("key", "new", {.expires_in = 1000s}).value();
    *hangs = false;
    hangs->notify_all();
    CHECK(ring::eventually([&] { return store.cluster().nodes()[0].is_up; }));
}

TEST_CASE_FIXTURE(Disks, "the first TTL and a backup do not wait for a first disk that has begun to hang") {
    ThreadExecutor threads;
    environment.executor = &threads;
    environment.clock = Environment::system().clock;
    options.replication.slow_disks.disk_timeout = 10'000s;
    const auto hangs = std::make_shared<std::atomic<bool>>(false);
    world.on_call([hangs](const Call& call) {
        if (!call.done && call.path.contains("/a/")) hangs->wait(true);
    });
    auto store = open().value();
    *hangs = true;
    CHECK(store.put("key", "new", {.expires_in = 1000s}).has_value());
    CHECK(Backups("/d/backups", environment).add(store).value().lost_nodes.size() == 1);
    *hangs = false;
    hangs->notify_all();
    CHECK(ring::eventually([&] { return ring::has_recovered(store, 0); }));
}

struct Release1 {
    std::string name;
};
struct Release2 {
    std::string name;
    int age = 0;
};

TEST_CASE("a ring with R = W = 1 keeps its catalogue at quorum") {
    using Cassandra = presets::Cassandra;
    for (std::uint32_t stale = 0; stale < 3; ++stale) {
        MemoryWorld world;
        auto store = Cassandra::open("ring", {}, world.environment()).value();
        Map<int, Release1, Cassandra>::open(store, "users").value();
        for (const std::uint32_t node : {stale, (stale + 1) % 3}) store.cluster().stop(NodeId{node}).value();
        const auto refused = Map<int, Release2, Cassandra>::open(store, "users");
        REQUIRE(!refused);
        CHECK(refused.error() == Errc::unavailable);
        store.cluster().start(NodeId{(stale + 1) % 3}).value();
        Map<int, Release2, Cassandra>::open(store, "users").value().put(1, {"bob", 30}).value();
    }
}

} // namespace first_disk
