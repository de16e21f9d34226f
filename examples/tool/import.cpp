// The import command, which writes rows given as JSON and updates their index entries.
#include <kvilt/detail/core/row_key.hpp>

#include "collection.hpp"
#include "commands.hpp"
#include "json.hpp"
#include "progress.hpp"
#include <algorithm>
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
Result<void> write_row(Store& store, const Collection& collection, const Json& json) {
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
    put.push_back(std::move(made.row));
    return store.apply(erased, put);
}

Result<void> write_own(Store& store, const Json& json) {
    const auto is_string = [](const Json& one) { return one.kind == Json::Kind::string; };
    if (json.names != std::vector<std::string>{"key", "value"} ||
        !std::all_of(json.items.begin(), json.items.end(), is_string))
        return refuse_import(Errc::invalid_argument,
                             "a raw entry must have the form {\"key\":\"...\",\"value\":\"...\"}");
    KVILT_TRY(kvilt::check_no_row_key(json.items[0].text));
    return store.apply({}, {{json.items[0].text, json.items[1].text}});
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
        const auto json = Json::parse(line);
        if (!json)
            written = refuse_import(Errc::invalid_argument, "invalid JSON");
        else
            written = name == own_keys ? write_own(*store, *json) : write_row(*store, collection, *json);
        rows += written.has_value();
        progress.count(rows);
    }
    progress.end();
    KVILT_TRY(store->close());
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
