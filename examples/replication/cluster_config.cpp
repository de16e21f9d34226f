// A setting on three disks. A leader puts all writes in one order. Losing one node loses no data, and a node that is
// cut off from the majority reports an error instead of returning an old value.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <filesystem>

using namespace kvilt;

using Config =
    Store<memtable::Art<>, log::Mapped, table::None, partition::Single, replication::LeaderFollower<3, Ack::majority>>;

int main() {
    std::filesystem::remove_all("config");
    auto config = Config::open("config", {.partition = {.nodes = 3}}).value();
    config.put("limit", "10").value();
    const NodeId leader = config.cluster().owners("limit")[0], other = config.cluster().owners("limit")[1];

    for (const NodeStatus& node : config.cluster().nodes()) {
        if (node.node == leader) continue;
        config.cluster().cut(leader, node.node);
        config.cluster().cut(node.node, leader);
    }
    expect(config.via(leader).get("limit").error() == Errc::unavailable,
           "a leader that is cut off does not return an old value");
    expect(config.via(leader).put("limit", "30").error() == Errc::unavailable,
           "and does not accept a write that it could not keep");
    config.via(other).put("limit", "40").value();
    config.cluster().heal_all();
    expect(config.via(leader).get("limit").value() == "40",
           "the other nodes have elected a new leader, and the old one follows it");

    config.cluster().crash(other).value();
    expect(config.get("limit").value() == "40", "a crashed node loses no data");
    config.cluster().start(other).value();
    config.cluster().repair().value();
    expect(config.cluster().differences().value() == 0, "after a repair all replicas are equal");
}
