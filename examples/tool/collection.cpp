#include "collection.hpp"

#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>

#include "commands.hpp"
#include "to_json.hpp"
#include <algorithm>

namespace tool {

namespace {

kvilt::Result<std::vector<catalogue::StoredEntry>> read_catalogue(const StoreReader& store) {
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

// Parses a schema and gives its fields the defaults that the catalogue has recorded. A conversion that needs any other
// default fails.
kvilt::Result<SchemaTree> with_defaults(const catalogue::CatalogueEntry& entry, const std::string& shape) {
    KVILT_TRY_ASSIGN(outline, catalogue::Outline::of(shape));
    codec::SchemaWithDefaults type;
    type.text = shape;
    for (const catalogue::Place& place : outline.places)
        if (place.part.text.starts_with("enum ")) type.enums.push_back({});
    KVILT_TRY_ASSIGN(target, catalogue::translation_target(entry, entry.stage(), type));
    return std::move(target.tree);
}

// Unlike the library, the tool counts the rounding of nanoseconds as a loss.
bool loses_nothing(std::string_view from, std::string_view to) {
    if (catalogue::fit_of(from, to) != catalogue::Fit::lossless) return false;
    const auto older = catalogue::Outline::of(std::string(from)).value();
    const auto newer = catalogue::Outline::of(std::string(to)).value();
    for (const catalogue::Place& then : older.places)
        for (const catalogue::Place& now : newer.places)
            if (then.part.name == "1/1000000000" && now.part.name == "1/1000000" && then.path == now.path) return false;
    return true;
}

// Returns the schema that was recorded last, unless it is only a part of an earlier one, as after a rollback.
const catalogue::CatalogueSchema* current_schema(const catalogue::CatalogueEntry& entry) {
    const catalogue::CatalogueSchema* best = nullptr;
    for (const catalogue::CatalogueSchema& one : entry.schemas)
        if (one.state == catalogue::SchemaState::live && one.stage() == entry.stage() &&
            (best == nullptr || loses_nothing(best->shape, one.shape) || !loses_nothing(one.shape, best->shape)))
            best = &one;
    return best;
}

kvilt::Result<IndexOfTable> describe_index(const catalogue::CatalogueEntry& entry,
                                           const catalogue::CatalogueIndex& stored) {
    KVILT_TRY_ASSIGN(type, SchemaTree::parse(stored.members));
    IndexOfTable index{stored, catalogue::entries_of_index(entry, stored), std::move(type)};
    if (index.is_computed() || has_custom_codec(index.type.root())) return index;
    for (const SchemaPart& member : index.type.root().type->parts) {
        const catalogue::IndexedName name(member.name);
        std::string shape = catalogue::stored_schema_text_of(member.text);
        if (name.is_multi_valued) shape = "sequence(" + shape + ')';
        KVILT_TRY_ASSIGN(source, with_defaults(entry, '{' + std::string(name.field) + ':' + shape + ",}"));
        index.sources.push_back(std::move(source));
    }
    return index;
}

} // namespace

const SchemaPart& expiry_type() {
    static const SchemaTree type = SchemaTree::parse("optional(time(1/1000000:i64))").value();
    return type.root();
}

std::string with_expiry(std::string json, kvilt::Deadline deadline) {
    if (deadline == kvilt::no_deadline || !json.ends_with('}')) return json;
    std::string bytes = "\1";
    kvilt::detail::coding::append(bytes, std::min<kvilt::Deadline>(deadline, INT64_MAX));
    json.back() = ',';
    append_json_string(json, expiry_field);
    JsonWriter<ValueParts>(bytes).write(expiry_type(), json += ':');
    return json + '}';
}

kvilt::Result<std::optional<Pair>> read_pair(const StoreReader& store, const std::string& key) {
    const auto found = store.scan(kvilt::between(key, key));
    if (found->next()) return Pair{key, std::string(found->value()), kvilt::ext::DeadlineStamp::read(found->cell())};
    KVILT_TRY(found->status());
    return std::nullopt;
}

bool has_custom_codec(const SchemaPart& key_type) {
    return catalogue::stored_schema_text_of(key_type.text).contains("user(");
}

kvilt::Result<Collection> Collection::of(catalogue::CatalogueEntry stored) {
    Collection one;
    for (const catalogue::CatalogueSchema& schema : stored.schemas) KVILT_TRY(SchemaTree::parse(schema.shape));
    const catalogue::CatalogueSchema* const newest = current_schema(stored);
    if (newest == nullptr) return catalogue::damaged_catalogue();
    KVILT_TRY_ASSIGN(type, with_defaults(stored, newest->shape));
    one.current_ = std::make_unique<RowSchema>(RowSchema{.type = std::move(type), .is_writable = true});
    if (catalogue::is_tagged(newest->shape))
        kvilt::detail::coding::append(one.current_->header, catalogue::tag_of(newest->shape, newest->migration));
    for (const catalogue::CatalogueSchema& schema : stored.schemas)
        if (&schema != newest && schema.state != catalogue::SchemaState::retired)
            one.older_values.push_back(schema.shape);
    for (const catalogue::CatalogueIndex& index : stored.indexes) {
        KVILT_TRY_ASSIGN(described, describe_index(stored, index));
        one.indexes.push_back(std::move(described));
    }
    KVILT_TRY_ASSIGN(key, SchemaTree::parse(stored.key));
    one.key_type_ = std::move(key);
    if (stored.number != 0) one.prefix = catalogue::rows_of(stored);
    one.entry = std::move(stored);
    return one;
}

kvilt::Result<std::vector<Collection>> Collection::all_of(const StoreReader& store) {
    KVILT_TRY_ASSIGN(entries, read_catalogue(store));
    std::vector<Collection> all;
    for (catalogue::StoredEntry& stored : entries) {
        KVILT_TRY_ASSIGN(one, of(std::move(stored.entry)));
        one.required = stored.required;
        all.push_back(std::move(one));
    }
    std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) { return a.entry.name < b.entry.name; });
    return all;
}

kvilt::Result<Collection> Collection::find(const StoreReader& store, const std::string& name) {
    if (name == own_keys) {
        catalogue::CatalogueEntry raw{.name = name, .kind = "map", .key = "string"};
        raw.schemas.push_back({"string"});
        return of(std::move(raw));
    }
    KVILT_TRY_ASSIGN(all, all_of(store));
    std::string names;
    for (Collection& one : all) {
        if (one.entry.name == name) return std::move(one);
        names += (names.empty() ? "" : ", ") + one.entry.name;
    }
    return kvilt::failure(kvilt::Errc::not_found, "read collection",
                          "no map or table named " + name +
                              (names.empty() ? "; the store has none, but you can pass - to select its raw keys"
                                             : "; the store has: " + names));
}

class Collection::StagedCursor final : public Cursor {
public:
    StagedCursor(const StoreReader& store, const Collection& rows, kvilt::Range range)
        : store_(store), rows_(rows), stored_(store.scan(std::move(range))) {}

    void seek(kvilt::Bytes key) override { stored_->seek(key); }
    bool next() override { return stored_->next() && read_staged(); }
    bool prev() override { return stored_->prev() && read_staged(); }
    kvilt::Bytes key() const override { return stored_->key(); }
    kvilt::Bytes value() const override { return staged_ ? kvilt::Bytes(staged_->value) : stored_->value(); }
    kvilt::Bytes stamp() const override { return stored_->stamp(); }
    kvilt::Result<void> status() const override { return status_ ? stored_->status() : status_; }

private:
    bool read_staged() {
        staged_.reset();
        const RowSchema* const schema = rows_.schema_of(stored_->value());
        if (schema == nullptr || !schema->needs_migration) return true;
        auto found =
            read_pair(store_, catalogue::row_prefix(rows_.entry.staging).append(key().substr(rows_.prefix.size())));
        if (found.ok())
            staged_ = std::move(*found);
        else
            status_ = std::unexpected(found.error());
        return status_.ok();
    }

    const StoreReader& store_;
    const Collection& rows_;
    std::unique_ptr<Cursor> stored_;
    std::optional<Pair> staged_{};
    kvilt::Result<void> status_{};
};

std::unique_ptr<Cursor> Collection::scan(const StoreReader& store, kvilt::Range range) const {
    if (entry.staging == 0) return store.scan(std::move(range));
    return std::make_unique<StagedCursor>(store, *this, std::move(range));
}

kvilt::Result<std::string> Collection::show(kvilt::Bytes stored_key, kvilt::Bytes stored_value) const {
    std::string shown_key;
    std::string shown_value;
    if (!show_key(stored_key, shown_key))
        append_json_string(shown_key = "bytes ", stored_key);
    else if (show_value(stored_value, shown_value))
        return is_table() ? shown_value : "{\"key\":" + shown_key + ",\"value\":" + shown_value + "}";
    return kvilt::failure(kvilt::Errc::corruption, "read row",
                          "a row in " + entry.kind + " " + entry.name + " does not match its schema (key " + shown_key +
                              ")");
}

kvilt::Result<Json> Collection::to_json(const Pair& row) const {
    KVILT_TRY_ASSIGN(text, show(row.key, row.value));
    if (auto json = Json::parse(text)) return std::move(*json);
    return kvilt::failure(kvilt::Errc::incompatible, "read row", "the row is nested too deeply for the tool");
}

bool Collection::show_key(kvilt::Bytes bytes, std::string& to) const {
    bytes.remove_prefix(prefix.size());
    std::string escaped;
    if (is_table()) {
        if (bytes.size() < 2) return false;
        bytes.remove_suffix(2); // drops `placed`, the u16 at the end of a table's key
    } else if (is_bytes(key_type())) {
        codec::append_escaped(escaped, bytes);
        bytes = escaped;
    }
    return JsonWriter<KeyParts>(bytes).write(key_type(), to);
}

bool Collection::show_value(kvilt::Bytes bytes, std::string& to) const {
    if (is_bytes(current().type.root())) {
        append_json_string(to, bytes);
        return true;
    }
    const std::optional<RowValue> value = value_of(bytes);
    if (!value) return false;
    SchemaPart type = value->schema->type.root();
    if (is_table()) type.text = {}; // a row is an object, even if its schema matches a calendar type
    return JsonWriter<ValueParts>(value->body).write(type, to);
}

const RowSchema* Collection::schema_of(kvilt::Bytes stored) const {
    if (stored.starts_with(current().header)) return &current();
    const auto row = catalogue::TaggedRow::parse(stored);
    if (!row) return nullptr;
    const std::string header(stored.substr(0, stored.size() - row->body.size()));
    if (const auto known = others_.find(header); known != others_.end()) return &known->second;
    for (const catalogue::CatalogueSchema& schema : entry.schemas) {
        if (catalogue::tag_of(schema.shape, schema.migration) != row->tag) continue;
        auto type = SchemaTree::parse(row->shape.empty() ? schema.shape : std::string(row->shape));
        if (!type) return nullptr;
        RowSchema made{.header = header, .type = std::move(*type), .needs_migration = schema.stage() < entry.stage()};
        if (!made.needs_migration) {
            made.is_writable = schema.state == catalogue::SchemaState::live || !row->shape.empty();
            made.has_other_fields = !loses_nothing(made.type.root().text, current().type.root().text);
            if (!made.has_other_fields)
                made.to_current = codec::SchemaResolver().resolve(made.type, current().type).value();
        }
        return &others_.emplace(header, std::move(made)).first->second;
    }
    return nullptr;
}

std::optional<RowValue> Collection::value_of(kvilt::Bytes stored) const {
    const RowSchema* const schema = schema_of(stored);
    if (schema == nullptr) return {};
    const kvilt::Bytes body = stored.substr(schema->header.size());
    if (std::string converted; schema->to_current && schema->to_current->run(body, converted))
        return RowValue{&current(), std::move(converted)};
    return RowValue{schema, std::string(body)};
}

} // namespace tool
