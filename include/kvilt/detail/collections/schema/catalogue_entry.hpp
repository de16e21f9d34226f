// The stored form of the catalogue: one entry per map or table, and a directory of their names.
// docs/formats/maps.md
#pragma once

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::collections {

// The names and the order of the fields of all structs in this file are part of the format.

enum class SchemaState : std::uint8_t {
    live,     // rows may have this schema
    draining, // migrate() is rewriting its rows, and no program may add one
    retired   // no row has it any more, but the change feed may still deliver such rows
};

// Schemas with the same stage differ only by compatible changes. Rows of an earlier stage need a function.
using Stage = std::pair<std::uint32_t, std::uint32_t>;

struct CatalogueSchema {
    std::string shape{};
    std::uint32_t migration = 0;  // the number of the last migration that its rows have passed
    std::uint32_t conversion = 0; // how many unnumbered functions they have passed; 0 if `migration` is not
    SchemaState state = SchemaState::live;
    bool imported = false; // recorded by kvilt 0.6.0 or earlier, which did not count conversions

    Stage stage() const noexcept { return {migration, conversion}; }
    bool operator==(const CatalogueSchema&) const = default;
};

enum class IndexState : std::uint8_t {
    building, // writers maintain it, but older rows may still lack their entries
    readable,
    disabled // a field has outgrown the index's type; nobody maintains it
};

struct CatalogueIndex {
    std::string members{}; // the shape of a struct with the indexed fields
    bool unique = false;
    std::uint64_t number = 0;
    IndexState state = IndexState::building;

    bool is_like(const CatalogueIndex& other) const { return members == other.members && unique == other.unique; }
    bool operator==(const CatalogueIndex&) const = default;
};

// The value of an indexed field in rows that lack it. All programs must agree on it, whatever their initializers say.
struct CatalogueDefault {
    std::uint32_t migration = 0;
    std::string field{}; // its name, or its path if it is within an indexed field: see NestedField
    std::string shape{};
    std::string value{};
    bool pending = false; // added by the upgrade in progress

    bool operator==(const CatalogueDefault&) const = default;
};

struct CatalogueEntry {
    std::string name{};
    std::string kind{};           // "map" or "table"; empty if no collection has this name
    std::uint64_t number = 0;     // in the keys of the rows
    std::uint64_t generation = 0; // grows with every change, also across drops
    std::string key{};            // the shape of the keys
    std::vector<CatalogueSchema> schemas{};
    std::vector<CatalogueIndex> indexes{};
    std::vector<CatalogueDefault> defaults{};
    std::string upgrader{};               // the signature of the program whose upgrade is not yet published
    std::uint64_t staging = 0;            // the number under which migrated rows wait, or 0
    std::vector<std::uint64_t> garbage{}; // numbers whose keys are still to be erased

    Stage stage() const noexcept {
        Stage newest{};
        for (const CatalogueSchema& schema : schemas) newest = std::max(newest, schema.stage());
        return newest;
    }
    // Returns the position in `schemas`, or their count.
    std::size_t find_schema(std::string_view shape, std::uint32_t migration) const noexcept {
        std::size_t n = 0;
        while (n < schemas.size() && (schemas[n].shape != shape || schemas[n].migration != migration)) ++n;
        return n;
    }
    // Ignores disabled indexes.
    const CatalogueIndex* find_index(const CatalogueIndex& wanted) const noexcept {
        for (const CatalogueIndex& index : indexes)
            if (index.is_like(wanted) && index.state != IndexState::disabled) return &index;
        return nullptr;
    }
    // Moves the numbers of the selected indexes to `garbage`. Returns whether there were any.
    template <class Select>
    bool discard_indexes(Select select) {
        for (const CatalogueIndex& index : indexes)
            if (select(index)) garbage.push_back(index.number);
        return std::erase_if(indexes, select) != 0;
    }
    // Takes back an upgrade that is not yet published.
    void cancel_upgrade() {
        if (std::exchange(upgrader, {}).empty()) return;
        discard_indexes([](const CatalogueIndex& index) { return index.state == IndexState::building; });
        std::erase_if(defaults, [](const CatalogueDefault& one) { return one.pending; });
        if (staging != 0) garbage.push_back(std::exchange(staging, 0));
    }
    bool operator==(const CatalogueEntry&) const = default;
};

// The head of the directory, which lets stores without key order list their collections.
struct CatalogueRoot {
    std::uint64_t pages = 0;              // full pages of names, each under a key of its own
    std::vector<std::string> names{};     // the names after those
    std::vector<std::string> dropping{};  // names whose entries may have garbage
    std::vector<std::uint64_t> garbage{}; // inherited from a LegacyList
    std::string importing{};              // an encoded LegacyList whose entries do not all have their own keys yet
    std::uint64_t first_generation = 0;   // of a name without an entry; raised by salvage
};

// The catalogue of kvilt 0.6.0 and earlier: one LegacyList, or on a ring one LegacyEntry per table.
struct LegacyIndex {
    std::string members{};
    bool unique = false;
    std::uint64_t number = 0;
    bool complete = false;
};
struct LegacyEntry {
    std::string name{};
    std::uint64_t number = 0;
    std::string kind{};
    std::string key{};
    std::string value{};
    std::vector<std::string> older_values{};
    std::vector<LegacyIndex> indexes{};
};
struct LegacyList {
    std::uint64_t numbers = 0;
    std::vector<LegacyEntry> entries{};
    std::vector<std::uint64_t> dropped{};
};

// ---- keys

// The beginning of the keys of all rows of a map or table: a marker and the number. Numbers up to 247 take one byte.
// For others, a byte from F8 on says how many bytes follow, big-endian. So no such beginning is that of another one.
inline std::string row_prefix(std::uint64_t number, Bytes marker = row_marker) {
    constexpr std::uint64_t one_byte_max = 0xf7;
    std::string prefix(marker);
    auto bytes = std::uint64_t{1};
    if (number > one_byte_max) {
        bytes = (static_cast<std::uint64_t>(std::bit_width(number)) + 7) / 8;
        prefix.push_back(static_cast<char>(one_byte_max + bytes));
    }
    while (bytes-- > 0) prefix.push_back(static_cast<char>(number >> (8 * bytes)));
    return prefix;
}

inline std::string rows_of(const CatalogueEntry& entry) {
    return row_prefix(entry.number, entry.kind == "map" ? row_marker : table_marker);
}

// A number for new rows or index entries of `entry`. It depends on no counter, so a replica, a ring node or a Redis
// client that has lost the catalogue arrives at the same one. The highest bit separates it from counted numbers.
inline std::uint64_t derive_number(const CatalogueEntry& entry, std::string_view purpose) {
    return checksum64(purpose, checksum64(entry.name, entry.generation)) | std::uint64_t{1} << 63;
}

inline constexpr Bytes entry_key_prefix("\xffkvilt:m\0\xf8\0e", 12);
inline constexpr Bytes page_key_prefix("\xffkvilt:m\0\xf8\0p", 12);
inline constexpr Bytes replica_key_prefix("\xffkvilt:m\0\xf8\0r", 12);
inline constexpr Bytes ring_entry_key_prefix("\xffkvilt:m\0\0", 10);

// All keys of the catalogue are placed like its root, so they share a shard, which checkpoints copy last.
inline std::string catalogue_key(Bytes prefix, std::string_view name) {
    std::string key(prefix);
    key.append(name);
    append_placed_bytes(key, prefix == ring_entry_key_prefix ? prefix.size() : map_catalogue_key.size());
    return key;
}

inline bool is_catalogue_key(Bytes key) noexcept {
    return key == map_catalogue_key || key.starts_with(entry_key_prefix) || key.starts_with(page_key_prefix) ||
           key.starts_with(replica_key_prefix) || key.starts_with(ring_entry_key_prefix);
}

// ---- decoding, which is safe for arbitrary bytes

inline std::unexpected<Error> damaged_catalogue() {
    return failure(Errc::corruption, "read catalogue", "an entry of a map or table contradicts itself");
}

// Number 0 would select the rows of all tables, and the catalogue.
inline bool has_zero(const std::vector<std::uint64_t>& numbers) {
    return std::find(numbers.begin(), numbers.end(), std::uint64_t{0}) != numbers.end();
}

inline Result<CatalogueEntry> checked(CatalogueEntry entry) {
    bool valid = entry.generation < std::uint64_t{1} << 63 && !has_zero(entry.garbage);
    if (!entry.kind.empty())
        valid &= (entry.kind == "map" || entry.kind == "table") && entry.number != 0 && !entry.schemas.empty();
    for (const CatalogueSchema& schema : entry.schemas) valid &= schema.state <= SchemaState::retired;
    for (const CatalogueIndex& index : entry.indexes)
        valid &= index.state <= IndexState::disabled && index.number != 0 && entry.kind == "table";
    if (!valid) return damaged_catalogue();
    return entry;
}

inline Result<CatalogueEntry> decode_entry(Bytes bytes) {
    KVILT_TRY_ASSIGN(entry, ValueCodec<CatalogueEntry>::decode(bytes));
    return checked(std::move(entry));
}

inline Result<CatalogueEntry> import_entry(const LegacyEntry& legacy) {
    CatalogueEntry entry{.name = legacy.name, .kind = legacy.kind, .number = legacy.number, .key = legacy.key};
    for (const std::string& shape : legacy.older_values) entry.schemas.push_back({.shape = shape, .imported = true});
    entry.schemas.push_back({.shape = legacy.value, .imported = true});
    for (const LegacyIndex& index : legacy.indexes)
        entry.indexes.push_back(
            {index.members, index.unique, index.number, index.complete ? IndexState::readable : IndexState::disabled});
    return checked(std::move(entry));
}

inline bool is_legacy_list(Bytes root) noexcept {
    return coding::Reader(root).fixed<std::uint32_t>() == ValueCodec<LegacyList>::schema;
}

// Also takes a LegacyList, which it returns as a root whose import has not begun.
inline Result<CatalogueRoot> decode_root(Bytes bytes) {
    CatalogueRoot root;
    if (is_legacy_list(bytes)) {
        root.importing = bytes;
        return root;
    }
    KVILT_TRY_ASSIGN(decoded, ValueCodec<CatalogueRoot>::decode(bytes));
    if (has_zero(decoded.garbage) || decoded.first_generation >> 63 != 0) return damaged_catalogue();
    return decoded;
}

inline Result<LegacyList> decode_legacy_list(const CatalogueRoot& root) {
    if (root.importing.empty()) return LegacyList();
    KVILT_TRY_ASSIGN(list, ValueCodec<LegacyList>::decode(root.importing));
    if (has_zero(list.dropped)) return damaged_catalogue();
    return list;
}

} // namespace kvilt::collections
