// The kinds of write stall and of background work that events and metrics report.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <cstdint>

namespace kvilt::inline KVILT_ABI {

/// The reason for a stall, in which an operation has to wait.
enum class StallCause : std::uint8_t {
    /// Too many memtables were waiting to be flushed, or writes were throttled because that was about to happen.
    memtables_full,
    /// Writes were throttled so that compaction could catch up.
    compaction_behind,
    /// The writer had to help with log cleaning, in a store without SSTables.
    cleaning_behind,
    /// The writer had to reclaim space on a full disk.
    device_full,
    /// The write-ahead log had to start a new file.
    log_file,
    /// The operation had to do part of a flush or compaction itself. This happens only with threads::One.
    maintenance,
    /// The operation waited for the disk to make writes durable.
    sync,
};

/// A kind of background work.
enum class BackgroundTask : std::uint8_t {
    flush,      ///< Writing a memtable to SSTables.
    compaction, ///< Merging SSTables.
    cleaning,   ///< Reclaiming log segments in a store without SSTables.
    load        ///< Committing a bulk load.
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
