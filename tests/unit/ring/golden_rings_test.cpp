// Opens, reads, writes and grows rings that earlier releases wrote. tests/golden/write_*.cpp show their contents.
#include <kvilt/backup.hpp>
#include <kvilt/table.hpp>

#include "../../mounts.hpp"
#include "../../rings.hpp"
#include "ring.hpp"
#include <filesystem>
#include <fstream>

namespace golden_rings {

using namespace ring;
namespace fs = std::filesystem;
using Names = Map<int, std::string>;

void load(MemoryWorld& world, const std::string& name, const fs::path& rings = KVILT_GOLDEN_DIR "/v14/rings",
          const fs::path& target = {}) {
    for (const auto& entry : fs::recursive_directory_iterator(rings / name)) {
        if (!entry.is_regular_file()) continue;
        const fs::path path = target / entry.path().lexically_relative(rings);
        std::string bytes(entry.file_size(), '\0');
        std::ifstream(entry.path(), std::ios::binary).read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
        world.files().create_directory(path.parent_path().string()).value();
        world.replace(path.string(), bytes).value();
    }
}

template <class S>
void check_contents(S& store) {
    for (int n = 0; n < 20; ++n) CHECK(store.get(key(n)).value() == value(n));
    CHECK_FALSE(store.get("erased").value());
    if constexpr (S::template has<Capability::siblings>) {
        const auto twice = store.fetch("twice").value().values;
        CHECK(std::multiset(twice.begin(), twice.end()) == std::multiset<std::string>{"first", "second"});
    } else {
        CHECK(store.get("twice").value() == "second");
    }
    auto names = Names::open(store, "names").value();
    CHECK(names.get(1).value() == "ann");
    CHECK(names.get(2).value() == "bob");
}

template <class S>
void use(MemoryWorld& world, const std::string& directory, const typename S::Options& options = {}) {
    {
        auto store = S::open(directory, options, world.environment()).value();
        for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
        if constexpr (!std::same_as<S, presets::Cassandra>) check_contents(store); // it may read the stale replica
        store.cluster().repair().value();
        check_contents(store);
        store.put("new", "value").value();
        Names::open(store, "names").value().put(3, "cy").value();
        CHECK(store.cluster().join().value().shards > 0);
        store.cluster().leave(NodeId{0}).value();
        store.close().value();
    }
    auto store = S::open(directory, options, world.environment()).value();
    check_contents(store);
    CHECK(store.get("new").value() == "value");
    CHECK(Names::open(store, "names").value().get(3).value() == "cy");
    CHECK(store.cluster().differences().value() == 0);
    CHECK(store.verify().ok());
}

// Releases before 0.27.0 could close a ring without noticing that a follower lacked writes.
TEST_CASE("no node counts as current on the word of an earlier release") {
    MemoryWorld world;
    load(world, "mirrored", KVILT_GOLDEN_DIR "/v19/rings");
    auto store = presets::Mirrored::open("mirrored", {}, world.environment()).value();
    CHECK(store.cluster().health().size() == 3);
    const auto manifest = kvilt::detail::engine::Manifest::read(world.environment(), "mirrored").value();
    CHECK(kvilt::detail::ring::RingDirectory::ring_id_in(manifest.state()) != 0);
    store.cluster().maintain({.time_max = never});
    store.close().value();
    store = presets::Mirrored::open("mirrored", {}, world.environment()).value();
    CHECK(store.cluster().health().empty());
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("rings written by 0.14.0 keep their data") {
    MemoryWorld world;
    for (const char* const name : {"readme", "cassandra", "dynamodb"}) load(world, name);
    use<documented::ReadmeRing>(world, "readme");
    use<presets::Cassandra>(world, "cassandra");
    use<presets::DynamoDb>(world, "dynamodb");
}

TEST_CASE("a ring's backup written by 0.14.0 opens with the options of the original") {
    MemoryWorld world;
    load(world, "backups");
    CHECK(Backups("backups", world.environment()).restore("restored").value().lost_nodes.empty());
    documented::TutorialRing::Options options;
    options.partition.nodes = {
        {.directory = "/tmp/golden/a"}, {.directory = "/tmp/golden/b"}, {.directory = "/tmp/golden/c"}};
    use<documented::TutorialRing>(world, "restored", options);
    CHECK_FALSE(world.files().exists("/tmp/golden").value());
}

TEST_CASE("a mirror's backup written by 0.29.0 restores every replica from one") {
    MemoryWorld world;
    load(world, "mirror_backups", KVILT_GOLDEN_DIR "/v29");
    CHECK(Backups("mirror_backups", world.environment()).restore("restored").value().lost_nodes.empty());
    auto store = presets::Mirrored::open("restored", {}, world.environment()).value();
    CHECK(store.cluster().differences().value() == 0);
    store.cluster().stop(NodeId{0}).value();
    check_contents(store);
    store.put("new", "value").value();
}

TEST_CASE("a ring written by 0.35.0 remembers a missed peer and a mounted disk") {
    MemoryWorld world;
    load(world, "pair", KVILT_GOLDEN_DIR "/v35/rings", "/");
    const NodeId leader{2};
    const std::string disk = "/pair/disk" + std::to_string(leader.number);
    world.files().rename(disk, "/pair/unmounted").value();
    mounts::Mounts files(world, {"/pair/disk0", "/pair/disk1", "/pair/disk2"});
    files.points().erase(disk);
    presets::RedisCluster::Options options;
    options.partition.nodes = {
        {.directory = "/pair/disk0"}, {.directory = "/pair/disk1"}, {.directory = "/pair/disk2"}};
    auto store = presets::RedisCluster::open("/pair/ring", options, files.environment()).value();
    REQUIRE(store.cluster().owners("key").front() == leader);
    CHECK_THROWS_WITH(store.put("key", "fork").value(), doctest::Contains("may have the only copy"));
    CHECK_THROWS_WITH(store.cluster().rebuild(leader).value(), doctest::Contains("is not mounted"));
    world.files().rename("/pair/unmounted", disk).value();
    store.cluster().start(leader).value();
    CHECK(store.get("key").value() == "new");
}

struct Order {
    int customer = 0;
    int number = 0;
    int total = 0;
};
using ByTotal = Index<&Order::customer, &Order::total>;
using Orders = Table<Order, PrimaryKey<&Order::customer, &Order::number>, ByTotal>;

template <class S>
void use_orders(const std::string& name) {
    MemoryWorld world;
    load(world, name, KVILT_GOLDEN_DIR "/v19/rings");
    auto store = S::open(name, {}, world.environment()).value();
    auto orders = Orders::open(store, "orders").value();
    orders.put({1, 1, 8}).value();
    std::vector<int> numbers;
    for (const Order& order : orders.by(ByTotal(), 1)) numbers.push_back(order.number);
    CHECK(numbers == std::vector{4, 1, 10});
    CHECK(orders.verify().value() == 11);
    store.cluster().repair().value();
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("rings written by 0.19.0 keep their indexes") {
    use_orders<presets::Mirrored>("mirrored");
    use_orders<presets::DynamoDb>("local_index");
}

} // namespace golden_rings
