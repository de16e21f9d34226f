// The encoding of one entry in an SSTable data block.
// docs/formats/table.md
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <bit>
#include <cstring>

namespace kvilt::inline KVILT_ABI::detail::sstable {

inline constexpr std::size_t entry_unit = 8; // alignment of restart points

// The first two bytes of a group (entry_group.hpp). They are an overlong varint, which no entry starts with.
inline constexpr std::uint16_t group_marker = 0x0080;

inline std::size_t common_prefix(Bytes a, Bytes b) noexcept {
    const std::size_t limit = std::min(a.size(), b.size());
    std::size_t at = 0;
    for (; at + 8 <= limit; at += 8) {
        const auto different = coding::load<std::uint64_t>(a.data() + at) ^ coding::load<std::uint64_t>(b.data() + at);
        if (different != 0) return at + static_cast<unsigned>(std::countr_zero(different)) / 8;
    }
    while (at < limit && a[at] == b[at]) ++at;
    return at;
}

using coding::compare_keys;

inline bool zeros(Bytes bytes) noexcept {
    return std::all_of(bytes.begin(), bytes.end(), [](char byte) { return byte == 0; });
}

// entry  varint key_bytes << 2 | has_stamp << 1 | kind | varint value_bytes | varint sequence
//        | varint stamp_bytes, if has_stamp | key | stamp | value | zeros to 8
//
// Entries inside a group have no padding, so they use an `alignment` of 1.

namespace entry {

inline constexpr std::size_t varint_bytes(std::uint64_t value) noexcept {
    return (static_cast<std::size_t>(std::bit_width(value | 1)) * 9 + 64) / 64; // divides by 7 and rounds up
}

// Copies `bytes` and returns the end of the copy. 8 to 16 bytes, the usual size of a key, need no call.
[[KVILT_ALWAYS_INLINE]] inline char* put_bytes(char* to, Bytes bytes) noexcept {
    if (bytes.size() < 8 || bytes.size() > 16) return std::copy(bytes.begin(), bytes.end(), to);
    std::memcpy(to, bytes.data(), 8);
    std::memcpy(to + bytes.size() - 8, bytes.data() + bytes.size() - 8, 8);
    return to + bytes.size();
}

// The encoded size of `record`, including padding.
template <std::size_t alignment = entry_unit>
[[KVILT_ALWAYS_INLINE]] inline std::size_t bytes(const Record& record) noexcept {
    const std::size_t key = record.key.size(), stamp = record.cell.stamp.size(), value = record.cell.value.size();
    const std::size_t header = varint_bytes(key << 2) + varint_bytes(value) + varint_bytes(record.sequence) +
                               (stamp == 0 ? 0 : varint_bytes(stamp));
    return round_up(header + key + stamp + value, alignment);
}

// Encodes `record` at `to` and returns the address of its key. `size` must equal bytes(record).
template <std::size_t alignment = entry_unit>
[[KVILT_ALWAYS_INLINE]] inline const char* write(char* to, const Record& record, std::size_t size) noexcept {
    const Cell& cell = record.cell;
    std::memset(to + size - alignment, 0, alignment); // the padding; the data may overwrite it
    to = coding::put_varint(to, record.key.size() << 2 | (cell.stamp.empty() ? 0U : 2U) |
                                    static_cast<std::uint8_t>(cell.kind));
    to = coding::put_varint(to, cell.value.size());
    to = coding::put_varint(to, record.sequence);
    if (!cell.stamp.empty()) to = coding::put_varint(to, cell.stamp.size());
    const char* const key = to;
    to = put_bytes(to, record.key);
    to = std::copy(cell.stamp.begin(), cell.stamp.end(), to);
    put_bytes(to, cell.value);
    return key;
}

[[KVILT_ALWAYS_INLINE]] inline bool take_varint(const char*& at, const char* limit, std::uint64_t& value) noexcept {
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
    [[KVILT_ALWAYS_INLINE]] static bool fits(std::uint64_t word) noexcept {
        return (word & 0x82) == 0 && (word & 0x80'8000) != 0x80'8000 && varint_ends(word) != 0;
    }

    // Requires fits(word).
    [[KVILT_ALWAYS_INLINE]] explicit ShortHeader(std::uint64_t word) noexcept {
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
    [[KVILT_ALWAYS_INLINE]] static std::size_t size_bytes(std::uint64_t word) noexcept { return 2 + (word >> 15 & 1); }

    // Sets the high bit of every byte after the lengths that could terminate a varint.
    [[KVILT_ALWAYS_INLINE]] static std::uint64_t varint_ends(std::uint64_t word) noexcept {
        return (~word & highs) >> 8 * size_bytes(word);
    }
};

// The slow path of read(), which handles any header.
template <std::size_t alignment>
[[KVILT_NOINLINE]] const char* read_any(const char* at, const char* limit, Record& record) noexcept {
    if (limit - at < 2 || coding::load<std::uint16_t>(at) == group_marker) return nullptr;
    const char* const begin = at;
    std::uint64_t key = 0, value = 0, sequence = 0, stamp = 0;
    if (!take_varint(at, limit, key) || !take_varint(at, limit, value) || !take_varint(at, limit, sequence))
        return nullptr;
    const auto kind = static_cast<RecordKind>(key & 1);
    if ((key & 2) != 0 && !take_varint(at, limit, stamp)) return nullptr;
    key >>= 2;
    constexpr std::size_t key_most = key_bytes_max + key_prefix_bytes_max;
    if (key > key_most || value > value_bytes_max || stamp > stamp_bytes_max || sequence > sequence_max) return {};
    const std::size_t bytes = round_up(static_cast<std::size_t>(at - begin) + key + stamp + value, alignment);
    if (bytes > static_cast<std::size_t>(limit - begin)) return nullptr;
    record = {{at, key}, sequence, {kind, {at + key, stamp}, {at + key + stamp, value}}};
    return begin + bytes;
}

// Decodes the entry at `at` into `record`. Returns the end of the entry, including padding, or null if the entry is
// malformed or a group starts at `at`. Never reads at or past `limit`, so it is safe on corrupt input.
[[KVILT_ALWAYS_INLINE]] inline const char* read(const char* at, const char* limit, Record& record) noexcept {
    if (limit - at < std::ptrdiff_t{entry_unit}) [[unlikely]]
        return read_any<entry_unit>(at, limit, record);
    const std::uint64_t word = coding::load<std::uint64_t>(at);
    if (!ShortHeader::fits(word)) [[unlikely]]
        return read_any<entry_unit>(at, limit, record);
    const ShortHeader header(word);
    const std::size_t key = word >> 2 & 0x1f;
    const std::size_t bytes = round_up(header.bytes + key + header.value, entry_unit);
    if (bytes > static_cast<std::size_t>(limit - at)) [[unlikely]]
        return nullptr;
    const char* const data = at + header.bytes;
    record.key = {data, key};
    record.sequence = header.sequence;
    record.cell = {static_cast<RecordKind>(word & 1), {data + key, 0}, {data + key, header.value}};
    return at + bytes;
}

// Whether a decoded entry's padding is all zeros. `end` is the pointer that read() returned.
inline bool padding_is_zero(const Record& record, const char* end) noexcept {
    const auto padding = static_cast<std::size_t>(end - record.cell.value.data()) - record.cell.value.size();
    return padding == 0 || coding::load<std::uint64_t>(end - entry_unit) >> (64 - 8 * padding) == 0;
}

} // namespace entry

} // namespace kvilt::inline KVILT_ABI::detail::sstable
