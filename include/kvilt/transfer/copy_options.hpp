// Options and result of everything that copies a store.
// docs/guides/moving_data.md
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstdint>
#include <functional>

namespace kvilt {

// What was copied until now, also by earlier attempts.
struct CopyProgress {
    std::uint64_t entries = 0; // key-value pairs, rows of maps and tables, and index entries
    std::uint64_t bytes = 0;   // of their keys and values
    std::uint64_t changes = 0; // commits that were made meanwhile
};

struct CopyOptions {
    std::size_t memory_bytes_max = 1_MiB;                   // about this much is read before it is written
    std::function<void(const CopyProgress&)> on_progress{}; // is called whenever some of it is written
};

} // namespace kvilt
