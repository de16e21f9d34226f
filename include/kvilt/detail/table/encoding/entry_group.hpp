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
        : at_(at + header_bytes), limit_(limit), count_(static_cast<std::uint8_t>(at[2])) {}

    std::size_t entries_read() const noexcept { return read_; }
    bool has_next() const noexcept { return read_ != count_; }
    const char* position() const noexcept { return at_; } // the end of the last entry read

    // Decodes the next entry without rebuilding its key: `record.key` is the part after the first `shared` bytes.
    // Returns false if there is no next entry or it is malformed.
    [[gnu::always_inline]] bool next_delta(Record& record, std::size_t& shared) noexcept {
        std::uint64_t prefix = 0;
        if (!has_next() || !entry::take_varint(at_, limit_, prefix) || prefix > key_bytes_) return false;
        const char* const end = entry::read<1>(at_, limit_, record);
        if (end == nullptr || prefix + record.key.size() > key_bytes_max) return false;
        shared = static_cast<std::size_t>(prefix);
        key_bytes_ = shared + record.key.size();
        at_ = end;
        ++read_;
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

    // Finds the newest version of `key` at or below `at`, and sets `found.key` to `key` itself. No key is
    // rebuilt. If the group has no such version, returns false, and has_next() then tells whether it is malformed.
    [[gnu::noinline]] bool find(Bytes key, Sequence at, Record& found) noexcept {
        prefetch_lines(at_, 12);    // a typical group; each entry's position depends on the previous entry
        GroupReader reader = *this; // a copy can stay in registers
        Record record;
        std::size_t matched = 0; // the length of the prefix that `key` shares with the current key
        for (std::size_t shared = 0; reader.next_delta(record, shared);) {
            if (shared <= matched)
                matched = shared + common_prefix(record.key, {key.data() + shared, key.size() - shared});
            if (matched != key.size() || reader.key_bytes_ != key.size() || record.sequence > at) continue;
            found = {key, record.sequence, record.cell};
            return true;
        }
        *this = reader;
        return false;
    }

private:
    const char* at_ = nullptr;
    const char* limit_ = nullptr;
    std::size_t count_ = 0;
    std::size_t read_ = 0;
    std::size_t key_bytes_ = 0; // the length of the last key read
};

// A restart point is either a single entry or a group. These functions return false if it is malformed.
namespace restart_point {

[[gnu::noinline]] inline bool read_first_of_group(const char* at, const char* limit, Record& record) noexcept {
    std::size_t shared = 0;
    return GroupReader::starts_at(at, limit) && GroupReader(at, limit).next_delta(record, shared);
}

// Decodes the first entry of the restart point at `at`. Its key is stored whole.
[[gnu::always_inline]] inline bool read_first(const char* at, const char* limit, Record& record) noexcept {
    return entry::read(at, limit, record) != nullptr || read_first_of_group(at, limit, record);
}

[[gnu::noinline]] inline bool read_from_group(const char* at, const char* limit, Bytes key, Record& record) noexcept {
    if (!GroupReader::starts_at(at, limit)) return false;
    GroupReader group(at, limit);
    return group.find(key, sequence_max, record) || (!group.has_next() && read_first_of_group(at, limit, record));
}

// Decodes the newest entry for `key` at this restart point or, if there is none, an entry with a different key.
[[gnu::always_inline]] inline bool read(const char* at, const char* limit, Bytes key, Record& record) noexcept {
    return entry::read(at, limit, record) != nullptr || read_from_group(at, limit, key, record);
}

} // namespace restart_point

} // namespace kvilt::table_file
