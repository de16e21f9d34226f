// The options and progress report shared by copy(), LiveCopy and DualStore.
// docs/guides/moving_data.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/callbacks/stored_callback.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI {

/// The amount of data that a copy has transferred so far, including in earlier attempts.
struct CopyProgress {
    /// The number of key-value pairs, rows and index entries copied.
    std::uint64_t entries = 0;
    /// The total size of the keys and values copied.
    std::uint64_t bytes = 0;
    /// The number of commits that were made during the copy and replayed.
    std::uint64_t changes = 0;
};

/// Options for copy(), LiveCopy and DualStore::copy().
struct CopyOptions {
    /// Roughly how many bytes to read before writing them to the target. Larger chunks use more memory but need fewer
    /// writes.
    std::size_t memory_bytes_max = 1_MiB;
    /// An optional callback that is called after each chunk is written.
    detail::StoredCallback<const CopyProgress&> on_progress{};
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
