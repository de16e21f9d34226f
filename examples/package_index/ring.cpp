// Step 5 of the demo: grows a ring with consistent hashing and replaces a failed node, while another thread keeps
// writing, and merges two concurrent writes. On a ring that keeps its keys in order, it then spreads the load of a hot
// key prefix across the nodes, and slows down one node's disk.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/rebalancer.hpp>

#include "../expect.hpp"
#include "package.hpp"
#include <algorithm>
#include <filesystem>
#include <iomanip>
#include <iostream>
#include <map>
#include <stop_token>
#include <thread>

using namespace kvilt;

using HashRing = kvilt::Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<>,
                              replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;
using OrderedRing = kvilt::Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>,
                                 partition::Range, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

namespace {

// Prints one bar per node, showing the fraction of `requests` for which the node holds a replica.
void print_load(const char* event, auto& ring, const std::vector<std::string>& requests) {
    std::map<std::uint32_t, std::size_t> load;
    for (const std::string& package : requests)
        for (const NodeId node : ring.cluster().owners(package)) ++load[node.number];
    std::cout << "       " << std::left << std::setw(18) << event;
    for (const auto& [node, count] : load)
        std::cout << node << ' ' << std::setw(9) << std::string((16 * count / requests.size() + 1) / 2, '#');
    std::cout << std::right << std::endl;
}

// Sends nine out of ten requests to a single key prefix, and lets the rebalancer spread that load.
void ask_for_a_prefix(OrderedRing& ring, std::vector<std::string> packages) {
    const auto is_hot = [](const std::string& package) { return package.starts_with("python3-"); };
    const auto end = std::partition(packages.begin(), packages.end(), is_hot);
    const auto hot = static_cast<std::size_t>(end - packages.begin());
    if (hot < 50) return; // a small custom index may have too few hot keys to spread
    std::vector<std::string> requests;
    for (std::size_t n = 0; n < 60'000; ++n)
        requests.push_back(packages[n * 7'919 % (n % 10 == 0 ? packages.size() : hot)]);

    std::cout << "       Most requests now go to python3-*; each # stands for one eighth of the requests:\n";
    print_load("one hot prefix", ring, requests);
    Rebalancer<OrderedRing> rebalancer(ring);
    RebalancingReport report;
    for (int minute = 0; minute < 6; ++minute) {
        for (const std::string& package : requests) ring.get(package).value();
        report = rebalancer.step().value();
        if (!report.splits.empty()) print_load("  after a split", ring, requests);
        if (report.exchanges != 0) print_load("  after a move", ring, requests);
    }
    expect(report.imbalance < 1.4, "the load is balanced across the nodes");
}

// Makes synced puts for half a second, or longer until the other nodes agree that `node` is `expected`, and prints
// their latency. Returns whether the nodes agreed.
bool write_until(OrderedRing& ring, NodeId node, Liveness expected, const char* event) {
    std::vector<double> ms;
    NodeStatus status;
    const Stopwatch phase;
    while (phase.seconds() < 0.5 || (status.liveness != expected && phase.seconds() < 60)) {
        const Stopwatch put;
        ring.put("downloads", std::to_string(ms.size()), {.sync = true}).value();
        ms.push_back(put.seconds() * 1000);
        for (const NodeStatus& each : ring.cluster().nodes())
            if (each.node == node) status = each;
    }
    std::sort(ms.begin(), ms.end());
    std::cout << "       " << std::left << std::setw(18) << event << std::right << "p50 " << ms[ms.size() / 2]
              << " ms, p99 " << ms[ms.size() * 99 / 100] << " ms; after " << phase.seconds() << " s, gossip says node "
              << node.number << " is " << (status.liveness == Liveness::alive ? "alive" : "suspect") << std::endl;
    return status.liveness == expected;
}

void slow_down_a_disk(OrderedRing& ring) {
    const NodeId node = ring.cluster().owners("downloads").front();
    std::cout << "       Synced puts while the disk of node " << node.number << " takes a second for each sync:\n";
    write_until(ring, node, Liveness::alive, "healthy");
    ring.cluster().faults().delay_disk(node, 1s).value();
    const bool suspected = write_until(ring, node, Liveness::suspect, "one slow disk");
    ring.cluster().faults().delay_disk(node, 0s).value();
    const bool returned = write_until(ring, node, Liveness::alive, "healthy again");
    expect(suspected && returned, "no put failed, and the node returned by itself");
}

void grow_under_writes(HashRing& ring, const Dump& dump, const std::vector<std::string>& packages) {
    const std::jthread writer([&](const std::stop_token& stop) {
        for (std::size_t n = 0; !stop.stop_requested() || n < dump.entries.size(); ++n) {
            const Package& package = dump.entries[n % dump.entries.size()].package;
            const auto seen = ring.fetch(package.name).value();
            ring.put(package.name, package.description, {.context = seen.context}).value();
        }
    });
    const auto see = [&](const MoveReport& report) {
        if (report.remaining != 0) print_load("  moving data", ring, packages);
    };
    for (const char* event : {"four nodes", "five nodes"}) {
        ring.cluster().join({}, see).value();
        print_load(event, ring, packages);
    }
    ring.cluster().faults().crash(NodeId{1}).value();
    ring.cluster().stop(NodeId{1}).value(); // keeps maintenance from restarting it while its files are deleted
    std::filesystem::remove_all("stores/ring/node-1");
    ring.cluster().replace(NodeId{1}, {.directory = "stores/new disk"}).value();
    std::cout << "       Node 1 lost its disk and was rebuilt on a new one\n";
}

// Two clients write the same key through different nodes, and neither has seen the other's value.
void merge_concurrent_writes(HashRing& ring) {
    const std::string key = "tags of vim";
    ring.via(NodeId{0}).put(key, "editor").value();
    ring.via(NodeId{2}).put(key, "terminal").value();
    std::cout << "       Two concurrent writes to \"" << key << "\" become siblings:";
    const auto found = ring.fetch(key).value();
    for (const std::string& sibling : found.values) std::cout << ' ' << std::quoted(sibling);

    const auto unite = [](std::vector<std::string> siblings) {
        std::sort(siblings.begin(), siblings.end());
        std::string tags;
        for (const std::string& sibling : siblings) tags.append(tags.empty() ? "" : ", ").append(sibling);
        return tags;
    };
    ring.update(key, unite, [](std::string&) {}).value();
    const std::string merged = ring.get(key).required();
    std::cout << "\n       update() merges them into " << std::quoted(merged) << '\n';
    expect(merged == "editor, terminal", "both concurrent writes were kept");
}

void use_ordered_ring(const std::vector<std::string>& packages) {
    std::cout << "       A second ring keeps the packages in key order.\n";
    OrderedRing ring = OrderedRing::open("stores/ordered ring", {.partition = {.nodes = 5}}).value();
    for (const std::string& package : packages) ring.put(package, "not described yet").value();
    // Split the single initial shard into about 40, so that they can be spread across nodes.
    Rebalancer<OrderedRing>(ring, {.bytes_per_shard = 2 * packages.size()}).step().value();
    ask_for_a_prefix(ring, packages);
    slow_down_a_disk(ring);
}

// Each package is written to three replicas and then moved several times, so a sample keeps this step short.
Dump sample_of(const Dump& dump) {
    const std::size_t stride = (dump.entries.size() / 15'000) | 1; // odd, because generated names repeat every eighth
    Dump sample{dump.source};
    for (std::size_t n = 0; n < dump.entries.size(); n += stride) sample.entries.push_back(dump.entries[n]);
    return sample;
}

} // namespace

void use_replicas(const Dump& all) {
    const Dump dump = sample_of(all);
    std::cout << "\n5. Grow a live ring that keeps three replicas of " << dump.entries.size() << " packages\n"
              << "       Consistent hashing, one bar per node; each # stands for one eighth of the packages:\n";
    HashRing ring = HashRing::open("stores/ring", {.partition = {.nodes = 3}}).value();
    std::vector<std::string> packages;
    for (const Entry& entry : dump.entries) {
        ring.put(entry.package.name, "not described yet").value();
        packages.push_back(entry.package.name);
    }
    print_load("three nodes", ring, packages);
    grow_under_writes(ring, dump, packages);

    std::size_t equal = 0;
    for (const auto& [package, dependencies] : dump.entries)
        equal += ring.get(package.name).value() == package.description;
    expect(equal == dump.entries.size(), "no write was lost while the ring was changing");
    merge_concurrent_writes(ring);
    ring.cluster().repair().value();
    expect(ring.cluster().differences().value() == 0, "all replicas match");
    ring.close().value();
    use_ordered_ring(packages);
}
