// A program's declaration of a collection, and the tags that identify the schema of each row.
// docs/formats/typed.md
#pragma once

#include <kvilt/collections/schema_edit.hpp>
#include <kvilt/detail/codec/value_type.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// A user-supplied function that converts an older type to a newer one.
struct Conversion {
    std::uint32_t number = 0; // the migration number, or 0 for an unnumbered conversion
    codec::SchemaWithDefaults from{};
    codec::SchemaWithDefaults to{};
    // Appends the converted `value` to `result`. Both are encoded by ValueCodec. `transaction` points to a Transaction
    // if the function takes one.
    std::function<Result<void>(Bytes value, std::string& result, void* transaction)> convert{};
    bool takes_transaction = false;
    std::uint32_t tag = 0;           // the schema hash that `convert` expects
    bool keeps_type = false;         // the function takes and returns the same C++ type
    std::vector<SchemaEdit> edits{}; // if there are any, derive_edited_types() sets `from`, `to` and `convert`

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
    KVILT_DECL Declaration(Declaration&&) noexcept;
    KVILT_DECL ~Declaration();

    KVILT_DECL CatalogueIndex& add_index(bool unique);
    KVILT_DECL detail::LeanVector<codec::EnumType>& add_key(std::string_view index);

    std::string name;
    std::string kind;
    std::string key;
    codec::SchemaWithDefaults type;
    detail::LeanVector<CatalogueIndex> indexes; // their numbers are not set
    std::uint32_t migration = 0;                // the highest migration number
    detail::LeanVector<Conversion> conversions;
    detail::LeanVector<KeyEnums> key_enums;
    std::vector<std::string> dropped_indexes; // see DroppedIndex::fields
    bool maintains_indexes = false;           // the store can commit a row together with index entries
    bool has_local_indexes = false;           // it can do so only within a partition key
    bool has_sequence = false;                // the table has AutoIncrement
    bool is_shared = false;                   // other processes may change the catalogue
    // Set only if the program declares unnumbered conversions (see conversion.hpp), so that other programs do not link
    // the code that handles them.
    Result<void> (*assign_stages)(CatalogueEntry&, const Declaration&) = nullptr;
    // Likewise, set only if the program declares migrations.
    Result<void> (*check_migrations)(const CatalogueEntry&, const Declaration&) = nullptr;

    // Returns a string that is identical for programs that write the same rows and index entries.
    KVILT_DECL std::string signature() const;

    // Returns the path of a field after the edits that follow migration `applied`. It is empty if they erase the field.
    KVILT_DECL std::string edited_path(std::string path, std::uint32_t applied) const;
    bool drops(const std::string& path, std::uint32_t applied) const { return edited_path(path, applied).empty(); }

    KVILT_DECL bool declares(const CatalogueIndex& index) const;
    // Whether computing the entries of `index` takes a function or codec that only another program has.
    KVILT_DECL bool lacks_code_for(const CatalogueIndex& index) const;
};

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
