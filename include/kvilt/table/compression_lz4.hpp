// LZ4 compression for SSTable blocks.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/table/compression.hpp>

#include <lz4.h>

namespace kvilt::inline KVILT_ABI::compression {

/// Compresses SSTable blocks with LZ4, which is very fast and typically halves their size.
///
/// Requires reads::Cached, and the program must link against liblz4.
struct Lz4 {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "compression::Lz4";
    /// Compressed blocks are marked as LZ4.
    static constexpr Kind kind = Kind::lz4;

    /// Replaces the contents of `to` with the compressed form of `from`. Returns false if LZ4 cannot compress it.
    static bool compress(Bytes from, std::string& to) {
        if (from.size() > LZ4_MAX_INPUT_SIZE) return false;
        to.resize(static_cast<std::size_t>(LZ4_compressBound(static_cast<int>(from.size()))));
        const int packed =
            LZ4_compress_default(from.data(), to.data(), static_cast<int>(from.size()), static_cast<int>(to.size()));
        if (packed <= 0) return false;
        to.resize(static_cast<std::size_t>(packed));
        return true;
    }

    /// Decompresses `from` into `to`. Returns false if the input is malformed or does not yield exactly `bytes` bytes.
    static bool decompress(Bytes from, char* to, std::size_t bytes) noexcept {
        if (from.size() > LZ4_MAX_INPUT_SIZE || bytes > LZ4_MAX_INPUT_SIZE) return false;
        return LZ4_decompress_safe(from.data(), to, static_cast<int>(from.size()), static_cast<int>(bytes)) ==
               static_cast<int>(bytes);
    }
};

} // namespace kvilt::inline KVILT_ABI::compression

#include <kvilt/detail/core/restore_macros.def>
