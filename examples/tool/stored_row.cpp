// Encodes a row given as JSON, along with its index entries.
// See docs/formats/maps.md for the layout.
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include "collection.hpp"
#include "from_json.hpp"
#include <set>

namespace tool {

namespace {

const Json* member_of(const Json& row, std::string_view name) {
    const auto found = std::find(row.names.begin(), row.names.end(), name);
    return found == row.names.end() ? nullptr : &row.items[static_cast<std::size_t>(found - row.names.begin())];
}

// A key built from some of a row's fields.
struct MemberKey {
    std::string bytes;
    std::size_t placed = 0; // the length up to the end of the first field, which determines the shard
    bool has_empty = false; // true if any field is an empty optional
};

// Returns the number of elements of the multi-valued field among `members`, or 1 if there is no such field.
std::size_t count_elements(const Json& row, const SchemaPart& members) {
    for (const SchemaPart& member : members.type->parts)
        if (const kvilt::detail::collections::IndexedName name(member.name); name.is_multi_valued)
            if (const Json* const list = member_of(row, name.field)) return list->items.size();
    return 1;
}

// For a multi-valued field, appends the element at position `element`.
std::optional<std::string> append_members(MemberKey& to, const Json& row, const SchemaPart& members,
                                          std::size_t element = 0) {
    for (const SchemaPart& member : members.type->parts) {
        const kvilt::detail::collections::IndexedName name(member.name);
        const Json* value = member_of(row, name.field);
        if (value != nullptr && name.is_multi_valued)
            value = element < value->items.size() ? &value->items[element] : nullptr;
        if (value == nullptr) return "must have a field named " + std::string(name.field);
        if (auto refusal = JsonReader<KeyFormat>(to.bytes).read(*value, member)) return refusal;
        if (to.placed == 0) to.placed = to.bytes.size();
        to.has_empty |= member.type->kind == SchemaNode::Kind::optional && value->kind == Json::Kind::null;
    }
    return {};
}

// Must match detail::collections::IndexEntry::finish(). `row_key` excludes the table prefix.
Pair entry_of(const IndexOfTable& index, MemberKey key, kvilt::Bytes row_key) {
    const kvilt::Bytes members = row_key.substr(0, row_key.size() - 2);
    Pair entry;
    if (index.unique) {
        entry.value = row_key;
        if (key.has_empty) key.bytes += members;
    } else {
        kvilt::detail::append_placed_bytes(entry.value, key.bytes.size());
        entry.value += row_key.substr(members.size());
        key.bytes += members;
    }
    kvilt::detail::append_placed_bytes(key.bytes, key.placed);
    entry.key = std::move(key.bytes);
    return entry;
}

} // namespace

bool Collection::knows_indexes() const noexcept {
    bool known = older_values.empty() && key.find("user(") == key.npos;
    for (const IndexOfTable& index : indexes)
        known = known && !index.members.contains("user(") && !index.members.contains('@');
    return known;
}

kvilt::Result<StoredRow> Collection::read(const Json& row) const {
    const auto refuse = [&](const std::string& place, const std::string& why) {
        return kvilt::failure(kvilt::Errc::invalid_argument, "read row",
                              place + (why.starts_with("must") ? " " : "") + why);
    };
    const bool table = kind == "table";
    const Json* const stored_key = table ? &row : member_of(row, "key");
    const Json* const stored_value = table ? &row : member_of(row, "value");
    if (!table && (stored_key == nullptr || stored_value == nullptr || row.items.size() != 2))
        return refuse("row", "must be {\"key\":...,\"value\":...}");

    StoredRow made;
    const Shape& type = value_types_[0];
    if (is_bytes(type.type.root())) {
        if (stored_value->kind != Json::Kind::string) return refuse("value", "must be a string");
        made.row.value = stored_value->text;
    } else {
        kvilt::detail::coding::append(made.row.value, type.schema);
        if (const auto refusal = JsonReader<ValueFormat>(made.row.value).read(*stored_value, type.type.root()))
            return refuse(table ? "row" : "value", *refusal);
    }

    made.row.key = prefix;
    if (!table && is_bytes(key_type_.root())) {
        if (stored_key->kind != Json::Kind::string) return refuse("key", "must be a string");
        made.row.key += stored_key->text;
    } else if (!table) {
        if (const auto refusal = JsonReader<KeyFormat>(made.row.key).read(*stored_key, key_type_.root()))
            return refuse("key", *refusal);
    } else {
        MemberKey members{made.row.key};
        if (const auto refusal = append_members(members, row, key_type_.root())) return refuse("row", *refusal);
        kvilt::detail::append_placed_bytes(members.bytes, members.placed);
        made.row.key = std::move(members.bytes);
    }
    for (std::size_t n = 0; n < indexes.size(); ++n) {
        KVILT_TRY_ASSIGN(shape, kvilt::detail::codec::SchemaTree::parse(indexes[n].members));
        std::set<std::string> seen;
        for (std::size_t element = 0; element < count_elements(row, shape.root()); ++element) {
            MemberKey members{indexes[n].prefix};
            if (const auto refusal = append_members(members, row, shape.root(), element))
                return refuse("row", *refusal);
            if (!seen.insert(members.bytes).second) continue;
            made.entries.push_back(
                entry_of(indexes[n], std::move(members), kvilt::Bytes(made.row.key).substr(prefix.size())));
            made.indexes.push_back(n);
        }
    }
    return made;
}

} // namespace tool
