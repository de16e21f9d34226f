#include "collection.hpp"

#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>

#include "from_json.hpp"
#include "to_json.hpp"
#include <algorithm>

namespace tool {

namespace {

bool is_table(const Collection& collection) { return collection.kind == "table"; }

namespace catalogue = kvilt::detail::collections;

kvilt::Result<std::vector<catalogue::StoredEntry>> entries_of(const StoreReader& store) {
    std::vector<catalogue::StoredEntry> entries;
    std::uint64_t root_flags = 0;
    const std::string key(kvilt::detail::map_catalogue_key);
    if (const auto found = store.scan(kvilt::between(key, key)); found->next()) {
        KVILT_TRY(catalogue::decode_root(found->value()));
        root_flags = catalogue::FlaggedRecord(found->value()).required.to_write;
    } else {
        KVILT_TRY(found->status());
    }
    const auto found = store.scan(kvilt::prefix(catalogue::entry_key_prefix));
    while (found->next()) {
        KVILT_TRY_ASSIGN(entry, catalogue::decode_entry(found->value()));
        const std::uint64_t flags = root_flags | catalogue::FlaggedRecord(found->value()).required.to_write;
        if (!entry.kind.empty()) entries.push_back({.entry = std::move(entry), .required = {.to_write = flags}});
    }
    KVILT_TRY(found->status());
    return entries;
}

} // namespace

kvilt::Result<std::vector<Collection>> Collection::all_of(const StoreReader& store) {
    KVILT_TRY_ASSIGN(entries, entries_of(store));
    std::vector<Collection> all;
    for (catalogue::StoredEntry& stored : entries) {
        catalogue::CatalogueEntry& entry = stored.entry;
        Collection& one = all.emplace_back();
        one.name = entry.name;
        one.required = stored.required;
        one.kind = entry.kind;
        one.key = entry.key;
        one.prefix = catalogue::rows_of(entry);
        if (catalogue::has_sequence_note(entry)) one.sequence_key = catalogue::sequence_key(entry.number);
        one.is_migrating = entry.staging != 0;
        kvilt::detail::erase_where(entry.schemas,
                                   [](const auto& schema) { return schema.state == catalogue::SchemaState::retired; });
        if (entry.schemas.empty()) return catalogue::damaged_catalogue();
        const auto newest =
            std::find_if(std::reverse_iterator(entry.schemas.end()), std::reverse_iterator(entry.schemas.begin()),
                         [&](const auto& schema) { return schema.stage() == entry.stage(); });
        std::rotate(newest.base() - 1, newest.base(), entry.schemas.end());
        one.value = entry.schemas.back().shape;
        for (const catalogue::CatalogueSchema& schema : entry.schemas) {
            KVILT_TRY_ASSIGN(tree, kvilt::detail::codec::SchemaTree::parse(schema.shape));
            one.value_types_.insert(one.value_types_.begin(),
                                    {catalogue::tag_of(schema.shape, schema.migration), std::move(tree)});
            if (&schema != &entry.schemas.back()) one.older_values.push_back(schema.shape);
            if (schema.stage() == entry.stage() &&
                catalogue::fit_of(schema.shape, one.value) != catalogue::Fit::lossless)
                one.has_other_fields = true;
        }
        for (const auto& index : entry.indexes)
            one.indexes.push_back({index.members, index.unique, index.state == catalogue::IndexState::readable,
                                   catalogue::row_prefix(index.number, kvilt::detail::table_marker)});
        KVILT_TRY_ASSIGN(key_type, kvilt::detail::codec::SchemaTree::parse(one.key));
        one.key_type_ = std::move(key_type);
    }
    std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
    return all;
}

kvilt::Result<Collection> Collection::find(const StoreReader& store, const std::string& name) {
    KVILT_TRY_ASSIGN(all, all_of(store));
    std::string names;
    for (Collection& one : all) {
        if (one.name == name) return std::move(one);
        names += (names.empty() ? "" : ", ") + one.name;
    }
    return kvilt::failure(kvilt::Errc::not_found, "read collection",
                          "no map or table named " + name +
                              (names.empty() ? "; the store has none, but you can pass - to select its raw keys"
                                             : "; the store has: " + names));
}

kvilt::Result<std::string> Collection::show(kvilt::Bytes stored_key, kvilt::Bytes stored_value) const {
    std::string shown_key;
    std::string shown_value;
    if (!show_key(stored_key, shown_key))
        append_json_string(shown_key = "bytes ", stored_key);
    else if (show_value(stored_value, shown_value))
        return is_table(*this) ? shown_value : "{\"key\":" + shown_key + ",\"value\":" + shown_value + "}";
    return kvilt::failure(kvilt::Errc::corruption, "read row",
                          "a row in " + kind + " " + name + " does not match its schema (key " + shown_key + ")");
}

bool Collection::show_key(kvilt::Bytes bytes, std::string& to) const {
    bytes.remove_prefix(prefix.size());
    if (is_table(*this)) {
        if (bytes.size() < 2) return false;
        bytes.remove_suffix(2); // drops `placed`, the u16 at the end of a table's key
    } else if (is_bytes(key_type_.root())) {
        append_json_string(to, bytes);
        return true;
    }
    return JsonWriter<KeyParts>(bytes).write(key_type_.root(), to);
}

bool Collection::show_value(kvilt::Bytes bytes, std::string& to) const {
    if (is_bytes(value_types_[0].type.root())) {
        append_json_string(to, bytes);
        return true;
    }
    const auto row = catalogue::TaggedRow::parse(bytes);
    if (!row) return false;
    if (!row->shape.empty()) {
        const auto merged = kvilt::detail::codec::SchemaTree::parse(std::string(row->shape));
        return merged && JsonWriter<ValueParts>(row->body).write(merged->root(), to);
    }
    const auto type = std::find_if(value_types_.begin(), value_types_.end(),
                                   [&](const Shape& shape) { return shape.schema == row->tag; });
    return type != value_types_.end() && JsonWriter<ValueParts>(row->body).write(type->type.root(), to);
}

kvilt::Result<kvilt::Range> Collection::range_of(const std::string& text) const {
    const SchemaPart& type = key_type_.root();
    const bool one_member = is_table(*this) && type.type->parts.size() == 1;
    const bool as_it_is = is_bytes(one_member ? type.type->parts[0] : type);
    std::string bytes = prefix;
    if (as_it_is && !one_member) return kvilt::between(bytes + text, bytes + text);
    const auto refuse = [&](const std::string& why) {
        return kvilt::failure(kvilt::Errc::invalid_argument, "read key",
                              "invalid key for " + name + " (key type " + key + "): key" +
                                  (why.starts_with("must") ? " " : "") + why);
    };
    auto json = as_it_is ? Json{.kind = Json::Kind::string, .text = text} : Json::parse(text);
    if (!json) return refuse("must be valid JSON, got " + text);
    if (one_member) json = Json{.kind = Json::Kind::array, .items = {*json}};
    if (const auto refusal = JsonReader<KeyFormat>(bytes).read(*json, type)) return refuse(*refusal);
    if (is_table(*this)) return kvilt::prefix(bytes); // a table's stored key ends with two more bytes
    return kvilt::between(bytes, bytes);
}

} // namespace tool
