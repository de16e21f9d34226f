// Prefix compression: a group is a run of entries whose keys are delta-encoded.
// docs/formats/table.md, docs/decisions/0068-prefix-compress-keys-in-groups.md
//
//   group  0x80 0x00 | u8 count | count times: varint shared | entry without padding | zeros to 8
//
// An entry's key is the first `shared` bytes of the previous key, followed by the key bytes in the entry. The first
// entry shares nothing.
#pragma once

#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/encoding/entry.hpp>

#include <array>
#include <memory>
#include <new>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// The number of cache lines to prefetch for a typical entry and for a typical group.
inline constexpr std::size_t entry_lines = 3;
inline constexpr std::size_t group_lines = 6;

// Copies a record whose fields were written just before. GCC would otherwise use loads that are wider than those
// stores, and the resulting stalls tripled the time to decode a group.
[[KVILT_ALWAYS_INLINE]] inline void copy_fields(const Record& from, Record& to) noexcept {
    const auto copy = [](const Bytes& bytes) KVILT_INLINE_LAMBDA {
        const char* data = bytes.data();
        KVILT_OPAQUE(data);
        return Bytes(data, bytes.size());
    };
    to.key = copy(from.key);
    to.sequence = from.sequence;
    to.cell.kind = from.cell.kind;
    to.cell.stamp = copy(from.cell.stamp);
    to.cell.value = copy(from.cell.value);
}

// Decodes the entries of one group in order. Never reads at or past `limit`, so it is safe on corrupt input.
class GroupReader {
public:
    static constexpr std::size_t header_bytes = 3;
    static constexpr std::size_t key_bytes_max = 1024; // lets readers rebuild keys in a buffer of fixed size

    static bool starts_at(const char* at, const char* limit) noexcept {
        return limit - at >= std::ptrdiff_t{entry_unit} && coding::load<std::uint16_t>(at) == group_marker;
    }

    GroupReader() = default; // an empty group
    // Requires starts_at(at, limit).
    GroupReader(const char* at, const char* limit) noexcept
        : at_(at + header_bytes), limit_(limit),
          short_limit_(limit - at > std::ptrdiff_t{chunk_bytes} ? limit - chunk_bytes : at),
          left_(static_cast<std::uint8_t>(at[2])) {}

    bool has_next() const noexcept { return left_ != 0; }
    const char* position() const noexcept { return at_; } // the end of the last entry read

    // Decodes the next entry without rebuilding its key: `record.key` is the part after the first `shared` bytes.
    // Returns false if there is no next entry or it is malformed.
    [[KVILT_ALWAYS_INLINE]] bool next_delta(Record& record, std::size_t& shared) noexcept {
        if (!has_next()) return false;
        ShortDelta delta;
        if (!next_short(delta)) [[unlikely]]
            return next_any(record, shared);
        shared = delta.shared;
        delta.decode(record);
        return true;
    }

    // Like next_delta(), but rebuilds the key in `buffer`, which has key_bytes_max bytes and holds the previous key.
    [[KVILT_NOINLINE]] bool next(Record& record, char* buffer) noexcept {
        std::size_t shared = 0;
        if (!next_delta(record, shared)) return false;
        std::copy(record.key.begin(), record.key.end(), buffer + shared);
        record.key = {buffer, key_bytes_};
        return true;
    }

    // Finds the newest version of `key` at or below `at`, and sets `found.key` to `key` itself. If the group has no
    // such version, returns false, and has_next() then tells whether it is malformed.
    [[KVILT_ALWAYS_INLINE]] bool find(Bytes key, Sequence at, Record& found) noexcept {
        std::array<char, key_bytes_max + chunk_bytes> buffer;
        ShortDelta delta;
        bool is_short = has_next() && next_short(delta);
        if (is_short) copy_first_key(buffer.data(), delta);
        while (is_short) {
            if (key_bytes_ == key.size() && (key.empty() || std::memcmp(buffer.data(), key.data(), key.size()) == 0)) {
                delta.decode(found);
                found.key = key;
                if (found.sequence <= at) return true;
            }
            is_short = has_next() && next_short(delta);
            if (is_short) copy_chunks(buffer.data() + delta.shared, delta.key, delta.key_bytes);
        }
        GroupReader rest = *this; // a copy, so that this object can stay in registers
        while (rest.next(found, buffer.data())) {
            if (found.key != key || found.sequence > at) continue;
            found.key = key;
            return true;
        }
        left_ = rest.left_;
        return false;
    }

private:
    friend class DecodedGroup;

    // Parts of keys are copied in chunks of a fixed size. Their own sizes vary at random, so a call of memcpy would
    // mispredict a branch.
    static constexpr std::size_t chunk_bytes = 64;

    // May read and write up to chunk_bytes more than `bytes`.
    [[KVILT_ALWAYS_INLINE]] static void copy_chunks(char* to, const char* from, std::size_t bytes) noexcept {
        std::memcpy(to, from, chunk_bytes);
        if (bytes <= chunk_bytes) [[likely]]
            return;
        for (std::size_t at = chunk_bytes; at < bytes; at += chunk_bytes) {
            std::memcpy(to + at, from + at, chunk_bytes);
            KVILT_SIDE_EFFECT(); // keeps the compiler from turning the loop into a call
        }
    }

    // An entry of the usual kind, which has no stamp, a value of less than 128 bytes and a sequence number below 2^35.
    struct ShortDelta {
        std::size_t shared;
        const char* key;
        std::size_t key_bytes;
        std::size_t value_bytes;
        std::uint64_t varint; // begins with the sequence number
        std::uint64_t ends;   // has the high bit of each byte that could end it
        RecordKind kind;

        [[KVILT_ALWAYS_INLINE]] void decode(Record& record) const noexcept {
            const std::uint64_t of_7 = varint & (ends ^ (ends - 1));
            const std::uint64_t of_14 = (of_7 & 0x007f'007f) | (of_7 >> 1 & 0x3f80'3f80);
            record.sequence = (of_14 & 0x3fff) | (of_14 >> 2 & 0x0fff'c000) | of_7 >> 32 << 28;
            record.key = {key, key_bytes};
            record.cell = {kind, {key + key_bytes, 0}, {key + key_bytes, value_bytes}};
        }
    };

    // Reads the next entry if it is of the usual kind, is valid and is followed by at least chunk_bytes. Otherwise
    // changes nothing. Requires has_next().
    //
    // The key length takes one or two bytes at random, so both cases are decoded without a branch. If it or `shared`
    // has a third byte, the result exceeds key_bytes_max.
    [[KVILT_ALWAYS_INLINE]] bool next_short(ShortDelta& delta) noexcept {
        if (at_ >= short_limit_) [[unlikely]]
            return false;
        const auto* at = reinterpret_cast<const std::uint8_t*>(at_);
        std::size_t shared = *at++;
        if (shared >= 0x80) [[unlikely]]
            shared = (shared & 0x7f) | std::size_t{*at++} << 7;
        const std::size_t first = at[0];
        const std::size_t wide = first >> 7;
        at += wide; // now at the key length's last byte
        const std::size_t key = (first >> 2 & 0x1f) | (std::size_t{at[0]} * wide) << 5;
        const std::size_t value = at[1];
        const auto varint = coding::load<std::uint64_t>(reinterpret_cast<const char*>(at + 2));
        const std::uint64_t ends = ~varint & 0x80'8080'8080;
        if ((first & 2) != 0 || (value & 0x80) != 0 || ends == 0 || shared > key_bytes_ || shared + key > key_bytes_max)
            [[unlikely]]
            return false;
        const char* const data =
            reinterpret_cast<const char*>(at) + 3 + static_cast<unsigned>(std::countr_zero(ends)) / 8;
        if (short_limit_ - data < static_cast<std::ptrdiff_t>(key + value)) [[unlikely]]
            return false;
        delta = {shared, data, key, value, varint, ends, static_cast<RecordKind>(first & 1)};
        key_bytes_ = shared + key;
        at_ = data + key + value;
        --left_;
        return true;
    }

    // A whole key often needs a second chunk, so copying two is faster than mispredicting which.
    [[KVILT_ALWAYS_INLINE]] void copy_first_key(char* to, const ShortDelta& first) const noexcept {
        if (first.key_bytes <= 2 * chunk_bytes && limit_ - first.key >= std::ptrdiff_t{2 * chunk_bytes}) [[likely]]
            std::memcpy(to, first.key, 2 * chunk_bytes);
        else
            copy_chunks(to, first.key, first.key_bytes);
    }

    // The slow path of next_delta(), which handles any entry.
    [[KVILT_NOINLINE]] bool next_any(Record& record, std::size_t& shared) noexcept {
        std::uint64_t prefix = 0;
        if (!entry::take_varint(at_, limit_, prefix) || prefix > key_bytes_) return false;
        const char* const end = entry::read_any<1>(at_, limit_, record);
        if (end == nullptr || prefix + record.key.size() > key_bytes_max) return false;
        shared = static_cast<std::size_t>(prefix);
        key_bytes_ = shared + record.key.size();
        at_ = end;
        --left_;
        return true;
    }

    const char* at_ = nullptr;
    const char* limit_ = nullptr;
    const char* short_limit_ = nullptr; // a ShortDelta starts before this address and does not extend beyond it
    std::size_t left_ = 0;              // the number of entries not yet read
    std::size_t key_bytes_ = 0;         // the length of the last key read
};

// The entries of one group with their keys rebuilt, and a position among them. A group is decoded once, in a tight
// loop, after which a step in either direction only moves a pointer.
//
// Groups are decoded into two buffers in turn, so a key stays valid until the second decode() after it. This lets a
// scan compare adjacent keys without copying them.
class DecodedGroup {
public:
    // Decodes `group` and moves to its first entry. Returns false if the group is malformed or empty.
    [[KVILT_ALWAYS_INLINE]] bool decode(GroupReader group) {
        swap_buffers();
        if (group.left_ > capacity_) [[unlikely]]
            grow(group.left_);
        Slot* slot = slots_.get();
        current_ = slot;
        GroupReader::ShortDelta delta;
        Record record;
        if (!group.has_next() || !group.next_short(delta)) [[unlikely]]
            return decode_rest(group, slot, nullptr);
        delta.decode(record);
        slot->set(record);
        while (group.has_next()) {
            const char* const before = record.key.data(); // in a slot, or earlier in the block than the next entry
            if (!group.next_short(delta)) [[unlikely]]
                return decode_rest(group, slot + 1, before);
            ++slot;
            GroupReader::copy_chunks(slot->key, before, delta.shared);
            GroupReader::copy_chunks(slot->key + delta.shared, delta.key, delta.key_bytes);
            delta.decode(record);
            record.key = {slot->key, group.key_bytes_};
            slot->set(record);
        }
        last_ = slot;
        return true;
    }

    // A caller that has no use for the current group can call this, so that the next decode() reuses its buffer.
    void swap_buffers() noexcept {
        std::swap(slots_, spare_slots_);
        std::swap(capacity_, spare_capacity_);
    }

    // The remaining functions require that decode() has succeeded.
    const Record& record() const noexcept { return current_->record; }
    bool is_at_first() const noexcept { return current_ == slots_.get(); }
    bool is_at_last() const noexcept { return current_ == last_; }
    void next() noexcept { ++current_; }
    void previous() noexcept { --current_; }
    void move_to_last() noexcept { current_ = last_; }

private:
    struct Slot {
        Slot() noexcept {} // initializes nothing, because most of the memory is never used

        [[KVILT_ALWAYS_INLINE]] void set(const Record& from) noexcept { copy_fields(from, *new (&record) Record); }

        union {
            Record record;
        };
        char key[GroupReader::key_bytes_max + GroupReader::chunk_bytes];
    };

    // The slow path of decode(). `before` is the previous key, if there is one.
    [[KVILT_NOINLINE]] bool decode_rest(GroupReader group, Slot* slot, const char* before) noexcept {
        do {
            Record record;
            std::size_t shared = 0;
            if (!group.next_delta(record, shared)) return false;
            if (before != nullptr) {
                std::memcpy(slot->key, before, shared);
                std::memcpy(slot->key + shared, record.key.data(), record.key.size());
                record.key = {slot->key, group.key_bytes_};
            }
            slot->set(record);
            before = record.key.data();
            last_ = slot++;
        } while (group.has_next());
        return true;
    }
    [[KVILT_NOINLINE]] void grow(std::size_t count) {
        const std::size_t capacity = round_up(count, 16); // kvilt writes at most 16 entries, but the format allows 255
        slots_.reset(new Slot[capacity]);
        capacity_ = static_cast<std::uint32_t>(capacity);
    }

    std::unique_ptr<Slot[]> slots_{};
    std::unique_ptr<Slot[]> spare_slots_{};
    const Slot* current_ = nullptr;
    const Slot* last_ = nullptr;
    std::uint32_t capacity_ = 0;
    std::uint32_t spare_capacity_ = 0;
};

// A restart point is either a single entry or a group. These functions return false if it is malformed.

namespace restart_point {

[[KVILT_NOINLINE]] inline bool read_first_of_group(const char* at, const char* limit, Record& record) noexcept {
    std::size_t shared = 0;
    return GroupReader::starts_at(at, limit) && GroupReader(at, limit).next_delta(record, shared);
}

[[KVILT_NOINLINE]] inline Bytes first_key_of_group(const char* at, const char* limit) noexcept {
    Record record;
    std::size_t shared = 0;
    return GroupReader(at, limit).next_delta(record, shared) ? record.key : Bytes();
}

// Decodes the first entry of the restart point at `at`. Its key is stored whole.
[[KVILT_ALWAYS_INLINE]] inline bool read_first(const char* at, const char* limit, Record& record) noexcept {
    if (GroupReader::starts_at(at, limit)) return read_first_of_group(at, limit, record);
    return entry::read(at, limit, record) != nullptr;
}

[[KVILT_NOINLINE]] inline bool read_from_group(const char* at, const char* limit, Bytes key, Record& record) noexcept {
    GroupReader group(at, limit);
    return group.find(key, sequence_max, record) || (!group.has_next() && read_first_of_group(at, limit, record));
}

// Decodes the newest entry for `key` at this restart point or, if there is none, an entry with a different key.
[[KVILT_ALWAYS_INLINE]] inline bool read(const char* at, const char* limit, Bytes key, Record& record) noexcept {
    if (GroupReader::starts_at(at, limit)) return read_from_group(at, limit, key, record);
    return entry::read(at, limit, record) != nullptr;
}

} // namespace restart_point

} // namespace kvilt::inline KVILT_ABI::detail::sstable
