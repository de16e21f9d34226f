// The stored form of the catalogue: one entry per map or table, and a directory of their names.
// docs/formats/maps.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The names and order of the fields in these structs are part of the on-disk format. A field named `shape` holds the
// text of a schema.

enum class SchemaState : std::uint8_t {
    live,     // rows may have this schema
    draining, // migrate() is rewriting its rows, and no program may write new ones
    retired   // no stored row has it, but the change feed may still deliver such rows
};

// A stage is a (migration, conversion) pair. Schemas in the same stage differ only by compatible changes, whereas rows
// from an earlier stage must pass through a user-supplied function.
using Stage = std::pair<std::uint32_t, std::uint32_t>;

struct CatalogueSchema {
    std::string shape{};
    std::uint32_t migration = 0;  // the last numbered migration applied to its rows
    std::uint32_t conversion = 0; // unnumbered functions applied by kvilt 0.22 or earlier; 0 if `migration` is set
    SchemaState state = SchemaState::live;
    bool imported = false; // no longer used

    Stage stage() const noexcept { return {migration, conversion}; }
    bool operator==(const CatalogueSchema&) const = default;
};

enum class IndexState : std::uint8_t {
    building, // writers maintain it, but older rows may still lack their entries
    readable,
    disabled // a field was widened beyond the index's type; no longer maintained
};

// The name of a field in CatalogueIndex::members. A computed key is followed by its version, as in "words@2", and a
// multi-valued field or key by "[]".
struct IndexedName {
    explicit IndexedName(std::string_view name) noexcept
        : field(name.substr(0, name.find_first_of("@["))), is_computed(name.contains('@')),
          is_multi_valued(name.ends_with("[]")) {}

    std::string_view field;
    bool is_computed;
    bool is_multi_valued;
};

struct CatalogueIndex {
    std::string members{}; // the schema of a struct made of the indexed fields: see IndexedName
    bool unique = false;
    std::uint64_t number = 0;
    IndexState state = IndexState::building;

    bool is_like(const CatalogueIndex& other) const { return members == other.members && unique == other.unique; }
    bool operator==(const CatalogueIndex&) const = default;
};

// The pinned default of an indexed field, used for rows that lack the field. All programs must compute the same index
// entries, even if their default member initializers differ.
//
// If `field` starts with '#', this is a note instead: see notes.hpp.
struct CatalogueDefault {
    std::uint32_t migration = 0;
    std::string field{}; // the field's name, or its path if it is nested: see NestedField
    std::string shape{};
    std::string value{};
    bool pending = false; // added by the upgrade in progress

    bool operator==(const CatalogueDefault&) const = default;
};

// The values of CatalogueDefault::field that mark a note. No field has such a name.
inline constexpr const char* defaults_note = "#defaults";
inline constexpr const char* enumerators_note = "#enumerators";
inline constexpr const char* key_enumerators_note = "#key";
inline constexpr const char* migration_note = "#migration";
inline constexpr const char* consecutive_note = "#consecutive";
inline constexpr const char* placeholder_note = "#placeholder";
inline constexpr const char* used_note = "#used";
inline constexpr const char* shared_note = "#shared";
inline constexpr const char* draft_note = "#draft";
inline constexpr const char* unique_note = "#unique";
inline constexpr const char* sequence_note = "#sequence";
inline constexpr const char* renamed_note = "#renamed";
inline constexpr const char* reserved_note = "#reserved";
inline constexpr const char* mixed_note = "#mixed";
inline constexpr const char* retired_pattern_note = "#retired";
inline constexpr const char* upgraded_pattern_note = "#pattern";

// The name of an entry that is no collection. It holds the used_note of each migration that writes plain keys, and
// each retired_pattern_note.
inline constexpr const char* store_notes_name = "\xffkvilt:notes";

struct CatalogueEntry {
    std::string name{};
    std::string kind{};           // "map" or "table"; empty if no collection has this name
    std::uint64_t number = 0;     // identifies the collection in row keys
    std::uint64_t generation = 0; // increases with every change, even across drops
    std::string key{};            // the schema of the keys
    detail::LeanVector<CatalogueSchema> schemas{};
    detail::LeanVector<CatalogueIndex> indexes{};
    detail::LeanVector<CatalogueDefault> defaults{};
    std::string upgrader{};               // the signature of the program whose upgrade is not yet published
    std::uint64_t staging = 0;            // the number of the staging area for migrated rows, or 0
    std::vector<std::uint64_t> garbage{}; // the numbers of key prefixes whose keys must still be erased

    KVILT_DECL Stage stage() const noexcept;
    // Returns the position in `schemas`, or schemas.size() if there is no match.
    KVILT_DECL std::size_t find_schema(std::string_view shape, std::uint32_t migration) const noexcept;
    // Returns the first note of this kind, or nullptr.
    KVILT_DECL const CatalogueDefault* find_note(std::string_view note) const noexcept;
    // Ignores disabled indexes.
    KVILT_DECL const CatalogueIndex* find_index(const CatalogueIndex& wanted) const noexcept;
    // Removes the selected indexes and adds their numbers to `garbage`. Returns whether any were selected.
    template <class Select>
    bool discard_indexes(Select select) {
        for (const CatalogueIndex& index : indexes)
            if (select(index)) add_garbage(index);
        return erase_where(indexes, select) != 0;
    }
    // Also leaves a unique_note, because stores that are behind this one still have the constraint.
    KVILT_DECL void add_garbage(const CatalogueIndex& index);
    // Does nothing if the entry already has this note.
    KVILT_DECL void add_note(const CatalogueDefault& note);
    KVILT_DECL bool builds_unique_index() const noexcept;
    // Fails with Errc::incompatible if no collection may take this name again.
    KVILT_DECL Result<void> check_not_reserved(const char* operation) const;
    // Rolls back an upgrade that has not been published.
    KVILT_DECL void cancel_upgrade();
    bool operator==(const CatalogueEntry&) const = default;
};

// The root of the name directory, which lets unordered stores list their collections.
struct CatalogueRoot {
    std::uint64_t pages = 0;              // the number of full pages of names, each under its own key
    std::vector<std::string> names{};     // the names that are not yet in a page
    std::vector<std::string> dropping{};  // names whose entries may have garbage
    std::vector<std::uint64_t> garbage{}; // inherited from a converted catalogue of kvilt 0.6
    std::string importing{};              // empty, unless that conversion was interrupted
    // The generation assumed for a name that has no entry yet. Salvage raises it.
    std::uint64_t first_generation = 0;
};

// Salvage adds this to all generations, so that they exceed any that were lost.
inline constexpr std::uint64_t salvage_leap = std::uint64_t{1} << 32;

// Returns the entry of a vacant name once it is reserved. `retired_kind` is empty if the collection was renamed.
KVILT_DECL CatalogueEntry reserved(CatalogueEntry vacant, std::string_view retired_kind,
                                   std::string_view new_name = {});

// ---- keys

// Returns the key prefix for a collection's rows: the marker, then the number. Numbers up to 247 take one byte. Larger
// numbers take a length byte (0xF8 or above) followed by big-endian bytes, so no prefix is a prefix of another.
KVILT_DECL std::string row_prefix(std::uint64_t number, Bytes marker = row_marker);

KVILT_DECL std::string rows_of(const CatalogueEntry& entry);

// The entries of a local index are placed with their rows: see local_index_marker. The top two bits of its number are
// 01, which no other index has.
constexpr std::uint64_t local_index_number(std::uint64_t derived) noexcept {
    return derived >> 2 | std::uint64_t{1} << 62;
}
constexpr bool is_local_index(std::uint64_t number) noexcept { return number >> 62 == 1; }

// Returns the key prefix for the entries of an index of `table`.
KVILT_DECL std::string entries_of_index(const CatalogueEntry& table, const CatalogueIndex& index);

// Returns the prefixes under which there may be keys of the collection, index or staging area with this number.
KVILT_DECL std::vector<std::string> prefixes_of_number(std::uint64_t number);

// Returns a number for a new set of rows or index entries. It is a hash rather than a counter, so a replica, a ring
// node or a Redis client that has lost the catalogue derives the same number. The top bit is set to avoid the
// sequential numbers of legacy catalogues.
KVILT_DECL std::uint64_t derive_number(const CatalogueEntry& entry, std::string_view purpose);

// The longest name whose numbers kvilt 0.23 and earlier could also give to another: XXH3's limit for a short input.
inline constexpr std::size_t colliding_name_bytes_max = 16;

inline constexpr Bytes entry_key_prefix("\xffkvilt:m\0\xf8\0e", 12);
inline constexpr Bytes lost_key_prefix("\xffkvilt:m\0\xf8\0l", 12); // marks a store with rows that have no entry
inline constexpr Bytes page_key_prefix("\xffkvilt:m\0\xf8\0p", 12);
inline constexpr Bytes replica_key_prefix("\xffkvilt:m\0\xf8\0r", 12);
inline constexpr Bytes ring_entry_key_prefix("\xffkvilt:m\0\0", 10); // of kvilt 0.6; read only to refuse them

// See ReplicaState. This is not a catalogue key and, like copy_state_key, cannot be mistaken for a row key.
inline constexpr Bytes replica_state_key("\xffkvilt:m\xf8\0r", 11);

// All catalogue keys are partitioned like the root, so they share one shard.
KVILT_DECL std::string catalogue_key(Bytes prefix, std::string_view name);

// Returns the key of a table's id sequence. It contains the table's number, so a rename does not affect it.
KVILT_DECL std::string sequence_key(std::uint64_t number);
// Starts with sequence_key(), so that it is erased together with that key.
KVILT_DECL std::string sequence_floor_key(std::uint64_t number);

KVILT_DECL bool is_catalogue_key(Bytes key) noexcept;

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/catalogue_entry.ipp>
#endif
