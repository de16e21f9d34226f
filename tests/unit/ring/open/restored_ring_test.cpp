// Checks that a restored ring opens with the options of the original, and never uses the original's directories.
#include <kvilt/backup.hpp>
#include <kvilt/destroy.hpp>

#include "../../../rings.hpp"
#include "../ring.hpp"

namespace restored_ring {

using namespace ring;

template <class S>
S open(MemoryWorld& world, const std::string& directory) {
    typename S::Options options;
    options.partition.nodes = {{.directory = "a"}, {.directory = "b"}, {.directory = "c"}};
    return S::open(directory, options, world.environment()).value();
}

// Returns the number of nodes that are up.
template <class S>
int check_restored(S store, const std::string& directory) {
    int up = 0;
    for (const NodeStatus& node : store.cluster().nodes()) {
        CHECK(node.directory.contains(directory + "/node-"));
        up += node.is_up;
    }
    CHECK(store.get("before").value() == "1");
    CHECK_FALSE(store.get("after").value());
    store.put("restored", "1").value();
    return up;
}

TEST_CASE_TEMPLATE("a restored ring ignores the node directories in the options", S, documented::ReadmeRing,
                   presets::RedisCluster) {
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

    for (const std::string disk : {"a", "b", "c"}) {
        const std::string node = "ring/node-" + std::to_string(disk[0] - 'a');
        const auto names = world.files().list(node).value();
        lose_disk(world, disk);
        for (const std::string& name : names)
            world.replace(disk + "/" + name, world.contents(node + "/" + name).value()).value();
        lose_disk(world, node);
    }
    world.files().remove("ring/KVILT-RESTORED").value();
    CHECK(open<S>(world, "ring").contains("restored").value());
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
    CHECK(restored.get("before", level::all).value() == "1");
    CHECK(open<S>(world, "ring").get("before", level::all).value() == "1");
}

} // namespace restored_ring
