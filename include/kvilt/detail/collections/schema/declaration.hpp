// A program's declaration of a collection, and the tags that identify the schema of each row.
// docs/formats/typed.md
#pragma once

#include <kvilt/collections/schema_edit.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/codec/value_type.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

struct Declaration;
struct IndexEntry;

// Returns the name, key, row type and indexes of a map or table type.
using Describe = Result<Declaration> (*)(std::string_view name);

// Sets entries[n] to the row's entries in the program's index n, whose key prefix is prefixes[n]. `row` is encoded by
// ValueCodec, and `row_key` excludes the table prefix.
using EntriesOf = Result<void> (*)(Bytes row, Bytes row_key, const std::string* prefixes,
                                   std::vector<IndexEntry>* entries);

// An argument of Migration::uses(). It stands for the plain keys if `describe` is null.
struct UsedCollection {
    std::string name{};
    Describe describe = nullptr;
    EntriesOf entries_of = nullptr;
};

// The type of kvilt::plain_keys.
struct PlainKeys {
    static UsedCollection as_used() { return {}; }
};

// The source of the further arguments of a migration function that takes a transaction.
struct MigrationCall {
    void* transaction; // a Transaction<S>
    void* store;       // a BackendOf<S>
    Deadline deadline; // of the row
};

// A migration, which converts an older type to a newer one.
struct Conversion {
    codec::SchemaWithDefaults from{};
    codec::SchemaWithDefaults to{};
    // Appends the converted `value` to `result`. Both are encoded by ValueCodec. `call` is set if the function takes a
    // transaction.
    std::function<Result<void>(Bytes value, std::string& result, const MigrationCall* call)> convert{};
    bool takes_transaction = false;
    std::uint32_t tag = 0;           // the schema hash that `convert` expects
    bool keeps_type = false;         // the function takes and returns the same C++ type
    std::vector<SchemaEdit> edits{}; // if there are any, derive_edited_types() sets `from`, `to` and `convert`
    std::uint32_t number = 0;        // identifies it in the catalogue and in the tags of rows
    std::uint32_t order = 0;         // its place among all migrations; differs from `number` after formerly()
    detail::LeanVector<UsedCollection> uses{}; // without the plain keys
    bool uses_plain_keys = false;
    // If set, this only stands for the type with which migration `order` of that collection uses this one. `number` is
    // then the preceding migration's number. See MigrationOrder.
    std::string user{};

    // Follows the name of a field in `from` that is not the stored field of that name, which an edit renames or drops.
    static constexpr char reused_name_mark = '~';
};

// The enums in a key that is not made of fields of the row.
struct KeyEnums {
    std::string index{}; // the members of an index with a computed key, or empty for the key of a map
    detail::LeanVector<codec::EnumType> enums{};
};

// A collection as one program declares it to open(). The special member functions are out of line, so that a
// translation unit that opens a collection does not instantiate these containers.
struct Declaration {
    KVILT_DECL Declaration(std::string_view collection_name, std::string_view collection_kind);
    KVILT_DECL Declaration(const Declaration&);
    KVILT_DECL Declaration(Declaration&&) noexcept;
    KVILT_DECL ~Declaration();

    KVILT_DECL CatalogueIndex& add_index(bool unique);
    KVILT_DECL detail::LeanVector<codec::EnumType>& add_key(std::string_view index);
    // A migration with neither a function nor edits is a placeholder.
    KVILT_DECL void add_migration(Conversion conversion, std::uint32_t number, std::uint32_t order);

    std::string name;
    std::string kind;
    std::string key;
    codec::SchemaWithDefaults type;
    detail::LeanVector<CatalogueIndex> indexes; // their numbers are not set
    std::uint32_t migration = 0;                // the highest migration number
    std::uint32_t placeholder = 0;              // the highest number whose code has been deleted
    std::uint32_t placeholder_order = 0;
    bool is_misnumbered = false;                // formerly() has reordered the migrations
    detail::LeanVector<Conversion> conversions; // the migrations after the placeholder
    detail::LeanVector<KeyEnums> key_enums;
    std::vector<std::string> dropped_indexes; // see DroppedIndex::fields
    std::vector<std::string> former_names;    // see renamed_from()
    std::string pattern;                      // of the declare_each() that produced this declaration, if any
    bool maintains_indexes = false;           // the store can commit a row together with index entries
    bool has_local_indexes = false;           // it can do so only within a partition key
    bool has_sequence = false;                // the table has AutoIncrement
    bool is_shared = false;                   // other processes may change the catalogue
    bool upgrades_jointly = false;            // the store supports upgrade()
    bool can_rename = false;                  // the store supports renamed_from()
    bool is_draft = false;                    // it is an earlier version of a checked declaration
    const void* store = nullptr;              // see identity_of()
    // Set only if the program declares migrations, so that other programs do not link the code that checks them.
    Result<void> (*check_migrations)(const CatalogueEntry&, const Declaration&) = nullptr;
    Result<void> (*check_inputs)(const CatalogueEntry&, const Declaration&, bool audits) = nullptr;

    // Returns a string that is identical for programs that write the same rows and index entries.
    KVILT_DECL std::string signature() const;

    // Returns a string that is identical for the tenants of a declare_each(). It starts with outline_of().
    KVILT_DECL std::string outline() const;

    // Returns the path of a field after the migrations that follow `applied`. It is empty if they erase the field.
    KVILT_DECL std::string edited_path(std::string path, std::uint32_t applied) const;

    // Returns the number of the last migration that rows of `schema` have passed.
    KVILT_DECL std::uint32_t applied_to(const CatalogueEntry& entry, const CatalogueSchema& schema) const;

    // Whether this is the collection's name or one of its former names.
    KVILT_DECL bool has_name(std::string_view wanted) const noexcept;
    // Whether this is the collection, or one of the tenants, whose migration left this used_note in another entry.
    KVILT_DECL bool is_user_in(const CatalogueDefault& note) const noexcept;

    KVILT_DECL bool declares(const CatalogueIndex& index) const;
    // Whether computing the entries of `index` takes a function or codec that only another program has.
    KVILT_DECL bool lacks_code_for(const CatalogueIndex& index) const;
};

KVILT_DECL std::string outline_of(const std::string& kind, const std::string& key, const CatalogueSchema& schema);

// Strings and values with a user-defined codec are stored without a tag.
KVILT_DECL bool is_tagged(std::string_view shape) noexcept;

// Returns the tag stored in a row's first four bytes. It includes the migration number, so a migration is never applied
// to a row twice, even if it leaves the type unchanged.
KVILT_DECL std::uint32_t tag_of(std::string_view shape, std::uint32_t migration = 0);

// `row` must already start with a tag.
inline void set_tag(std::string& row, std::uint32_t tag) noexcept { coding::store(row.data(), tag); }

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/declaration.ipp>
#endif
