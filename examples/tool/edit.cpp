// The commands that change rows: set, erase and import.
#include <kvilt/detail/collections/schema/notes.hpp>

#include "lookup.hpp"
#include "progress.hpp"
#include "row_writer.hpp"
#include <cstdio>
#include <iostream>

namespace tool {

namespace {

using kvilt::Errc;
using kvilt::Result;

std::unexpected<kvilt::Error> refuse_edit(std::string why, Errc code = Errc::invalid_argument) {
    return kvilt::failure(code, "edit", std::move(why));
}

Result<Pair> only_row(const RowWriter& writer, const Selection& selection) {
    std::optional<Pair> found;
    KVILT_TRY(look_up(*writer.store, writer.rows, selection, [&](const Cursor& row) -> Result<void> {
        if (found) return refuse_edit("several rows match " + selection.key + ": name one by its primary key");
        found = Pair{std::string(row.key()), std::string(row.value()), kvilt::ext::DeadlineStamp::read(row.cell())};
        return {};
    }));
    return std::move(*found);
}

Result<kvilt::Deadline> read_deadline(const Store& store, const Json& json) {
    const std::string name(expiry_field);
    if (json.kind == Json::Kind::null) return kvilt::no_deadline;
    std::string bytes;
    if (const auto refusal = JsonReader<ValueFormat>(bytes).read(json, expiry_type()))
        return refuse_edit(located(name, *refusal));
    const auto deadline = kvilt::detail::coding::load<kvilt::Deadline>(bytes.data() + 1);
    if (deadline == 0 || deadline > INT64_MAX) return refuse_edit(name + " must be later than the start of 1970");
    if (!store.has_ttls())
        return refuse_edit("this store has never held a TTL, so its program may not support them: write a value with "
                           "a TTL from that program first, or leave out " +
                               name,
                           Errc::incompatible);
    return deadline;
}

Result<void> check_has_fields(const Collection& rows) {
    if (!rows.is_table() || !is_bytes(rows.current().type.root())) return {};
    return refuse_edit("the rows of " + rows.entry.name +
                           " have a custom codec: erase the row, or change it in your program",
                       Errc::incompatible);
}

// Encodes a row's new value. Doubtful input passes if the stored row already has it.
Result<std::string> checked_value(const RowWriter& writer, const Json& row, const RowSchema& schema,
                                  const std::optional<Pair>& before) {
    const Collection& rows = writer.rows;
    if (!schema.is_writable)
        return refuse_edit("the row has a schema that only your program can convert: call migrate() there first",
                           Errc::incompatible);
    Doubts doubts;
    Doubts known;
    if (!before) KVILT_TRY(rows.encode_key(row, &doubts));
    KVILT_TRY_ASSIGN(value, rows.encode_value(row, schema, &doubts));
    if (before && !doubts.empty())
        if (const auto old = rows.to_json(*before)) static_cast<void>(rows.encode_value(*old, schema, &known));
    for (const Doubt& doubt : doubts) {
        if (known.contains(doubt)) continue;
        if (doubt.kind == Doubt::Kind::weekday_zero) return refuse_edit("a weekday must not be 0: Sunday is 7");
        if (writer.choices.unchecked) continue;
        return refuse_edit(
            std::string(doubt.kind == Doubt::Kind::custom_codec
                            ? "the tool cannot validate the bytes of a custom codec"
                            : "a set or map has keys that your program may find equal, such as a and A") +
            ": pass --unchecked if you are sure that your program can read the row");
    }
    return value;
}

// Replaces the part of `row` that a path such as "address.city" names. `value_type` is the schema of the row's value.
Result<void> assign(Json& row, const Collection& rows, const SchemaPart& value_type, const std::string& path,
                    const std::string& text, bool is_json) {
    Json* json = &row;
    const SchemaPart* type = &value_type;
    for (const std::string& name : split_at('.', path)) {
        if (json == &row && !rows.is_table()) {
            if (name != "value")
                return refuse_edit("a map entry is changed with value=... or value.FIELD=..., got " + path);
        } else {
            type = field_of(type->type->kind == SchemaNode::Kind::optional ? type->type->parts[0] : *type, name);
        }
        json = json->find(name);
        if (type == nullptr || json == nullptr) return refuse_edit("the row has no field " + path);
    }
    KVILT_TRY_ASSIGN(value, parse_argument(path, text, *type, is_json));
    *json = std::move(value);
    return {};
}

// Another spelling of a case-insensitive key is still the same key.
Result<void> check_same_key(const Collection& rows, const Json& row, const Pair& before, const Pair& after) {
    if (!rows.is_table() || rows.have_same_fields(rows.key_type(), before.value, after.value)) return {};
    if (!has_custom_codec(rows.key_type()) && rows.encode_key(row).value_or("") == before.key) return {};
    return refuse_edit("set cannot change the primary key: erase the row, and add it with its new key");
}

// `row` must have a valid key.
bool has_id_zero(const Collection& rows, const Json& row) {
    return row.find(rows.key_type().type->parts[0].name)->text.find_first_not_of("-0") == std::string::npos;
}

Result<void> import_row(RowWriter& writer, const std::string& line) {
    const Collection& rows = writer.rows;
    auto json = Json::parse(line);
    if (!json) return refuse_edit("invalid JSON");
    if (json->find("@siblings") != nullptr)
        return refuse_edit(
            "the key has concurrent values, but a store can hold only one: merge its rows into one without @siblings",
            Errc::siblings);
    const Json* const expiry = json->find(expiry_field);
    KVILT_TRY_ASSIGN(deadline, read_deadline(*writer.store, expiry != nullptr ? *expiry : Json()));
    if (expiry != nullptr) {
        const auto position = expiry - json->items.data();
        json->names.erase(json->names.begin() + position);
        json->items.erase(json->items.begin() + position);
    }
    KVILT_TRY_ASSIGN(key, rows.encode_key(*json));
    KVILT_TRY_ASSIGN(before, read_pair(*writer.store, key));
    if (!before && catalogue::has_sequence_note(rows.entry) && has_id_zero(rows, *json))
        return refuse_edit("the row's id is 0, but only your program assigns ids: give the row an unused one");
    // A row keeps the schema in which it is shown, unless the input has the current one and that loses no field.
    const RowSchema* schema = &rows.current();
    if (const auto old = before ? rows.value_of(before->value) : std::nullopt; old && old->schema != schema)
        if (old->schema->has_other_fields || rows.encode_value(*json, *old->schema).ok()) schema = old->schema;
    KVILT_TRY_ASSIGN(value, checked_value(writer, *json, *schema, before));
    return writer.write(before, Pair{std::move(key), std::move(value), deadline});
}

void print(const Collection& rows, const Pair& row) {
    if (const auto text = rows.show(row.key, row.value))
        std::cout << with_expiry(*text, row.deadline) << '\n';
    else
        std::cerr << "kvilt: the row was unreadable\n";
}

} // namespace

Result<void> set_fields(const std::string& directory, const Selection& selection,
                        const std::vector<std::string>& assignments, const WriteChoices& choices) {
    KVILT_TRY_ASSIGN(writer, RowWriter::open(directory, selection.collection, choices));
    const Collection& rows = writer.rows;
    KVILT_TRY(check_has_fields(rows));
    KVILT_TRY_ASSIGN(before, only_row(writer, selection));
    KVILT_TRY_ASSIGN(row, rows.to_json(before));
    const RowSchema& schema = *rows.value_of(before.value)->schema;
    Pair after = before;
    for (const std::string& assignment : assignments) {
        const std::size_t equals = assignment.find('=');
        if (equals == assignment.npos) return refuse_edit("expected FIELD=VALUE, got " + assignment);
        const std::string path = assignment.substr(0, equals);
        const std::string text = assignment.substr(equals + 1);
        if (path != expiry_field) {
            KVILT_TRY(assign(row, rows, schema.type.root(), path, text, selection.is_json));
            continue;
        }
        KVILT_TRY_ASSIGN(json, parse_argument(path, text, expiry_type(), selection.is_json));
        KVILT_TRY_ASSIGN(deadline, read_deadline(*writer.store, json));
        const auto now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::microseconds(1);
        if (std::cmp_less_equal(deadline, now))
            return refuse_edit(path + " is in the past: to remove the row, use erase");
        after.deadline = deadline;
    }
    KVILT_TRY_ASSIGN(value, checked_value(writer, row, schema, before));
    after.value = std::move(value);
    KVILT_TRY(check_same_key(rows, row, before, after));
    KVILT_TRY(writer.write(before, after));
    KVILT_TRY(writer.store->handle().close());
    print(rows, after);
    return {};
}

Result<void> erase_row(const std::string& directory, const Selection& selection) {
    KVILT_TRY_ASSIGN(writer, RowWriter::open(directory, selection.collection, {}));
    KVILT_TRY_ASSIGN(row, only_row(writer, selection));
    print(writer.rows, row); // the output may be the only remaining copy
    if (!std::cout.flush()) return refuse_edit("cannot write to standard output, so the row was kept", Errc::io);
    KVILT_TRY(writer.write(row, std::nullopt));
    return writer.store->handle().close();
}

Result<void> import_rows(const std::string& directory, const std::string& name, const WriteChoices& choices) {
    KVILT_TRY_ASSIGN(writer, RowWriter::open(directory, name, choices));
    KVILT_TRY(check_has_fields(writer.rows));
    if (writer.rows.is_table())
        for (const SchemaPart& member : writer.rows.key_type().type->parts)
            if (const SchemaPart* const field = field_of(writer.rows.current().type.root(), member.name);
                has_custom_codec(member) || field == nullptr || has_custom_codec(*field))
                return refuse_edit("the primary key of " + name +
                                       " has a custom codec: change rows with set, and add them in your program",
                                   Errc::incompatible);
    Result<void> written;
    std::uint64_t rows = 0;
    Progress progress;
    for (std::string line; written && std::getline(std::cin, line);) {
        if (line.empty()) continue;
        written = import_row(writer, line);
        rows += written.has_value();
        progress.count(rows);
    }
    progress.end();
    KVILT_TRY(writer.store->handle().close());
    if (!written)
        return refuse_edit("input row " + std::to_string(rows + 1) + ": " + written.error().reason() +
                               (rows == 0 ? "" : "; all earlier rows were imported"),
                           written.error().code);
    if (std::cin.bad() || std::ferror(stdin) != 0)
        return refuse_edit("cannot read standard input; stopped after importing " + std::to_string(rows) + " rows",
                           Errc::io);
    std::cout << "imported " << rows << (rows == 1 ? " row\n" : " rows\n");
    return {};
}

} // namespace tool
