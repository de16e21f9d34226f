// Decompresses SSTables with whichever compression libraries are installed. If the build finds a library's header but
// not the library itself, it defines KVILT_TOOL_WITHOUT_LZ4 or KVILT_TOOL_WITHOUT_ZSTD.
#pragma once

#include <kvilt/table/compression.hpp>
#if __has_include(<lz4.h>) && !defined(KVILT_TOOL_WITHOUT_LZ4)
#define KVILT_TOOL_LZ4
#include <kvilt/table/compression_lz4.hpp>
#endif
#if __has_include(<zstd.h>) && !defined(KVILT_TOOL_WITHOUT_ZSTD)
#define KVILT_TOOL_ZSTD
#include <kvilt/table/compression_zstd.hpp>
#endif

namespace tool {

using kvilt::compression::Kind;

struct AnyCompression {
    static constexpr std::string_view name = "AnyCompression";
    static constexpr Kind kind = Kind::none; // new SSTables are written uncompressed
    static bool compress(kvilt::Bytes, std::string&) noexcept { return false; }

    static bool decompress(kvilt::Bytes, char*, std::size_t) noexcept { return false; }

    static bool reads([[maybe_unused]] Kind stored) noexcept {
        bool known = false;
#ifdef KVILT_TOOL_LZ4
        known = known || stored == Kind::lz4;
#endif
#ifdef KVILT_TOOL_ZSTD
        known = known || stored == Kind::zstd;
#endif
        return known;
    }

    static bool decompress([[maybe_unused]] Kind stored, [[maybe_unused]] kvilt::Bytes from, [[maybe_unused]] char* to,
                           [[maybe_unused]] std::size_t bytes) {
#ifdef KVILT_TOOL_LZ4
        if (stored == Kind::lz4) return kvilt::compression::Lz4::decompress(from, to, bytes);
#endif
#ifdef KVILT_TOOL_ZSTD
        if (stored == Kind::zstd) return kvilt::compression::Zstd::decompress(from, to, bytes);
#endif
        return false;
    }
};

} // namespace tool
