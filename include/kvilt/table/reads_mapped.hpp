// Reads the blocks of a table file in place, from a mapping.
#pragma once

#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/file_parts.hpp>

#include <atomic>
#include <memory>
#include <vector>

namespace kvilt::table_file {

// A set of bits; thread-safe.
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
    std::size_t count_ = 0; // of words
    std::unique_ptr<std::atomic<std::uint64_t>[]> words_;
};

// Checks a block when it is first read, and remembers that for each block. A locator points directly to an entry, so
// there is also a bit for each page: whether all blocks that have bytes in it are checked. Thread-safe after prepare().
class MappedBlocks {
public:
    struct Pin {};
    static constexpr bool stable_records = true;
    static constexpr bool checked_once = true;

    template <class NoCache>
    explicit MappedBlocks(const NoCache&) noexcept {}

    KVILT_DECL Result<std::uint64_t> open(const TableContext& context, const std::string& path);

    // The bytes from `offset` to the end of the file; valid as long as this object.
    KVILT_DECL Result<Bytes> tail(const std::string&, std::uint64_t offset);

    Result<void> prepare(const FileParts& parts) {
        checked_blocks_ = AtomicBits(parts.index.blocks());
        checked_pages_ = AtomicBits(parts.footer.data_bytes / page_bytes + 1);
        return {};
    }

    Result<BlockView> block(const FileParts& parts, std::size_t block, Pin&, reads::CacheUse = {}) const {
        if (!checked_blocks_.test(block)) KVILT_TRY(check(parts, block));
        return view(parts, block);
    }

    // Copies the block to `buffer` and verifies the copy, which no later change of the file can reach.
    KVILT_DECL Result<BlockView> copy(const FileParts& parts, std::size_t block, std::vector<char>& buffer) const;

    // Verifies the block that contains `address` and returns its bytes. They are empty if the address is in no block.
    KVILT_DECL Result<Bytes> verify_at(const FileParts& parts, const char* address) const;

    // Makes the next read of each block verify it again. Called when the file is found damaged, so that reads do not
    // return bytes that are known to be wrong.
    KVILT_DECL void forget_checks() const noexcept;

    // Checks blocks from `first` on, `bytes` bytes or a little more, and returns the next one to check. If the blocks
    // are not in memory it checks none and returns the number of blocks.
    KVILT_DECL Result<std::size_t> check_ahead(const FileParts& parts, std::size_t first, std::size_t bytes) const;

    void prefetch(const FileParts& parts, std::uint64_t address) const noexcept {
        if (address >= parts.footer.data_bytes) return;
        prefetch_lines(data_ + address, 3); // enough for most entries
    }

    // For a cursor that will come to the blocks [first, last): asks the kernel to read them ahead. Asking costs as much
    // as tens of steps. So if it was useless many times in a row, only one call in read_ahead_one_in asks.
    KVILT_DECL void read_ahead(const FileParts& parts, std::size_t first, std::size_t last) const noexcept;

    // Prefetches what a search in the block reads first: the heads of its keys.
    void prefetch_heads(const FileParts& parts, std::size_t block) const noexcept {
        const std::uint64_t end = parts.index.end(block);
        const std::uint64_t bytes = BlockTrailer::bytes + BlockView::tail_bytes(parts.index.place(block).count);
        for (std::uint64_t at = end - std::min(end, bytes); at < end; at += cache_line_bytes) prefetch_line(data_ + at);
    }

    // Reads the entry at an address that came from a filter.
    Result<void> entry(const FileParts& parts, std::uint64_t address, Record& record, Pin&) const {
        if (address >= parts.footer.data_bytes) return parts.damaged(address, "its filter points beyond the data");
        if (!checked_pages_.test(address / page_bytes)) KVILT_TRY(check_at(parts, address));
        if (entry::read(data_ + address, data_ + parts.footer.data_bytes, record) == nullptr)
            return parts.damaged(address, "its filter points to an invalid entry");
        return {};
    }

    // Reads and checks the block, even if it has been checked before.
    Result<BlockView> verify(const FileParts& parts, std::size_t block, Pin&) const {
        KVILT_TRY(check(parts, block));
        return view(parts, block);
    }

private:
    static constexpr std::size_t page_bytes = 4096;
    static constexpr unsigned read_ahead_one_in = 16; // a power of two, because the counter wraps around

    BlockView view(const FileParts& parts, std::size_t block) const noexcept {
        const BlockPlace place = parts.index.place(block);
        return {{data_ + place.offset, parts.index.end(block) - place.offset - BlockTrailer::bytes},
                place.count,
                place.skip};
    }

    // The index is mapped as well, so it may have changed since it was verified.
    Result<Bytes> stored(const FileParts& parts, std::size_t block) const {
        const std::uint64_t offset = parts.index.place(block).offset;
        const std::uint64_t end = parts.index.end(block);
        if (end > parts.footer.data_bytes || end < offset + BlockTrailer::stored_bytes_min)
            return parts.damaged(parts.footer.index_offset(), "its index has changed");
        return Bytes(data_ + offset, end - offset);
    }

    Result<BlockView> checked_view(const FileParts& parts, std::size_t block, Bytes bytes) const {
        auto trailer = parts.check_stored(block, bytes);
        if (!trailer) {
            forget_checks();
            return std::unexpected(std::move(trailer).error());
        }
        const BlockView view(bytes.substr(0, bytes.size() - BlockTrailer::bytes), trailer->count, trailer->skip);
        if (checked_blocks_.test(block)) return view; // the checksum proves that the body is still the same
        if (const char* why = view.body_defect()) return parts.damaged(parts.index.place(block).offset, why);
        checked_blocks_.set(block);
        return view;
    }

    KVILT_DECL Result<void> check(const FileParts& parts, std::size_t block) const;

    // Checks the block that contains the address, but not the others on its page, which may not be in memory.
    KVILT_DECL Result<void> check_at(const FileParts& parts, std::uint64_t address) const;

    std::unique_ptr<Mapping> mapping_;
    const char* data_ = nullptr;
    AtomicBits checked_blocks_;
    AtomicBits checked_pages_;
    // Calls in a row that were useless or did not ask. Of two concurrent calls one may not be counted.
    mutable std::atomic<unsigned> useless_read_aheads_{0};
};

} // namespace kvilt::table_file

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/table/reads_mapped.ipp>
#endif
