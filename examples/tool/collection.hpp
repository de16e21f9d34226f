// The maps and tables of a store, as its catalogue describes them, and their rows as JSON.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/codec/schema_tree.hpp>

#include "store.hpp"

namespace tool {

struct Json;

struct IndexOfTable {
    std::string members; // their shape
    bool unique = false;
    bool complete = false; // whether all rows have their entries
    std::string prefix;    // with which the keys of all entries begin
};

// What a row consists of on disk.
struct StoredRow {
    Pair row{};
    std::vector<Pair> entries{}; // one for each index
};

class Collection {
public:
    // Returns those of a store, sorted by name.
    static kvilt::Result<std::vector<Collection>> all_of(const Store& store);

    // Errc::not_found: there is none with this name.
    static kvilt::Result<Collection> find(const Store& store, const std::string& name);

    std::string name{};
    std::string kind{}; // "map" or "table"
    std::string key{};  // the shapes of the types
    std::string value{};
    std::vector<std::string> older_values{}; // rows may still have these
    std::vector<IndexOfTable> indexes{};
    std::string prefix{}; // with which the keys of all rows begin
    bool is_migrating = false;
    bool has_other_fields = false; // rows may have fields that `value` lacks

    // A row of a map is {"key":...,"value":...}, that of a table the struct. Errc::corruption: it is no such row.
    kvilt::Result<std::string> show(kvilt::Bytes stored_key, kvilt::Bytes stored_value) const;

    // The way back. Errc::invalid_argument: it is no such row.
    kvilt::Result<StoredRow> read(const Json& row) const;

    // Whether read() gives the bytes that the program writes: it does not know codecs of the user, whose keys and
    // values may differ, nor what older rows are in the present type.
    bool knows_indexes() const noexcept;

    // The range that contains at most the row with this key. A key that is one string is written as it is, any other
    // one as JSON, with an array for several members. Errc::invalid_argument: it is no key of this collection.
    kvilt::Result<kvilt::Range> range_of(const std::string& text) const;

private:
    struct Shape {
        std::uint32_t schema; // with which values of this type begin
        kvilt::typed::SchemaTree type;
    };

    bool show_key(kvilt::Bytes bytes, std::string& to) const;
    bool show_value(kvilt::Bytes bytes, std::string& to) const;

    kvilt::typed::SchemaTree key_type_{};
    std::vector<Shape> value_types_{}; // the present one first
};

} // namespace tool
