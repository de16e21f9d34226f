// Tests node directories that are lost, swapped or out of date. A node must never be mistaken for another node.
#include "../ring.hpp"
#include <map>
#include <optional>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

// Places each node on its own disk, except node 0, which is in the store's directory.
template <class Store>
typename Store::Options on_disks(std::vector<std::string> directories = {"", "disk-1", "disk-2", "disk-3"}) {
    std::vector<NodeSpec> nodes;
    for (std::string& directory : directories) nodes.push_back({.directory = std::move(directory)});
    typename Store::Options options;
    options.partition.nodes = NodeList(std::move(nodes));
    return options;
}

using Files = std::map<std::string, std::string>;

Files copy(MemoryWorld& world, const std::string& directory) {
    Files files;
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (const auto text = world.contents(directory + "/" + name)) files[name] = *text;
    return files;
}

void restore(MemoryWorld& world, const std::string& directory, const Files& files) {
    lose_disk(world, directory);
    for (const auto& [name, text] : files) {
        auto file = world.files().open(directory + "/" + name, OpenMode::create).value();
        file->write_at(0, text).value();
        file->sync().value();
    }
}

template <class Store>
void put_all(Store& store, int count) {
    for (int n = 0; n < count; ++n) store.put(key(n), value(n)).value();
}
// The number of keys that a read reports as absent.
template <class Store>
int absent(Store& store, int count) {
    int absent = 0;
    for (int n = 0; n < count; ++n) {
        const auto read = store.get(key(n));
        absent += read.ok() && !*read;
    }
    return absent;
}

} // namespace

TEST_CASE_TEMPLATE("a node stored in the ring's lost directory is down until it is rebuilt", Store, Strict, ReadOne,
                   Leaders, Siblings) {
    MemoryWorld world;
    const auto options = on_disks<Store>();
    {
        auto store = Store::open("ring", options, world.environment()).value();
        put_all(store, 50);
        if (!std::is_same_v<Store, ReadOne>) store.cluster().faults().crash(NodeId{1}).value();
        put_all(store, 100);
    }
    lose_disk(world, "ring/node-0");
    lose_disk(world, "ring");
    auto store = Store::open("ring", options, world.environment()).value();
    CHECK(absent(store, 100) == 0);
    const NodeStatus lost = store.cluster().nodes()[0];
    CHECK(!lost.is_up);
    REQUIRE(lost.down_reason.has_value());
    CHECK(*lost.down_reason == Errc::not_found);
    store.cluster().rebuild(NodeId{0}).value();
    store.cluster().repair().value();
    CHECK(absent(store, 100) == 0);
    store.close().value();
    auto again = Store::open("ring", options, world.environment()).value(); // its manifest exists again
    CHECK(again.cluster().nodes()[0].is_up);
}

TEST_CASE("a new ring is created if no node is left") {
    MemoryWorld world;
    const auto options = on_disks<Strict>();
    Strict::open("ring", options, world.environment()).value().close().value();
    lose_disk(world, "ring/node-0");
    lose_disk(world, "disk-1");
    lose_disk(world, "disk-2");
    lose_disk(world, "disk-3");
    lose_disk(world, "ring");
    auto store = Strict::open("ring", options, world.environment()).value();
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
}

TEST_CASE("a different replication factor is rejected but different quorum sizes are accepted") {
    MemoryWorld world;
    const auto options = on_disks<Strict>();
    Strict::open("ring", options, world.environment()).value().close().value();
    const auto fewer = StrictPair::open("ring", on_disks<StrictPair>(), world.environment());
    REQUIRE(!fewer);
    CHECK(fewer.error() == Errc::incompatible);
    CHECK(fewer.error().message().find("replication factor 3") != std::string::npos);
    MemoryWorld of_pair;
    StrictPair::open("ring", on_disks<StrictPair>(), of_pair.environment()).value().close().value();
    CHECK(Strict::open("ring", options, of_pair.environment()).error() == Errc::incompatible);

    MemoryWorld same_copies;
    Slotted::open("ring", on_disks<Slotted>(), same_copies.environment()).value().close().value();
    CHECK(ReadOne::open("ring", on_disks<ReadOne>(), same_copies.environment()).has_value());
    MemoryWorld other;
    Leaders::open("ring", on_disks<Leaders>(), other.environment()).value().close().value();
    CHECK(LeaderPair::open("ring", on_disks<LeaderPair>(), other.environment()).error() == Errc::incompatible);
}

TEST_CASE("after a change of R and W no acknowledged write is missed") {
    const auto written_by_two = [](MemoryWorld& world) {
        auto store = Slotted::open("ring", on_disks<Slotted>(), world.environment()).value();
        store.cluster().faults().crash(NodeId{1}).value();
        put_all(store, 100);
    };
    MemoryWorld world;
    written_by_two(world);
    const Files first = copy(world, "disk-1");
    lose_disk(world, "disk-1");
    const auto without = ReadOne::open("ring", on_disks<ReadOne>(), world.environment());
    REQUIRE(!without);
    CHECK(without.error() == Errc::unavailable);
    restore(world, "disk-1", first);
    {
        auto store = ReadOne::open("ring", on_disks<ReadOne>(), world.environment()).value();
        CHECK(absent(store, 100) == 0);
    }
    lose_disk(world, "disk-1"); // from now on each write has three replicas
    CHECK(ReadOne::open("ring", on_disks<ReadOne>(), world.environment()).has_value());
}

TEST_CASE("swapped or copied directories and directories of another ring are rejected") {
    MemoryWorld world;
    const auto options = on_disks<Strict>();
    Strict::open("ring", options, world.environment()).value().close().value();
    const auto refused = [&](const auto& wrong) {
        const auto store = Strict::open("ring", wrong, world.environment());
        REQUIRE(!store);
        CHECK(store.error() == Errc::incompatible);
        return store.error().message();
    };
    const auto outvoted = [&] {
        auto store = Strict::open("ring", options, world.environment()).value();
        const Error why = store.cluster().nodes()[2].down_reason.value();
        CHECK(why == Errc::incompatible);
        return why.message();
    };
    CHECK(refused(on_disks<Strict>({"", "disk-2", "disk-1", "disk-3"})).find("node 2") != std::string::npos);
    const Files second = copy(world, "disk-2");
    restore(world, "disk-2", copy(world, "disk-1"));
    CHECK(outvoted().find("node 1") != std::string::npos);
    restore(world, "disk-2", second);
    CHECK(Strict::open("ring", options, world.environment()).has_value());

    Strict::open("other", on_disks<Strict>({"", "a", "b", "c"}), world.environment()).value().close().value();
    restore(world, "disk-2", copy(world, "b"));
    CHECK(outvoted().find("different rings") != std::string::npos);
    lose_disk(world, "disk-2"); // as the error message recommends
    auto store = Strict::open("ring", options, world.environment()).value();
    store.cluster().stop(NodeId{3}).value();
    CHECK(store.cluster().rebuild(NodeId{2}).error() == Errc::unavailable);
    const Files third = copy(world, "disk-3");
    restore(world, "disk-3", copy(world, "disk-1"));
    CHECK(store.cluster().start(NodeId{3}).error() == Errc::incompatible);
    CHECK(store.cluster().rebuild(NodeId{3}).error() == Errc::incompatible); // these files belong to another node
    restore(world, "disk-3", third);
    store.cluster().start(NodeId{3}).value();
    store.cluster().rebuild(NodeId{2}).value();
}

TEST_CASE_TEMPLATE("a node restored from an old backup is rebuilt and old values do not reappear", Store, Strict,
                   Leaders, Siblings) {
    enum class End { orderly, kill, of_the_node };
    for (const bool copied_while_open : {false, true})
        for (const End end : {End::orderly, End::kill, End::of_the_node}) {
            CAPTURE(copied_while_open);
            CAPTURE(static_cast<int>(end));
            MemoryWorld world;
            const auto options = on_disks<Store>();
            std::optional<Store> store = Store::open("ring", options, world.environment()).value();
            put_all(*store, 50);
            store->sync().value();
            Files before = copy(world, "disk-1");
            if (!copied_while_open) {
                store->close().value();
                before = copy(world, "disk-1");
                store.emplace(Store::open("ring", options, world.environment()).value());
            }
            for (int n = 0; n < 50; ++n) store->erase(key(n)).value();
            CHECK(store->cluster().repair().value().purged_keys == (std::same_as<Store, Leaders> ? 0 : 50));
            if (end == End::of_the_node) {
                store->cluster().faults().crash(NodeId{1}).value();
                restore(world, "disk-1", before);
                CHECK(store->cluster().start(NodeId{1}).error() == Errc::not_found);
            } else {
                if (end == End::orderly) store->close().value();
                store.reset();
                restore(world, "disk-1", before);
                store.emplace(Store::open("ring", options, world.environment()).value());
                REQUIRE(store->cluster().nodes()[1].down_reason.has_value());
            }
            CHECK(!store->cluster().nodes()[1].is_up);
            (void)store->cluster().repair();
            CHECK(absent(*store, 50) == 50);
            store->cluster().rebuild(NodeId{1}).value();
            store->cluster().repair().value();
            CHECK(absent(*store, 50) == 50);
        }
}

TEST_CASE("a ring written by version 0.1.0 opens and its nodes are recorded") {
    MemoryWorld world;
    const auto options = on_disks<Strict>();
    {
        auto store = Strict::open("ring", options, world.environment()).value();
        put_all(store, 50);
        store.close().value();
    }
    using EnginePolicies =
        detail::engine::EnginePolicies<memtable::Art<>, log::Mapped, table::Lsm<>, conflict::LastWriteWins<>>;
    for (const char* directory : {"ring/node-0", "disk-1", "disk-2", "disk-3"}) { // version 0.1.0 recorded nothing
        detail::engine::OptionsOf<EnginePolicies> chosen;
        chosen.formats = detail::engine::Manifest::read(world.environment(), directory).value().state().formats;
        auto engine = detail::engine::EngineOf<EnginePolicies>::open(chosen, directory, world.environment()).value();
        for (const char* name : {"ring", "peers"})
            engine->write(detail::ring::StoredKey::own(name), std::nullopt, Always(), {}).value();
        engine->close().value();
    }
    const Files old = copy(world, "disk-1");
    {
        auto store = Strict::open("ring", options, world.environment()).value();
        for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
        CHECK(absent(store, 50) == 0);
        store.close().value();
    }
    CHECK(StrictPair::open("ring", on_disks<StrictPair>(), world.environment()).error() == Errc::incompatible);
    restore(world, "disk-1", old);
    auto store = Strict::open("ring", options, world.environment()).value();
    CHECK(!store.cluster().nodes()[1].is_up);
}
