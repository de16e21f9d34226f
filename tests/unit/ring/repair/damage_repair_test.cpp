// Bad bits on several disks: maintenance restores every key that has an intact, current copy, and invents nothing.
#include <kvilt/detail/ring/open/staged_files.hpp>

#include "../isolation/slow_world.hpp"
#include <optional>

namespace damage_repair_test {

using namespace ring;

constexpr int keys = 300;

// Every third key is erased, and the others are overwritten. Their first values remain in older files.
template <class Store>
struct DamagedRing {
    std::unique_ptr<MemoryWorld> world = std::make_unique<MemoryWorld>();
    std::unique_ptr<MemoryWorld> old_world{}; // has the first values
    std::optional<Store> store{};

    explicit DamagedRing(bool flushes = true) {
        open();
        for (int n = 0; n < keys; ++n) put(n, "old");
        flush();
        store->sync().value();
        old_world = world->crash(CrashChoice::nothing_unsynced());
        for (int n = 0; n < keys; ++n) n % 3 == 0 ? void(store->erase(key(n)).value()) : put(n, current(n));
        store->cluster().repair().value(); // purges the tombstones
        if (flushes) flush();
        close();
    }

    static std::string current(int n) { return "<" + value(n) + ">" + std::string(500, '.'); }
    void put(int n, const std::string& text) {
        const std::string context = store->fetch(key(n)).value().context;
        store->put(key(n), text, {.context = context}).value();
    }
    void flush() {
        if constexpr (Store::template has<Capability::sstables>) store->flush().value();
    }
    void open() { store.emplace(Store::open("ring", {}, world->environment()).value()); }
    void close() {
        store->close().value();
        store.reset();
    }

    // Flips a bit in each file of the node that starts with `prefix`, at the offset that where(contents) returns.
    void flip(int node, Bytes prefix, const std::function<std::size_t(const std::string&)>& where) {
        const std::string directory = "ring/node-" + std::to_string(node) + "/";
        const std::vector<std::string> names = world->files().list(directory).value();
        for (const std::string& name : names)
            if (name.starts_with(prefix))
                if (const std::size_t at = where(world->contents(directory + name).value()); at != name.npos)
                    world->flip(directory + name, at, 1).value();
    }
    void damage_value(int node, int n) {
        flip(node, "", [n](const std::string& file) { return file.find(current(n)); });
    }
    // Destroys every version of the node's identity record.
    void damage_identity(int node) {
        flip(node, "table-", [](const std::string& file) { return file.find("ring"); });
        for (int version = 0; version < 20; ++version)
            flip(node, "log-", [](const std::string& file) {
                const std::size_t at = file.find(Bytes("\0ring", 5));
                return at == file.npos ? at : at + 1;
            });
    }
    void put_back_old_copy(int node) {
        const std::string directory = "ring/node-" + std::to_string(node) + "/";
        lose_disk(*world, directory);
        const std::vector<std::string> names = old_world->files().list(directory).value();
        for (const std::string& name : names)
            world->replace(directory + name, old_world->contents(directory + name).value()).value();
    }

    std::uint64_t maintain() {
        std::uint64_t cells = 0;
        if (const auto verified = store->verify(); !verified.ok())
            CHECK_FALSE((verified.error().message() + problems()).contains("salvage")); // it cannot read a ring
        for (int round = 0; round < 4; ++round) {
            world->clock().advance(1min);
            cells += store->cluster().maintain({.time_max = never, .bytes_max = 1_GiB}).cells;
        }
        return cells;
    }
    std::string problems() {
        std::string text;
        for (const HealthProblem& problem : store->cluster().health()) text += problem.text + "\n";
        return text;
    }
    void check_healed() {
        REQUIRE(problems() == "");
        CHECK(store->verify().ok());
        CHECK(store->cluster().differences().value() == 0);
        for (int n = 0; n < keys; ++n)
            REQUIRE(store->get(key(n)).value().value_or("") == (n % 3 == 0 ? "" : current(n)));
        put(1, current(1));
    }
};

TEST_CASE_TEMPLATE("a ring heals bad bits on all of its disks", Store, Careful, presets::DynamoDb, presets::Riak,
                   presets::RedisCluster) {
    for (const bool flushes : {false, true}) {
        if (flushes && !Store::template has<Capability::sstables>) continue;
        CAPTURE(flushes);
        DamagedRing<Store> ring(flushes);
        for (int node = 0; node < 3; ++node)
            for (const int n : {10, 100}) ring.damage_value(node, n + 30 * node);
        ring.open();
        CHECK(ring.maintain() < keys);
        ring.check_healed();
    }
}

TEST_CASE("a scrub finds an SSTable that was deleted under a running node") {
    for (const bool in_background : {false, true}) {
        DamagedRing<Careful> ring;
        ring.open();
        REQUIRE(ring.store->verify().ok()); // opens all files
        const std::vector<std::string> names = ring.world->files().list("ring/node-0").value();
        for (const std::string& name : names)
            if (name.starts_with("table-")) ring.world->files().remove("ring/node-0/" + name).value();
        auto cluster = ring.store->cluster();
        CHECK((in_background ? cluster.maintain({.time_max = never, .scrub_interval = 1us}).rebuilt
                             : cluster.scrub().value()) == 1);
        ring.check_healed();
    }
}

TEST_CASE("verify() tells a deleted SSTable from one that has yet to be renamed") {
    DamagedRing<Careful> ring;
    ring.open();
    REQUIRE(ring.store->verify().ok()); // opens all files
    FileSystem& files = ring.world->files();
    const std::vector<std::string> names = files.list("ring/node-0").value();
    const std::string path =
        "ring/node-0/" + *std::ranges::find_if(names, [](Bytes name) { return name.starts_with("table-"); });
    files.rename(path, path + ".new").value();
    CHECK(ring.store->verify().ok());
    files.remove(path + ".new").value();
    CHECK(!ring.store->verify().ok());
    CHECK(ring.store->cluster().health().at(0).kind == HealthProblem::Kind::node_damaged);
}

TEST_CASE("a repair copies the intact keys in batches") {
    int writes = 0;
    DamagedRing<Careful> ring;
    ring.damage_value(0, 100);
    ring.open();
    ring.world->on_call([&](const Call& call) {
        writes +=
            call.done && call.kind == CallKind::write && call.path.contains(detail::ring::StagedFiles::subdirectory);
    });
    ring.maintain();
    CHECK(writes > 0);
    CHECK(writes < keys / 3);
    ring.check_healed();
}

TEST_CASE("a request that needs a node waits for the end of its repair") {
    SlowWorld world;
    auto store = world.open<Careful>({.replication = {.slow_disks = {.request_timeout = 60s}}});
    store.put("key", "<value>").value();
    store.flush().value();
    const std::vector<std::string> names = world.memory().files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (const std::string path = "ring/node-0/" + name; name.starts_with("table-"))
            world.memory().flip(path, world.memory().contents(path).value().find("<value>"), 1).value();
    world.hang([](const Call& call) {
        return call.kind == CallKind::write && call.path.contains(detail::ring::StagedFiles::subdirectory);
    });
    CHECK(!store.verify().ok());
    REQUIRE(eventually([&] { return world.stuck_calls() > 0; }));
    const std::jthread healer([&] {
        std::this_thread::sleep_for(100ms);
        world.heal();
    });
    CHECK(store.get("key", level::all).value_or(std::nullopt) == "<value>");
}

TEST_CASE_TEMPLATE("a ring heals damage that keeps two nodes from opening", Store, Careful, presets::DynamoDb) {
    DamagedRing<Store> ring;
    for (const int node : {0, 1}) ring.flip(node, "table-", [](const std::string&) { return 100U; }); // the metadata
    ring.flip(0, "manifest-", [](const std::string&) { return 9U; });
    ring.flip(0, "table-", [](const std::string& file) { return file.size() - 20; }); // the footer
    ring.flip(1, "CURRENT", [](const std::string&) { return 12U; });
    ring.open();
    ring.maintain();
    ring.check_healed();
}

TEST_CASE_TEMPLATE("a key without an intact copy stays unreadable, and no node is deleted", Store, Careful,
                   presets::DynamoDb) {
    DamagedRing<Store> ring;
    for (int node = 0; node < 3; ++node) ring.damage_value(node, 100);
    ring.open();
    CHECK(!ring.store->verify().ok());
    CHECK(ring.problems().contains("node 2 has encountered corrupt data"));
    ring.maintain();
    CHECK(ring.problems().contains("have no intact replica"));
    CHECK(ring.store->cluster().health().at(0).kind == HealthProblem::Kind::node_needed);
    CHECK(ring.store->cluster().rebuild(NodeId{0}).error() == Errc::unavailable);
    for (const NodeStatus& node : ring.store->cluster().nodes()) CHECK(node.is_up);
    CHECK(!ring.store->get(key(100)).ok());
    ring.store->cluster().rebuild({NodeId{0}, NodeId{1}, NodeId{2}}, DataLoss::accept).value();
    CHECK(ring.store->get(key(100)).value() == std::nullopt);
    CHECK(ring.store->get(key(10)).value() == ring.current(10));
}

TEST_CASE("a replica that has missed a write does not replace its damaged copies, even after a restart") {
    for (const bool flushes :
         {false, true}) // a damaged WAL keeps the nodes that know of the missed write from starting
        for (const Bytes end : {"closed", "killed", "all killed"}) {
            CAPTURE(flushes);
            CAPTURE(end);
            DamagedRing<Careful> ring;
            ring.store.emplace(
                Careful::open("ring", {.replication = {.hint_bytes_max = 0}}, ring.world->environment()).value());
            auto cluster = ring.store->cluster();
            (end == "all killed" ? cluster.faults().crash(NodeId{2}) : cluster.stop(NodeId{2})).value();
            for (int n = 0; n < keys; ++n) ring.put(n, ring.current(keys + n));
            flushes ? ring.flush() : ring.store->sync().value();
            ring.store->put("last", "", {.sync = true}).value();
            if (end != "closed")
                for (const std::uint32_t node : {0U, 1U}) cluster.faults().crash(NodeId{node}).value();
            ring.store.reset();
            for (const int node : {0, 1}) ring.damage_value(node, keys + 100);
            ring.open();
            ring.maintain();
            CHECK(ring.problems().contains("no intact replica that is known to be current"));
            CHECK(!ring.store->get(key(100)).ok());
            CHECK(ring.store->cluster().rebuild(NodeId{0}).error() == Errc::unavailable);
            CHECK(ring.store->cluster().rebuild(NodeId{0}, DataLoss::accept).value().shards_short != 0);
        }
}

TEST_CASE("a lost node is not rebuilt without the keys that are damaged on all other replicas") {
    DamagedRing<Careful> ring;
    for (const int node : {1, 2}) ring.damage_value(node, 100);
    lose_disk(*ring.world, "ring/node-0");
    ring.open();
    CHECK(ring.store->cluster().rebuild(NodeId{0}).error() == Errc::unavailable);
    ring.maintain();
    CHECK(ring.problems().contains("no intact replica"));
    CHECK(!ring.store->get(key(100)).ok());
}

TEST_CASE_TEMPLATE("an old copy of a node brings no purged key back", Store, Careful, Leaders) {
    DamagedRing<Store> ring;
    ring.put_back_old_copy(0);
    SUBCASE("if its identity record is damaged") {
        ring.damage_identity(0);
        ring.open();
    }
    SUBCASE("if its identity record is damaged and the operator accepts any loss") {
        ring.damage_identity(0);
        ring.open();
        ring.store->cluster().rebuild(NodeId{0}, DataLoss::accept).value();
    }
    SUBCASE("if the other nodes are too damaged to start") {
        for (const int node : {1, 2}) ring.flip(node, "CURRENT", [](const std::string&) { return 12U; });
        ring.open();
        ring.store->cluster().rebuild(NodeId{0}).value();
    }
    SUBCASE("if the other nodes start later") {
        for (const char* path : {"node-1", "node-2"}) ring.world->inject({.for_ever = true, .path = path});
        ring.open();
        ring.world->clear_faults();
        ring.maintain();
        CHECK(ring.problems().contains("node 0 is older"));
        ring.store->cluster().rebuild(NodeId{0}).value();
    }
    ring.maintain();
    ring.check_healed();
}

TEST_CASE("a node that has lost its identity record is used only as a last resort") {
    DamagedRing<Careful> ring(/*flushes=*/false);
    bool others_start = true;
    SUBCASE("after rebuild()") {}
    SUBCASE("after confirmation, if no node can start") { others_start = false; }
    ring.open();
    ring.flush();
    ring.store.reset();
    ring.damage_identity(0);
    for (const int node : {1, 2}) ring.damage_value(node, 100);
    if (others_start) {
        ring.open();
        ring.maintain();
        CHECK(ring.problems().contains("node 0 may be an old copy"));
        ring.store->cluster().rebuild(NodeId{0}, DataLoss::accept).value();
    } else {
        for (const int node : {1, 2}) ring.flip(node, "CURRENT", [](const std::string&) { return 12U; });
        const auto refused = Careful::open("ring", {}, ring.world->environment());
        REQUIRE(!refused);
        CHECK(refused.error().message().contains("ring/KVILT-ACCEPT-STALE"));
        ring.world->replace("ring/KVILT-ACCEPT-STALE", "").value();
        ring.open();
    }
    ring.maintain();
    ring.check_healed();
}

TEST_CASE("a damaged node keeps running while another node cannot write") {
    DamagedRing<Careful> ring;
    ring.damage_value(0, 100);
    ring.open();
    ring.world->inject({.kind = CallKind::write, .os_code = EROFS, .for_ever = true, .path = "node-1"});
    ring.put(1, ring.current(1));
    ring.maintain();
    CHECK(ring.problems().contains("node 1 cannot write: fix"));
    ring.world->clear_faults();
    ring.maintain();
    ring.check_healed();
}

TEST_CASE("a power loss during a repair loses nothing") {
    DamagedRing<Careful> ring;
    for (const int node : {0, 1}) ring.damage_value(node, 100);
    ring.open();
    std::vector<std::unique_ptr<MemoryWorld>> crashes;
    ring.world->on_call([&](const Call& call) {
        if (!call.done && call.kind == CallKind::sync_directory && call.path.ends_with("node-0"))
            crashes.push_back(ring.world->crash(CrashChoice::seeded(call.number, 50)));
    });
    ring.maintain();
    ring.world->on_call({});
    CHECK(crashes.size() >= 6);
    for (auto& crashed : crashes) {
        ring.store.reset();
        ring.world = std::move(crashed);
        ring.open();
        // After a power loss, node 2 is not known to be current.
        ring.store->cluster().rebuild(NodeId{1}, DataLoss::accept).value();
        ring.maintain();
        ring.check_healed();
    }
}

TEST_CASE("presets::RedisCluster rebuilds a disk, even if only one other node can vote") {
    for (const std::size_t nodes : {2U, 3U}) {
        MemoryWorld world;
        auto store =
            presets::RedisCluster::open("ring", small<presets::RedisCluster>(nodes), world.environment()).value();
        for (int n = 0; n < 50; ++n) store.put(key(n), value(n)).value();
        store.cluster().faults().crash(NodeId{0}).value();
        lose_disk(world, "ring/node-0");
        for (const std::uint32_t node : {0U, 1U}) store.cluster().rebuild(NodeId{node}).value();
        for (int n = 0; n < 50; ++n) CHECK(store.get(key(n)).value() == value(n));
    }
}

} // namespace damage_repair_test
