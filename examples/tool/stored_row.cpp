// Encodes a row given as JSON, and computes the index entries of a stored row.
// See docs/formats/maps.md for the layout.
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/schema/row_fields.hpp>

#include "collection.hpp"
#include "to_json.hpp"

namespace tool {

namespace {

std::unexpected<kvilt::Error> misfit(const std::string& place, const std::string& refusal) {
    return kvilt::failure(kvilt::Errc::invalid_argument, "read row", located(place, refusal));
}

// Returns a row's field in the type that an index has for it. `source` is one of IndexOfTable::sources.
std::optional<Json> indexed_value(const catalogue::Field& row, const SchemaNode& source) {
    const SchemaPart& type = source.parts[0];
    const auto field = catalogue::extract_field(row, type.name);
    std::string bytes;
    if (!field) {
        if (field_of(*row.part, type.name) != nullptr) return {}; // the row is damaged
        bytes = source.defaults[0];
    } else if (field->part->text == type.text) {
        bytes = field->value;
    } else {
        const auto translation = codec::SchemaResolver().resolve(*field->part, type);
        if (!translation || !translation->run(field->value, bytes)) return {};
    }
    std::string text;
    return JsonWriter<ValueParts>(bytes).write(type, text) ? Json::parse(text) : std::nullopt;
}

} // namespace

bool IndexOfTable::is_computed() const noexcept {
    return std::ranges::any_of(type.root().type->parts, [](const SchemaPart& member) {
        return catalogue::IndexedName(member.name).is_computed;
    });
}

std::string IndexOfTable::row_key_of(kvilt::Bytes key, kvilt::Bytes value) const {
    if (unique) return std::string(value);
    const std::size_t start = value.size() == 4 ? kvilt::detail::load_placed_bytes(value.substr(0, 2)) : key.size();
    if (start + 2 > key.size()) return {};
    return std::string(key.substr(start, key.size() - 2 - start)).append(value.substr(2));
}

kvilt::Result<std::string> Collection::encode_key(const Json& row, Doubts* doubts) const {
    std::string bytes;
    JsonReader<KeyFormat> reader(bytes, doubts);
    if (!is_table()) {
        const Json* const key = row.find("key");
        if (key == nullptr) return misfit("row", R"(must be {"key":...,"value":...})");
        if (const auto refusal = reader.read(*key, key_type())) return misfit("key", *refusal);
        if (is_bytes(key_type())) KeyParts(std::string(bytes)).string(bytes); // a whole key is not escaped
        if (prefix.empty()) KVILT_TRY(kvilt::detail::check_no_row_key(bytes));
        return prefix + bytes;
    }
    bytes = prefix;
    std::size_t placed = 0;
    for (const SchemaPart& member : key_type().type->parts) {
        const std::string name(member.name);
        const Json* const field = row.find(name);
        if (field == nullptr) return misfit("row", "must have a field named " + name);
        if (const auto refusal = reader.read(*field, member)) return misfit("row." + name, *refusal);
        if (placed == 0) placed = bytes.size();
    }
    kvilt::detail::append_placed_bytes(bytes, placed);
    return bytes;
}

kvilt::Result<std::string> Collection::encode_value(const Json& row, const RowSchema& schema, Doubts* doubts) const {
    const Json* const value = is_table() ? &row : row.items.size() == 2 ? row.find("value") : nullptr;
    if (value == nullptr) return misfit("row", R"(must be {"key":...,"value":...})");
    std::string bytes = schema.header;
    if (const auto refusal = JsonReader<ValueFormat>(bytes, doubts).read(*value, schema.type.root()))
        return misfit(is_table() ? "row" : "value", *refusal);
    return is_bytes(schema.type.root()) ? value->text : bytes;
}

std::optional<std::vector<Pair>> Collection::entries_of(const IndexOfTable& index, kvilt::Bytes key,
                                                        kvilt::Bytes value) const {
    const RowSchema* const schema = schema_of(value);
    if (index.sources.empty() || schema == nullptr || schema->needs_migration || is_bytes(schema->type.root()))
        return {};
    const auto& members = index.type.root().type->parts;
    std::vector<std::vector<Json>> values; // for each member; at most one of them is multi-valued
    std::size_t count = 1;
    for (std::size_t n = 0; n < members.size(); ++n) {
        auto field =
            indexed_value({&schema->type.root(), value.substr(schema->header.size())}, *index.sources[n].root().type);
        if (!field) return {};
        values.push_back(catalogue::IndexedName(members[n].name).is_multi_valued ? field->items : std::vector{*field});
        count *= values.back().size();
    }
    std::vector<Pair> entries;
    std::set<std::string> seen;
    for (std::size_t element = 0; element < count; ++element) {
        catalogue::IndexEntry made{index.prefix};
        std::size_t placed = 0;
        bool has_empty_field = false;
        for (std::size_t n = 0; n < members.size(); ++n) {
            const Json& field = values[n][element % values[n].size()];
            if (JsonReader<KeyFormat>(made.key).read(field, members[n])) return {};
            if (n == 0) placed = made.key.size();
            has_empty_field |= field.kind == Json::Kind::null;
        }
        made.finish(key.substr(prefix.size()), placed, index.unique, has_empty_field);
        if (seen.insert(made.key).second) entries.push_back({std::move(made.key), std::move(made.value)});
    }
    return entries;
}

bool Collection::have_same_fields(const SchemaPart& members, kvilt::Bytes a, kvilt::Bytes b) const {
    const std::optional<RowValue> first = value_of(a);
    const std::optional<RowValue> second = value_of(b);
    if (!first || !second || first->schema != second->schema) return false;
    if (first->body == second->body) return true;
    return std::ranges::all_of(members.type->parts, [&](const SchemaPart& member) {
        const catalogue::IndexedName name(member.name);
        const auto one = catalogue::extract_field({&first->schema->type.root(), first->body}, name.field);
        const auto other = catalogue::extract_field({&second->schema->type.root(), second->body}, name.field);
        return !name.is_computed && one && other && one->value == other->value;
    });
}

} // namespace tool
