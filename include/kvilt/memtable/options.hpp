// Options shared by all memtable policies.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>

namespace kvilt::inline KVILT_ABI::memtable {

/// Size limits for a memtable. Set them through the `.memtable` field of the store's options.
struct Options {
    /// The size limit of a memtable in bytes, counting both the records and the index. Must be at least 64 KiB.
    ///
    /// In a store with SSTables, the memtable is frozen and flushed when it reaches this size. A larger memtable
    /// reduces write amplification, but uses more memory and leaves more of the write-ahead log (WAL) to replay on
    /// open. With memtable::Cache, this is the capacity of the cache. Other stores ignore it.
    ///
    /// In a ring with a WAL, the default is only an upper limit. The nodes share 48 MiB, with at least 8 MiB each, and
    /// a memtable grows to a quarter of the size of its node's SSTables. Until it grows, the nodes stagger their
    /// flushes, so some come early.
    std::size_t bytes_max = 64_MiB;

    /// The number of distinct keys at which the memtable is flushed, or 0 for no limit. A higher limit means fewer,
    /// larger flushes. Only stores with SSTables use this option.
    std::size_t entries_max = 0;
};

} // namespace kvilt::inline KVILT_ABI::memtable

namespace kvilt::inline KVILT_ABI::ext {

/// Checks memtable options. Every store calls this when it is opened, whatever its memtable policy.
/// @retval Errc::invalid_option `bytes_max` is less than 64 KiB, the default size of the first log segment.
inline Result<void> validate_options(const memtable::Options& options) {
    if (options.bytes_max >= 64_KiB) return {};
    return failure(Errc::invalid_option, "open",
                   "memtable.bytes_max is " + std::to_string(options.bytes_max) +
                       ", which is too small to hold one log segment; set it to at least 64_KiB (65536)");
}

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
