// Small rings with storage in memory, for the tests in this folder.
#pragma once

#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <string>

REGISTER_EXCEPTION_TRANSLATOR(const std::bad_expected_access<kvilt::Error>& refused) {
    return doctest::String(refused.error().message().c_str());
}

namespace ring {

using namespace kvilt;

// Five nodes and three replicas. Reads and writes need two of them, and the last write wins.
using Strict = assemble<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Ring<16>, replication::Quorum<3, 2, 2>,
                        conflict::LastWriteWins<>>;

// Without tables, and with scans. Each type of ring takes long to compile, so tests share this one where they can.
template <class Replication, class Conflict = conflict::LastWriteWins<>>
using Of = assemble<memtable::Art<>, log::Written, table::None, partition::ScatterGather<partition::Ring<16>>,
                    Replication, Conflict>;

template <class Store>
typename Store::Options small(std::size_t nodes = 5) {
    typename Store::Options options;
    options.log.segment_bytes_min = 4096;
    options.partition.nodes = NodeList(nodes);
    return options;
}

inline std::string key(int number) { return "key-" + std::to_string(number); }
inline std::string value(int number) { return "value-" + std::to_string(number); }

// Removes all files in a directory, as if the disk of its node were lost.
inline void lose_disk(MemoryWorld& world, const std::string& directory) {
    const auto names = world.files().list(directory);
    if (!names) return;                                                                        // there was nothing
    for (const std::string& name : *names) (void)world.files().remove(directory + "/" + name); // directories stay
}

// The nodes that are not replicas of `key`.
template <class Store>
std::vector<NodeId> non_replicas(Store& store, const std::string& key) {
    const auto replicas = store.cluster().owners(key);
    std::vector<NodeId> others;
    for (const NodeStatus& status : store.cluster().nodes())
        if (std::find(replicas.begin(), replicas.end(), status.node) == replicas.end()) others.push_back(status.node);
    return others;
}

// Cuts every link between `side` and the other nodes, both ways.
template <class Store>
void cut_off(Store& store, const std::vector<NodeId>& side) {
    for (const NodeStatus& other : store.cluster().nodes()) {
        if (std::find(side.begin(), side.end(), other.node) != side.end()) continue;
        for (const NodeId node : side) {
            store.cluster().cut(node, other.node);
            store.cluster().cut(other.node, node);
        }
    }
}

} // namespace ring
