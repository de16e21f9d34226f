// Configuration data on three nodes with leader-follower replication. The leader orders all writes. The store survives
// the loss of one node, and a node that cannot reach a majority returns an error rather than a stale value.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <filesystem>

using namespace kvilt;

using Config =
    Store<memtable::Art<>, log::Written, table::None, partition::Single, replication::LeaderFollower<3, Ack::majority>>;

int main() {
    std::filesystem::remove_all("config");
    auto config = Config::open("config", {.partition = {.nodes = 3}}).value();
    config.put("limit", "10").value();
    const NodeId leader = config.cluster().owners("limit")[0], other = config.cluster().owners("limit")[1];

    for (const NodeStatus& node : config.cluster().nodes()) {
        if (node.node == leader) continue;
        config.cluster().faults().cut(leader, node.node);
        config.cluster().faults().cut(node.node, leader);
    }
    expect(config.via(leader).get("limit").error() == Errc::unavailable,
           "an isolated leader does not serve stale reads");
    expect(config.via(leader).put("limit", "30").error() == Errc::unavailable, "an isolated leader rejects writes");
    config.via(other).put("limit", "40").value();
    config.cluster().faults().heal_all();
    expect(config.via(leader).get("limit").value() == "40",
           "the majority elected a new leader, and the old leader now follows it");

    config.cluster().faults().crash(other).value();
    expect(config.get("limit").value() == "40", "no data is lost when a node crashes");
    config.cluster().start(other).value();
    config.cluster().repair().value();
    expect(config.cluster().differences().value() == 0, "all replicas match after a repair");
}
