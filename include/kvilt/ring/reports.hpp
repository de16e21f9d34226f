// The results of writes, health checks, repairs, rebuilds and membership changes on a ring.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/core/callbacks/stored_callback.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Describes how widely a write had been replicated when the call returned. More replicas may receive it later.
struct WriteSummary {
    /// The number of replicas that have the write. In a sloppy quorum, this includes fallback nodes.
    std::size_t replicas = 0;
    /// The number of hints stored on behalf of replicas that could not be reached.
    std::size_t hints = 0;
};

/// One problem reported by ClusterAdmin::health(). docs/guides/ring_recovery.md has the remedy for each kind.
struct HealthProblem {
    /// The kinds of problem that ClusterAdmin::health() reports.
    enum class Kind : std::uint8_t {
        node_stopped,   ///< The node was stopped with ClusterAdmin::stop().
        node_down,      ///< The node is down, but its data is believed to be intact.
        node_lost,      ///< The node cannot start because its data is missing or damaged. It is safe to call rebuild().
        node_read_only, ///< The node rejects writes because a write or sync failed, or background work found
                        ///< corruption.
        node_damaged,   ///< The node is running, but has encountered corrupt data.
        nodes_cut_off,  ///< A network partition separates two nodes.
        hints_waiting,  ///< The node is storing hints that it has yet to deliver.
        hints_refused,  ///< The node has rejected hints because it had no room for them.

        /// The node may have missed writes because it was down, partitioned, unable to write or not closed cleanly, and
        /// anti-entropy has not checked it since.
        replicas_differ,
        tombstones_kept,  ///< Tombstones cannot be purged until all nodes are running.
        under_replicated, ///< Some keys lack replicas because a node was removed or the replication factor was raised.
        moves_waiting,    ///< A membership change was interrupted, and some shards have yet to move.
        node_outdated,    ///< The node missed a membership change and is not serving requests.
        node_full,        ///< The node's disk is full.
        node_incomplete,  ///< The node is being filled, or a membership change has yet to bring it some shards.
        node_slow, ///< The node's disk is much slower than the others, or hung. HealthProblem::text gives its latency.
        maintenance_failed, ///< A maintenance task has failed and will be repeated. HealthProblem::text gives the
                            ///< error.
        directory_failed,   ///< The ring opened without the store's own directory, and maintenance still cannot use it.

        /// The node cannot start or be repaired, and missing or damaged files may hold the only copy of some writes.
        /// Bring a missing disk back. Until then, it can be rebuilt, replaced or removed only with DataLoss::accept.
        node_needed,
        node_foreign, ///< The node's directory holds something else, which the ring leaves untouched.

        /// The node is not in the directory that you named: a restored ring could not move it there, the options have
        /// changed, or the directory was deleted, renamed or mounted over while the node was running. With `no_node`,
        /// the options list a directory that no node uses.
        node_misplaced,
    };

    Kind kind{};            ///< The kind of problem, for use by programs.
    NodeId node{};          ///< The affected node, or `no_node` if the problem concerns the whole ring.
    NodeId other = no_node; ///< The second node for `nodes_cut_off`; otherwise `no_node`.
    std::string text{};     ///< A sentence that describes the problem and how it can be resolved.

    /// Writes the problem's `text` to `stream`.
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const HealthProblem& problem) {
        stream << problem.text;
        return stream;
    }
};

/// Whether ClusterAdmin::rebuild(), replace() and remove() may give up writes that the ring has promised to keep.
enum class DataLoss : bool {
    /// The call fails, and deletes nothing, unless the other nodes are known to have all of those writes.
    refuse,
    /// Gives up whatever exists only in missing or damaged files, of any node, even if a missing disk returns later.
    /// Keys may vanish or go back to older values, erased keys may return, and a commit may survive only in part.
    accept,
};

/// The result of ClusterAdmin::repair().
struct RepairReport {
    std::uint64_t hints_delivered = 0; ///< Hints delivered to the nodes that they were stored for.
    std::uint64_t exchanges = 0;       ///< Node pairs compared or, in a ring with leaders, followers repaired.
    std::uint64_t cells = 0;           ///< Entries copied to replicas that were missing them.
    std::uint64_t bytes = 0;           ///< Bytes sent between nodes.
    std::uint64_t purged_keys = 0;     ///< Keys whose tombstone was removed or whose vector clock was pruned.
    std::uint64_t rebuilt = 0;         ///< Nodes rebuilt because their files were damaged.
    std::vector<NodeId> skipped{};     ///< Nodes that were down or partitioned. Repair again once they are back.
};

/// The result of ClusterAdmin::rebuild() or ClusterAdmin::replace(), including any data that could not be restored.
struct RebuildReport {
    std::vector<NodeId> rebuilt{};  ///< The nodes that were rebuilt.
    std::vector<NodeId> lost{};     ///< Other nodes that have lost their data and still need to be rebuilt.
    std::uint64_t shards = 0;       ///< Shard replicas that were rebuilt.
    std::uint64_t shards_short = 0; ///< Shards with so few surviving replicas that acknowledged writes may be lost.
    std::uint64_t shards_empty = 0; ///< Shards with no surviving replica, whose keys are all lost.
    std::uint64_t cells_saved = 0;  ///< Entries salvaged from the old copy of a node.
    std::uint64_t cells = 0;        ///< Entries that the rebuilt nodes received from other replicas.
    std::uint64_t bytes = 0;        ///< Bytes sent between nodes to copy those entries.
};

/// The progress or final result of a membership change.
struct MoveReport {
    NodeId node = no_node;       ///< The node that joined, left or changed, or `no_node` if there is none.
    std::uint64_t shards = 0;    ///< Shard replicas moved so far.
    std::uint64_t cells = 0;     ///< Entries copied to their new nodes so far.
    std::uint64_t bytes = 0;     ///< Bytes sent between nodes to copy those entries.
    std::uint64_t remaining = 0; ///< Shard replicas that have yet to move.
};

/// A callback that reports the progress of a membership change. It runs after each batch of shards, on the thread that
/// is making the change. It may read and write the store, but cannot close it.
using MoveProgress = detail::StoredCallback<const MoveReport&>;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
