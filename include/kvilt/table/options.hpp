// The options of tables.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>

#include <cstddef>

namespace kvilt::table {

struct Options {
    std::size_t file_bytes_max = 64_MiB; // a file ends before the first key beyond this size; 4 KiB to 1 GiB
    std::size_t level_bytes_base =
        512_MiB;                 // size of level 1 if it is a single run; each further level: `ratio` times more
    std::size_t block_bytes = 0; // size of blocks in new files; 0: 4 KiB, or 16 KiB if compressed
    std::size_t cache_bytes_max = 64_MiB; // memory for unpacked blocks, with reads::Cached
    // With threads::Many: after so many look-ups of a thread in several runs, the store checks whether it pays to merge
    // them; 0: never. docs/decisions/0023-runs-that-are-read-much-become-one.md
    std::size_t merge_after_reads = 16 << 10;
};

KVILT_DECL Result<void> check_options(const Options& options);

} // namespace kvilt::table

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/table/options.ipp>
#endif
