// Wrote v14/rings/ into the working directory, when compiled with the headers of kvilt 0.14.0. It is not part of the
// build. tests/unit/ring/golden_rings_test.cpp and tests/tool/ read the rings.
#include <kvilt/backup.hpp>
#include <kvilt/ring/crdt.hpp>

#include "../rings.hpp"

using namespace kvilt;

// Leaves entries in SSTables and in the WAL. Node 2 misses the last writes, unless `stale` is false.
template <class Ring>
void fill(Ring& ring, bool stale = true) {
    auto names = Map<int, std::string>::open(ring, "names").value();
    for (int n = 0; n < 20; ++n) ring.put("key-" + std::to_string(n), "value-" + std::to_string(n)).value();
    ring.put("erased", "old").value();
    ring.put("twice", "first").value();
    names.put(1, "ann").value();
    ring.cluster().repair().value();
    if constexpr (!std::same_as<Ring, presets::Riak>) ring.flush().value();
    if (stale) ring.cluster().stop(NodeId{2}).value();
    ring.erase("erased").value();
    ring.put("twice", "second").value(); // a sibling, if the ring has vector clocks
    names.put(2, "bob").value();
}

template <class Ring>
Ring create(const std::string& directory, const NodeList& nodes = {}) {
    typename Ring::Options options;
    options.log.segment_bytes_min = 4096;
    options.partition.nodes = nodes;
    return Ring::open(directory, options).value();
}

template <class Ring>
void write(const std::string& directory) {
    auto ring = create<Ring>(directory);
    fill(ring);
    ring.close().value();
}

// Has TTLs, and a key that exists only in hints.
void write_hints() {
    auto ring = create<presets::Riak>("riak", NodeList(5));
    fill(ring, false);
    ring.put("expired", "short", {.expires_in = 1ms}).value();
    ring.put("lasting", "long", {.expires_in = 1'000'000h}).value();
    for (const NodeId node : ring.cluster().owners("hinted")) ring.cluster().stop(node).value();
    ring.put("hinted", "only").value();
    ring.close().value();
}

// A former leader has a write that its successor lacks.
void write_failover() {
    auto ring = create<presets::RedisCluster>("redis");
    const std::vector<NodeId> owners = ring.cluster().owners("{a}");
    ring.put("{a}before", "1").value();
    ring.cluster().stop(owners[1]).value();
    ring.put("{a}lost", "1").value();
    ring.cluster().stop(owners[0]).value();
    ring.cluster().start(owners[1]).value();
    ring.put("{a}after", "1").value();
    ring.close().value();
}

// Nodes 0 and 2 have each taken writes while they were alone. With `mixed`, one key becomes a counter and a set.
void write_crdts(const std::string& directory, bool mixed) {
    auto ring = create<Store<memtable::Art<>, log::Written, table::None, partition::Ring<>,
                             replication::Quorum<3, 2, 2>, conflict::Crdt>>(directory);
    Counters counters(ring);
    Sets sets(ring);
    for (const char* key : {"likes", "erased", "zero"}) counters.add(key, 5).value();
    for (const char* key : {"cart", "emptied"}) sets.insert(key, "milk").value();
    for (const NodeId node : {NodeId{1}, NodeId{2}}) ring.cluster().stop(node).value();
    const detail::RingWriteOptions alone{.level = ConsistencyLevel::one};
    counters.add("likes", 2, alone).value();
    counters.add("zero", -5, alone).value();
    counters.erase("erased", alone).value();
    for (const char* key : {"cart", "emptied"}) sets.remove(key, "milk", alone).value();
    sets.insert("cart", "eggs", alone).value();
    if (mixed) counters.add("both", 1, alone).value();
    ring.cluster().stop(NodeId{0}).value();
    ring.cluster().start(NodeId{2}).value();
    counters.add("likes", -10, alone).value();
    sets.insert("cart", "jam", alone).value();
    if (mixed) sets.insert("both", "tea", alone).value();
    ring.close().value();
}

int main() {
    write_crdts("crdt", false);
    write_crdts("crdt_mixed", true);
    write_hints();
    write_failover();
    write<documented::ReadmeRing>("readme");
    write<presets::Cassandra>("cassandra");
    write<presets::DynamoDb>("dynamodb");

    auto ring = create<documented::TutorialRing>(
        "/tmp/golden/ring",
        {{.directory = "/tmp/golden/a"}, {.directory = "/tmp/golden/b"}, {.directory = "/tmp/golden/c"}});
    fill(ring, false);
    ring.cluster().join({.directory = "/tmp/golden/d"}).value();
    Backups("backups").add(ring).value();
}
