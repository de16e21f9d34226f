// Membership changes on a live ring. The ring starts on three disks and rebuilds a replaced disk. It then adds two
// nodes, removes a dead node and decommissions a healthy one.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>

using namespace kvilt;

// Keeps three replicas of each order on different disks. These policies avoid memory-mapped files, so a failing disk
// causes an I/O error rather than SIGBUS, and the other replicas keep serving requests.
using Orders = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<>,
                     replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

int main() {
    std::filesystem::remove_all("disks"); // left over from an earlier run
    for (const char* disk : {"disks/1", "disks/2", "disks/3", "disks/4"}) std::filesystem::create_directories(disk);

    Orders::Options options;
    options.partition.nodes = {
        {.directory = "disks/1/orders"}, {.directory = "disks/2/orders"}, {.directory = "disks/3/orders"}};
    Orders orders = Orders::open("disks/1/ring", options).value();
    // Refill empty disks, too. In production, give a missing disk a few minutes to come back before rebuilding it.
    orders.cluster().maintain_every(100ms, {.rebuild_after = 100ms}).value();
    for (int order = 0; order < 10'000; ++order) orders.put("order " + std::to_string(order), "open").value();

    // Simulates swapping in an empty disk. The running node may create a file meanwhile, which makes the call fail.
    std::error_code failed;
    do {
        std::filesystem::remove_all("disks/2/orders", failed);
    } while (failed == std::errc::directory_not_empty || failed == std::errc::no_such_file_or_directory);
    orders.put("order 8", "paid", {.sync = true}).value();
    while (!std::filesystem::exists("disks/2/orders") || !orders.cluster().health().empty())
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    expect(orders.cluster().differences().value() == 0, "the replaced disk has been rebuilt");

    // join() calls the callback after moving each batch of shards. Reads and writes continue throughout.
    const MoveReport joined =
        orders.cluster()
            .join({.directory = "disks/4/orders"}, [&](const MoveReport&) { orders.put("order 7", "paid").value(); })
            .value();
    expect(joined.cells > 7'000 && joined.cells < 8'000, "the new node receives three quarters of the keys");
    expect(orders.get("order 7").value() == "paid", "a write made during the join is preserved");

    orders.cluster().join().value(); // by default, a node lives in a subdirectory of the ring's directory
    orders.cluster().stop(NodeId{1}).value();
    orders.cluster().remove(NodeId{1}).value();
    expect(orders.cluster().nodes().size() == 4, "the dead node is removed, and other nodes take over its shards");
    orders.cluster().leave(NodeId{0}).value();
    expect(orders.get("order 9999").value() == "open", "no key is lost when a node leaves");

    orders.close().value();
    orders = Orders::open("disks/1/ring", options).value(); // these options still list only the first three nodes
    expect(orders.cluster().nodes().size() == 3, "the ring remembers its current members");
    expect(orders.get("order 7").value() == "paid", "it also remembers their directories");
}
