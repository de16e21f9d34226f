// Small rings with storage in memory, for the tests in this folder.
#pragma once

#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <set>
#include <span>
#include <string>

REGISTER_EXCEPTION_TRANSLATOR(const kvilt::Exception& refused) {
    return doctest::String(refused.error().message().c_str());
}

namespace ring {

using namespace kvilt;
using namespace kvilt::testing;

// ---- The types of rings
//
// Each type takes seconds to compile. So tests share those below, and only a test that is about the difference declares
// another. Unless a comment says otherwise, a ring has three replicas, reads and writes need two of them, and the last
// write wins.

// Has SSTables and mapped files, which tests can damage. For one thread.
using Strict = assemble<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Ring<16>, replication::Quorum<3, 2, 2>,
                        conflict::LastWriteWins<>>;

// Like Strict, with two replicas: two lost disks lose keys.
using StrictPair = assemble<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Ring<16>,
                            replication::Quorum<2, 1, 2>, conflict::LastWriteWins<>>;

// For many threads. Maps no file, so that each access to a disk can fail. Has SSTables.
using Careful = assemble<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<64>,
                         replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

// Its shards are in key order and can be split. For many threads, and with one clock for all nodes.
using Ranged = assemble<memtable::Art<threads::Many>, log::Mapped, table::None, partition::Range,
                        replication::Quorum<3, 2, 2>, conflict::LastWriteWins<clocks::ProcessWide>>;

// Single-threaded rings with scans and no SSTables. The second can change its replication factor.
template <class Replication, class Conflict = conflict::LastWriteWins<>>
using Of = assemble<memtable::Art<>, log::Written, table::None, partition::ScatterGather<partition::Ring<16>>,
                    Replication, Conflict>;
template <class Replication>
using SlottedOf = assemble<memtable::Art<>, log::Written, table::None, partition::ScatterGather<partition::Slots<64>>,
                           Replication, conflict::LastWriteWins<>>;

// The first choice: it has scans, and nodes can join and leave.
using Slotted = SlottedOf<replication::Quorum<3, 2, 2>>;
// Its reads would miss writes that Slotted has acknowledged.
using ReadOne = SlottedOf<replication::Quorum<3, 1, 3>>;
// Keeps concurrent values. Has few shards, so that nodes join and leave quickly.
using Siblings = assemble<memtable::Art<>, log::Written, table::None, partition::ScatterGather<partition::Slots<8>>,
                          replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;
// Keeps concurrent values, and fallback nodes take the writes of replicas that are down.
using Sloppy = Of<replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::VectorClock<>>;

// Merges siblings into the sorted set of their characters.
struct UniteCharacters {
    static std::string merge(std::span<const Bytes> siblings) {
        std::set<char> characters;
        for (const Bytes one : siblings) characters.insert(one.begin(), one.end());
        return {characters.begin(), characters.end()};
    }
};

// Has no files, and merges concurrent values.
using InMemory =
    assemble<memtable::Art<>, partition::ScatterGather<partition::Ring<16>>,
             unsafe::volatile_replicas<replication::Quorum<3, 2, 2>>, conflict::VectorClock<UniteCharacters>>;

// Plans each request as replication::LeaderFollower<N, options.replication.ack> does.
template <std::size_t N>
struct LeaderWithAnyAck : replication::LeaderFollower<N> {
    struct Options : replication::LeaderFollower<N>::Options {
        Ack ack = Ack::majority;
    };

    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options& options) {
        if (options.ack == Ack::async) return replication::LeaderFollower<N, Ack::async>::write_plan(level, {});
        if (options.ack == Ack::all) return replication::LeaderFollower<N, Ack::all>::write_plan(level, {});
        return replication::LeaderFollower<N>::write_plan(level, {});
    }

    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        if (options.ack == Ack::async) return replication::LeaderFollower<N, Ack::async>::read_plan(level, {});
        if (options.ack == Ack::all) return replication::LeaderFollower<N, Ack::all>::read_plan(level, {});
        return replication::LeaderFollower<N>::read_plan(level, {});
    }
};

// With leaders and scans, for many threads.
template <class Partition, class Replication = replication::LeaderFollower<3>>
using LeadersOf =
    assemble<memtable::Art<threads::Many>, log::Written, table::None, Partition, Replication, conflict::Overwrite>;

// Its shards differ in size.
using Leaders = LeadersOf<partition::ScatterGather<partition::Ring<16>>, LeaderWithAnyAck<3>>;
// Its shards are equal.
using SlottedLeaders = LeadersOf<partition::ScatterGather<partition::Slots<64>>, LeaderWithAnyAck<3>>;
// Its shards can be split.
using RangedLeaders = LeadersOf<partition::Range>;
// With two replicas, so that all nodes vote.
using LeaderPair = LeadersOf<partition::ScatterGather<partition::Ring<16>>, LeaderWithAnyAck<2>>;
// With leaders and compare-and-set. Has SSTables. For one thread.
using Versioned = Store<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Ring<16>, replication::LeaderFollower<3>,
                        conflict::Version>;

// ---- Helpers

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
            store.cluster().faults().cut(node, other.node);
            store.cluster().faults().cut(other.node, node);
        }
    }
}

} // namespace ring
