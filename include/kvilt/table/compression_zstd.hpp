// Zstandard compression: smaller blocks than with LZ4, and several times slower to unpack. Needs libzstd.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/per_thread.hpp>
#include <kvilt/table/compression.hpp>

#include <new>
#include <zstd.h>

namespace kvilt::compression {

struct Zstd {
    static constexpr std::string_view name = "compression::Zstd";
    static constexpr Kind kind = Kind::zstd;
    static constexpr int level = 3;

    static bool compress(Bytes from, std::string& to) {
        const auto& context = detail::PerThread<Context<ZSTD_CCtx, ZSTD_createCCtx, ZSTD_freeCCtx>>::current();
        to.resize(ZSTD_compressBound(from.size()));
        const std::size_t packed =
            ZSTD_compressCCtx(context.get(), to.data(), to.size(), from.data(), from.size(), level);
        if (ZSTD_isError(packed) != 0) return false;
        to.resize(packed);
        return true;
    }

    static bool decompress(Bytes from, char* to, std::size_t bytes) {
        const auto& context = detail::PerThread<Context<ZSTD_DCtx, ZSTD_createDCtx, ZSTD_freeDCtx>>::current();
        const std::size_t unpacked = ZSTD_decompressDCtx(context.get(), to, bytes, from.data(), from.size());
        return ZSTD_isError(unpacked) == 0 && unpacked == bytes;
    }

private:
    // The compression context of each thread. Creating one for each block of 4 KiB took 24 times as long as unpacking
    // it.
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

} // namespace kvilt::compression
