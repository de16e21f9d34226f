// The program of docs/tutorial/ring.md: a replicated store that survives the loss of a node.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include <filesystem>
#include <iostream>

using Ring = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, // each node has a memtable,
                          kvilt::log::Written,                        // a write-ahead log
                          kvilt::table::Lsm<kvilt::reads::Cached>,    // and an LSM tree
                          kvilt::partition::Slots<>,                  // keys are assigned to nodes by hash
                          kvilt::replication::Quorum<3, 2, 2>,        // N = 3, R = 2, W = 2
                          kvilt::conflict::LastWriteWins<>>;          // the newest version of a key wins

int main() {
    std::filesystem::remove_all("ring-data"); // start from scratch on every run
    auto ring = Ring::open("ring-data", {.partition = {.nodes = 3}}).value();
    auto cluster = ring.cluster();
    auto stock = kvilt::Map<std::string, int>::open(ring, "stock").value();

    const auto show = [&](const char* step) {
        const auto tea = stock.get("tea");
        std::cout << step << ": " << (tea.ok() ? std::to_string(*tea.value()) : tea.error().message()) << '\n';
    };

    kvilt::WriteSummary written = stock.put("tea", 20).value();
    std::cout << "wrote to " << written.replicas << " replicas\n";
    show("all nodes up");

    cluster.stop(kvilt::NodeId{0}).value();
    written = stock.put("tea", 17).value();
    std::cout << "wrote to " << written.replicas << " replicas, stored " << written.hints << " hint\n";
    show("one node down");

    cluster.stop(kvilt::NodeId{1}).value();
    show("two nodes down");
    std::cout << "at level one: " << *stock.at(kvilt::level::one).get("tea").value() << '\n';

    cluster.start(kvilt::NodeId{1}).value();
    cluster.start(kvilt::NodeId{0}).value();
    std::cout << "differences after restart: " << cluster.differences().value() << '\n';

    cluster.stop(kvilt::NodeId{2}).value();
    std::filesystem::remove_all("ring-data/node-2");
    cluster.rebuild(kvilt::NodeId{2}).value();
    std::cout << "differences after rebuild: " << cluster.differences().value() << '\n';

    cluster.join().value();
    for (const kvilt::NodeStatus& status : cluster.nodes())
        std::cout << "node " << status.node.number << " holds " << status.shards << " shards\n";
    show("four nodes");

    ring.close().value();
}
