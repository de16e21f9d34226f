// The SSTable index, which maps a key to the block that may contain it.
// docs/formats/table.md
//
//   {u64 head, u64 place}[blocks] | u64 addresses[blocks], if the file has compressed blocks
//   | u32 separator_ends[blocks] | separators | zeros to 8
//   | u32 blocks | u32 separator bytes | u32 prefix bytes | u32 0
//
// A block's separator is >= the last key of the previous block and <= the block's own first key. The first block's
// separator is empty. The other separators share a common prefix, and each head is built from the bytes after that
// prefix. A place packs offset / 8 | count << 40 | skip << 56. An address is the offset that the block would have if no
// block were compressed.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/table/block.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

inline constexpr std::size_t index_trailer_bytes = 16;
inline constexpr std::uint64_t file_bytes_max = std::uint64_t{1} << 43; // 40 bits, in units of 8 bytes

struct BlockHandle {
    std::uint64_t offset = 0;
    std::size_t count = 0;
    std::size_t skip = 0;

    std::uint64_t packed() const noexcept {
        return offset / 8 | std::uint64_t{count} << 40 | std::uint64_t{skip} << 56;
    }
    static BlockHandle unpack(std::uint64_t packed) noexcept {
        return {(packed & ((std::uint64_t{1} << 40) - 1)) * 8, packed >> 40 & 0xffff, packed >> 56};
    }
};

// Not thread-safe.
class IndexBuilder {
public:
    void add(const BlockHandle& handle, std::uint64_t address, Bytes separator) {
        handles_.push_back(handle.packed());
        addresses_.push_back(address);
        separators_.append(separator);
        ends_.push_back(separators_.size());
    }

    std::size_t blocks() const noexcept { return handles_.size(); }

    // Returns an empty string if the separators are too large for the format.
    KVILT_DECL std::string finish(bool with_addresses) const;

private:
    Bytes separator(std::size_t i) const noexcept {
        const std::size_t from = i == 0 ? 0 : ends_[i - 1];
        return Bytes(separators_).substr(from, ends_[i] - from);
    }

    std::vector<std::uint64_t> handles_;
    std::vector<std::uint64_t> addresses_;
    std::vector<std::size_t> ends_;
    std::string separators_;
};

// Reads an index in place. The bytes must be 8-byte aligned and must outlive the view. Thread-safe.
class IndexView {
public:
    IndexView() = default;

    // Validates the index and describes the corruption, or returns null if there is none. The other methods are safe
    // only after a successful call. `data_bytes` is the offset at which the data blocks end.
    const char* open(Bytes bytes, std::uint64_t data_bytes, bool with_addresses);

    std::size_t blocks() const noexcept { return blocks_; }
    BlockHandle handle(std::size_t block) const noexcept {
        return BlockHandle::unpack(coding::load<std::uint64_t>(leaves_ + block * leaf_bytes + 8));
    }
    std::uint64_t end(std::size_t block) const noexcept {
        return block + 1 == blocks_ ? data_bytes_ : handle(block + 1).offset;
    }
    std::uint64_t address(std::size_t block) const noexcept {
        return addresses_ == nullptr ? handle(block).offset : coding::load<std::uint64_t>(addresses_ + block * 8);
    }
    Bytes separator(std::size_t block) const noexcept {
        const std::size_t from = block == 0 ? 0 : separator_end(block - 1);
        return {separators_ + from, separator_end(block) - from};
    }

    // The last block whose separator is < `key` (<= if `equal` is set), or block 0 if there is none. The first entry >=
    // `key` is either in that block or at the start of the next one.
    std::size_t find(Bytes key, bool equal) const noexcept;

    // The last block that begins at or before `address`.
    std::size_t block_at(std::uint64_t address) const noexcept;

private:
    static constexpr std::size_t leaf_bytes = 16;
    static constexpr std::size_t sample = 16; // upper_ holds the head of every 16th block

    std::uint64_t head(std::size_t block) const noexcept {
        return coding::load<std::uint64_t>(leaves_ + block * leaf_bytes);
    }
    std::size_t separator_end(std::size_t block) const noexcept {
        return coding::load<std::uint32_t>(separator_ends_ + block * 4);
    }
    std::size_t first_head_at_or_above(std::uint64_t wanted) const noexcept;
    const char* check_handles() const noexcept;
    const char* set_prefix(std::size_t bytes) noexcept;

    const char* leaves_ = nullptr;
    const char* addresses_ = nullptr;
    const char* separator_ends_ = nullptr;
    const char* separators_ = nullptr;
    std::size_t blocks_ = 0;
    std::uint64_t data_bytes_ = 0;
    Bytes prefix_{};
    std::vector<std::uint64_t> upper_;
};

inline const char* IndexView::open(Bytes bytes, std::uint64_t data_bytes, bool with_addresses) {
    constexpr const char* sizes = "the size fields of the index are inconsistent";
    if (bytes.size() < index_trailer_bytes || bytes.size() % 8 != 0) return sizes;
    const char* const trailer = bytes.data() + bytes.size() - index_trailer_bytes;
    const std::size_t blocks = coding::load<std::uint32_t>(trailer);
    const std::size_t separators = coding::load<std::uint32_t>(trailer + 4);
    const std::size_t prefix = coding::load<std::uint32_t>(trailer + 8);
    const std::size_t fixed = blocks * (leaf_bytes + (with_addresses ? 8 : 0) + 4);
    const std::size_t used = fixed + separators;
    if (blocks == 0 || round_up(used, 8) + index_trailer_bytes != bytes.size()) return sizes;
    if (!zeros(bytes.substr(used, round_up(used, 8) - used)) || coding::load<std::uint32_t>(trailer + 12) != 0)
        return "the padding in the index is not zero";
    leaves_ = bytes.data();
    addresses_ = with_addresses ? leaves_ + blocks * leaf_bytes : nullptr;
    separators_ = leaves_ + fixed;
    separator_ends_ = separators_ - blocks * 4;
    blocks_ = blocks;
    data_bytes_ = data_bytes;
    if (const char* why = check_handles()) return why;
    std::size_t from = 0;
    for (std::size_t i = 0; i < blocks_; from = separator_end(i++))
        if (separator_end(i) < from || separator_end(i) > separators) return sizes;
    if (from != separators || !separator(0).empty()) return sizes;
    if (const char* why = set_prefix(prefix)) return why;
    upper_.clear();
    upper_.reserve(blocks_ / sample + 1);
    for (std::size_t i = sample; i < blocks_; i += sample) upper_.push_back(head(i));
    return nullptr;
}

inline const char* IndexView::check_handles() const noexcept {
    if (handle(0).offset != 0 || address(0) != 0) return "the first block does not start at the beginning of the file";
    for (std::size_t i = 0; i < blocks_; ++i) {
        const BlockHandle at = handle(i);
        if (end(i) < at.offset + BlockTrailer::stored_bytes_min || at.count == 0)
            return "the index lists a block with an invalid size";
        if (i > 0 && address(i) < address(i - 1) + BlockTrailer::body_bytes_min + BlockTrailer::bytes)
            return "the block addresses in the index are out of order";
    }
    return nullptr;
}

inline const char* IndexView::set_prefix(std::size_t prefix_bytes) noexcept {
    if (head(0) != 0) return "a key head in the index does not match its separator";
    if (blocks_ == 1) return prefix_bytes == 0 ? nullptr : "the size fields of the index are inconsistent";
    prefix_ = separator(1).substr(0, prefix_bytes);
    for (std::size_t i = 1; i < blocks_; ++i) {
        const Bytes key = separator(i);
        if (key.substr(0, prefix_bytes) != prefix_ || prefix_.size() != prefix_bytes)
            return "a separator in the index lacks the common prefix";
        if (key < separator(i - 1)) return "the index is out of order";
        if (head(i) != coding::head(key.substr(prefix_bytes)))
            return "a key head in the index does not match its separator";
    }
    return nullptr;
}

// Skips block 0. Returns blocks() if no head is >= `wanted`.
inline std::size_t IndexView::first_head_at_or_above(std::uint64_t wanted) const noexcept {
    std::size_t low = 0; // number of samples below `wanted`
    for (std::size_t length = upper_.size(); length > 0;) {
        const std::size_t half = length / 2;
        low += upper_[low + half] < wanted ? length - half : 0;
        length = half;
    }
    // Count instead of searching, so that no branch depends on a load. This lets the cache misses of seeks in different
    // runs overlap.
    const std::size_t first = std::max<std::size_t>(low * sample, 1);
    const std::size_t last = std::min(blocks_, (low + 1) * sample);
    std::size_t block = first;
    for (std::size_t at = first; at < last; ++at) block += head(at) < wanted ? 1 : 0;
    return block;
}

inline std::size_t IndexView::find(Bytes key, bool equal) const noexcept {
    if (blocks_ == 1) return 0;
    if (const int order = key.substr(0, prefix_.size()).compare(prefix_); order != 0)
        return order < 0 ? 0 : blocks_ - 1;
    const std::uint64_t wanted = coding::head(key.substr(prefix_.size()));
    std::size_t low = first_head_at_or_above(wanted);
    if (low == blocks_ || head(low) != wanted) return low - 1;
    std::size_t high = wanted == ~std::uint64_t{0} ? blocks_ : first_head_at_or_above(wanted + 1);
    while (low < high) { // find the first separator > `key` (>= if `equal` is false)
        const std::size_t middle = (low + high) / 2;
        const int order = separator(middle).compare(key);
        if (order < 0 || (equal && order == 0))
            low = middle + 1;
        else
            high = middle;
    }
    return low - 1;
}

// Blocks are similar in size, so this interpolates a starting position, gallops outward from it, and finishes with a
// binary search. That keeps the number of probes low, which matters because each one is a cache miss.
inline std::size_t IndexView::block_at(std::uint64_t address) const noexcept {
    const std::uint64_t last = this->address(blocks_ - 1);
    if (address >= last) return blocks_ - 1;
    auto low = static_cast<std::size_t>(static_cast<double>(address) / static_cast<double>(last) *
                                        static_cast<double>(blocks_ - 1));
    std::size_t high = low + 1; // the result will be in [low, high)
    for (std::size_t step = 1; this->address(low) > address; step *= 2) {
        high = low;
        low -= std::min(low, step);
    }
    for (std::size_t step = 1; high < blocks_ && this->address(high) <= address; step *= 2) {
        low = high;
        high += std::min(blocks_ - high, step);
    }
    while (high - low > 1) {
        const std::size_t middle = low + (high - low) / 2;
        (this->address(middle) <= address ? low : high) = middle;
    }
    return low;
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/index.ipp>
#endif
