// The block reader behind reads::Cached.
#pragma once

#include <kvilt/detail/table/cache/block_cache.hpp>
#include <kvilt/detail/table/file_parts.hpp>

#include <algorithm>
#include <bit>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Reads blocks with system calls and verifies each block every time it comes from the file. With threads::Many, it is
// thread-safe once prepare() has returned.
template <class Compression, class Threads>
class CachedBlocks {
public:
    using Cache = BlockCache<Threads>;
    using Pin = typename Cache::Pin;
    static constexpr bool stable_values = false; // a value is valid only while its block is pinned
    static constexpr bool checked_once = false;

    explicit CachedBlocks(std::shared_ptr<Cache> cache) noexcept : cache_(std::move(cache)) {}

    Cache& cache() const noexcept { return *cache_; }
    CachedBlocks& cached() noexcept { return *this; } // as in MixedBlocks

    // Memory that is aligned as filters require.
    struct Free {
        void operator()(char* bytes) const noexcept { ::operator delete(bytes, std::align_val_t{filter_alignment}); }
    };
    using Buffer = std::unique_ptr<char, Free>;
    static Buffer allocate(std::size_t bytes) {
        return Buffer(static_cast<char*>(::operator new(bytes, std::align_val_t{filter_alignment})));
    }

    Result<std::uint64_t> open(const TableContext& context, const std::string& path) {
        KVILT_TRY_ASSIGN(file, context.environment.files->open(path, OpenMode::read));
        file_ = std::move(file);
        file_->keep_open();
        codecs_ = &detail::codecs_of<Compression>(context.codecs);
        KVILT_TRY_ASSIGN(bytes, file_->size());
        file_bytes_ = bytes;
        return bytes;
    }

    // Returns the bytes from `offset` to the end of the file. They stay valid until the next call to tail() or until
    // this object is destroyed.
    Result<Bytes> tail(const std::string& path, std::uint64_t offset) {
        const auto bytes = static_cast<std::size_t>(file_bytes_ - offset);
        tail_ = allocate(bytes);
        KVILT_TRY(read(path, offset, tail_.get(), bytes));
        return Bytes(tail_.get(), bytes);
    }

    Result<void> prepare(const FileParts&) { return {}; }

    Result<BlockView> block(const FileParts& parts, std::size_t block, Pin& pin,
                            sstable::CacheUse use = sstable::CacheUse::fill, typename Cache::Lines wanted = {}) const {
        const typename Cache::Key key{parts.footer.number, block};
        if (Pin cached = cache_->find(key, wanted)) {
            pin = std::move(cached);
            return pin.view();
        }
        read_behind(parts, block);
        KVILT_TRY_ASSIGN(view, verify(parts, block, pin));
        if (use == sstable::CacheUse::bypass) return view;
        pin = cache_->insert(key, std::move(pin), view);
        return pin.view();
    }

    void prefetch(const FileParts&, std::uint64_t) const noexcept {}
    void prefetch_heads(const FileParts&, std::size_t) const noexcept {}
    static constexpr bool is_cold() noexcept { return false; }
    static constexpr bool watches(std::uint64_t) noexcept { return false; }
    void request_filter(const FileParts&, std::uint64_t) const noexcept {}
    void request_entry(const FileParts&, std::uint64_t) const noexcept {}
    void request_blocks(const FileParts&, std::size_t, std::size_t) const noexcept {}
    void read_ahead(const FileParts&, std::size_t, std::size_t) const noexcept {} // left to the kernel

    // Calls restart_point::read() at an address supplied by the filter.
    Result<void> entry(const FileParts& parts, std::uint64_t address, Bytes key, Record& record, Pin& pin) const {
        const std::size_t number = parts.index.block_at(address);
        const std::uint64_t offset = address - parts.index.address(number);
        const std::size_t lines = parts.footer.has_groups() ? group_lines : entry_lines;
        KVILT_TRY_ASSIGN(view,
                         block(parts, number, pin, sstable::CacheUse::fill, {static_cast<std::size_t>(offset), lines}));
        const auto entries = static_cast<std::uint64_t>(view.entries_end() - view.entry_at(0));
        if (offset >= entries || !restart_point::read(view.entry_at(offset), view.entries_end(), key, record))
            return parts.corruption(parts.index.handle(number).offset, "its filter points to an invalid entry");
        return {};
    }

    // Reads and verifies the block, bypassing the cache.
    Result<BlockView> verify(const FileParts& parts, std::size_t block, Pin& pin) const {
        const std::uint64_t offset = parts.index.handle(block).offset;
        const auto bytes = static_cast<std::size_t>(parts.index.end(block) - offset);
        char* data = nullptr;
        pin = Cache::allocate(bytes, data);
        KVILT_TRY(read(parts.path, offset, data, bytes));
        KVILT_TRY_ASSIGN(trailer, parts.check_stored(block, {data, bytes}));
        if (trailer.compression != compression::Kind::none) {
            char* body = nullptr;
            Pin unpacked = Cache::allocate(trailer.body_bytes, body);
            if (!(*codecs_)[trailer.compression].decompress({data, trailer.payload_bytes}, body, trailer.body_bytes))
                return parts.corruption(offset, "the block cannot be decompressed");
            pin = std::move(unpacked);
            data = body;
        }
        const BlockView view({data, trailer.body_bytes}, trailer.count, trailer.skip);
        if (const char* why = view.check_body()) return parts.corruption(offset, why);
        return view;
    }

    // Reads exactly `bytes` bytes, bypassing the cache.
    Result<void> read(const std::string& path, std::uint64_t offset, char* to, std::size_t bytes) const {
        KVILT_TRY_ASSIGN(got, file_->read_at(offset, to, bytes));
        if (got != bytes)
            return failure(Errc::corruption, "read table",
                           path + ": the file was truncated while it was open" + damage_cure);
        return {};
    }

private:
    // The kernel reads ahead only forwards. If misses move backwards, one large read therefore brings the next blocks
    // into the page cache, more of them the longer that lasts. The counters are hints, so updates may be lost.
    void read_behind(const FileParts& parts, std::size_t block) const {
        constexpr std::size_t streak_min = 8, streak_step = 64;
        constexpr std::uint64_t bytes_max = 1_MiB;
        const bool is_before = last_miss_.load(std::memory_order_relaxed) == block + 1;
        last_miss_.store(block, std::memory_order_relaxed);
        const std::size_t streak = is_before ? streak_.load(std::memory_order_relaxed) + 1 : 0;
        streak_.store(streak, std::memory_order_relaxed);
        if (streak < streak_min || (streak % streak_step != 0 && !std::has_single_bit(streak))) return;
        const std::uint64_t begin = parts.index.handle(block - std::min({block, streak, streak_step})).offset;
        const std::uint64_t bytes = parts.index.handle(block).offset - begin;
        if (bytes == 0 || bytes > bytes_max) return; // such blocks are large reads themselves
        (void)file_->read_at(begin, allocate(bytes).get(), bytes);
    }

    std::shared_ptr<Cache> cache_;
    std::unique_ptr<File> file_;
    const compression::Codecs* codecs_ = nullptr; // FileParts has checked that it has the file's algorithm
    std::uint64_t file_bytes_ = 0;
    Buffer tail_;
    mutable typename Threads::template Atomic<std::size_t> last_miss_{0}, streak_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
