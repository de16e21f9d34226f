// Orders on three disks. The ring fills a disk that was replaced. It gets a fourth disk while it is in use, loses a
// node for ever, and gives up another.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>

using namespace kvilt;

// Three copies of each order, on different disks. If one of these fails, the program gets no signal, as it would with
// mapped files, and the others answer.
using Orders = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<>,
                     replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

int main() {
    std::filesystem::remove_all("disks"); // left over from an earlier run
    for (const char* disk : {"disks/1", "disks/2", "disks/3", "disks/4"}) std::filesystem::create_directories(disk);

    Orders::Options options;
    options.partition.nodes = {
        {.directory = "disks/1/orders"}, {.directory = "disks/2/orders"}, {.directory = "disks/3/orders"}};
    Orders orders = Orders::open("disks/1/ring", options).value(); // this directory has the list of the nodes
    // Ten times a second. In earnest, give a lost disk some minutes to come back.
    orders.cluster().maintain_every(100ms, {.rebuild_after = 100ms});
    for (int order = 0; order < 10'000; ++order) orders.put("order " + std::to_string(order), "open").value();

    std::filesystem::remove_all("disks/2/orders"); // somebody replaces the disk by an empty one
    orders.put("order 8", "paid", {.sync = true}).value();
    while (!std::filesystem::exists("disks/2/orders") || !orders.cluster().health().empty())
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    expect(orders.cluster().differences().value() == 0, "the new disk has all orders");

    // The function is called after each batch of shards. Reads and writes go on as usual.
    const MoveReport joined =
        orders.cluster()
            .join({.directory = "disks/4/orders"}, [&](const MoveReport&) { orders.put("order 7", "paid").value(); })
            .value();
    expect(joined.cells > 7'000 && joined.cells < 8'000, "the new node gets its share: three quarters of all keys");
    expect(orders.get("order 7").value() == "paid", "a write during the change is there");

    orders.cluster().join().value(); // below the ring's own directory
    orders.cluster().stop(NodeId{1}).value();
    orders.cluster().remove(NodeId{1}).value();
    expect(orders.cluster().nodes().size() == 4, "a dead node is removed, and others have its shards");
    orders.cluster().leave(NodeId{0}).value();
    expect(orders.get("order 9999").value() == "open", "no key is lost when a node leaves");

    orders.close().value();
    orders = Orders::open("disks/1/ring", options).value(); // the options that it was made with
    expect(orders.cluster().nodes().size() == 3, "the ring remembers its nodes");
    expect(orders.get("order 7").value() == "paid", "and their directories");
}
