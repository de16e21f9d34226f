// Definitions for options.hpp.
#pragma once

#include <kvilt/table/compression.hpp>
#include <kvilt/table/options.hpp>

namespace kvilt::inline KVILT_ABI::table {

KVILT_DECL Result<void> check_options(const Options& options) {
    if (options.file_bytes_max < 4_KiB || options.file_bytes_max > 1_GiB)
        return failure(Errc::invalid_option, "table options", "file_bytes_max must be from 4 KiB to 1 GiB");
    if (options.level_bytes_base < options.file_bytes_max)
        return failure(Errc::invalid_option, "table options",
                       "level_bytes_base must be at least file_bytes_max, so that a level can hold one file");
    const std::size_t block = options.block_bytes;
    if (block != 0 && (block < 512 || block > 256_KiB || (block & (block - 1)) != 0))
        return failure(Errc::invalid_option, "table options",
                       "block_bytes must be 0 or a power of two from 512 bytes to 256 KiB");
    if (options.cache_bytes_max < 64_KiB)
        return failure(Errc::invalid_option, "table options", "cache_bytes_max must be 64 KiB or more");
    const compression::Kind kind = options.compression.value_or(compression::Kind::none);
    if (static_cast<std::size_t>(kind) >= compression::kinds)
        return failure(Errc::invalid_option, "table options", "compression must be none, lz4 or zstd");
    if (!kvilt::detail::codecs_of<compression::Selectable>(options.codecs).has(kind))
        return failure(Errc::invalid_option, "table options",
                       "compression is " + std::string(name_of(kind)) + ", which is not available: " +
                           detail::how_to_link(kind) + "; a Store also needs the option table.codecs");
    return {};
}

} // namespace kvilt::inline KVILT_ABI::table
