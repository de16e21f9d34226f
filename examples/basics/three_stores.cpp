// The three stores at the top of README.md: a cache, a durable LSM tree and a replicated ring.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <filesystem>

using namespace kvilt;

// In memory, with eviction
using Cache = Store<memtable::Cache<>>;
// On disk: a write-ahead log and an LSM tree
using Durable = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<>>;
// Three copies of each key on the disks of one machine, replicated as in Dynamo
using Ring = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, // on each node
                   partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;

int main() {
    for (const char* directory : {"durable", "ring"}) std::filesystem::remove_all(directory);

    Cache cache;
    cache.put("greeting", "hello").value();
    expect(cache.get("greeting").value() == "hello", "the cache returns the value");

    auto durable = Durable::open("durable").value();
    durable.put("greeting", "hello").value();
    expect(durable.get("greeting").value() == "hello", "the LSM tree returns the value");

    auto ring = Ring::open("ring", {.partition = {.nodes = 5}}).value();
    const auto before = ring.fetch("greeting").value(); // the context tells the ring which versions the put replaces
    (void)ring.put("greeting", "hello", {.context = before.context}).value();
    expect(ring.fetch("greeting").value().values.at(0) == "hello", "a quorum of replicas returns the value");
}
