#include "row_writer.hpp"

#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/notes.hpp>

#include <iostream>

namespace tool {

namespace {

using kvilt::Errc;
using kvilt::Result;

std::unexpected<kvilt::Error> refuse_write(Errc code, std::string why) {
    return kvilt::failure(code, "write row", std::move(why));
}

// Returns the entries that point to a stored row, even if that row is damaged.
Result<std::vector<Pair>> stored_entries(const Store& store, const Collection& table, const IndexOfTable& index,
                                         const Pair& row) {
    if (auto computed = table.entries_of(index, row.key, row.value)) {
        bool has_all = true;
        for (const Pair& entry : *computed) {
            KVILT_TRY_ASSIGN(found, read_pair(store, entry.key));
            has_all = has_all && found && found->value == entry.value;
        }
        if (has_all) return std::move(*computed);
    }
    std::vector<Pair> entries;
    const auto entry = store.scan(kvilt::prefix(index.prefix));
    while (entry->next())
        if (index.row_key_of(entry->key(), entry->value()) == kvilt::Bytes(row.key).substr(table.prefix.size()))
            entries.push_back({std::string(entry->key()), std::string(entry->value())});
    KVILT_TRY(entry->status());
    KVILT_TRY_ASSIGN(again, read_pair(store, row.key)); // the scan has skipped expired entries
    if (!again) return refuse_write(Errc::not_found, "the row has just expired");
    return entries;
}

// Collects the records of one commit.
struct RowChange {
    const Store& store;
    const Collection& table;
    const std::optional<Pair>& before;
    const std::optional<Pair>& after;
    std::vector<std::string> erased{};
    std::vector<Pair> put{};

    // Returns false if the tool cannot compute the new entries.
    Result<bool> update(const IndexOfTable& index) {
        auto entries = after ? table.entries_of(index, after->key, after->value) : std::vector<Pair>();
        if (!entries) {
            if (!before || !table.have_same_fields(index.type.root(), before->value, after->value)) return false;
            if (before->deadline == after->deadline) return true;
        }
        KVILT_TRY_ASSIGN(old, before ? stored_entries(store, table, index, *before) : Result<std::vector<Pair>>());
        for (const Pair& entry : old) erased.push_back(entry.key);
        for (const Pair& entry : entries ? *entries : old) {
            if (index.unique) {
                KVILT_TRY_ASSIGN(other, read_pair(store, entry.key));
                if (other && other->value != entry.value)
                    return refuse_write(Errc::exists, "duplicate value in unique index " + index.members);
            }
            put.push_back({entry.key, entry.value, after->deadline});
        }
        return true;
    }

    // An id must outlast its row, or AutoIncrement would assign it again.
    Result<void> raise_sequence(const std::string& row_key) {
        const std::string key = catalogue::sequence_key(table.entry.number);
        const std::string id = row_key.substr(table.prefix.size(), row_key.size() - table.prefix.size() - 2);
        KVILT_TRY_ASSIGN(mark, read_pair(store, key));
        if (!mark || mark->value < id) put.push_back({key, id});
        return {};
    }
};

std::unexpected<kvilt::Error> needs_application(const IndexOfTable& index) {
    return refuse_write(Errc::incompatible,
                        std::string("only your program can update the ") +
                            (index.is_computed() ? "computed index " : "index ") + index.members +
                            ": pass --rebuild-indexes, and it rebuilds the index when it next opens the table" +
                            (index.unique ? ", which fails if you have introduced a duplicate" : ""));
}

// Returns the record that stores a changed entry.
Pair next_generation(catalogue::CatalogueEntry& entry) {
    ++entry.generation;
    return {catalogue::catalogue_key(catalogue::entry_key_prefix, entry.name), catalogue::encode_entry(entry)};
}

} // namespace

Result<RowWriter> RowWriter::open(const std::string& directory, const std::string& name, const WriteChoices& chosen) {
    KVILT_TRY_ASSIGN(opened, Store::open(directory, Access::write));
    KVILT_TRY_ASSIGN(found, Collection::find(*opened, name));
    KVILT_TRY(found.required.check_write(name));
    if (found.entry.staging != 0 && found.entry.upgrader.empty())
        return refuse_write(Errc::incompatible,
                            "a migration of " + name + " is still replacing its rows: open it in your program first");
    RowWriter writer{std::move(opened), std::move(found), chosen};
    KVILT_TRY_ASSIGN(marker, read_pair(*writer.store, catalogue::catalogue_key(catalogue::replica_key_prefix, "")));
    if (marker) {
        KVILT_TRY_ASSIGN(position, read_pair(*writer.store, marker->value));
        if (position) writer.position_key = position->key;
    }
    if (writer.rows.entry.upgrader.empty() || writer.position_key) return writer;

    // The next open() would start the interrupted upgrade over anyway, and this row may be what makes it crash.
    catalogue::CatalogueEntry entry = writer.rows.entry;
    entry.cancel_upgrade();
    KVILT_TRY(writer.store->apply({}, {next_generation(entry)}));
    KVILT_TRY_ASSIGN(cancelled, Collection::find(*writer.store, name));
    writer.rows = std::move(cancelled);
    return writer;
}

Result<void> RowWriter::write(const std::optional<Pair>& before, const std::optional<Pair>& after) {
    const std::string& key = (after ? after : before)->key;
    if (position_key && key != *position_key)
        return refuse_write(Errc::read_only, "this store is a replica, and a write would cut it off from its primary: "
                                             "change the primary, or promote the replica by erasing the raw key " +
                                                 *position_key);
    RowChange change{*store, rows, before, after};
    std::vector<std::size_t> disabled;
    for (std::size_t n = 0; n < rows.indexes.size(); ++n) {
        if (rows.indexes[n].state == catalogue::IndexState::disabled) continue;
        KVILT_TRY_ASSIGN(is_updated, change.update(rows.indexes[n]));
        if (is_updated) continue;
        if (!choices.rebuild_indexes) return needs_application(rows.indexes[n]);
        disabled.push_back(n);
    }
    if (catalogue::has_sequence_note(rows.entry)) KVILT_TRY(change.raise_sequence(key));
    if (after)
        change.put.push_back(*after);
    else
        change.erased.push_back(key);
    if (disabled.empty()) return store->apply(change.erased, change.put);

    catalogue::CatalogueEntry entry = rows.entry;
    for (const std::size_t n : disabled) entry.indexes[n].state = catalogue::IndexState::disabled;
    change.put.push_back(next_generation(entry));
    KVILT_TRY(store->apply(change.erased, change.put));
    rows.entry = std::move(entry);
    for (const std::size_t n : disabled) {
        rows.indexes[n].state = catalogue::IndexState::disabled;
        std::cerr << "kvilt: your program will rebuild the index " << rows.indexes[n].members << '\n';
    }
    return {};
}

} // namespace tool
