// What maintain() may do in a call, and what it has done.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>

#include <cstdint>

namespace kvilt {

/// Turns off a task in MaintainOptions. Any longer duration, such as `std::chrono::hours::max()`, means the same.
inline constexpr Duration never = Duration::max();

/// The budget and the schedule of ClusterAdmin::maintain(). Negative durations count as zero.
///
/// A call starts no further task once it has used `time_max` or `bytes_max`. Most tasks take milliseconds. Copying the
/// data of a rebuilt node, checking one large SSTable and comparing one large shard can take much longer.
struct MaintainOptions {
    Duration time_max = 50ms;        ///< With zero, each call runs one task.
    std::uint64_t bytes_max = 4_MiB; ///< Of messages between nodes.
    /// How long to wait after a node loses its data before rebuilding it in place. Off by default, because only you
    /// know whether the disk may come back, and what the directory contains without it.
    Duration rebuild_after = never;
    /// How long a node may be down, and impossible to start or rebuild, before it is removed from the ring and its keys
    /// are re-replicated. Meant for disks that nobody replaces. It applies only where nodes can leave and enough others
    /// remain. A running node stays even if its files are gone: it can still read them, and may have the only copy of
    /// a write.
    Duration remove_after = never;
    /// The interval of anti-entropy between all replicas, including those that are not known to have missed a write.
    Duration compare_every = 24h;
    /// The interval at which all files of a node are scrubbed.
    Duration check_every = 30 * 24h;
};

// What one call of maintain() has done.
struct MaintainReport {
    std::uint64_t started = 0; // nodes that were down, or that accepted no writes
    std::uint64_t rebuilt = 0; // nodes whose data were lost or damaged
    std::uint64_t removed = 0; // nodes that were down for too long
    std::uint64_t hints_delivered = 0;
    std::uint64_t shards_moved = 0;  // of a change of the members that was interrupted
    std::uint64_t comparisons = 0;   // of a shard on two nodes
    std::uint64_t cells = 0;         // sent because a node lacked them
    std::uint64_t purged_keys = 0;   // keys whose tombstone was removed, or whose vector clock was pruned
    std::uint64_t checked_files = 0; // a log counts as one
    std::uint64_t bytes = 0;         // of messages between nodes
    bool more = false;               // there may be more to do now
};

} // namespace kvilt
