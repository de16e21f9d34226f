// The import command, which writes rows given as JSON and updates their index entries.
#include <kvilt/detail/core/row_key.hpp>

#include "collection.hpp"
#include "commands.hpp"
#include "json.hpp"
#include "progress.hpp"
#include <algorithm>
#include <charconv>
#include <cstdio>
#include <iostream>

namespace tool {

namespace {

using kvilt::Errc;
using kvilt::Result;

std::unexpected<kvilt::Error> refuse_import(Errc code, std::string why) {
    return kvilt::failure(code, "import", std::move(why));
}

Result<std::optional<std::string>> value_of(const Store& store, const std::string& key) {
    const auto found = store.scan(kvilt::between(key, key));
    if (found->next()) return std::string(found->value());
    KVILT_TRY(found->status());
    return std::nullopt;
}

Result<void> check_writable(const Collection& collection) {
    KVILT_TRY(collection.required.check_write(collection.name));
    if (collection.is_migrating || collection.has_other_fields)
        return refuse_import(
            Errc::incompatible,
            "cannot import into " + collection.name +
                ": a migration is in progress, or some rows have fields that are not in the latest schema");
    if (collection.kind != "table") return {};
    const bool complete = std::all_of(collection.indexes.begin(), collection.indexes.end(),
                                      [](const IndexOfTable& index) { return index.complete; });
    if (complete && collection.knows_indexes()) return {};
    return refuse_import(
        Errc::incompatible,
        "cannot import into table " + collection.name +
            ": it has rows with an older schema, an incomplete or computed index, or keys that use a custom codec");
}

// Writes a row, replacing any row with the same key. The row and its index entries are updated atomically.
Result<void> write_row(Store& store, const Collection& collection, const Json& json, kvilt::Deadline deadline) {
    KVILT_TRY_ASSIGN(made, collection.read(json));
    std::vector<std::string> erased;
    if (!collection.indexes.empty()) {
        KVILT_TRY_ASSIGN(present, value_of(store, made.row.key));
        if (present) {
            KVILT_TRY_ASSIGN(text, collection.show(made.row.key, *present));
            KVILT_TRY_ASSIGN(replaced, collection.read(Json::parse(text).value()));
            for (Pair& entry : replaced.entries) erased.push_back(std::move(entry.key));
        }
    }
    for (std::size_t n = 0; n < made.entries.size(); ++n) {
        const Pair& entry = made.entries[n];
        KVILT_TRY_ASSIGN(other, value_of(store, entry.key));
        if (other && *other != entry.value)
            return refuse_import(Errc::exists,
                                 "duplicate value in unique index " + collection.indexes[made.indexes[n]].members);
    }
    std::vector<Pair> put = std::move(made.entries);
    put.push_back(made.row);
    for (Pair& pair : put) pair.deadline = deadline;
    if (deadline != kvilt::no_deadline && !collection.sequence_key.empty()) { // the id must outlast its row
        const std::string id =
            made.row.key.substr(collection.prefix.size(), made.row.key.size() - collection.prefix.size() - 2);
        KVILT_TRY_ASSIGN(mark, value_of(store, collection.sequence_key));
        if (mark < id) put.push_back({collection.sequence_key, id});
    }
    return store.apply(erased, put);
}

Result<void> write_own(Store& store, const Json& json, kvilt::Deadline deadline) {
    const auto is_string = [](const Json& one) { return one.kind == Json::Kind::string; };
    if (json.names != std::vector<std::string>{"key", "value"} ||
        !std::all_of(json.items.begin(), json.items.end(), is_string))
        return refuse_import(Errc::invalid_argument,
                             "a raw entry must have the form {\"key\":\"...\",\"value\":\"...\"}");
    KVILT_TRY(kvilt::detail::check_no_row_key(json.items[0].text));
    return store.apply({}, {{json.items[0].text, json.items[1].text, deadline}});
}

// Removes the expiry time from a row and returns it.
Result<kvilt::Deadline> take_deadline(const Store& store, Json& json) {
    const auto name = std::find(json.names.begin(), json.names.end(), expiry_field);
    if (name == json.names.end()) return kvilt::no_deadline;
    const auto item = json.items.begin() + (name - json.names.begin());
    kvilt::Deadline deadline = 0;
    const char* const end = item->text.data() + item->text.size();
    if (std::from_chars(item->text.data(), end, deadline).ptr != end || deadline == 0)
        return refuse_import(Errc::invalid_argument, *name + " must be a positive number of microseconds since 1970");
    if (!store.has_ttls())
        return refuse_import(Errc::incompatible,
                             "this store has never held a TTL, so its program may not support them: write a value with "
                             "a TTL from that program first, or remove " +
                                 *name + " from the rows");
    json.items.erase(item);
    json.names.erase(name);
    return deadline;
}

} // namespace

Result<void> import_rows(const std::string& directory, const std::string& name) {
    KVILT_TRY_ASSIGN(store, Store::open(directory, Access::write));
    Collection collection;
    if (name != own_keys) {
        KVILT_TRY_ASSIGN(found, Collection::find(*store, name));
        KVILT_TRY(check_writable(found));
        collection = std::move(found);
    }
    Result<void> written;
    std::uint64_t rows = 0;
    Progress progress;
    for (std::string line; written && std::getline(std::cin, line);) {
        if (line.empty()) continue;
        auto json = Json::parse(line);
        if (!json)
            written = refuse_import(Errc::invalid_argument, "invalid JSON");
        else if (std::ranges::count(json->names, "@siblings") != 0)
            written = refuse_import(Errc::siblings, "the key has concurrent values, but a store can hold only one: "
                                                    "merge its rows into one without @siblings");
        else if (const auto deadline = take_deadline(*store, *json); !deadline.ok())
            written = std::unexpected(deadline.error());
        else
            written = name == own_keys ? write_own(*store, *json, *deadline)
                                       : write_row(*store, collection, *json, *deadline);
        rows += written.has_value();
        progress.count(rows);
    }
    progress.end();
    KVILT_TRY(store->handle().close());
    if (!written)
        return refuse_import(written.error().code, "input row " + std::to_string(rows + 1) + ": " +
                                                       written.error().reason() + "; all earlier rows were imported");
    if (std::cin.bad() || std::ferror(stdin) != 0)
        return refuse_import(Errc::io,
                             "cannot read standard input; stopped after importing " + std::to_string(rows) + " rows");
    std::cout << "imported " << rows << (rows == 1 ? " row\n" : " rows\n");
    return {};
}

} // namespace tool
