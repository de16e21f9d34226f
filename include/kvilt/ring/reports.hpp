// The results of writes, health checks, repairs, rebuilds and membership changes on a ring.
#pragma once

#include <kvilt/core/node_id.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace kvilt {

// How far a write has come when it returns. More replicas may get it later.
struct WriteSummary {
    std::size_t replicas = 0; // that have the write
    std::size_t hints = 0;    // nodes that store it for a replica that is down
};

enum class ProblemKind : std::uint8_t {
    node_stopped,     // by the operator
    node_down,        // it has its data, as far as is known
    node_lost,        // its data are lost or damaged, so it cannot start
    node_read_only,   // a write or a sync has failed, or maintenance has met damage
    node_damaged,     // it is running, and has met damaged data
    nodes_cut_off,    // from each other
    hints_waiting,    // writes that the node stores for others
    hints_refused,    // it had no room for them
    replicas_differ,  // perhaps: the node could not store writes, or was down, cut off or not closed, and was not
                      // compared since
    tombstones_kept,  // because not all nodes are running
    under_replicated, // keys have too few replicas: a node was removed, or the ring gets more replicas
    moves_waiting,    // a change of the members was interrupted
    node_outdated,    // it has missed a change of the members, and answers no requests
    node_full,        // its disk is full
    node_incomplete,  // an interrupted change has made it a replica of shards whose data it lacks
};

struct Problem {
    ProblemKind kind{};
    NodeId node{};          // no_node for under_replicated and moves_waiting
    NodeId other = no_node; // for nodes_cut_off
    std::string text{};     // what is wrong, and what the ring or the operator does about it

    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Problem& problem) {
        stream << problem.text;
        return stream;
    }
};

// What a repair has done.
struct RepairReport {
    std::uint64_t hints_delivered = 0; // to the nodes for which they were stored
    std::uint64_t exchanges = 0;       // comparisons of two nodes
    std::uint64_t cells = 0;           // sent because a node lacked them
    std::uint64_t bytes = 0;           // of all messages
    std::uint64_t purged_keys = 0;     // keys whose tombstone was removed, or whose vector clock was pruned
    std::uint64_t rebuilt = 0;         // nodes whose files were damaged
    std::vector<NodeId> skipped{};     // down or cut off: repair again when they are back
};

// What a rebuild has restored, and what it could not restore. A shard is a range of hashes or keys with the same
// replicas.
struct RebuildReport {
    std::vector<NodeId> rebuilt{};
    std::vector<NodeId> lost{};     // other nodes whose disks are lost: rebuild them, too
    std::uint64_t shards = 0;       // whose replicas were rebuilt
    std::uint64_t shards_short = 0; // of them: so few replicas were left that acknowledged writes may be missing
    std::uint64_t shards_empty = 0; // of them: no replica was left, and all their keys are lost
    std::uint64_t cells_saved = 0;  // read from the damaged engine
    std::uint64_t cells = 0;        // keys that the node has received
    std::uint64_t bytes = 0;        // of all messages for that
};

// What a change of the members has moved until now. A shard is a range of hashes with the same replicas.
struct MoveReport {
    NodeId node = no_node;       // that has joined, left or changed
    std::uint64_t shards = 0;    // replicas of shards that have moved
    std::uint64_t cells = 0;     // keys that their new nodes have received
    std::uint64_t bytes = 0;     // of all messages for that
    std::uint64_t remaining = 0; // replicas of shards that have yet to move
};

// Is called after each batch of shards, in the thread that makes the change. It may read and write the store, but
// cannot close it.
using MoveProgress = std::function<void(const MoveReport&)>;

} // namespace kvilt
