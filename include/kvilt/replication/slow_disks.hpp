// The options that decide how long a ring waits for slow disks.
// See docs/guides/slow_disks.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/core/result.hpp>

namespace kvilt::inline KVILT_ABI::replication {

/// Controls how a ring treats slow and hung disks. Set it through `.replication.slow_disks` in the store's options.
///
/// These options apply only to on-disk rings with `threads::Many`, and only if Executor::dedicates_threads() is true,
/// as it is by default. Other rings call their nodes one after the other, and wait for as long as that takes.
struct SlowDiskOptions {
    /// How long a request waits for its replicas. After that, a read fails with `Errc::unavailable`, and a write with
    /// `Errc::outcome_unknown`, or with `Errc::unavailable` if it certainly had no effect. Must be positive. A longer
    /// timeout rides out longer stalls of a whole quorum, but blocks the caller for longer. A batch or transaction on a
    /// ring with leaders gets one more second per megabyte.
    Duration request_timeout = 10s;

    /// How long a single call to a node's disk may take while most other disks respond. After that, the node is treated
    /// as crashed, and it restarts by itself once the call has returned. Must be positive. A longer timeout avoids
    /// restarts, but lets the node fall further behind. A disk that holds up a caller gets only one or two seconds.
    Duration disk_timeout = 20s;

    /// The latency below which a disk is never considered slow. Above it, a node becomes suspect once its disk has been
    /// ten times as slow as the others for half a second. A higher value keeps leaders and reads on slower disks.
    Duration latency_min = 10ms;

    /// The memory for the requests that are waiting for one node, in bytes. Once it is full, writes wait for a healthy
    /// node and skip a suspect one, which catches up later. A larger queue bridges longer stalls without any repair.
    std::size_t queue_bytes_max = 8_MiB;

    /// Whether an unsynced write calls `pwrite` on the caller's thread instead of an I/O thread. That is faster, above
    /// all without a spare core, and equally durable. But if the kernel blocks the call, the caller waits without a
    /// timeout, and the node cannot be stopped, replaced or closed until the call returns.
    bool write_on_calling_thread = false;

    /// Checks the options.
    /// @retval Errc::invalid_option A timeout is zero or negative.
    Result<void> validate() const {
        if (detail::to_us(request_timeout) != 0 && detail::to_us(disk_timeout) != 0) return {};
        return failure(Errc::invalid_option, "open",
                       ".replication.slow_disks: request_timeout and disk_timeout must be positive; use "
                       "Duration::max() to wait forever");
    }
};

} // namespace kvilt::inline KVILT_ABI::replication

#include <kvilt/detail/core/restore_macros.def>
