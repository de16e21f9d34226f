// An SSTable data block: the entries, followed by their key heads and their offsets.
// docs/formats/table.md
//
//   stored block   payload | zeros | trailer (24 bytes)
//   body           entries, each 8-byte aligned | u64 heads[count] | u16 offsets[count] | zeros to 8
//
// The payload is the body, possibly compressed. All keys in a block share a prefix of `skip` bytes. A key's head is the
// next eight bytes as a big-endian integer, so a search can compare integers instead of keys.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/table/compression.hpp>

#include <algorithm>
#include <bit>

namespace kvilt::table_file {

inline constexpr std::size_t entry_unit = 8; // alignment of entries
inline constexpr std::size_t entries_max = 65'535;
inline constexpr std::size_t skip_max = 255;
inline constexpr std::size_t expansion_max = 1024; // maximum ratio of a body's size to its stored size

inline std::size_t common_prefix(Bytes a, Bytes b) noexcept {
    const std::size_t limit = std::min(a.size(), b.size());
    std::size_t at = 0;
    while (at < limit && a[at] == b[at]) ++at;
    return at;
}

inline bool zeros(Bytes bytes) noexcept {
    return std::all_of(bytes.begin(), bytes.end(), [](char byte) { return byte == 0; });
}

// entry  varint key_bytes << 2 | has_stamp << 1 | kind | varint value_bytes | varint sequence
//        | varint stamp_bytes, if has_stamp | key | stamp | value | zeros to 8
namespace entry {

inline constexpr std::size_t varint_bytes(std::uint64_t value) noexcept {
    return (static_cast<std::size_t>(std::bit_width(value | 1)) + 6) / 7;
}

// The encoded size of `record`, including padding.
inline std::size_t bytes(const Record& record) noexcept {
    const std::size_t key = record.key.size(), stamp = record.cell.stamp.size(), value = record.cell.value.size();
    const std::size_t header = varint_bytes(key << 2) + varint_bytes(value) + varint_bytes(record.sequence) +
                               (stamp == 0 ? 0 : varint_bytes(stamp));
    return round_up(header + key + stamp + value, entry_unit);
}

// Encodes `record` at `to` and returns the address of its key. `size` must equal bytes(record).
inline const char* write(char* to, const Record& record, std::size_t size) noexcept {
    const Cell& cell = record.cell;
    std::memset(to + size - entry_unit, 0, entry_unit); // the padding; the data may overwrite it
    to = coding::put_varint(to, record.key.size() << 2 | (cell.stamp.empty() ? 0U : 2U) |
                                    static_cast<std::uint8_t>(cell.kind));
    to = coding::put_varint(to, cell.value.size());
    to = coding::put_varint(to, record.sequence);
    if (!cell.stamp.empty()) to = coding::put_varint(to, cell.stamp.size());
    const char* const key = to;
    to = std::copy(record.key.begin(), record.key.end(), to);
    to = std::copy(cell.stamp.begin(), cell.stamp.end(), to);
    std::copy(cell.value.begin(), cell.value.end(), to);
    return key;
}

inline bool take_varint(const char*& at, const char* limit, std::uint64_t& value) noexcept {
    if (at < limit && static_cast<std::uint8_t>(*at) < 0x80) [[likely]] {
        value = static_cast<std::uint8_t>(*at++);
        return true;
    }
    value = 0;
    for (unsigned shift = 0; shift < 63 && at < limit; shift += 7) {
        const auto byte = static_cast<std::uint8_t>(*at++);
        value |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
        if (byte < 0x80) return true;
    }
    return false;
}

// Fast path that decodes the most common kind of header from a single word. Such a header has no stamp and is at most
// eight bytes long, with a one-byte key length and a one- or two-byte value length.
struct ShortHeader {
    std::size_t bytes;
    std::uint64_t value;
    std::uint64_t sequence;

    // Whether the header that starts with `word` qualifies for the fast path.
    [[gnu::always_inline]] static bool fits(std::uint64_t word) noexcept {
        return (word & 0x82) == 0 && (word & 0x80'8000) != 0x80'8000 && varint_ends(word) != 0;
    }

    // Requires fits(word).
    [[gnu::always_inline]] explicit ShortHeader(std::uint64_t word) noexcept {
        const std::size_t before = size_bytes(word);
        const std::uint64_t rest = word >> 8 * before;
        const std::uint64_t ends = varint_ends(word);
        bytes = before + 1 + static_cast<unsigned>(std::countr_zero(ends)) / 8;
        value = (word >> 8 & 0x7f) | (before == 3 ? word >> 9 & 0x3f80 : 0);
        // Pack the 7-bit varint groups into 14-bit groups, and then into 28-bit groups.
        const std::uint64_t bytes_of_7 = rest & (ends ^ (ends - 1)) & ~highs;
        const std::uint64_t of_14 = (bytes_of_7 & 0x007f'007f'007f'007f) | (bytes_of_7 & 0x7f00'7f00'7f00'7f00) >> 1;
        const std::uint64_t of_28 = (of_14 & 0x0000'3fff'0000'3fff) | (of_14 & 0x3fff'0000'3fff'0000) >> 2;
        sequence = (of_28 & 0x0fff'ffff) | of_28 >> 32 << 28;
    }

private:
    static constexpr std::uint64_t highs = 0x8080'8080'8080'8080;

    // The number of bytes (2 or 3) taken by the two lengths that precede the sequence number.
    [[gnu::always_inline]] static std::size_t size_bytes(std::uint64_t word) noexcept { return 2 + (word >> 15 & 1); }

    // Sets the high bit of every byte after the lengths that could terminate a varint.
    [[gnu::always_inline]] static std::uint64_t varint_ends(std::uint64_t word) noexcept {
        return (~word & highs) >> 8 * size_bytes(word);
    }
};

// The slow path of read(), which handles any header.
[[gnu::noinline]] inline const char* read_any(const char* at, const char* limit, Record& record) noexcept {
    const char* const begin = at;
    std::uint64_t key = 0, value = 0, sequence = 0, stamp = 0;
    if (!take_varint(at, limit, key) || !take_varint(at, limit, value) || !take_varint(at, limit, sequence))
        return nullptr;
    const auto kind = static_cast<Kind>(key & 1);
    if ((key & 2) != 0 && !take_varint(at, limit, stamp)) return nullptr;
    key >>= 2;
    constexpr std::size_t key_most = key_bytes_max + key_prefix_bytes_max;
    if (key > key_most || value > value_bytes_max || stamp > stamp_bytes_max || sequence > sequence_max) return {};
    const std::size_t bytes = round_up(static_cast<std::size_t>(at - begin) + key + stamp + value, entry_unit);
    if (bytes > static_cast<std::size_t>(limit - begin)) return nullptr;
    record = {{at, key}, sequence, {kind, {at + key, stamp}, {at + key + stamp, value}}};
    return begin + bytes;
}

// Decodes the entry at `at` into `record`. Returns the end of the entry, including padding, or null if the entry is
// malformed. Never reads at or past `limit`, so it is safe on corrupt input.
[[gnu::always_inline]] inline const char* read(const char* at, const char* limit, Record& record) noexcept {
    if (limit - at < std::ptrdiff_t{entry_unit}) [[unlikely]]
        return nullptr;
    const std::uint64_t word = coding::load<std::uint64_t>(at);
    if (!ShortHeader::fits(word)) [[unlikely]]
        return read_any(at, limit, record);
    const ShortHeader header(word);
    const std::size_t key = word >> 2 & 0x1f;
    const std::size_t bytes = round_up(header.bytes + key + header.value, entry_unit);
    if (bytes > static_cast<std::size_t>(limit - at)) [[unlikely]]
        return nullptr;
    const char* const data = at + header.bytes;
    record.key = {data, key};
    record.sequence = header.sequence;
    record.cell = {static_cast<Kind>(word & 1), {data + key, 0}, {data + key, header.value}};
    return at + bytes;
}

// Whether a decoded entry's padding is all zeros. `end` is the pointer that read() returned.
inline bool padding_is_zero(const Record& record, const char* end) noexcept {
    const auto padding = static_cast<std::size_t>(end - record.cell.value.data()) - record.cell.value.size();
    return padding == 0 || coding::load<std::uint64_t>(end - entry_unit) >> (64 - 8 * padding) == 0;
}

} // namespace entry

// A view of an 8-byte-aligned block body in memory. The body must pass body_defect() before it is searched or read.
class BlockView {
public:
    BlockView() = default;
    BlockView(Bytes body, std::size_t count, std::size_t skip) noexcept
        : data_(body.data()), entries_bytes_(static_cast<std::uint32_t>(entries_bytes(body.size(), count))),
          count_(static_cast<std::uint16_t>(count)), skip_(static_cast<std::uint8_t>(skip)) {}

    // The total size of the entries in a body, or 0 if the body cannot hold `count` entries.
    static std::size_t entries_bytes(std::size_t body, std::size_t count) noexcept {
        const std::size_t tail = tail_bytes(count);
        return count == 0 || body < tail + count * entry_unit || body % 8 != 0 ? 0 : body - tail;
    }
    static std::size_t tail_bytes(std::size_t count) noexcept { return count * 8 + round_up(count * 2, 8); }

    std::size_t count() const noexcept { return count_; }
    const char* entries_end() const noexcept { return data_ + entries_bytes_; }
    std::uint64_t head(std::size_t ordinal) const noexcept {
        return coding::load<std::uint64_t>(entries_end() + ordinal * 8);
    }
    std::size_t offset(std::size_t ordinal) const noexcept {
        return std::size_t{coding::load<std::uint16_t>(entries_end() + count_ * std::size_t{8} + ordinal * 2)} *
               entry_unit;
    }
    const char* entry_at(std::size_t offset) const noexcept { return data_ + offset; }

    Record record(std::size_t ordinal) const noexcept {
        Record record;
        entry::read(data_ + offset(ordinal), entries_end(), record);
        return record;
    }

    // Prefetches the entry and the next few entries.
    void prefetch(std::size_t ordinal) const noexcept { prefetch_lines(data_ + offset(ordinal), 16); }

    // The index of the first entry whose key is >= `key`, or count() if there is none. That entry is the newest version
    // of its key in this block.
    std::size_t lower_bound(Bytes key) const noexcept { return lower_bound(key, guess(key)); }

    // lower_bound() split into two steps. guess() compares only heads, and is correct if the key has the block's common
    // prefix and no other key shares its head. The second step confirms the guess by reading that entry, which the
    // caller is about to read anyway.
    std::size_t guess(Bytes key) const noexcept {
        return first_head(0, count_, key.size() < skip_ ? 0 : coding::head(key.substr(skip_)));
    }
    std::size_t lower_bound(Bytes key, std::size_t guess) const noexcept {
        if (skip_ != 0) {
            const Bytes prefix = record(std::min(guess, count() - 1)).key.substr(0, skip_);
            const int order = key.substr(0, skip_).compare(prefix);
            if (order != 0) return order < 0 ? 0 : count_;
        }
        const std::uint64_t head_wanted = coding::head(key.substr(skip_));
        std::size_t low = guess;
        if (low == count_ || head(low) != head_wanted) return low;
        std::size_t high = low + 1;
        while (high < count_ && head(high) == head_wanted) ++high;
        while (low < high) {
            const std::size_t middle = (low + high) / 2;
            if (record(middle).key < key)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }

    // Describes the corruption in the body, or returns null if there is none. In a valid body the entries are
    // contiguous and sorted, and the heads, offsets and padding match them.
    const char* body_defect() const noexcept;

private:
    std::size_t first_head(std::size_t low, std::size_t length, std::uint64_t wanted) const noexcept {
        while (length > 0) {
            const std::size_t half = length / 2;
            low += head(low + half) < wanted ? length - half : 0;
            length = half;
        }
        return low;
    }

    // Compares eight bytes at a time, so it may read up to eight bytes past the end of either range.
    static bool alike(const char* a, const char* b, std::size_t count) noexcept {
        for (; count > 8; a += 8, b += 8, count -= 8)
            if (coding::load<std::uint64_t>(a) != coding::load<std::uint64_t>(b)) return false;
        return count == 0 || (coding::load<std::uint64_t>(a) ^ coding::load<std::uint64_t>(b)) << (64 - 8 * count) == 0;
    }
    static std::uint64_t head_of(const char* key, std::size_t count) noexcept {
        if (count == 0) return 0;
        const std::uint64_t first = coding::byte_swap(coding::load<std::uint64_t>(key));
        return count >= 8 ? first : first & ~std::uint64_t{0} << (64 - 8 * count);
    }

    const char* data_ = nullptr;
    std::uint32_t entries_bytes_ = 0;
    std::uint16_t count_ = 0;
    std::uint8_t skip_ = 0;
};

// This is a hot path: it runs on the first read of every block, typically 4 KiB of short entries. It therefore avoids
// calls and compares eight bytes at a time. The over-read is safe because at least one head follows every entry.
inline const char* BlockView::body_defect() const noexcept {
    if (entries_bytes_ == 0) return "the block's size fields are inconsistent";
    const char* at = data_;
    const char* prefix = nullptr;
    std::uint64_t head_before = 0;
    for (std::size_t ordinal = 0; ordinal < count_; ++ordinal) {
        Record record;
        const char* const end = entry::read(at, entries_end(), record);
        if (end == nullptr) return "an entry is malformed";
        if (offset(ordinal) != static_cast<std::size_t>(at - data_)) return "an offset does not match its entry";
        if (!entry::padding_is_zero(record, end)) return "padding is not zero";
        const char* const key = record.key.data();
        if (ordinal == 0) prefix = key;
        if (record.key.size() < skip_ || !alike(key, prefix, skip_)) return "a key lacks the common prefix";
        const std::uint64_t its_head = head_of(key + skip_, record.key.size() - skip_);
        if (head(ordinal) != its_head) return "a key head does not match its key";
        if (ordinal != 0 && its_head <= head_before) { // otherwise the heads prove the order
            const Record before = this->record(ordinal - 1);
            const int order = its_head < head_before ? 1 : before.key.compare(record.key);
            if (order > 0 || (order == 0 && before.sequence <= record.sequence)) return "entries are out of order";
        }
        head_before = its_head;
        at = end;
    }
    if (at != entries_end()) return "unexpected bytes follow the last entry";
    const char* const offsets_end = entries_end() + count_ * std::size_t{10};
    if (!zeros({offsets_end, tail_bytes(count_) - count_ * std::size_t{10}})) return "padding is not zero";
    return nullptr;
}

// The last 24 bytes of a stored block:
//   u32 body bytes | u32 payload bytes | u16 count | u8 skip | u8 compression | u32 zero | u64 checksum
// The checksum covers all preceding bytes of the block. It is seeded with the store, the file and the offset.
struct BlockTrailer {
    std::size_t body_bytes = 0;
    std::size_t payload_bytes = 0;
    std::size_t count = 0;
    std::size_t skip = 0;
    compression::Kind compression = compression::Kind::none;

    static constexpr std::size_t bytes = 24;
    static constexpr std::size_t body_bytes_min = 24;          // one entry, one head, one offset
    static constexpr std::size_t stored_bytes_min = bytes + 8; // with the smallest payload

    // The size of a stored block, excluding the trailer. A body that compresses by more than a factor of expansion_max
    // is padded with zeros, so that a reader never has to allocate more than expansion_max times the bytes it has read.
    static std::size_t padded(std::size_t payload, std::size_t body) noexcept {
        return round_up(std::max(payload, (body + expansion_max - 1) / expansion_max), 8);
    }

    // Fills the last 24 bytes of `block`.
    void write(char* block, std::size_t stored_bytes, std::uint64_t seed) const noexcept {
        char* const at = block + stored_bytes - bytes;
        coding::store(at, static_cast<std::uint32_t>(body_bytes));
        coding::store(at + 4, static_cast<std::uint32_t>(payload_bytes));
        coding::store(at + 8, static_cast<std::uint16_t>(count));
        coding::store(at + 10, static_cast<std::uint8_t>(skip));
        coding::store(at + 11, static_cast<std::uint8_t>(compression));
        coding::store(at + 12, std::uint32_t{0});
        coding::store(at + 16, checksum64({block, stored_bytes - 8}, seed));
    }

    // Decodes the trailer without validating it. Do not trust the sizes until defect() has returned null.
    static BlockTrailer read(Bytes stored) noexcept {
        const char* const at = stored.data() + stored.size() - bytes;
        return {coding::load<std::uint32_t>(at), coding::load<std::uint32_t>(at + 4),
                coding::load<std::uint16_t>(at + 8), coding::load<std::uint8_t>(at + 10),
                static_cast<compression::Kind>(at[11])};
    }

    // Verifies the checksum, sizes and padding of a stored block, but not its body. Describes the corruption, or
    // returns null if there is none. `stored` must be at least as long as a trailer.
    const char* defect(Bytes stored, std::uint64_t seed) const noexcept {
        const Bytes covered = stored.substr(0, stored.size() - 8);
        if (coding::load<std::uint64_t>(stored.data() + covered.size()) != checksum64(covered, seed))
            return "the block's checksum does not match";
        const std::size_t room = stored.size() - bytes;
        if (coding::load<std::uint32_t>(stored.data() + room + 12) != 0) return "the block's trailer is malformed";
        if (static_cast<std::uint8_t>(compression) >= compression::kinds)
            return "the block's compression type is unknown";
        if (BlockView::entries_bytes(body_bytes, count) == 0 || payload_bytes > room ||
            padded(payload_bytes, body_bytes) != room ||
            (compression == compression::Kind::none && payload_bytes != body_bytes))
            return "the block's size fields are inconsistent";
        if (!zeros(stored.substr(payload_bytes, room - payload_bytes))) return "padding is not zero";
        return nullptr;
    }
};

} // namespace kvilt::table_file
