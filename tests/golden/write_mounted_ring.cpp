// Wrote v35/rings/ into the working directory, when compiled with the headers of kvilt 0.35.0. It is not part of the
// build. tests/unit/ring/golden_rings_test.cpp reads the ring.
#include <kvilt/ring/presets.hpp>

#include "../mounts.hpp"
#include <filesystem>
#include <fstream>

using namespace kvilt;

// Each node has the record `mounts`. The leader of "key" is down, and its follower has the record `missed`.
int main() {
    testing::MemoryWorld world;
    mounts::Mounts files(world, {"/pair/disk0", "/pair/disk1", "/pair/disk2"});
    presets::RedisCluster::Options options;
    options.log.segment_bytes_min = 4096;
    options.partition.nodes = {
        {.directory = "/pair/disk0"}, {.directory = "/pair/disk1"}, {.directory = "/pair/disk2"}};
    auto ring = presets::RedisCluster::open("/pair/ring", options, files.environment()).value();
    const auto owners = ring.cluster().owners("key");
    ring.put("key", "old").value();
    ring.cluster().stop(owners[1]).value();
    ring.put("key", "new").value();
    ring.cluster().stop(owners[0]).value();
    ring.cluster().start(owners[1]).value();
    ring.close().value();

    for (const std::string directory : {"/pair/ring/", "/pair/disk0/", "/pair/disk1/", "/pair/disk2/"}) {
        std::filesystem::create_directories("rings" + directory);
        const auto names = world.files().list(directory).value();
        for (const std::string& name : names)
            if (name != "OWNER" && name != "LOCK" && name != "ballast") // OWNER has inode numbers
                std::ofstream("rings" + directory + name, std::ios::binary) << world.contents(directory + name).value();
    }
}
