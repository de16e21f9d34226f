// The status of one node of a ring.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/core/error.hpp>
#include <kvilt/core/node_id.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI {

/// The status of a node according to the failure detector.
enum class Liveness : std::uint8_t {
    alive,   ///< The node responds normally.
    suspect, ///< The node has a slow disk, cannot write or has missed a probe. Requests avoid it if they can.
    dead,    ///< The node is down or unreachable.
};

/// Returns the name of the enumerator, such as `"suspect"`.
constexpr const char* name_of(Liveness liveness) noexcept {
    return liveness == Liveness::alive ? "alive" : liveness == Liveness::suspect ? "suspect" : "dead";
}

/// One entry of a node's view of the ring, returned by ClusterAdmin::view().
struct PeerView {
    NodeId node{};                       ///< The node that the entry describes.
    Liveness liveness = Liveness::alive; ///< Its status as seen by the observer.
};

/// A point-in-time description of one node, returned by ClusterAdmin::nodes().
///
/// The fields from `memtable_keys` onward are 0 while the node is down. The last three count events since the node was
/// last started. The three fields before `hints` are also 0 while the node's disk is stalled.
struct NodeStatus {
    NodeId node{};                      ///< The node's ID.
    std::string directory{};            ///< The absolute path of its directory; empty for an in-memory ring.
    bool is_up = false;                 ///< Whether the node is running.
    std::optional<Error> down_reason{}; ///< The error that prevented the node from starting, if any.
    Liveness liveness = Liveness::dead; ///< Its status as seen by most other nodes.
    /// The recent time for a sync, or for how long the disk has been stalled. 0 unless the ring isolates slow disks.
    std::chrono::microseconds disk_latency{};
    std::uint64_t queued_bytes = 0;      ///< The memory used by requests that are waiting for the node.
    std::uint64_t shards = 0;            ///< The number of shards that the node holds a replica of.
    std::uint64_t memtable_keys = 0;     ///< The number of keys in the node's memtables, including tombstones.
    std::uint64_t disk_bytes = 0;        ///< The disk space that the node uses, in bytes.
    std::uint64_t memory_bytes = 0;      ///< The memory that the node uses, in bytes.
    std::uint64_t hints = 0;             ///< The number of hints stored for other nodes.
    std::uint64_t hint_bytes = 0;        ///< The total size of the stored hints, in bytes.
    std::uint64_t hints_dropped = 0;     ///< Hints rejected because `hint_bytes_max` was reached.
    std::uint64_t superseded_writes = 0; ///< Writes discarded because a newer version was already stored.
    std::uint64_t corruption_errors = 0; ///< Requests that encountered corrupt data.
    /// The number of files named `KVILT-UNDONE-...` that the node has found in its directory at its start, or has
    /// written while catching up. They hold last writes that the other nodes lacked: see docs/guides/ring_recovery.md.
    std::uint64_t undone_files = 0;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
