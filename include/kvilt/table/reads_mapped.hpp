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

    Result<std::uint64_t> open(const TableContext& context, const std::string& path) {
        KVILT_TRY_ASSIGN(file, context.environment.files->open(path, OpenMode::read));
        KVILT_TRY_ASSIGN(bytes, file->size());
        if (bytes == 0) return bytes;
        KVILT_TRY_ASSIGN(mapping, file->map(MapMode::read));
        mapping_ = std::move(mapping);
        data_ = mapping_->data();
        mapping_->advise(Mapping::Advice::random, 0, mapping_->bytes()); // no read-ahead: a look-up needs one block
        return std::uint64_t{mapping_->bytes()};
    }

    // The bytes from `offset` to the end of the file; valid as long as this object.
    Result<Bytes> tail(const std::string&, std::uint64_t offset) {
        const Bytes bytes = mapping_->view().substr(offset);
        mapping_->advise(Mapping::Advice::will_need, offset, bytes.size());
        return bytes;
    }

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
    Result<BlockView> copy(const FileParts& parts, std::size_t block, std::vector<char>& buffer) const {
        KVILT_TRY_ASSIGN(mapped, stored(parts, block));
        buffer.assign(mapped.begin(), mapped.end());
        return checked_view(parts, block, {buffer.data(), buffer.size()});
    }

    // Verifies the block that contains `address` and returns its bytes. They are empty if the address is in no block.
    Result<Bytes> verify_at(const FileParts& parts, const char* address) const {
        const std::uint64_t offset =
            reinterpret_cast<std::uintptr_t>(address) - reinterpret_cast<std::uintptr_t>(data_);
        if (offset >= parts.footer.data_bytes) return Bytes();
        const std::size_t block = parts.index.block_at(offset);
        KVILT_TRY(check(parts, block));
        return stored(parts, block);
    }

    // Makes the next read of each block verify it again. Called when the file is found damaged, so that reads do not
    // return bytes that are known to be wrong.
    void forget_checks() const noexcept {
        checked_blocks_.clear();
        checked_pages_.clear();
    }

    // Checks blocks from `first` on, `bytes` bytes or a little more, and returns the next one to check. If the blocks
    // are not in memory it checks none and returns the number of blocks.
    Result<std::size_t> check_ahead(const FileParts& parts, std::size_t first, std::size_t bytes) const {
        if (first >= parts.index.blocks()) return parts.index.blocks();
        const std::uint64_t begin = parts.index.place(first).offset;
        std::size_t last = first;
        std::uint64_t end = begin;
        while (last < parts.index.blocks() && end - begin < bytes) end = parts.index.end(last++);
        if (mapping_->advise(Mapping::Advice::will_need, begin, end - begin)) return parts.index.blocks();
        for (std::size_t block = first; block < last; ++block)
            if (!checked_blocks_.test(block)) KVILT_TRY(check(parts, block));
        for (std::uint64_t page = (begin + page_bytes - 1) / page_bytes; page < end / page_bytes; ++page)
            checked_pages_.set(page);
        return last;
    }

    void prefetch(const FileParts& parts, std::uint64_t address) const noexcept {
        if (address >= parts.footer.data_bytes) return;
        prefetch_lines(data_ + address, 3); // enough for most entries
    }

    // For a cursor that will come to the blocks [first, last): asks the kernel to read them ahead. Asking costs as much
    // as tens of steps. So if it was useless many times in a row, only one call in read_ahead_one_in asks.
    void read_ahead(const FileParts& parts, std::size_t first, std::size_t last) const noexcept {
        const unsigned in_vain = useless_read_aheads_.load(std::memory_order_relaxed);
        if (in_vain >= 2 * read_ahead_one_in && in_vain % read_ahead_one_in != 0) {
            useless_read_aheads_.store(in_vain + 1, std::memory_order_relaxed);
            return;
        }
        const std::uint64_t begin = parts.index.place(first).offset;
        const bool asked = mapping_->advise(Mapping::Advice::will_need, begin, parts.index.end(last - 1) - begin);
        useless_read_aheads_.store(asked ? 0 : in_vain + 1, std::memory_order_relaxed);
    }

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

    Result<void> check(const FileParts& parts, std::size_t block) const {
        KVILT_TRY_ASSIGN(bytes, stored(parts, block));
        for (std::size_t at = 0; at < std::min(bytes.size(), page_bytes); at += cache_line_bytes)
            prefetch_line(bytes.data() + bytes.size() - 1 - at); // from the end, because the trailer is read first
        KVILT_TRY(checked_view(parts, block, bytes));
        return {};
    }

    // Checks the block that contains the address, but not the others on its page, which may not be in memory.
    Result<void> check_at(const FileParts& parts, std::uint64_t address) const {
        const std::size_t block = parts.index.block_at(address);
        if (!checked_blocks_.test(block)) KVILT_TRY(check(parts, block));
        const std::uint64_t begin = address & ~std::uint64_t{page_bytes - 1};
        const auto unchecked = [&](std::size_t other) { return !checked_blocks_.test(other); };
        for (std::size_t before = block; before > 0 && parts.index.place(before).offset > begin; --before)
            if (unchecked(before - 1)) return {};
        for (std::size_t after = block + 1;
             after < parts.index.blocks() && parts.index.place(after).offset < begin + page_bytes; ++after)
            if (unchecked(after)) return {};
        checked_pages_.set(address / page_bytes);
        return {};
    }

    std::unique_ptr<Mapping> mapping_;
    const char* data_ = nullptr;
    AtomicBits checked_blocks_;
    AtomicBits checked_pages_;
    // Calls in a row that were useless or did not ask. Of two concurrent calls one may not be counted.
    mutable std::atomic<unsigned> useless_read_aheads_{0};
};

} // namespace kvilt::table_file
