// Zstandard compression for SSTable blocks.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/per_thread.hpp>
#include <kvilt/table/compression.hpp>

#include <new>
#include <zstd.h>

namespace kvilt::inline KVILT_ABI::compression {

/// Compresses SSTable blocks with Zstandard. Blocks are smaller than with LZ4, but take several times longer to
/// decompress.
///
/// The default filter takes 7 bytes per key and is not compressed. With small entries, filter::Bloom saves another 15
/// to 20% of the file.
///
/// Requires reads::Cached, and the program must link against libzstd.
struct Zstd {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "compression::Zstd";
    /// Compressed blocks are marked as Zstandard.
    static constexpr Kind kind = Kind::zstd;
    /// The compression level, which is the default level of libzstd.
    static constexpr int level = 3;

    /// Replaces the contents of `to` with the compressed form of `from`. Returns false if libzstd reports an error.
    static bool compress(Bytes from, std::string& to) {
        const auto& context = detail::PerThread<Context<ZSTD_CCtx, ZSTD_createCCtx, ZSTD_freeCCtx>>::current();
        to.resize(ZSTD_compressBound(from.size()));
        const std::size_t packed =
            ZSTD_compressCCtx(context.get(), to.data(), to.size(), from.data(), from.size(), level);
        if (ZSTD_isError(packed) != 0) return false;
        to.resize(packed);
        return true;
    }

    /// Decompresses `from` into `to`. Returns false if the input is malformed or does not yield exactly `bytes` bytes.
    static bool decompress(Bytes from, char* to, std::size_t bytes) {
        const auto& context = detail::PerThread<Context<ZSTD_DCtx, ZSTD_createDCtx, ZSTD_freeDCtx>>::current();
        const std::size_t unpacked = ZSTD_decompressDCtx(context.get(), to, bytes, from.data(), from.size());
        return ZSTD_isError(unpacked) == 0 && unpacked == bytes;
    }

private:
    // Each thread reuses its contexts, because creating one took 24 times as long as decompressing a 4 KiB block.
    template <class T, T* (*make)(), std::size_t (*free)(T*)>
    class Context {
    public:
        Context() : context_(make()) {
            if (context_ == nullptr) detail::throw_bad_alloc();
        }
        Context(const Context&) = delete;
        Context& operator=(const Context&) = delete;
        ~Context() { free(context_); }
        T* get() const noexcept { return context_; }

    private:
        T* context_;
    };
};

} // namespace kvilt::inline KVILT_ABI::compression

#include <kvilt/detail/core/restore_macros.def>
