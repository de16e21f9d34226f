// Tests that every documented ring has TTLs, and how last-write-wins rings record them across releases.
#include "../../rings.hpp"
#include "ring.hpp"
#include <filesystem>
#include <fstream>

namespace ttl_formats {

using namespace kvilt;
using namespace kvilt::testing;
using documented::TutorialRing;

// The conflict formats in the manifests of the ring and of its three nodes.
std::set<std::string> conflict_formats(MemoryWorld& world) {
    std::set<std::string> found;
    for (const char* directory : {"ring", "ring/node-0", "ring/node-1", "ring/node-2"}) {
        const auto manifest = detail::engine::Manifest::read(world.environment(), directory).value();
        for (const auto& [slot, format] : manifest.state().formats)
            if (slot == "conflict") found.insert(format);
    }
    return found;
}

void load(MemoryWorld& world, const std::filesystem::path& from, const std::string& to) {
    world.files().create_directory(to).value();
    for (const auto& entry : std::filesystem::directory_iterator(from)) {
        const std::string path = to + "/" + entry.path().filename().string();
        if (entry.is_directory()) {
            load(world, entry.path(), path);
            continue;
        }
        std::string bytes(entry.file_size(), '\0');
        std::ifstream(entry.path(), std::ios::binary).read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
        world.files().open(path, OpenMode::create).value()->write_at(0, bytes).value();
    }
}

TEST_CASE_TEMPLATE("an existing ring can start using TTLs, even if it then loses its own directory", S,
                   documented::ReadmeRing, TutorialRing, presets::Dynamo, presets::Cassandra, presets::DynamoDb,
                   presets::Riak, presets::RedisCluster) {
    MemoryWorld world;
    const auto open = [&] { return S::open("ring", {.partition = {.nodes = 3}}, world.environment()).value(); };
    open().put("stays", "value").value();
    open().put("expires", "value", {.expires_in = 1h}).value();
    ring::lose_disk(world, "ring"); // the nodes' directories stay
    auto store = open();
    CHECK(store.ttl("stays").value().value() == forever);
    CHECK(store.ttl("expires").value().value() <= 1h);
    world.clock().set_wall_time(world.clock().wall_time() + 1h);
    CHECK_FALSE(store.contains("expires").value());
    CHECK(store.contains("stays").value());
}

TEST_CASE("the first TTL changes the conflict format of a last-write-wins ring and of its nodes for good") {
    MemoryWorld world;
    const auto open = [&] {
        return ring::Careful::open("ring", ring::small<ring::Careful>(3), world.environment()).value();
    };
    open().put("stays", "value").value();
    CHECK(conflict_formats(world) == std::set<std::string>{"last_write_wins/1"});
    open().put("expires", "value", {.expires_in = 1h}).value();
    CHECK(conflict_formats(world) == std::set<std::string>{"expiring_last_write_wins/1"});

    ring::lose_disk(world, "ring/node-1");
    open().cluster().rebuild(NodeId{1}).value();
    CHECK(conflict_formats(world) == std::set<std::string>{"expiring_last_write_wins/1"});
}

TEST_CASE("a ring that 0.14.0 wrote with ExpiringLastWriteWins opens with LastWriteWins and keeps its deadlines") {
    const WallTime deadline(4'102'444'800s);
    MemoryWorld world;
    world.clock().set_wall_time(deadline - 1h);
    load(world, KVILT_GOLDEN_DIR "/v14/expiring_ring", "ring");
    SUBCASE("with all of its files") {}
    SUBCASE("with only the files of its nodes") { ring::lose_disk(world, "ring"); }

    auto store = TutorialRing::open("ring", {.partition = {.nodes = 3}}, world.environment()).value();
    CHECK_FALSE(store.contains("expired").value());
    for (const char* key : {"flushed", "logged"}) {
        CHECK(store.get(key).value() == "value");
        CHECK(store.ttl(key).value().value() <= 1h);
    }
    world.clock().set_wall_time(deadline);
    for (const char* key : {"flushed", "logged"}) CHECK_FALSE(store.contains(key).value());
    CHECK(store.get("stays").value() == "value");
    store.close().value();
    CHECK(conflict_formats(world) == std::set<std::string>{"expiring_last_write_wins/1"});
}

} // namespace ttl_formats
