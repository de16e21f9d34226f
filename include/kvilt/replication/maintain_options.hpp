// The options and the report of ClusterAdmin::maintain().
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI {

// The namespace keeps g++ from reporting that Sync::never shadows this name.
inline namespace durations {
/// Disables a task in MaintainOptions. Any longer duration, such as `std::chrono::hours::max()`, has the same effect.
inline constexpr Duration never = Duration::max();
} // namespace durations

/// The budget and schedule for ClusterAdmin::maintain(). Negative durations are treated as zero.
///
/// Once a call has used up `time_max` or `bytes_max`, it starts no more tasks, but it does finish the current one. Most
/// tasks take milliseconds. Rebuilding a node, scrubbing a large SSTable or comparing a large shard can take much
/// longer.
struct MaintainOptions {
    /// The time budget for one call. A larger budget clears a backlog sooner, but competes with requests for longer.
    /// With a budget of zero, each call runs one task.
    Duration time_max = 50ms;

    /// The budget for traffic between nodes in one call, in bytes. The trade-off is the same as for `time_max`.
    std::uint64_t bytes_max = 4_MiB;

    /// How long to wait after a node loses its data before rebuilding it in place. The ring is under-replicated in the
    /// meantime. Automatic rebuilds are disabled by default because the ring cannot tell a failed disk from an
    /// unmounted one, and rebuilding onto an unmounted disk would write to the file system underneath the mount point.
    Duration rebuild_after = never;

    /// How long to wait before removing a node that cannot be started or rebuilt, and re-replicating its keys. Use this
    /// in deployments where failed disks are not replaced. It is disabled by default, and applies only if the ring
    /// supports membership changes and enough nodes would remain.
    ///
    /// A running node is never removed, even if its files have been deleted, because it can still read them and may
    /// hold the only copy of a write.
    Duration remove_after = never;

    /// The interval between full anti-entropy rounds. A full round compares all replicas, not just those known to have
    /// missed a write. A longer interval costs less I/O, but lets undetected differences persist for longer.
    Duration anti_entropy_interval = 24h;

    /// The interval between scrubs, which verify all files of a node. A longer interval costs less I/O, but lets
    /// corruption go unnoticed for longer.
    Duration scrub_interval = 30 * 24h;
};

/// Controls the background maintenance of a ring. Set it through `.replication.maintenance` in the store's options.
///
/// It applies to on-disk rings with `threads::Many` if Executor::dedicates_threads() is true, as it is by default.
/// Other rings need calls to ClusterAdmin::maintain().
struct MaintenanceSchedule {
    /// The interval between runs. A longer one leaves more time for requests, but repairs take longer. Zero or
    /// kvilt::never turns maintenance off; the ring then recovers by itself only from slow and hung disks.
    Duration every = 100ms;

    /// The budget and the tasks of each run. A full anti-entropy round or scrub that is overdue when the ring opens
    /// waits for up to a minute, so that short-lived processes do not start it again and again.
    MaintainOptions options{};
};

/// The work done by one call to ClusterAdmin::maintain().
struct MaintainReport {
    std::uint64_t started = 0;         ///< Nodes restarted because they were down or had stopped accepting writes.
    std::uint64_t rebuilt = 0;         ///< Nodes rebuilt because their data was lost or damaged.
    std::uint64_t removed = 0;         ///< Nodes removed because they were down for too long.
    std::uint64_t hints_delivered = 0; ///< Hints delivered to the nodes that they were stored for.
    std::uint64_t shards_moved = 0;    ///< Shard replicas moved to finish an interrupted membership change.
    std::uint64_t comparisons = 0;     ///< Anti-entropy comparisons, each covering one shard on two nodes.
    std::uint64_t cells = 0;           ///< Entries copied to replicas that were missing them.
    std::uint64_t expired_keys = 0;    ///< Keys from which expired values were removed. Always 0 with leaders.
    std::uint64_t purged_keys = 0;     ///< Keys whose tombstone was removed or whose vector clock was pruned.
    std::uint64_t checked_files = 0;   ///< Files scrubbed. A node's entire log counts as one file.
    std::uint64_t bytes = 0;           ///< Bytes sent between nodes.
    bool more = false;                 ///< True if more work may be due, so that it is worth calling again soon.
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
