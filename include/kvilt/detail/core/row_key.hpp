// The part of the key space that belongs to maps and tables (collections/). They keep their rows in the same engines as
// the other keys of a store, under keys that begin with a marker. The calls of Store refuse such keys, and its scans
// skip them.
// docs/formats/maps.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>

#include <string>

namespace kvilt {

// Part of the file format. No text in UTF-8 contains the byte FF.
inline constexpr Bytes row_marker("\xffkvilt:m");
inline constexpr Bytes behind_rows("\xffkvilt:n"); // the least key above all that begin with the marker

// The list of all maps and tables of a store is the value of this key: map number 0, and nothing behind it.
inline constexpr Bytes map_catalogue_key("\xffkvilt:m\0", 9);

// The keys of the rows of tables begin with these bytes, too, and go on with the number of the table.
inline constexpr Bytes table_marker = map_catalogue_key;

// The first test alone decides about almost every key.
[[gnu::always_inline]] inline bool is_row_key(Bytes key) noexcept {
    return !key.empty() && key.front() == row_marker.front() && key.starts_with(row_marker);
}

// Whether this is the root of the catalogue, or one of the keys below it, which begin like rows of a table with a
// number that no table has.
inline bool is_in_catalogue(Bytes key) noexcept {
    return key == map_catalogue_key || key.starts_with(Bytes("\xffkvilt:m\0\xf8\0", 11));
}

// The last two bytes of the key of a table's row say how many of its first bytes decide which shard holds it, so that
// rows with the same partition key are together. The keys of two rows differ before these bytes, so their order is that
// of the members.
inline void append_placed_bytes(std::string& key, std::size_t placed) {
    key.push_back(static_cast<char>(placed >> 8));
    key.push_back(static_cast<char>(placed));
}

inline std::size_t load_placed_bytes(Bytes key) noexcept {
    const auto high = static_cast<unsigned char>(key[key.size() - 2]);
    const auto low = static_cast<unsigned char>(key.back());
    return std::size_t{high} << 8 | low;
}

[[gnu::noinline]] inline Bytes placed_part_of_row(Bytes key) noexcept {
    if (key.size() < table_marker.size() + 2 || !key.starts_with(table_marker)) return key;
    return key.substr(0, load_placed_bytes(key));
}

// What a partition policy sees of a key.
[[gnu::always_inline]] inline Bytes placed_part(Bytes key) noexcept {
    return is_row_key(key) ? placed_part_of_row(key) : key;
}

[[gnu::cold, gnu::noinline]] inline std::unexpected<Error> refuse_row_key() {
    return failure(
        Errc::invalid_argument, "use key",
        "keys that begin with the bytes FF \"kvilt:m\" belong to maps and tables: use kvilt::Map, kvilt::Table, "
        "or another key");
}

// For the calls of Store, whose keys must not reach the rows of maps.
[[gnu::always_inline]] inline Result<void> check_no_row_key(Bytes key) {
    if (is_row_key(key)) [[unlikely]]
        return refuse_row_key();
    return {};
}

} // namespace kvilt
