// The stored form of the catalogue: one entry per map or table, and a directory of their names.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/core/row_key.hpp>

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

    KVILT_DECL Stage stage() const noexcept;
    // Returns the position in `schemas`, or their count.
    KVILT_DECL std::size_t find_schema(std::string_view shape, std::uint32_t migration) const noexcept;
    // Ignores disabled indexes.
    KVILT_DECL const CatalogueIndex* find_index(const CatalogueIndex& wanted) const noexcept;
    // Moves the numbers of the selected indexes to `garbage`. Returns whether there were any.
    template <class Select>
    bool discard_indexes(Select select) {
        for (const CatalogueIndex& index : indexes)
            if (select(index)) garbage.push_back(index.number);
        return std::erase_if(indexes, select) != 0;
    }
    // Takes back an upgrade that is not yet published.
    KVILT_DECL void cancel_upgrade();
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

// ---- keys

// The beginning of the keys of all rows of a map or table: a marker and the number. Numbers up to 247 take one byte.
// For others, a byte from F8 on says how many bytes follow, big-endian. So no such beginning is that of another one.
KVILT_DECL std::string row_prefix(std::uint64_t number, Bytes marker = row_marker);

KVILT_DECL std::string rows_of(const CatalogueEntry& entry);

// A number for new rows or index entries of `entry`. It depends on no counter, so a replica, a ring node or a Redis
// client that has lost the catalogue arrives at the same one. The highest bit separates it from counted numbers.
KVILT_DECL std::uint64_t derive_number(const CatalogueEntry& entry, std::string_view purpose);

inline constexpr Bytes entry_key_prefix("\xffkvilt:m\0\xf8\0e", 12);
inline constexpr Bytes page_key_prefix("\xffkvilt:m\0\xf8\0p", 12);
inline constexpr Bytes replica_key_prefix("\xffkvilt:m\0\xf8\0r", 12);
inline constexpr Bytes ring_entry_key_prefix("\xffkvilt:m\0\0", 10);

// All keys of the catalogue are placed like its root, so they share a shard, which checkpoints copy last.
KVILT_DECL std::string catalogue_key(Bytes prefix, std::string_view name);

KVILT_DECL bool is_catalogue_key(Bytes key) noexcept;

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/catalogue_entry.ipp>
#endif
