// Reads the maps and tables from a store's catalogue, and converts their rows to and from JSON.
// See docs/formats/maps.md for the layout.
#pragma once

#include <kvilt/detail/codec/translation.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/required_flags.hpp>

#include "from_json.hpp"
#include "store.hpp"
#include <map>

namespace tool {

namespace catalogue = kvilt::detail::collections;

// The JSON field that holds a row's expiry time. No field of a struct has this name.
inline constexpr std::string_view expiry_field = "@expires_at";
const SchemaPart& expiry_type();
// Adds that field to a JSON object, if there is a deadline.
std::string with_expiry(std::string json, kvilt::Deadline deadline);

kvilt::Result<std::optional<Pair>> read_pair(const StoreReader& store, const std::string& key);

// Whether a key of this type needs a KeyCodec that only the application has.
bool has_custom_codec(const SchemaPart& key_type);

struct IndexOfTable : catalogue::CatalogueIndex {
    std::string prefix{}; // the key prefix of the index's entries
    SchemaTree type{};    // `members`, parsed
    // For each member, a struct with only the field that it is taken from, and that field's recorded defaults. Empty if
    // the index needs the application's code.
    std::vector<SchemaTree> sources{};

    bool is_complete() const noexcept { return state == catalogue::IndexState::readable; }
    bool is_computed() const noexcept;
    // Returns the key of the row that an entry points to, without the table prefix. It is empty if the entry is
    // invalid.
    std::string row_key_of(kvilt::Bytes key, kvilt::Bytes value) const;
};

// One of the types that a collection's values have.
struct RowSchema {
    std::string header{}; // the bytes that precede the body of each such value
    SchemaTree type{};
    bool needs_migration = false;
    bool is_writable = false;
    bool has_other_fields = false;                  // the current schema cannot hold all of its data
    std::optional<codec::Translation> to_current{}; // set if a conversion is needed, and loses nothing
};

struct RowValue {
    const RowSchema* schema = nullptr; // belongs to the Collection
    std::string body{};
};

class Collection {
public:
    // Returns all collections in the store, sorted by name.
    static kvilt::Result<std::vector<Collection>> all_of(const StoreReader& store);

    // Fails with Errc::not_found if no collection has this name. The raw keys appear as a map of strings.
    static kvilt::Result<Collection> find(const StoreReader& store, const std::string& name);

    catalogue::CatalogueEntry entry{};
    kvilt::detail::RequiredFlags required{};
    std::string prefix{};                    // the key prefix of the rows
    std::vector<IndexOfTable> indexes{};     // parallel to entry.indexes
    std::vector<std::string> older_values{}; // other schemas that some rows may still have

    bool is_table() const noexcept { return entry.kind == "table"; }
    const SchemaPart& key_type() const noexcept { return key_type_.root(); }
    const RowSchema& current() const noexcept { return *current_; }

    // Scans rows as a program sees them: until a published migration has replaced a row, it stands for its staged form.
    std::unique_ptr<Cursor> scan(const StoreReader& store, kvilt::Range range) const;

    // Returns a value in the current schema if the tool can convert it without loss, and otherwise as it is stored.
    // Returns nothing if its schema is unknown.
    std::optional<RowValue> value_of(kvilt::Bytes stored) const;

    // Formats a row as JSON: {"key":...,"value":...} for a map, or the struct itself for a table. Fails with
    // Errc::corruption if the bytes are not a valid row.
    kvilt::Result<std::string> show(kvilt::Bytes stored_key, kvilt::Bytes stored_value) const;
    kvilt::Result<Json> to_json(const Pair& row) const;

    // The two halves of the inverse of show(). They fail with Errc::invalid_argument if the JSON does not fit.
    kvilt::Result<std::string> encode_key(const Json& row, Doubts* doubts = nullptr) const;
    kvilt::Result<std::string> encode_value(const Json& row, const RowSchema& schema, Doubts* doubts = nullptr) const;

    // Returns a row's entries in one index, or nothing if only the application can compute them.
    std::optional<std::vector<Pair>> entries_of(const IndexOfTable& index, kvilt::Bytes key, kvilt::Bytes value) const;

    // Whether two stored values are certain to have the same key, whatever its codec. `members` lists the key's fields.
    bool have_same_fields(const SchemaPart& members, kvilt::Bytes a, kvilt::Bytes b) const;

private:
    class StagedCursor;

    static kvilt::Result<Collection> of(catalogue::CatalogueEntry entry);

    // Returns nullptr if the value's schema is unknown.
    const RowSchema* schema_of(kvilt::Bytes stored) const;
    bool show_key(kvilt::Bytes bytes, std::string& to) const;
    bool show_value(kvilt::Bytes bytes, std::string& to) const;

    SchemaTree key_type_{};
    std::unique_ptr<RowSchema> current_{};
    mutable std::map<std::string, RowSchema, std::less<>> others_{}; // by header; filled as rows are read
};

} // namespace tool
