// An SSTable data block: the restart points, followed by their key heads and their offsets.
// docs/formats/table.md
//
//   stored block   payload | zeros | trailer (24 bytes)
//   body           restart points, each 8-byte aligned | u64 heads[count] | u16 offsets[count] | zeros to 8
//
// The payload is the body, possibly compressed. A restart point begins with a whole key, and is either one entry or a
// group of prefix-compressed entries. All keys in a block share a prefix of `skip` bytes. A key's head is the next
// eight bytes as a big-endian integer, so a search can compare integers instead of keys.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/encoding/entry_group.hpp>
#include <kvilt/table/compression.hpp>

#include <algorithm>
#include <array>

namespace kvilt::inline KVILT_ABI::detail::sstable {

inline constexpr std::size_t skip_max = 255;
inline constexpr std::size_t expansion_max = 1024; // maximum ratio of a body's size to its stored size

// A view of an 8-byte-aligned block body in memory. The body must pass check_body() before it is searched or read.
class BlockView {
public:
    BlockView() = default;
    BlockView(Bytes body, std::size_t count, std::size_t skip) noexcept
        : data_(body.data()), entries_bytes_(static_cast<std::uint32_t>(entries_bytes(body.size(), count))),
          count_(static_cast<std::uint16_t>(count)), skip_(static_cast<std::uint8_t>(skip)) {}

    // The total size of the entries in a body, or 0 if the body cannot hold `count` restart points.
    static std::size_t entries_bytes(std::size_t body, std::size_t count) noexcept {
        const std::size_t tail = tail_bytes(count);
        return count == 0 || body < tail + count * entry_unit || body % 8 != 0 ? 0 : body - tail;
    }
    static std::size_t tail_bytes(std::size_t count) noexcept { return count * 8 + round_up(count * 2, 8); }

    std::size_t count() const noexcept { return count_; } // the number of restart points
    const char* entries_end() const noexcept { return data_ + entries_bytes_; }
    std::uint64_t head(std::size_t restart) const noexcept {
        return coding::load<std::uint64_t>(entries_end() + restart * 8);
    }
    std::size_t offset(std::size_t restart) const noexcept {
        return std::size_t{coding::load<std::uint16_t>(entries_end() + count_ * std::size_t{8} + restart * 2)} *
               entry_unit;
    }
    const char* entry_at(std::size_t offset) const noexcept { return data_ + offset; }

    // The first entry of a restart point.
    Record first_record(std::size_t restart) const noexcept {
        Record record;
        restart_point::read_first(data_ + offset(restart), entries_end(), record);
        return record;
    }

    // Equals first_record(restart).key, but decodes less.
    [[KVILT_ALWAYS_INLINE]] Bytes first_key(std::size_t restart) const noexcept {
        const char* const at = data_ + offset(restart);
        if (GroupReader::starts_at(at, entries_end())) return restart_point::first_key_of_group(at, entries_end());
        Record record;
        entry::read(at, entries_end(), record);
        return record.key;
    }

    // The group at a restart point, which is empty if the restart point is a single entry.
    GroupReader group(std::size_t restart) const noexcept {
        const char* const at = data_ + offset(restart);
        return GroupReader::starts_at(at, entries_end()) ? GroupReader(at, entries_end()) : GroupReader();
    }

    // Calls GroupReader::find() for the group at a restart point.
    [[KVILT_NOINLINE]] bool find_in_group(std::size_t restart, Bytes key, Sequence at, Record& found) const noexcept {
        prefetch_lines(data_ + offset(restart), group_lines);
        return group(restart).find(key, at, found);
    }

    // Calls visit(const Record&) for every entry in order. The key is valid only during the call.
    template <class Visit>
    void for_each(Visit visit) const {
        std::array<char, GroupReader::key_bytes_max> key;
        for (std::size_t restart = 0; restart < count_; ++restart) {
            GroupReader entries = group(restart);
            if (!entries.has_next()) visit(first_record(restart));
            for (Record record; entries.next(record, key.data());) visit(record);
        }
    }

    // Prefetches the entry and the next few entries.
    void prefetch(std::size_t restart) const noexcept { prefetch_lines(data_ + offset(restart), 16); }

    // The first restart point whose first key is >= `key`, or count() if there is none. If a group precedes it, that
    // group may also hold keys >= `key`.
    std::size_t lower_bound(Bytes key) const noexcept { return lower_bound(key, guess(key)); }

    // lower_bound() split into two steps. guess() compares only heads, and is correct if the key has the block's common
    // prefix and no other key shares its head. The second step confirms the guess by reading that entry, which the
    // caller is about to read anyway.
    std::size_t guess(Bytes key) const noexcept {
        return first_head(0, count_, key.size() < skip_ ? 0 : coding::head(key.substr(skip_)));
    }
    std::size_t lower_bound(Bytes key, std::size_t guess) const noexcept {
        if (skip_ != 0) {
            const Bytes prefix = first_key(std::min(guess, count() - 1)).substr(0, skip_);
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
            if (first_key(middle) < key)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }

    // Describes the corruption in the body, or returns null if there is none. In a valid body the entries are
    // contiguous and sorted, and the heads, offsets and padding match them.
    const char* check_body() const noexcept;

private:
    const char* check_group(const char* at, Record& first, const char*& end) const noexcept;

    // `order` is the result of comparing the two keys.
    static bool in_order(int order, Sequence before, Sequence after) noexcept {
        return order < 0 || (order == 0 && before > after);
    }

    std::size_t first_head(std::size_t low, std::size_t length, std::uint64_t wanted) const noexcept {
        while (length > 0) {
            const std::size_t half = length / 2;
            low += head(low + half) < wanted ? length - half : 0;
            length = half;
        }
        return low;
    }

    // Compares eight bytes at a time, so it may read up to eight bytes past the end of either range.
    static bool equal_bytes(const char* a, const char* b, std::size_t count) noexcept {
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
inline const char* BlockView::check_body() const noexcept {
    if (entries_bytes_ == 0) return "the block's size fields are inconsistent";
    const char* at = data_;
    const char* prefix = nullptr;
    std::uint64_t head_before = 0;
    for (std::size_t restart = 0; restart < count_; ++restart) {
        Record record;
        const char* end = entry::read(at, entries_end(), record);
        if (end == nullptr) [[unlikely]] {
            Record first; // copies, so that `record` and `end` can stay in registers
            const char* group_end = nullptr;
            if (const char* why = check_group(at, first, group_end)) return why;
            record = first;
            end = group_end;
        } else if (!entry::padding_is_zero(record, end)) {
            return "padding is not zero";
        }
        if (offset(restart) != static_cast<std::size_t>(at - data_)) return "an offset does not match its entry";
        const char* const key = record.key.data();
        if (restart == 0) prefix = key;
        if (record.key.size() < skip_ || !equal_bytes(key, prefix, skip_)) return "a key lacks the common prefix";
        const std::uint64_t its_head = head_of(key + skip_, record.key.size() - skip_);
        if (head(restart) != its_head) return "a key head does not match its key";
        if (restart != 0 && its_head <= head_before) { // otherwise the heads prove the order
            const Record before = first_record(restart - 1);
            const int order = its_head < head_before ? 1 : before.key.compare(record.key);
            if (!in_order(order, before.sequence, record.sequence)) return "entries are out of order";
        }
        head_before = its_head;
        at = end;
    }
    if (at != entries_end()) return "unexpected bytes follow the last entry";
    const char* const offsets_end = entries_end() + count_ * std::size_t{10};
    if (!zeros({offsets_end, tail_bytes(count_) - count_ * std::size_t{10}})) return "padding is not zero";
    return nullptr;
}

// Validates the group at `at`, including the order of its last entry and the next restart point. Sets `first` to its
// first entry, which the caller validates, and `end` to the end of its padding.
[[KVILT_NOINLINE]] inline const char* BlockView::check_group(const char* at, Record& first,
                                                             const char*& end) const noexcept {
    constexpr const char* malformed = "an entry is malformed";
    constexpr const char* unordered = "entries are out of order";
    if (!restart_point::read_first_of_group(at, entries_end(), first)) return malformed;
    std::array<char, GroupReader::key_bytes_max> buffer;
    GroupReader entries(at, entries_end());
    Record last;
    if (!entries.next(last, buffer.data())) return malformed;
    while (entries.has_next()) {
        Record delta;
        std::size_t shared = 0;
        if (!entries.next_delta(delta, shared)) return malformed;
        if (shared < skip_) return "a key lacks the common prefix";
        if (!in_order(last.key.substr(shared).compare(delta.key), last.sequence, delta.sequence)) return unordered;
        std::copy(delta.key.begin(), delta.key.end(), buffer.data() + shared);
        last = {{buffer.data(), shared + delta.key.size()}, delta.sequence, {}};
    }
    end = at + round_up(static_cast<std::size_t>(entries.position() - at), entry_unit);
    if (!zeros({entries.position(), end})) return "padding is not zero";
    Record next;
    if (!restart_point::read_first(end, entries_end(), next))
        return nullptr; // the last restart point, or the caller fails
    return in_order(last.key.compare(next.key), last.sequence, next.sequence) ? nullptr : unordered;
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

    // Decodes the trailer without validating it. Do not trust the sizes until check() has returned null.
    static BlockTrailer read(Bytes stored) noexcept {
        const char* const at = stored.data() + stored.size() - bytes;
        return {coding::load<std::uint32_t>(at), coding::load<std::uint32_t>(at + 4),
                coding::load<std::uint16_t>(at + 8), coding::load<std::uint8_t>(at + 10),
                static_cast<compression::Kind>(at[11])};
    }

    // Verifies the checksum, sizes and padding of a stored block, but not its body. Describes the corruption, or
    // returns null if there is none. `stored` must be at least as long as a trailer.
    const char* check(Bytes stored, std::uint64_t seed) const noexcept {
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

} // namespace kvilt::inline KVILT_ABI::detail::sstable
