#include "lookup.hpp"

namespace tool {

namespace {

using kvilt::Errc;
using kvilt::Result;

bool is_plain_text(const std::string& text, const SchemaPart& type) {
    using Kind = SchemaNode::Kind;
    if (const auto inner = inside_descending(type)) return is_plain_text(text, inner->root());
    const SchemaNode& node = *type.type;
    if (node.kind == Kind::optional)
        return text != "null" && node.parts[0].type->kind != Kind::optional && is_plain_text(text, node.parts[0]);
    if (node.kind == Kind::real) return text.starts_with("NaN") || text.ends_with("Infinity");
    if (node.kind == Kind::duration || node.kind == Kind::time || is_local_time(type) || date_parts(type))
        return !text.starts_with('{') && !text.starts_with('"'); // so that 2027 is not taken for a tick count
    return is_bytes(type) || node.kind == Kind::character;
}

std::string field_name(const SchemaPart& member) { return std::string(catalogue::IndexedName(member.name).field); }

// Whether a key with these members finds all rows that have given values in `fields`. A multi-valued member must be
// among them, because a row without elements has no entry.
bool serves(const SchemaPart& key, const std::vector<std::string>& fields) {
    const auto& members = key.type->parts;
    for (std::size_t n = 0; n < members.size(); ++n)
        if (n < fields.size() ? field_name(members[n]) != fields[n]
                              : catalogue::IndexedName(members[n].name).is_multi_valued)
            return false;
    return fields.size() <= members.size();
}

class Lookup {
public:
    Lookup(const StoreReader& store, const Collection& rows, const Selection& selection, const RowVisitor& visit)
        : store_(store), rows_(rows), selection_(selection), visit_(visit) {}

    Result<void> run() {
        KVILT_TRY(!selection_.by.empty() ? by_fields(split_at(',', selection_.by))
                  : rows_.is_table()     ? by_members(nullptr, rows_.key_type().type->parts.size())
                                         : by_map_key());
        if (found_ != 0) return {};
        const bool is_custom = rows_.is_table() && selection_.by.empty() && has_custom_codec(rows_.key_type());
        return kvilt::failure(Errc::not_found, "look up",
                              "key not found: " + selection_.key +
                                  (is_custom ? "; the key has a custom codec, so name its fields with --by" : ""));
    }

private:
    Result<void> scan(std::unique_ptr<Cursor> cursor, const RowVisitor& each) const {
        while (cursor->next()) KVILT_TRY(each(*cursor));
        return cursor->status();
    }

    Result<void> report(const Cursor& row) {
        ++found_;
        return visit_(row);
    }
    Result<void> report_all(kvilt::Range range) {
        return scan(rows_.scan(store_, std::move(range)), [&](const Cursor& row) { return report(row); });
    }

    std::unexpected<kvilt::Error> invalid(const SchemaPart& type, const std::string& why) const {
        return kvilt::failure(Errc::invalid_argument, "look up",
                              "invalid key for " + rows_.entry.name + " (key type " + std::string(type.text) +
                                  "): " + why);
    }

    Result<void> by_map_key() {
        const auto json = parse_argument("key", selection_.key, rows_.key_type(), selection_.is_json);
        if (!json) return invalid(rows_.key_type(), json.error().reason());
        const auto key = rows_.encode_key({.kind = Json::Kind::object, .items = {*json}, .names = {"key"}});
        if (!key) return invalid(rows_.key_type(), key.error().reason());
        return report_all(kvilt::between(*key, *key));
    }

    Result<void> by_fields(const std::vector<std::string>& fields) {
        if (rows_.is_table() && serves(rows_.key_type(), fields)) return by_members(nullptr, fields.size());
        std::string choices;
        bool is_incomplete = false;
        // The newest index comes first, because an older one may predate a field's change to CaseInsensitive.
        for (auto index = rows_.indexes.rbegin(); index != rows_.indexes.rend(); ++index) {
            const bool fits = serves(index->type.root(), fields);
            if (fits && index->is_complete()) return by_members(&*index, fields.size());
            is_incomplete |= fits;
            const char* separator = choices.empty() ? ": use --by " : " or ";
            for (const SchemaPart& member : index->type.root().type->parts)
                choices.append(std::exchange(separator, ",")).append(field_name(member));
        }
        if (is_incomplete)
            return kvilt::failure(Errc::incompatible, "look up",
                                  "the index on " + selection_.by +
                                      " is not built: open the table in your program first");
        return kvilt::failure(Errc::invalid_argument, "look up",
                              rows_.entry.name + " has no index on " + selection_.by + choices);
    }

    // Returns a value for each of `types`, and appends their encodings to `bytes`.
    template <class Format>
    Result<std::vector<Json>> read_key(const SchemaPart& key, const std::vector<SchemaPart>& types,
                                       std::string& bytes) const {
        const bool is_single = types.size() == 1;
        const auto json = parse_argument("key", selection_.key, is_single ? types[0] : key, selection_.is_json);
        if (!json) return invalid(key, json.error().reason());
        std::vector<Json> values;
        for (std::size_t n = 0; n < types.size(); ++n) {
            const std::string name = field_name(key.type->parts[n]);
            const Json* value = is_single ? &*json : nullptr;
            if (!is_single && json->items.size() == types.size())
                value = json->names.empty() ? &json->items[n] : json->find(name);
            if (value == nullptr) return invalid(key, "key must be an array of length " + std::to_string(types.size()));
            if (const auto refusal = JsonReader<Format>(bytes).read(*value, types[n]))
                return invalid(key, located(name, *refusal));
            values.push_back(*value);
        }
        return values;
    }

    // Matches the first `count` members of an index, or of the primary key if `index` is null.
    Result<void> by_members(const IndexOfTable* index, std::size_t count) {
        const SchemaPart& key = index != nullptr ? index->type.root() : rows_.key_type();
        const std::vector<SchemaPart> members(key.type->parts.data(), key.type->parts.data() + count);
        if (!selection_.by.empty() && std::ranges::any_of(members, has_custom_codec))
            if (const auto types = stored_types(members); !types.empty()) return by_comparing(key, types);
        std::string start = index != nullptr ? index->prefix : rows_.prefix;
        KVILT_TRY(read_key<KeyFormat>(key, members, start));
        if (index == nullptr) return report_all(kvilt::prefix(start));
        return scan(store_.scan(kvilt::prefix(start)), [&](const Cursor& entry) -> Result<void> {
            const std::string row = rows_.prefix + index->row_key_of(entry.key(), entry.value());
            const std::uint64_t before = found_;
            KVILT_TRY(report_all(kvilt::between(row, row)));
            if (found_ != before || !entry.stamp().empty()) return {}; // the row may just have expired
            return kvilt::failure(Errc::corruption, "look up",
                                  "index " + index->members + " has an entry without a row: run kvilt verify");
        });
    }

    // Returns the types that the members have in a row, or none if one of them is not stored.
    std::vector<SchemaPart> stored_types(const std::vector<SchemaPart>& members) const {
        std::vector<SchemaPart> types;
        for (const SchemaPart& member : members) {
            const catalogue::IndexedName name(member.name);
            const SchemaPart* const field = field_of(rows_.current().type.root(), name.field);
            if (name.is_computed || field == nullptr || (name.is_multi_valued && field->type->parts.empty())) return {};
            types.push_back(name.is_multi_valued ? field->type->parts[0] : *field);
        }
        return types;
    }

    // The tool cannot build a key that has a custom codec, so it compares the fields of every row.
    Result<void> by_comparing(const SchemaPart& key, const std::vector<SchemaPart>& types) {
        std::string unused;
        KVILT_TRY_ASSIGN(wanted, read_key<ValueFormat>(key, types, unused));
        const auto encoded = [&](const Json& value, std::size_t n) {
            const SchemaPart& member = key.type->parts[n];
            std::string bytes;
            if (has_custom_codec(member) || JsonReader<KeyFormat>(bytes).read(value, member))
                JsonReader<ValueFormat>(bytes).read(value, types[n]);
            return bytes;
        };
        return scan(rows_.scan(store_, kvilt::prefix(rows_.prefix)), [&](const Cursor& row) -> Result<void> {
            KVILT_TRY_ASSIGN(json, rows_.to_json({std::string(row.key()), std::string(row.value())}));
            for (std::size_t n = 0; n < types.size(); ++n) {
                const catalogue::IndexedName name(key.type->parts[n].name);
                const Json* const field = json.find(name.field);
                const auto matches = [&](const Json& value) { return encoded(value, n) == encoded(wanted[n], n); };
                if (field == nullptr)
                    return kvilt::failure(Errc::incompatible, "look up",
                                          "some rows lack the field " + std::string(name.field) +
                                              ": use another index");
                if (!(name.is_multi_valued ? std::ranges::any_of(field->items, matches) : matches(*field))) return {};
            }
            return report(row);
        });
    }

    const StoreReader& store_;
    const Collection& rows_;
    const Selection& selection_;
    const RowVisitor& visit_;
    std::uint64_t found_ = 0;
};

} // namespace

Result<Json> parse_argument(const std::string& place, const std::string& text, const SchemaPart& type, bool is_json) {
    if (!is_json && is_plain_text(text, type)) return Json{.kind = Json::Kind::string, .text = text};
    if (auto json = Json::parse(text)) return std::move(*json);
    const char* const hint = type.text.contains("enum ") ? "; an enum is a number, which kvilt ls shows" : "";
    return kvilt::failure(Errc::invalid_argument, "read argument", place + " must be valid JSON, got " + text + hint);
}

std::vector<std::string> split_at(char separator, const std::string& text) {
    std::vector<std::string> parts(1);
    for (const char c : text)
        if (c == separator)
            parts.emplace_back();
        else
            parts.back() += c;
    return parts;
}

Result<void> look_up(const StoreReader& store, const Collection& rows, const Selection& selection,
                     const RowVisitor& visit) {
    return Lookup(store, rows, selection, visit).run();
}

} // namespace tool
