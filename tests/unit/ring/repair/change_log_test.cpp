// A leaderless ring reads what has changed, and falls back on its Merkle trees whenever its marks prove nothing.
#include "../ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

// A ring without hints, beside an archive that no story touches.
struct ArchiveRing {
    static constexpr std::uint64_t archive_bytes = 4'000'000; // on each node

    ArchiveRing() {
        open();
        for (int n = 0; n < 1'000; ++n) store->put("archive-" + key(n), std::string(4'000, 'a')).value();
        store->compact().value();
        store->close().value();
        lose_power();
    }

    void open() {
        auto options = small<Careful>(3);
        options.replication.hint_bytes_max = 0;
        if (memtable_bytes != 0)
            options.memtable.bytes_max = options.table.file_bytes_max = options.table.level_bytes_base = memtable_bytes;
        store.emplace(Careful::open("ring", options, world->environment()).value());
        read_bytes = 0;
        world->on_call([this](const Call& call) {
            if (call.done && call.kind == CallKind::read && call.path.contains("/table-")) read_bytes += call.bytes;
        });
    }
    void lose_power() {
        auto after = world->crash(CrashChoice::nothing_unsynced());
        store.reset();
        world = std::move(after);
        open();
    }
    MaintainReport maintain() {
        return store->cluster().maintain(
            {.time_max = never, .bytes_max = 1_GiB, .anti_entropy_interval = never, .scrub_interval = never});
    }
    void put(int from, int to, std::size_t padding = 0) {
        for (int n = from; n < to; ++n) store->put(key(n) + std::string(padding, 'k'), value(n)).value();
    }
    void check_heals(std::uint64_t read_bytes_max = ~std::uint64_t{0}) {
        maintain();
        CHECK(read_bytes < read_bytes_max);
        CHECK(store->cluster().health().empty());
        CHECK(store->cluster().differences().value() == 0);
    }
    detail::ring::Replica& replica(std::uint32_t node) {
        return *detail::BackendAccess::backend(*store).node_slot(NodeId{node}).replica();
    }

    std::size_t memtable_bytes = 0; // 0 for the default
    std::uint64_t read_bytes = 0;
    std::unique_ptr<MemoryWorld> world{new MemoryWorld({.file_bytes_max = 128_MiB})};
    std::optional<Careful> store{};
};

} // namespace

TEST_CASE_FIXTURE(ArchiveRing, "an outage is repaired from the change logs after a compaction and a power loss") {
    store->cluster().stop(NodeId{2}).value();
    put(0, 20);
    store->erase("archive-" + key(7)).value();
    store->cluster().repair().value(); // renews the marks of the other two
    store->compact().value();
    lose_power();
    check_heals(archive_bytes / 4);
}

TEST_CASE_FIXTURE(ArchiveRing, "writes that a full change log has omitted are repaired too") {
    store->cluster().stop(NodeId{2}).value();
    for (int n = 0; n < 150; ++n) put(0, 1, 60'000);
    put(1, 2);
    store->sync().value();
    SUBCASE("in the same process") { store->cluster().start(NodeId{2}).value(); }
    SUBCASE("in the next one") { lose_power(); }
    check_heals();
}

TEST_CASE_FIXTURE(ArchiveRing, "maintenance keeps the change log short while a node is down") {
    store->cluster().stop(NodeId{2}).value();
    for (int round = 0; round < 4; ++round) put(20 * round, 20 * round + 20, 60'000), maintain();
    Sequence position = 0;
    CHECK(replica(0).change_log().read(position, replica(0).metadata().writes()).value().size() <= 20);
    store->cluster().start(NodeId{2}).value();
    check_heals();
}

TEST_CASE_FIXTURE(ArchiveRing, "a purge that only some replicas have synced leaves no difference") {
    store->erase("archive-" + key(7)).value();
    REQUIRE(store->cluster().repair().value().purged_keys == 1);
    replica(1).storage().sync().value();
    lose_power();
    check_heals(archive_bytes / 4);
}

TEST_CASE_FIXTURE(ArchiveRing, "expiry and its purge read only the keys that are due") {
    for (int renewal = 1; renewal <= 3; ++renewal)
        for (int n = 0; n < 10; ++n) store->put(key(n), "session", {.expires_in = renewal * 1h}).value();
    store->put(key(0), "for ever").value();
    store->flush().value();
    lose_power();
    world->clock().advance(150min);
    CHECK(maintain().expired_keys == 0);
    world->clock().advance(1h);
    const MaintainReport report = maintain();
    CHECK(report.expired_keys == 9);
    CHECK(report.purged_keys == 9);
    CHECK(store->get(key(0)).value() == "for ever");
    CHECK(replica(0)
              .storage()
              .scan({"\6", {}}, [](const Record&) -> Result<void> { return std::unexpected(Error()); })
              .has_value());
    check_heals(archive_bytes / 4);
}

TEST_CASE("scans that step over many tombstones start a purge") {
    MemoryWorld world;
    auto store = Slotted::open("ring", small<Slotted>(3), world.environment()).value();
    REQUIRE_FALSE(store.cluster().maintain().more);
    for (int n = 0; n < 1'000; ++n) store.erase(key(n)).value();
    CHECK(store.cluster().maintain().purged_keys == 0);
    for (int scan = 0; scan < 25; ++scan) store.scan(all(), [](Bytes, Bytes) {}).value();
    CHECK(store.cluster().maintain().purged_keys == 1'000);
}

TEST_CASE_FIXTURE(ArchiveRing, "a new disk is filled from one replica of each shard") {
    SUBCASE("by rebuild()") {
        store->cluster().stop(NodeId{2}).value();
        lose_disk(*world, "ring/node-2");
        store->cluster().rebuild(NodeId{2}).value();
    }
    SUBCASE("by replace()") { store->cluster().replace(NodeId{2}, {.directory = "new"}).value(); }
    SUBCASE("by join()") { store->cluster().join({}).value(); }
    check_heals(2 * archive_bytes);
}

TEST_CASE_FIXTURE(ArchiveRing, "a new node merges what it receives once") {
    memtable_bytes = 128_KiB;
    lose_power();
    detail::ring::NodeEngine& node = replica(0).storage();
    const auto receive = [&](int runs, std::size_t run_bytes) {
        node.set_filling(true);
        for (int run = 0; run < runs; ++run) {
            for (const char* const end : {"a", "z"}) node.put(end + key(run), std::string(run_bytes / 2, 'v')).value();
            node.flush().value();
            world->run_pending();
        }
    };
    const auto runs = [&] { return replica(0).storage().stats().runs; };
    SUBCASE("when the copy ends") {
        receive(20, 20'000);
        CHECK(runs() >= 20);
        node.set_filling(false);
    }
    SUBCASE("after a restart, which does not wait for it") {
        receive(20, 2_MiB);
        lose_power();
        CHECK(runs() >= 20);
        replica(0).storage().put("b", std::string(64_KiB, 'v')).value(); // wakes the worker
    }
    world->run_pending();
    CHECK(runs() <= 2);
}

TEST_CASE_FIXTURE(ArchiveRing, "a node returns to the usual compactions after its copy") {
    memtable_bytes = 128_KiB;
    lose_power();
    NodeId node{2};
    SUBCASE("by replace()") { store->cluster().replace(node, {.directory = "new"}).value(); }
    SUBCASE("by join()") { node = store->cluster().join({}).value().node; }
    REQUIRE(replica(node.number).storage().stats().compaction_debt_bytes != 0);
    world->run_pending();
    CHECK(replica(node.number).storage().stats().compaction_debt_bytes == 0);
    check_heals();
}

TEST_CASE_FIXTURE(ArchiveRing, "health() shows how far a rebuild has come") {
    store->cluster().stop(NodeId{2}).value();
    lose_disk(*world, "ring/node-2");
    std::string latest;
    world->on_call([&, is_asking = false](const Call& call) mutable {
        if (!call.done || call.kind != CallKind::sync || !call.path.contains("node-2/log-") ||
            std::exchange(is_asking, true))
            return;
        for (const HealthProblem& problem : store->cluster().health())
            if (problem.kind == HealthProblem::Kind::node_incomplete) latest = problem.text;
        is_asking = false;
    });
    store->cluster().rebuild(NodeId{2}).value();
    world->on_call({});
    CHECK(latest.contains("copied so far: 1000 keys"));
}

TEST_CASE_FIXTURE(ArchiveRing, "a node that takes over shards from a stale replica does not rely on its marks") {
    const NodeId stale = store->cluster().join({}).value().node;
    store->cluster().stop(stale).value();
    put(0, 100);
    store->cluster().repair().value(); // the others agree on the shards that they share so far
    store->cluster().start(stale).value();
    store->cluster().leave(stale).value();
    check_heals();
}

TEST_CASE_FIXTURE(ArchiveRing, "a disk that returns is not scrubbed for the I/O errors of its outage") {
    world->inject({.for_ever = true, .path = "node-2"});
    put(0, 20);
    SUBCASE("which maintenance has seen") { maintain(); }
    SUBCASE("which it has not") {}
    world->clear_faults();
    world->clock().advance(1min);
    check_heals(archive_bytes / 4);
}

TEST_CASE_FIXTURE(ArchiveRing, "a full ring gives up its change logs and its tombstones") {
    maintain();
    put(0, 20, 60'000);
    world->set_capacity(world->used_bytes());
    for (int n = 0; store->put(key(n), std::string(100'000, 'v')); ++n) REQUIRE(n < 1'000);
    store->erase("absent").value();
    CHECK(maintain().purged_keys == 1);
    Sequence position = 0;
    CHECK(replica(0).change_log().read(position, replica(0).metadata().writes()).value().size() < 20);
}

TEST_CASE_TEMPLATE("replace() stops no damaged source while the node is missing", S, Careful, Versioned) {
    for (const std::string damaged : {"ring/node-0/", "ring/node-1/"}) {
        MemoryWorld world;
        auto store = S::open("ring", small<S>(3), world.environment()).value();
        for (int n = 0; n < 200; ++n) store.put(key(n), std::string(2'000, 'v')).value();
        store.compact().value();
        for (const std::string& name : std::vector(world.files().list(damaged).value()))
            for (std::uint64_t at = 100'000; name.starts_with("table-") && at < 300'000; at += 10'000)
                world.flip(damaged + name, at, 0x10).value();
        std::size_t down_max = 0;
        world.on_call([&](const Call&) {
            down_max = std::max(down_max, detail::BackendAccess::backend(store).nodes().down_nodes().size());
        });
        store.cluster().replace(NodeId{2}, {.directory = "new"}).value();
        world.on_call({});
        CHECK(down_max == 1);
        CHECK(store.verify().ok());
        CHECK(store.cluster().differences().value() == 0);
    }
}
