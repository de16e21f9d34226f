// Prefix compression: a group is a run of entries whose keys are delta-encoded.
// docs/formats/table.md, docs/decisions/0068-prefix-compression-in-groups.md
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

namespace kvilt::table_file {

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
        : at_(at + header_bytes), limit_(limit), left_(static_cast<std::uint8_t>(at[2])) {}

    bool has_next() const noexcept { return left_ != 0; }
    const char* position() const noexcept { return at_; } // the end of the last entry read

    // Decodes the next entry without rebuilding its key: `record.key` is the part after the first `shared` bytes.
    // Returns false if there is no next entry or it is malformed.
    [[gnu::always_inline]] bool next_delta(Record& record, std::size_t& shared) noexcept {
        std::uint64_t prefix = 0;
        if (!has_next() || !entry::take_varint(at_, limit_, prefix) || prefix > key_bytes_) return false;
        const char* const end = entry::read_unpadded(at_, limit_, record);
        if (end == nullptr || prefix + record.key.size() > key_bytes_max) return false;
        shared = static_cast<std::size_t>(prefix);
        key_bytes_ = shared + record.key.size();
        at_ = end;
        --left_;
        return true;
    }

    // Like next_delta(), but rebuilds the key in `buffer`, which has key_bytes_max bytes and holds the previous key.
    [[gnu::noinline]] bool next(Record& record, char* buffer) noexcept {
        std::size_t shared = 0;
        if (!next_delta(record, shared)) return false;
        std::copy(record.key.begin(), record.key.end(), buffer + shared);
        record.key = {buffer, key_bytes_};
        return true;
    }

    // Finds the newest version of `key` at or below `at`, and sets `found.key` to `key` itself. If the group has no
    // such version, returns false, and has_next() then tells whether it is malformed.
    [[gnu::always_inline]] bool find(Bytes key, Sequence at, Record& found) noexcept {
        prefetch_lines(at_, 6); // a typical group; each entry's position depends on the previous entry
        std::array<char, key_bytes_max + suffix_chunk> buffer;
        Record record;
        std::size_t shared = 0;
        if (!next_delta(record, shared)) return false;
        copy<prefix_chunk>(buffer.data(), record.key);
        while (key_bytes_ != key.size() || Bytes(buffer.data(), key_bytes_) != key || record.sequence > at) {
            if (!next_delta(record, shared)) return false;
            copy<suffix_chunk>(buffer.data() + shared, record.key);
        }
        found = {key, record.sequence, record.cell};
        return true;
    }

private:
    friend class DecodedGroup;

    // Parts of keys are copied in chunks of a fixed size where possible. Their own sizes vary at random, so a call of
    // memcpy would mispredict a branch.
    static constexpr std::size_t prefix_chunk = 128;
    static constexpr std::size_t suffix_chunk = 64;

    // Copies `bytes`, which lie in the group. May overwrite `chunk` bytes at `to`.
    template <std::size_t chunk>
    [[gnu::always_inline]] void copy(char* to, Bytes bytes) const noexcept {
        if (bytes.size() <= chunk && limit_ - bytes.data() >= std::ptrdiff_t{chunk}) [[likely]]
            std::memcpy(to, bytes.data(), chunk);
        else
            std::memcpy(to, bytes.data(), bytes.size());
    }

    const char* at_ = nullptr;
    const char* limit_ = nullptr;
    std::size_t left_ = 0;      // the number of entries not yet read
    std::size_t key_bytes_ = 0; // the length of the last key read
};

// The entries of one group with their keys rebuilt, and a position among them. A group is decoded once, in a tight
// loop, after which a step in either direction only moves a pointer.
//
// Groups are decoded into two buffers in turn, so a key stays valid until the second decode() after it. This lets a
// scan compare adjacent keys without copying them.
class DecodedGroup {
public:
    // Decodes `group` and moves to its first entry. Returns false if the group is malformed or empty.
    [[gnu::always_inline]] bool decode(GroupReader group) {
        swap_buffers();
        if (group.left_ > capacity_) [[unlikely]]
            grow(group.left_);
        Record record;
        std::size_t shared = 0;
        if (!group.next_delta(record, shared)) return false;
        Slot* slot = slots_.get();
        slot->set(record);
        while (group.has_next()) {
            const char* const before = record.key.data(); // in a slot, or earlier in the block than the next entry
            if (!group.next_delta(record, shared)) return false;
            ++slot;
            constexpr std::size_t chunk = GroupReader::prefix_chunk;
            if (shared <= chunk && record.key.size() <= GroupReader::suffix_chunk &&
                group.limit_ - record.key.data() >= std::ptrdiff_t{chunk}) [[likely]] {
                std::memcpy(slot->key, before, chunk);
                std::memcpy(slot->key + shared, record.key.data(), GroupReader::suffix_chunk);
            } else {
                join(slot->key, {before, shared}, record.key);
            }
            record.key = {slot->key, group.key_bytes_};
            slot->set(record);
        }
        current_ = slots_.get();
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
    const Record& next() noexcept { return (++current_)->record; }
    const Record& previous() noexcept { return (--current_)->record; }
    const Record& move_to_last() noexcept { return (current_ = last_)->record; }

private:
    struct Slot {
        Slot() noexcept {} // initializes nothing, because most of the memory is never used

        // Stores each field separately. GCC would copy a whole Record through the stack, in loads that are wider than
        // the stores before them. The resulting stalls tripled the time of decode().
        [[gnu::always_inline]] void set(const Record& from) noexcept {
            Record& to = *new (&record) Record;
            to.key = {from.key.data(), from.key.size()};
            to.sequence = from.sequence;
            to.cell.kind = from.cell.kind;
            to.cell.stamp = {from.cell.stamp.data(), from.cell.stamp.size()};
            to.cell.value = {from.cell.value.data(), from.cell.value.size()};
        }

        union {
            Record record;
        };
        char key[GroupReader::key_bytes_max];
    };

    [[gnu::noinline]] static void join(char* to, Bytes prefix, Bytes suffix) noexcept {
        std::memcpy(to, prefix.data(), prefix.size());
        std::memcpy(to + prefix.size(), suffix.data(), suffix.size());
    }
    [[gnu::noinline]] void grow(std::size_t count) {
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

[[gnu::noinline]] inline bool read_first_of_group(const char* at, const char* limit, Record& record) noexcept {
    std::size_t shared = 0;
    return GroupReader::starts_at(at, limit) && GroupReader(at, limit).next_delta(record, shared);
}

[[gnu::noinline]] inline Bytes first_key_of_group(const char* at, const char* limit) noexcept {
    Record record;
    std::size_t shared = 0;
    return GroupReader(at, limit).next_delta(record, shared) ? record.key : Bytes();
}

// Decodes the first entry of the restart point at `at`. Its key is stored whole.
[[gnu::always_inline]] inline bool read_first(const char* at, const char* limit, Record& record) noexcept {
    if (GroupReader::starts_at(at, limit)) return read_first_of_group(at, limit, record);
    return entry::read(at, limit, record) != nullptr;
}

[[gnu::noinline]] inline bool read_from_group(const char* at, const char* limit, Bytes key, Record& record) noexcept {
    GroupReader group(at, limit);
    return group.find(key, sequence_max, record) || (!group.has_next() && read_first_of_group(at, limit, record));
}

// Decodes the newest entry for `key` at this restart point or, if there is none, an entry with a different key.
[[gnu::always_inline]] inline bool read(const char* at, const char* limit, Bytes key, Record& record) noexcept {
    if (GroupReader::starts_at(at, limit)) return read_from_group(at, limit, key, record);
    return entry::read(at, limit, record) != nullptr;
}

} // namespace restart_point

} // namespace kvilt::table_file
