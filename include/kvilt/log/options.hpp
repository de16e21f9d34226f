// Options shared by all file-backed log policies.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/log/segment_table.hpp>

namespace kvilt::inline KVILT_ABI::log {

/// Options for the write-ahead log (WAL). Set them through the `.log` field of the store's options.
struct Options {
    /// When to sync the WAL to disk. Syncing more often loses fewer writes in a power failure, but a sync takes far
    /// longer than the write itself.
    ///
    /// A linearizable ring defaults to `Sync::every_write`. It accepts other values only with
    /// unsafe::volatile_replicas.
    Sync sync = Sync::never;

    /// The maximum time between syncs with `Sync::interval`. Must be positive in that mode. A longer interval means
    /// fewer syncs, but more writes at risk in a power failure.
    Duration sync_interval = 10ms;

    /// The size of the first segment file in bytes, from 4 KiB up to `segment_bytes_max`. Later segments double in
    /// size. Raising it saves a few early rotations, but makes a nearly empty store larger.
    std::size_t segment_bytes_min = 64_KiB;

    /// The size in bytes at which segments stop growing, up to 1 GiB. Larger segments mean fewer files and rotations,
    /// but space is reclaimed in coarser steps. A record that exceeds this size gets a segment of its own.
    std::size_t segment_bytes_max = 64_MiB;

    /// The total size in bytes of the freed or preallocated files that are kept for reuse as future segments. Reusing a
    /// file is faster than creating one, at the cost of disk space. Setting this to 0 also disables the space that the
    /// store reserves for recovering from a full disk.
    std::size_t spare_bytes_max = 64_MiB;

    /// If false, log::Mapped works like log::Written. The other policies never map their files, and ignore this.
    bool map_files = true;

    /// If true, opening the store for writing deletes the history that log::WithHistory has kept, and its subscribers
    /// get Errc::history_unavailable. Otherwise, such an open fails with Errc::incompatible.
    bool discard_history = false;

    /// Checks the options. `policy` is a string literal that names the log policy in the error message.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    Result<void> validate(const char* policy) const {
        KVILT_TRY(detail::SegmentSizes::validate(segment_bytes_min, segment_bytes_max, policy));
        if (sync == Sync::interval && sync_interval.count() <= 0)
            return failure(Errc::invalid_option, policy, "sync_interval must be at least 1us with Sync::interval");
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
