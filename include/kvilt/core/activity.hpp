// The kinds of write stall and of background work that events and metrics report.
#pragma once

#include <cstddef>
#include <cstdint>

namespace kvilt {

// Why a call had to wait.
enum class StallCause : std::uint8_t {
    memtables_full,    // too many memtables wait to be flushed
    compaction_behind, // the store slows writers down, so that the compactions catch up
    cleaning_behind,   // the writer helped to clean the log of a store without tables
    device_full,       // the writer made room on a full device
    log_file,          // the log began a new file
    maintenance,       // threads::One: the call did a piece of a flush or of a compaction
    sync,              // the device made writes durable
};
inline constexpr std::size_t stall_causes = 7;

// Work that a store does in the background.
enum class Task : std::uint8_t { flush, compaction, cleaning, load };

} // namespace kvilt
