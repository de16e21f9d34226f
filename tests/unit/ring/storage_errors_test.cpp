// Tests that requests are routed around a replica whose disk returns errors.

#include <kvilt/backup.hpp>

#include "../../databases/removable_files.hpp"
#include "../../rings.hpp"
#include "ring.hpp"

namespace storage_errors {

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

constexpr int keys = 30;

std::string directory(NodeId node) { return "ring/node-" + std::to_string(node.number); }

void fail_writes(MemoryWorld& world, const std::string& path, int code) {
    for (const CallKind kind : {CallKind::create, CallKind::write, CallKind::reserve})
        world.inject({.kind = kind, .os_code = code, .for_ever = true, .path = path});
}

template <class Store>
void overwrite_all(Store& store, int round) {
    for (int n = 0; n < keys; ++n) {
        store.put(key(n), value(round), {.context = store.fetch(key(n)).value().context, .sync = true}).value();
        REQUIRE(store.get(key(n)).value() == value(round));
    }
}

TEST_CASE_TEMPLATE("no request fails when one disk starts to return errors", Store, documented::ReadmeRing,
                   presets::Riak, presets::DynamoDb, presets::RedisCluster) {
    for (const int code : {EIO, EROFS, ENOSPC, 0})
        for (const std::size_t place : {0U, 1U}) {
            CAPTURE(code);
            CAPTURE(place);
            MemoryWorld world;
            Store store = Store::open("ring", small<Store>(3), world.environment()).value();
            overwrite_all(store, 0);
            const NodeId bad = store.cluster().owners(key(0))[place];
            if (code == 0)
                world.inject({.kind = CallKind::sync, .for_ever = true, .path = directory(bad)});
            else
                fail_writes(world, directory(bad), code);
            overwrite_all(store, 1);
            store.erase(key(0)).value();
            CHECK(store.cluster().nodes()[bad.number].liveness == Liveness::suspect);
            CHECK(store.cluster().view(NodeId{(bad.number + 1) % 3}).value()[bad.number].liveness == Liveness::suspect);
            for (int n = 1; n < keys; ++n)
                CHECK(store.get(key(n), {.level = ConsistencyLevel::one}).value() == value(1));
            world.clear_faults();
            store.resume().value();
            overwrite_all(store, 2);
            CHECK(store.cluster().nodes()[bad.number].liveness == Liveness::alive);
        }
}

TEST_CASE_TEMPLATE("an idle ring takes back a disk that was pulled and mounted again", Store, documented::ReadmeRing,
                   presets::Mirrored, presets::DynamoDb) {
    for (const bool flushes : {false, true}) // after a flush, the next write has to create a WAL segment
        for (const int rounds_out : {0, 3}) {
            CAPTURE(flushes);
            CAPTURE(rounds_out);
            MemoryWorld world;
            databases::RemovableDisk disks[3]{};
            databases::RemovableFiles files(disks, "ring/node-", world.files().open_directory(".").value());
            Environment environment = world.environment();
            environment.files = &files;
            Store store = Store::open("ring", {.partition = {.nodes = {{}, {}, {}}}}, environment).value();
            const auto maintain = [&](int rounds) {
                for (; rounds > 0; --rounds, world.clock().advance(1min))
                    store.cluster().maintain({.anti_entropy_interval = never, .scrub_interval = never});
            };
            overwrite_all(store, 0);
            maintain(2);
            if (flushes) store.flush().value();
            disks[1].is_out = true;
            maintain(rounds_out);
            ++disks[1].mounts;
            disks[1].is_out = false;
            maintain(4);
            for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
            store.cluster().stop(NodeId{0}).value();
            overwrite_all(store, 1);
        }
}

TEST_CASE("approximate_size() fails only if no disk can be read") {
    for (const std::uint32_t bad_disks : {1U, 3U}) {
        MemoryWorld world;
        auto store = presets::Mirrored::open("ring", {}, world.environment()).value();
        for (int n = 0; n < keys; ++n) store.put(key(n), std::string(5000, 'v')).value();
        store.flush().value();
        for (NodeId node{0}; node.number < bad_disks; ++node.number)
            world.inject({.kind = CallKind::read, .for_ever = true, .path = directory(node)});
        const Result<std::uint64_t> size = store.approximate_size(range(key(12), key(13)));
        REQUIRE(size.ok() == (bad_disks == 1));
        if (size.ok()) CHECK((*size + 2500) / 5000 == 2);
    }
}

TEST_CASE("a replica does not overwrite a sibling that it has stamped but failed to store") {
    MemoryWorld world;
    auto store = presets::Riak::open("ring", small<presets::Riak>(3), world.environment()).value();
    const NodeId first = store.cluster().owners("k")[0];
    fail_writes(world, directory(first), EIO);
    store.put("k", "a").value();
    world.clear_faults();
    store.resume().value();
    SUBCASE("in the same run") {}
    SUBCASE("after a clean restart") {
        store.cluster().stop(first).value();
        store.cluster().start(first).value();
    }
    store.put("k", "b").value();
    CHECK(store.fetch("k", {.level = ConsistencyLevel::all}).value().values.size() == 2);
}

TEST_CASE("a sloppy quorum passes over replicas and fallback nodes that cannot write") {
    for (const std::size_t bad_fallback : {0U, 1U, 2U}) {
        MemoryWorld world;
        auto store = presets::Riak::open("ring", small<presets::Riak>(6), world.environment()).value();
        for (const NodeId node : store.cluster().owners("k")) fail_writes(world, directory(node), EIO);
        fail_writes(world, directory(non_replicas(store, "k")[bad_fallback]), EIO);
        CHECK(store.put("k", "a").value().hints == 2);
        CHECK(store.put("k", "b").value().hints == 2);
    }
}

TEST_CASE("a hint whose sync has failed is counted and delivered") {
    MemoryWorld world;
    auto store = presets::Riak::open("ring", small<presets::Riak>(4), world.environment()).value();
    const NodeId down = store.cluster().owners("k")[2], holder = non_replicas(store, "k")[0];
    store.cluster().stop(down).value();
    world.inject({.kind = CallKind::sync, .path = directory(holder)});
    store.put("k", "v", {.sync = true}).value();
    store.resume().value();
    CHECK(store.cluster().nodes()[holder.number].hints == 1);
    store.cluster().start(down).value();
    CHECK(store.cluster().nodes()[holder.number].hints == 0);
}

TEST_CASE_TEMPLATE("a ring that cannot write at all says why and writes nothing", Store, documented::ReadmeRing,
                   presets::DynamoDb) {
    MemoryWorld world;
    Store store = Store::open("ring", small<Store>(3), world.environment()).value();
    overwrite_all(store, 0);
    fail_writes(world, "node-", EROFS);
    CHECK(store.put(key(0), "in flight").error() == Errc::outcome_unknown);
    for (int n = 1; n < keys; ++n) CHECK(store.put(key(n), "refused").error() == Errc::read_only);
    world.clear_faults();
    store.resume().value();
    for (int n = 1; n < keys; ++n) CHECK(store.get(key(n)).value() == value(0));
}

TEST_CASE_TEMPLATE("no error of a ring gives advice that is meant for a single store", Store, documented::ReadmeRing,
                   presets::Mirrored) {
    MemoryWorld world;
    Store store = Store::open("ring", small<Store>(3), world.environment()).value();
    overwrite_all(store, 0);
    store.flush().value();
    SUBCASE("read-only nodes") {
        store.put("unsynced", "").value();
        fail_writes(world, "ring/node-", EROFS);
    }
    SUBCASE("damaged nodes") {
        for (const NodeStatus& node : store.cluster().nodes()) {
            const auto names = world.files().list(node.directory).value();
            for (const std::string& name : names)
                if (name.starts_with("table-") || name == "CURRENT")
                    world.flip(node.directory + "/" + name, 2, 1).value();
        }
    }
    std::string said;
    const auto note = [&](const auto& result) { said += result.ok() ? "" : result.error().message() + "\n"; };
    for (int n = 0; n < keys; ++n) note(store.get(key(n)));
    if constexpr (std::same_as<Store, presets::Mirrored>) note(store.scan().for_each([](Bytes, Bytes) {}));
    for (int n = 0; n < 3; ++n) note(store.put(key(n), "new"));
    note(store.sync());
    note(store.flush());
    note(store.compact());
    note(store.verify());
    note(Backups("backups", world.environment()).add(store));
    note(store.resume());
    auto cluster = store.cluster();
    note(cluster.differences());
    note(cluster.repair());
    note(cluster.scrub());
    note(cluster.join());
    note(cluster.stop(NodeId{0}));
    note(cluster.start(NodeId{0}));
    note(cluster.rebuild(NodeId{0}));
    for (const HealthProblem& problem : cluster.health()) said += problem.text + "\n";
    for (const NodeStatus& node : cluster.nodes()) said += node.down_reason.value_or(Error()).subject;
    CHECK(said.contains("see the ring's health()"));
    const std::size_t while_open = said.size();
    note(store.close());
    note(Store::open("ring", small<Store>(3), world.environment()));
    INFO(said);
    CHECK_FALSE(said.substr(while_open).contains("health()"));
    for (const char* advice : {"resume()", "salvage", "open the store read-only"}) CHECK_FALSE(said.contains(advice));
}

TEST_CASE("a leader that cannot read a key hands over until a replica can") {
    using Store = presets::DynamoDb;
    MemoryWorld world;
    Store store = Store::open("ring", small<Store>(3), world.environment()).value();
    overwrite_all(store, 0);
    store.flush().value();
    for (const std::uint32_t node : {0U, 1U})
        world.inject({.kind = CallKind::read, .for_ever = true, .path = directory({node}) + "/table-"});
    for (int n = 0; n < keys; ++n) CHECK(store.get(key(n)).value() == value(0));
    overwrite_all(store, 1);
}

TEST_CASE("fallback nodes do not report a key as absent that no replica can read") {
    using Store = presets::Dynamo;
    MemoryWorld world;
    Store store = Store::open("ring", small<Store>(5), world.environment()).value();
    store.put("k", "v").value();
    store.flush().value();
    world.inject({.kind = CallKind::read, .for_ever = true, .path = "/table-"});
    CHECK_FALSE(store.get("k").ok());
}

TEST_CASE("a failover does not scan the data to catch up a follower that is slightly behind") {
    using Store = presets::DynamoDb;
    for (const std::uint32_t behind : {1U, 2U}) {
        MemoryWorld world;
        const auto open = [&] { return Store::open("ring", {}, world.environment()).value(); };
        const auto read_absent_keys = [](Store& store) {
            for (int n = 0; n < keys; ++n) REQUIRE_FALSE(store.get(key(-1 - n)).value());
        };
        for (int run = 0; run < 2; ++run) { // reads start terms that not every follower hears of
            Store store = open();
            for (int n = 0; run == 0 && n < 300; ++n) store.put(key(n), std::string(5000, 'v')).value();
            read_absent_keys(store);
            store.flush().value();
            store.close().value();
        }
        Store store = open();
        read_absent_keys(store);
        world.inject({.kind = CallKind::write, .for_ever = true, .path = directory({behind})});
        for (int n = 0; n < keys; ++n) store.put(key(n), "new").value();
        world.clear_faults();
        store.resume().value();
        store.cluster().stop(NodeId{0}).value();
        std::uint64_t bytes_read = 0;
        world.on_call(
            [&](const Call& call) { bytes_read += call.done && call.kind == CallKind::read ? call.bytes : 0; });
        for (int n = 0; n < keys; ++n) CHECK(store.get(key(n)).value() == "new");
        world.on_call({});
        CHECK(bytes_read < 50'000);
    }
}

TEST_CASE_TEMPLATE("start() reports the errors of its own node, and health() those of others", Store,
                   documented::ReadmeRing, presets::DynamoDb) {
    for (const CallKind kind : {CallKind::write, CallKind::sync}) {
        MemoryWorld world;
        Store store = Store::open("ring", small<Store>(3), world.environment()).value();
        overwrite_all(store, 0);
        store.cluster().stop(NodeId{2}).value();
        store.cluster().maintain(); // notes that the node has gone, so that its return begins a generation
        world.inject({.kind = kind, .for_ever = true, .path = directory(NodeId{1})});
        CHECK(store.cluster().start(NodeId{2}).has_value());
        CHECK(store.cluster().nodes()[2].is_up);
        CHECK(std::ranges::count(store.cluster().health(), NodeId{1}, &HealthProblem::node) != 0);
        world.clear_faults();
    }
    bool has_failed_while_up = false; // the new generation is synced after the node has started
    for (std::uint64_t sync = 1; sync <= 12; ++sync) {
        MemoryWorld world;
        Store store = Store::open("ring", small<Store>(3), world.environment()).value();
        store.cluster().stop(NodeId{2}).value();
        store.cluster().maintain();
        world.inject({.kind = CallKind::sync, .call = sync, .for_ever = true, .path = directory(NodeId{2})});
        has_failed_while_up |= !store.cluster().start(NodeId{2}) && store.cluster().nodes()[2].is_up;
        world.clear_faults();
    }
    CHECK(has_failed_while_up);
}

} // namespace storage_errors
