// Options for table::Lsm.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/compression.hpp>
#include <kvilt/core/result.hpp>

#include <cstddef>
#include <optional>

namespace kvilt::inline KVILT_ABI::table {

/// Options for the LSM tree. Set them through the `.table` field of the store's options.
struct Options {
    /// The target size of an SSTable in bytes, from 4 KiB to 1 GiB. A file ends at the first key boundary after it
    /// reaches this size. Larger files keep the file count down, but make each compaction rewrite more data at a time.
    ///
    /// The default is lowered to a sixteenth of the memory that the process may use, and to a quarter of the store's
    /// `memory_bytes_max`, each divided by the number of shards, but not below 4 MiB.
    std::size_t file_bytes_max = 64_MiB;

    /// The size limit of level 1 in bytes. Each deeper level may be `Ratio` times larger (see compaction::Fluid). The
    /// limit applies only to levels that are restricted to a single run, and must be at least `file_bytes_max`.
    /// Raising it gives the tree fewer levels, but makes each merge into level 1 larger. With compaction::Lazy,
    /// the space amplification goal applies only to stores that are larger than this.
    std::size_t level_bytes_base = 512_MiB;

    /// The block size of new SSTables in bytes: a power of two from 512 bytes to 256 KiB, or 0 to use 4 KiB without
    /// compression and 16 KiB with it. Larger blocks compress better and shrink the index, but each point lookup has to
    /// read more data.
    std::size_t block_bytes = 0;

    /// The memory budget for SSTable blocks, filters and indexes in bytes, at least 64 KiB. A larger budget trades
    /// memory for fewer disk reads and less decompression. reads::Mapped ignores this option. With `map_files`, it
    /// applies only to the blocks of compressed SSTables.
    ///
    /// Filters that do not fit in half of the budget are read in pages, like blocks. Indexes (about 1% of the data)
    /// always stay in memory, so a budget that is too small for them is exceeded; Stats::cache_bytes shows this.
    std::size_t cache_bytes_max = 64_MiB;

    /// How often to consider a read-triggered compaction, as a number of lookups, or 0 to disable such compactions.
    ///
    /// Each time a thread has performed this many lookups across several sorted runs, the store checks whether merging
    /// the runs would pay off. A higher value delays these merges, which saves writes but leaves reads slower for
    /// longer. Only stores with `threads::Many` use this option.
    std::size_t merge_after_reads = 16 << 10;

    /// The algorithm that compresses new SSTables. Only compression::Selectable accepts this option.
    ///
    /// If it is not set, the store uses the algorithm of its newest SSTable, or none if it has no SSTable yet. Existing
    /// SSTables keep their algorithm until a compaction rewrites them.
    std::optional<compression::Kind> compression{};

    /// The algorithms that compression::Selectable can read and write, such as `&compression::Linked::codecs`, or null
    /// for none. The set must outlive the store.
    const compression::Codecs* codecs = nullptr;

    /// Whether reads::Mixed maps its files. By default it does not, and works like reads::Cached. False with
    /// reads::Mapped and true with reads::Cached yield Errc::invalid_option.
    std::optional<bool> map_files{};
};

/// Checks the options of the LSM tree.
/// @retval Errc::invalid_option An option is outside the range documented in Options.
KVILT_DECL Result<void> check_options(const Options& options);

} // namespace kvilt::inline KVILT_ABI::table

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/table/options.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
