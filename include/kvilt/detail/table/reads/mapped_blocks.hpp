// The block reader behind reads::Mapped.
#pragma once

#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/file_parts.hpp>
#include <kvilt/detail/table/reads/page_fetcher.hpp>

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// A fixed-size, thread-safe bitset.
class AtomicBits {
public:
    AtomicBits() = default;
    explicit AtomicBits(std::size_t count) : count_(count / 64 + 1), words_(new std::atomic<std::uint64_t>[count_]()) {}

    bool test(std::size_t bit) const noexcept {
        return (words_[bit / 64].load(std::memory_order_relaxed) >> bit % 64 & 1) != 0;
    }
    void set(std::size_t bit) const noexcept {
        words_[bit / 64].fetch_or(std::uint64_t{1} << bit % 64, std::memory_order_relaxed);
    }
    void clear() const noexcept {
        for (std::size_t word = 0; word < count_; ++word) words_[word].store(0, std::memory_order_relaxed);
    }

private:
    std::size_t count_ = 0; // the number of words
    std::unique_ptr<std::atomic<std::uint64_t>[]> words_;
};

// Reads blocks in place from a mapping. Thread-safe once prepare() has returned.
//
// Each block is verified on first use, and a bitmap records which blocks have been verified. A second bitmap serves
// lookups through filter::Locator, which know the address of an entry but not its block. That bitmap has one bit per
// page, which is set once every block that overlaps the page has been verified.
class MappedBlocks {
public:
    struct Pin {};
    static constexpr bool stable_values = true;
    static constexpr bool checked_once = true;
    static constexpr bool reads_in_place() noexcept { return true; }

    template <class NoCache>
    explicit MappedBlocks(const NoCache&) noexcept {}

    KVILT_DECL Result<std::uint64_t> open(const TableContext& context, const std::string& path);

    // Returns the bytes from `offset` to the end of the file. They stay valid for the lifetime of this object.
    KVILT_DECL Result<Bytes> tail(const std::string&, std::uint64_t offset);

    Result<void> prepare(const FileParts& parts) {
        checked_blocks_ = AtomicBits(parts.index.blocks());
        checked_pages_ = AtomicBits(parts.footer.data_bytes / page_bytes + 1);
        pages_.open(*mapping_, parts.footer.data_bytes, *clock_);
        return {};
    }

    Result<BlockView> block(const FileParts& parts, std::size_t block, Pin&, sstable::CacheUse = {}) const {
        if (!checked_blocks_.test(block) || watches(block) || is_large(parts, block)) KVILT_TRY(load(parts, block));
        return view(parts, block);
    }

    // Copies the block into `buffer` and verifies the copy, so that later changes to the file cannot affect it.
    KVILT_DECL Result<BlockView> copy(const FileParts& parts, std::size_t block, std::vector<char>& buffer) const;

    // Verifies the block that contains `address` and returns its bytes, or an empty range if there is no such block.
    KVILT_DECL Result<Bytes> verify_at(const FileParts& parts, const char* address) const;

    // Forces every block to be verified again on its next read. Called when corruption is detected, so that reads do
    // not keep returning data from a file that is known to be damaged.
    KVILT_DECL void forget_checks() const noexcept;

    // Verifies at least `bytes` bytes of blocks, starting with block `first`, and returns the next block to verify. If
    // the blocks are not in memory, it skips them and returns the total number of blocks.
    KVILT_DECL Result<std::size_t> check_ahead(const FileParts& parts, std::size_t first, std::size_t bytes) const;

    void prefetch(const FileParts& parts, std::uint64_t address) const noexcept {
        if (address >= parts.footer.data_bytes) return;
        if (parts.footer.has_groups())
            prefetch_lines(data_ + address, group_lines);
        else
            prefetch_lines(data_ + address, entry_lines);
    }

    // Whether recent accesses had to read from the device.
    bool is_cold() const noexcept { return pages_.is_cold(); }

    // Whether an access should go through PageFetcher: always if the file is cold, and otherwise for one `sample` value
    // in 64, so that the fetcher notices when the file has left memory.
    bool watches(std::uint64_t sample) const noexcept { return pages_.is_cold() || sample % 64 == 0; }

    // These start reading what a lookup or a seek will need soon, so that several of them wait for the device together.
    // Call them only if watches() is true.
    KVILT_DECL void request_entry(const FileParts& parts, std::uint64_t address) const noexcept;
    KVILT_DECL void request_blocks(const FileParts& parts, std::size_t first, std::size_t count) const noexcept;

    // Starts reading the filter's page for `hash` if the file is cold. A large filter competes with the data for
    // memory, but a small one stays there, and asking the kernel about it would only cost time.
    void request_filter(const FileParts& parts, std::uint64_t hash) const noexcept {
        if (!pages_.is_cold()) return;
        const unsigned useless = useless_filter_requests_.load(std::memory_order_relaxed);
        if (useless >= 2 * read_ahead_one_in && hash % read_ahead_one_in != 0) return;
        // All filter types map the high half of the hash linearly onto their 64-byte lines.
        const std::uint64_t line = (hash >> 32) * (parts.footer.filter_bytes / filter_alignment) >> 32;
        const bool missed =
            mapping_->advise(Mapping::Advice::will_need, parts.footer.filter_offset() + line * filter_alignment, 1);
        useless_filter_requests_.store(missed ? 0 : useless + 1, std::memory_order_relaxed);
    }

    // Asks the kernel to read the blocks [first, last) ahead of a cursor. Such a request costs as much as tens of
    // cursor steps, and is useless if the blocks are already in memory. After many useless requests in a row, only one
    // in every `read_ahead_one_in` calls makes a request.
    KVILT_DECL void read_ahead(const FileParts& parts, std::size_t first, std::size_t last) const noexcept;

    // Prefetches the key heads, which a search within the block reads first.
    void prefetch_heads(const FileParts& parts, std::size_t block) const noexcept {
        const std::uint64_t end = parts.index.end(block);
        const std::uint64_t bytes = BlockTrailer::bytes + BlockView::tail_bytes(parts.index.handle(block).count);
        for (std::uint64_t at = end - std::min(end, bytes); at < end; at += cache_line_bytes) prefetch_line(data_ + at);
    }

    // Calls restart_point::read() at an address supplied by the filter.
    Result<void> entry(const FileParts& parts, std::uint64_t address, Bytes key, Record& record, Pin&) const {
        if (address >= parts.footer.data_bytes) return parts.corruption(address, "its filter points beyond the data");
        const std::uint64_t page = address / page_bytes;
        if (!checked_pages_.test(page) || watches(page)) KVILT_TRY(load_entry(parts, address));
        if (!restart_point::read(data_ + address, data_ + parts.footer.data_bytes, key, record))
            return parts.corruption(address, "its filter points to an invalid entry");
        if (record.cell.value.size() >= large_bytes) [[unlikely]]
            pages_.request(address, address + record.key.size() + record.cell.value.size());
        return {};
    }

    // Verifies and returns the block, even if it has been verified before.
    Result<BlockView> verify(const FileParts& parts, std::size_t block, Pin&) const {
        KVILT_TRY(check(parts, block));
        return view(parts, block);
    }

private:
    static constexpr std::size_t page_bytes = PageFetcher::page_bytes;
    // Every read of at least this size is watched: timing one access costs far less than reading the bytes.
    static constexpr std::size_t large_bytes = 4 * page_bytes;
    static constexpr unsigned read_ahead_one_in = 16; // must be a power of two, because useless_read_aheads_ wraps

    BlockView view(const FileParts& parts, std::size_t block) const noexcept {
        const BlockHandle handle = parts.index.handle(block);
        return {{data_ + handle.offset, parts.index.end(block) - handle.offset - BlockTrailer::bytes},
                handle.count,
                handle.skip};
    }

    static bool is_large(const FileParts& parts, std::size_t block) noexcept {
        return parts.index.end(block) - parts.index.handle(block).offset >= large_bytes;
    }

    // Returns the range that reading the entry at `address` will access: its whole block if that has yet to be
    // verified, and otherwise as many bytes as the block's average restart point has.
    KVILT_DECL std::pair<std::uint64_t, std::uint64_t> extent(const FileParts& parts, std::size_t block,
                                                              std::uint64_t address) const noexcept;

    // Checks the block's bounds, because the index is also mapped and may have changed since it was verified.
    Result<Bytes> stored(const FileParts& parts, std::size_t block) const {
        const std::uint64_t offset = parts.index.handle(block).offset;
        const std::uint64_t end = parts.index.end(block);
        if (end > parts.footer.data_bytes || end < offset + BlockTrailer::stored_bytes_min)
            return parts.corruption(parts.footer.index_offset(), "its index has changed");
        return Bytes(data_ + offset, end - offset);
    }

    Result<BlockView> checked_view(const FileParts& parts, std::size_t block, Bytes bytes) const {
        auto trailer = parts.check_stored(block, bytes);
        if (!trailer) {
            forget_checks();
            return std::unexpected(std::move(trailer).error());
        }
        const BlockView view(bytes.substr(0, bytes.size() - BlockTrailer::bytes), trailer->count, trailer->skip);
        if (checked_blocks_.test(block)) return view; // the body was validated earlier and its checksum still matches
        if (const char* why = view.check_body()) return parts.corruption(parts.index.handle(block).offset, why);
        checked_blocks_.set(block);
        return view;
    }

    KVILT_DECL Result<void> check(const FileParts& parts, std::size_t block) const;

    // Fetches the block, and verifies it unless it has been verified before.
    KVILT_DECL Result<void> load(const FileParts& parts, std::size_t block) const;

    // Fetches the entry at `address`, and verifies its block unless it has been verified before. Other blocks that
    // share its page are not verified, because they may extend into pages that would have to be read from disk.
    KVILT_DECL Result<void> load_entry(const FileParts& parts, std::uint64_t address) const;

    std::unique_ptr<Mapping> mapping_;
    const char* data_ = nullptr;
    AtomicBits checked_blocks_;
    AtomicBits checked_pages_;
    PageFetcher pages_;
    const Clock* clock_ = nullptr;
    // The number of consecutive read_ahead() calls that were useless or skipped. Concurrent calls may lose an update.
    mutable std::atomic<unsigned> useless_read_aheads_{0};
    mutable std::atomic<unsigned> useless_filter_requests_{0}; // likewise, for request_filter()
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/reads/mapped_blocks.ipp>
#endif
