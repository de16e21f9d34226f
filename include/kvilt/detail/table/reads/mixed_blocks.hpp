// The block reader behind reads::Mixed.
#pragma once

#include <kvilt/detail/table/reads/cached_blocks.hpp>
#include <kvilt/detail/table/reads/mapped_blocks.hpp>

#include <memory>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Leaves the blocks of a compressed file to CachedBlocks, and the whole file if TableContext::map_files is false.
template <class Compression, class Threads>
class MixedBlocks : public MappedBlocks {
    using Cached = CachedBlocks<Compression, Threads>;

public:
    using Pin = typename Cached::Pin;
    static constexpr bool stable_values = false;

    explicit MixedBlocks(std::shared_ptr<typename Cached::Cache> cache) noexcept
        : MappedBlocks(cache), cached_(std::move(cache)) {}

    // FileParts::open() reports a damaged footer afterwards.
    Result<std::uint64_t> open(const TableContext& context, const std::string& path) {
        in_place_ = is_mapped_ = context.map_files;
        if (!is_mapped_) return cached_.open(context, path);
        KVILT_TRY_ASSIGN(bytes, MappedBlocks::open(context, path));
        if (bytes < Footer::bytes) return bytes;
        KVILT_TRY_ASSIGN(end, tail(path, bytes - Footer::bytes));
        const auto footer = Footer::read(end, bytes);
        in_place_ = !footer || footer->compression == compression::Kind::none;
        if (!in_place_) KVILT_TRY(cached_.open(context, path));
        return bytes;
    }

    Result<Bytes> tail(const std::string& path, std::uint64_t offset) {
        return is_mapped_ ? MappedBlocks::tail(path, offset) : cached_.tail(path, offset);
    }
    Result<void> prepare(const FileParts& parts) { return is_mapped_ ? MappedBlocks::prepare(parts) : Result<void>(); }

    void prefetch(const FileParts& parts, std::uint64_t address) const noexcept {
        if (in_place_) MappedBlocks::prefetch(parts, address);
    }
    void prefetch_heads(const FileParts& parts, std::size_t block) const noexcept {
        if (in_place_) MappedBlocks::prefetch_heads(parts, block);
    }
    void read_ahead(const FileParts& parts, std::size_t first, std::size_t last) const noexcept {
        if (is_mapped_) MappedBlocks::read_ahead(parts, first, last);
    }
    Result<Bytes> verify_at(const FileParts& parts, const char* address) const {
        return in_place_ ? MappedBlocks::verify_at(parts, address) : Bytes();
    }

    Cached& cached() noexcept { return cached_; }
    bool reads_in_place() const noexcept { return in_place_; }
    bool watches(std::uint64_t sample) const noexcept { return MappedBlocks::watches(sample) && in_place_; }

    Result<BlockView> block(const FileParts& parts, std::size_t block, Pin& pin, sstable::CacheUse use = {}) const {
        MappedBlocks::Pin none;
        return in_place_ ? MappedBlocks::block(parts, block, none) : cached_block(parts, block, pin, use);
    }
    Result<void> entry(const FileParts& parts, std::uint64_t address, Bytes key, Record& record, Pin& pin) const {
        MappedBlocks::Pin none;
        if (in_place_) [[likely]]
            return MappedBlocks::entry(parts, address, key, record, none);
        return cached_entry(parts, address, key, record, pin);
    }
    Result<BlockView> verify(const FileParts& parts, std::size_t block, Pin& pin) const {
        MappedBlocks::Pin none;
        return in_place_ ? MappedBlocks::verify(parts, block, none) : cached_.verify(parts, block, pin);
    }
    Result<std::size_t> check_ahead(const FileParts& parts, std::size_t first, std::size_t bytes) const {
        return in_place_ ? MappedBlocks::check_ahead(parts, first, bytes) : parts.index.blocks();
    }

private:
    // Not inlined, so that the read path of an uncompressed store stays small.
    [[KVILT_NOINLINE]] Result<BlockView> cached_block(const FileParts& parts, std::size_t block, Pin& pin,
                                                      sstable::CacheUse use) const {
        return cached_.block(parts, block, pin, use);
    }
    [[KVILT_NOINLINE]] Result<void> cached_entry(const FileParts& parts, std::uint64_t address, Bytes key,
                                                 Record& record, Pin& pin) const {
        return cached_.entry(parts, address, key, record, pin);
    }

    bool is_mapped_ = true;
    bool in_place_ = true; // implies is_mapped_
    Cached cached_;
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
