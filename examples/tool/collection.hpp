// Reads the maps and tables from a store's catalogue, and converts their rows to and from JSON.
// See docs/formats/maps.md for the layout.
#pragma once

#include <kvilt/detail/codec/schema_tree.hpp>
#include <kvilt/detail/core/required_flags.hpp>

#include "store.hpp"

namespace tool {

struct Json;

// The JSON field that holds a row's expiry time, in microseconds since 1970. No field of a struct has this name.
inline constexpr std::string_view expiry_field = "@expires_at";

struct IndexOfTable {
    std::string members; // the schema of the indexed fields
    bool unique = false;
    bool complete = false; // true if every row has been indexed
    std::string prefix;    // the key prefix of the index's entries
};

// The key-value pairs that make up one row on disk.
struct StoredRow {
    Pair row{};
    std::vector<Pair> entries{};
    std::vector<std::size_t> indexes{}; // for each entry, its position in Collection::indexes
};

class Collection {
public:
    // Returns all collections in the store, sorted by name.
    static kvilt::Result<std::vector<Collection>> all_of(const StoreReader& store);

    // Fails with Errc::not_found if no collection has this name.
    static kvilt::Result<Collection> find(const StoreReader& store, const std::string& name);

    std::string name{};
    std::string kind{}; // "map" or "table"
    std::string key{};  // `key` and `value` are schemas
    std::string value{};
    std::vector<std::string> older_values{}; // earlier schemas that some rows may still have
    std::vector<IndexOfTable> indexes{};
    std::string prefix{};       // the key prefix of the rows
    std::string sequence_key{}; // empty unless the table has AutoIncrement
    kvilt::detail::RequiredFlags required{};
    bool is_migrating = false;
    bool has_other_fields = false; // rows may have fields that `value` lacks

    // Formats a row as JSON: {"key":...,"value":...} for a map, or the struct itself for a table. Fails with
    // Errc::corruption if the bytes are not a valid row.
    kvilt::Result<std::string> show(kvilt::Bytes stored_key, kvilt::Bytes stored_value) const;

    // The inverse of show(). Fails with Errc::invalid_argument if the JSON does not match the schema.
    kvilt::Result<StoredRow> read(const Json& row) const;

    // Returns true if read() produces the same index entries as the application would. The tool cannot run custom
    // codecs or the functions of computed keys, and it cannot convert rows from an older schema.
    bool knows_indexes() const noexcept;

    // Returns a range that contains only the row with this key, if there is one. A key that is a single string is given
    // verbatim. Any other key is given as JSON, using an array if it has several fields. Fails with
    // Errc::invalid_argument if the text is not a valid key for this collection.
    kvilt::Result<kvilt::Range> range_of(const std::string& text) const;

private:
    struct Shape {
        std::uint32_t schema; // the tag at the start of each value of this type
        kvilt::detail::codec::SchemaTree type;
    };

    bool show_key(kvilt::Bytes bytes, std::string& to) const;
    bool show_value(kvilt::Bytes bytes, std::string& to) const;

    kvilt::detail::codec::SchemaTree key_type_{};
    std::vector<Shape> value_types_{}; // the current type comes first
};

} // namespace tool
