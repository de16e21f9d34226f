// A mirror recovers from faults that coincide, and keeps its nodes off mount points whose disks are absent.
#include <kvilt/backup.hpp>

#include "../../../mounts.hpp"
#include "../isolation/slow_world.hpp"

namespace mirror_recovery {

using namespace ring;
using mounts::Mounts;
using presets::Mirrored;

constexpr int rows = 100;

std::string row(int n) { return "<" + value(n) + ">" + std::string(500, '.'); }

// The nodes are in `disks` followed by their numbers.
Mirrored open(const Environment& environment, const std::string& disks = "/disk", const std::string& path = "/ring") {
    auto options = small<Mirrored>();
    options.partition.nodes = {{.directory = disks + "0"}, {.directory = disks + "1"}, {.directory = disks + "2"}};
    return Mirrored::open(path, options, environment).value();
}

void fill(Mirrored& store) {
    for (int n = 0; n < rows; ++n) store.put(key(n), row(n)).value();
    store.flush().value();
}

void maintain(Mirrored& store, MemoryWorld& world) {
    for (int round = 0; round < 4; ++round) {
        world.clock().advance(1min);
        store.cluster().maintain({.time_max = never, .bytes_max = 1_GiB, .anti_entropy_interval = never});
    }
}

void check_heals(Mirrored& store, MemoryWorld& world) {
    maintain(store, world);
    for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
    CHECK(store.cluster().differences().value() == 0);
    for (int n = 0; n < rows; ++n) REQUIRE(store.get(key(n)).value() == row(n));
}

void damage(MemoryWorld& world, const std::string& directory, int n) {
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (const std::string path = directory + "/" + name; name.starts_with("table-"))
            world.flip(path, world.contents(path).value().find(row(n)), 1).value();
}

TEST_CASE("maintenance finishes a replace() that a crash has interrupted before the copy began") {
    MemoryWorld world;
    Mirrored store = open(world.environment());
    fill(store);
    std::vector<std::unique_ptr<MemoryWorld>> crashes;
    world.on_call([&, is_filling = false](const Call& call) mutable {
        is_filling = is_filling || call.path.starts_with("/disk3/log-");
        if (is_filling || !call.done || (call.kind != CallKind::sync && call.kind != CallKind::sync_directory)) return;
        crashes.push_back(world.kill());
        crashes.push_back(world.crash(CrashChoice::nothing_unsynced()));
    });
    store.cluster().replace(NodeId{2}, {.directory = "/disk3"}).value();
    world.on_call({});

    REQUIRE(crashes.size() > 10);
    for (const auto& crashed : crashes) {
        Mirrored reopened = open(crashed->environment());
        check_heals(reopened, *crashed);
    }
}

TEST_CASE("a mirror repairs a node that is too damaged to write although another disk has failed") {
    for (const std::string story : {"read-only", "dead", "wiped", "two are damaged", "the only copy"}) {
        CAPTURE(story);
        MemoryWorld world;
        Mirrored store = open(world.environment());
        fill(store);
        damage(world, "/disk0", 40);
        if (story == "two are damaged") damage(world, "/disk1", 70);
        if (story == "the only copy") damage(world, "/disk1", 40);
        if (story == "wiped")
            lose_disk(world, "/disk2");
        else if (story == "dead" || story == "two are damaged")
            world.inject({.for_ever = true, .path = "/disk2"});
        else
            for (const CallKind kind : {CallKind::create, CallKind::write, CallKind::sync})
                world.inject({.kind = kind, .os_code = EROFS, .for_ever = true, .path = "/disk2"});
        for (int n = 0; n < rows; n += 3) store.put(key(n), row(n), {.sync = true}).value();
        (void)store.compact(); // meets the damage
        REQUIRE_FALSE(store.put(key(0), row(0), {.sync = true}).ok());

        maintain(store, world);
        CHECK(store.put(key(0), row(0), {.sync = true}).ok() == (story != "the only copy"));
        if (story == "the only copy") CHECK(store.cluster().nodes().back().is_up);
        world.clear_faults();
        if (story == "wiped") store.cluster().rebuild(NodeId{2}).value();
        check_heals(store, world);
    }
}

TEST_CASE("rebuild() of a failed disk lets the other two repair each other") {
    MemoryWorld world;
    Mirrored store = open(world.environment());
    fill(store);
    damage(world, "/disk0", 40);
    damage(world, "/disk1", 70);
    lose_disk(world, "/disk2");
    store.put("key", "value", {.sync = true}).value();
    REQUIRE_FALSE(store.verify().ok());
    store.cluster().rebuild(NodeId{2}).value();
    check_heals(store, world);
}

TEST_CASE("no node is filled on a mount point whose disk is absent") {
    for (const std::string disks : {"/disk", "/ring/node-"}) {
        CAPTURE(disks);
        const std::string disk = disks + "1";
        MemoryWorld world;
        Mounts files(world, {disk});
        open(files.environment(), disks).put("key", "value").value();
        lose_disk(world, disk);
        files.points().clear();

        auto store = open(files.environment(), disks);
        CHECK_THROWS_WITH(store.cluster().rebuild(NodeId{1}).value(), doctest::Contains("is not mounted"));
        store.cluster().replace(NodeId{1}, {.directory = "/spare"}).value();
        CHECK_THROWS_WITH(store.cluster().join({.directory = disk}).value(), doctest::Contains("is not mounted"));
        CHECK_THROWS_WITH(store.cluster().replace(NodeId{1}, {.directory = disk}).value(),
                          doctest::Contains("is not mounted"));
        files.points().insert(disk);
        CHECK(store.cluster().replace(NodeId{1}, {.directory = disk}).ok());
        CHECK(store.get("key").value() == "value");
    }
}

TEST_CASE("a lost node can be rebuilt after the whole ring has moved off its mount point") {
    MemoryWorld world;
    Mounts files(world, {"/data"});
    open(files.environment(), "/data/ring/node-", "/data/ring").put("key", "value").value();
    lose_disk(world, "/data/ring/node-1");
    files.points().clear();
    CHECK(open(files.environment(), "/data/ring/node-", "/data/ring").cluster().rebuild(NodeId{1}).ok());
}

TEST_CASE("the backup of a mirror leaves out a slow disk") {
    SlowWorld world;
    constexpr std::uint32_t none = 9;
    const auto slow = std::make_shared<std::atomic<std::uint32_t>>(none);
    world.memory().on_call([slow](const Call& call) { // too little for the node to count as congested
        if (!call.done && call.kind == CallKind::sync && is_on(call, *slow)) std::this_thread::sleep_for(100ms);
    });
    auto store = world.open<Mirrored>(small<Mirrored>(3));
    fill(store);
    Backups backups("backups", world.memory().environment());
    const auto back_up = [&] { // returns the node that it has copied, which the next backup prefers
        const std::string number = std::to_string(1'000'000 + backups.add(store).value().number).substr(1);
        const std::string list = world.memory().contents("backups/" + number + "/FILES").value();
        return static_cast<std::uint32_t>(list.at(list.find("node-") + 5) - '0');
    };
    *slow = back_up();
    CHECK(eventually([&] {
        (void)store.put(key(0), row(0), {.sync = true});
        return liveness(store, *slow) == Liveness::suspect && back_up() != *slow;
    }));
    *slow = none;
    CHECK(backups.restore("restored").value().lost_nodes.empty());
    CHECK(Mirrored::open("restored", {}, world.memory().environment()).value().get(key(7)).value() == row(7));
}

// Stands for the queues of a ring's nodes, of which one does not answer.
struct SilentFollower final : Network, detail::ring::FailureDetector, detail::ring::LagObserver {
    using Cluster = detail::BackendIn<Mirrored>;
    explicit SilentFollower(Cluster& ring) : cluster(ring) {}

    bool send(const Message& request, ReplySink& sink) override {
        if (request.to != silent) cluster.node_slot(request.to).member()->receive(request, sink);
        return true;
    }
    bool reachable(NodeId, NodeId) const override { return true; }
    Liveness liveness(NodeId) const override { return Liveness::alive; }
    bool may_be_full(NodeId node) const override { return node == full; }
    void note_lagging(NodeId) override {}

    Cluster& cluster;
    NodeId silent = no_node, full = no_node;
};

TEST_CASE("a write catches up a lagging follower instead of waiting for a full one") {
    using Parts = SilentFollower::Cluster::Ring;
    MemoryWorld world;
    Mirrored store = open(world.environment());
    store.put("key", "first").value();
    auto& cluster = detail::BackendAccess::backend(store);
    auto& front = cluster.front_coordinator();
    SilentFollower network(cluster);
    Parts::StampClock clock({}, 0);
    Parts::Coordinator coordinator(front.self(), 1, front.placement(), network, world.clock(), clock,
                                   front.replication());
    coordinator.set_links({.failure_detector = &network, .lag_observer = &network});
    const auto is_written = [&](Bytes value) {
        Parts::Write write(coordinator, {.key = "key", .value = value});
        write.start();
        return write.done() && write.result();
    };
    REQUIRE(is_written("on all nodes"));
    network.silent = NodeId{2};
    REQUIRE(is_written("missed"));
    network.silent = network.full = NodeId{1};
    CHECK(is_written("last"));
}

} // namespace mirror_recovery
