// The part of the key space that is reserved for maps and tables (collections/). Their rows share the engine with a
// store's plain keys, and are distinguished by a marker prefix. Store rejects such keys, and its scans skip them.
// docs/formats/maps.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Part of the on-disk format. The byte 0xFF never occurs in UTF-8.
inline constexpr Bytes row_marker("\xffkvilt:m");
inline constexpr Bytes rows_end("\xffkvilt:n"); // the smallest key after all row keys

// The key of the catalogue's root: the prefix of map number 0, with nothing after it.
inline constexpr Bytes map_catalogue_key("\xffkvilt:m\0", 9);

// The keys of table rows start with the same bytes, followed by the table's number.
inline constexpr Bytes table_marker = map_catalogue_key;

// The entries of a local index start with these bytes and the index's 8-byte number. They continue like the key of
// their row, up to the end of its partition key, and that part places them.
inline constexpr Bytes local_index_marker("\xffkvilt:m\0\xf9\0", 11);
inline constexpr std::size_t local_index_prefix_bytes = local_index_marker.size() + 8;

// Removes the prefix of a local index, if the key has one.
inline Bytes without_local_index(Bytes key) noexcept {
    if (key.size() < local_index_prefix_bytes || !key.starts_with(local_index_marker)) return key;
    return key.substr(local_index_prefix_bytes);
}

// The first-byte test rules out almost every key.
[[KVILT_ALWAYS_INLINE]] inline bool is_row_key(Bytes key) noexcept {
    return !key.empty() && key.front() == row_marker.front() && key.starts_with(row_marker);
}

// Whether the key belongs to the catalogue. Apart from the root, catalogue keys look like table rows with an invalid
// table number.
inline bool is_in_catalogue(Bytes key) noexcept {
    return key == map_catalogue_key || key.starts_with(Bytes("\xffkvilt:m\0\xf8\0", 11));
}

// The operation of the error with which a ring refuses to change a catalogue key that may be newer on absent nodes.
inline constexpr const char* confirming_catalogue = "confirm catalogue";

// The start of the catalogue keys that hold the id sequences of tables.
inline constexpr Bytes sequence_key_prefix("\xffkvilt:m\0\xf8\0s", 12);

// Whether a put is a small change to the catalogue. A full store accepts it like an erase, because dropping a
// collection starts with one.
inline bool is_catalogue_update(Bytes key, Bytes value) noexcept {
    return is_row_key(key) && is_in_catalogue(key) && value.size() <= 64_KiB;
}

// Appends two bytes to a table row's key. They hold the length of the key's leading part, up to the end of the
// partition key. Only that part selects the shard, so rows with the same partition key stay together. The suffix does
// not affect the order of rows, because two row keys always differ before it.
inline void append_placed_bytes(std::string& key, std::size_t placed) {
    key.push_back(static_cast<char>(placed >> 8));
    key.push_back(static_cast<char>(placed));
}

inline std::size_t load_placed_bytes(Bytes key) noexcept {
    const auto high = static_cast<unsigned char>(key[key.size() - 2]);
    const auto low = static_cast<unsigned char>(key.back());
    return std::size_t{high} << 8 | low;
}

[[KVILT_NOINLINE]] inline Bytes placed_part_of_row(Bytes key) noexcept {
    if (key.size() < table_marker.size() + 2 || !key.starts_with(table_marker)) return key;
    return without_local_index(key.substr(0, load_placed_bytes(key)));
}

// Returns the part of a key that the partition policy sees.
[[KVILT_ALWAYS_INLINE]] inline Bytes placed_part(Bytes key) noexcept {
    return is_row_key(key) ? placed_part_of_row(key) : key;
}

[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> refuse_row_key() {
    return failure(Errc::invalid_argument, "use key",
                   "keys that start with the bytes FF \"kvilt:m\" are reserved for maps and tables: use kvilt::Map, "
                   "kvilt::Table, or another key");
}

// Keeps Store's operations away from the rows of collections.
[[KVILT_ALWAYS_INLINE]] inline Result<void> check_no_row_key(Bytes key) {
    if (is_row_key(key)) [[unlikely]]
        return refuse_row_key();
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail
