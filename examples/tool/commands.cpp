#include "commands.hpp"

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/conflict/crdt.hpp>
#include <kvilt/detail/collections/schema/notes.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/env/system.hpp>
#include <kvilt/front/scan_range.hpp>

#include "collection.hpp"
#include "lookup.hpp"
#include "progress.hpp"
#include <algorithm>
#include <iomanip>
#include <iostream>

namespace tool {

namespace {

using kvilt::Bytes;
using kvilt::Errc;
using kvilt::Range;
using kvilt::Result;

// Calls visit(key, entry) for each entry, stopping if it returns false or an error.
template <class Visit>
Result<void> for_each(std::unique_ptr<Cursor> cursor, Visit visit) {
    while (cursor->next()) {
        KVILT_TRY_ASSIGN(more, Result<bool>(visit(cursor->key(), *cursor)));
        if (!more) return {};
    }
    return cursor->status();
}

// Visits the store's raw keys, skipping the range that is reserved for maps and tables.
template <class Visit>
Result<void> for_each_own(const StoreReader& store, const Visit& visit) {
    bool more = true;
    const auto visit_more = [&](Bytes key, const Cursor& entry) { return more = visit(key, entry); };
    KVILT_TRY(for_each(store.scan({.to = std::string(kvilt::detail::row_marker)}), visit_more));
    if (more) KVILT_TRY(for_each(store.scan({.from = std::string(kvilt::detail::rows_end)}), visit_more));
    return {};
}

void print_row(std::string json, const Cursor& entry) {
    json = with_expiry(std::move(json), kvilt::ext::DeadlineStamp::read(entry.cell()));
    if (entry.siblings() > 1 && json.ends_with('}'))
        json.insert(json.size() - 1, ",\"@siblings\":" + std::to_string(entry.siblings()));
    std::cout << json << '\n';
}

// Shows a counter as a number, and a set as an array.
void append_crdt(std::string& to, Bytes value) {
    if (const auto count = kvilt::decode_value<std::int64_t>(value); count.ok()) {
        to += std::to_string(*count);
        return;
    }
    const auto items = kvilt::decode_value<std::vector<std::string>>(value).value(); // the cursor has encoded it
    to += '[';
    for (const std::string& item : items) append_json_string(to += &item == items.data() ? "" : ",", item);
    to += ']';
}

void print_pair(const StoreReader& store, Bytes key, const Cursor& entry) {
    std::string line = "{\"key\":";
    append_json_string(line, key);
    line += ",\"value\":";
    if (format_of(store.formats(), "conflict") == kvilt::conflict::Crdt::format)
        append_crdt(line, entry.value());
    else
        append_json_string(line, entry.value());
    print_row(line + '}', entry);
}

// `type` starts with the enum's schema. A number that was renamed has its latest name.
void print_enum(const std::string& place, std::string_view type, const catalogue::Enumerators& recorded) {
    std::map<std::int64_t, std::string_view> names;
    for (const codec::Enumerator& one : recorded)
        if (!one.name.empty()) names[static_cast<std::int64_t>(one.number)] = one.name;
    if (names.empty()) return;
    std::cout << "    enum   " << place << ':';
    for (const auto& [number, name] : names)
        std::cout << ' ' << name << '='
                  << (type.starts_with("enum i") ? std::to_string(number)
                                                 : std::to_string(static_cast<std::uint64_t>(number)));
    std::cout << '\n';
}

// Rows show enums as numbers, so an operator needs their names.
Result<void> print_enums(const Collection& one) {
    const std::string_view key = one.entry.key; // the key of a table is part of its rows
    for (std::size_t n = 0, at = 0; !one.is_table() && (at = key.find("enum ", at)) != key.npos; ++n, ++at)
        print_enum("key", key.substr(at),
                   catalogue::noted_enumerators(one.entry, catalogue::note_for(catalogue::KeyEnums{}), n));
    KVILT_TRY_ASSIGN(value, catalogue::Outline::of(std::string(one.current().type.root().text)));
    value.recall_enumerators(one.entry, one.entry.stage());
    const std::string start = one.is_table() ? "" : "value.";
    for (const catalogue::Place& place : value.places)
        print_enum(place.path.empty() ? "value" : start + place.path, place.part.text, place.recorded);
    return {};
}

struct Size {
    std::uint64_t rows = 0;
    std::uint64_t bytes = 0;

    bool add(Bytes key, Bytes value) {
        ++rows;
        bytes += key.size() + value.size();
        return true;
    }
};

Result<Size> size_of(const StoreReader& store, const std::string& prefix) {
    Size size;
    KVILT_TRY(for_each(store.scan(kvilt::prefix(prefix)),
                       [&](Bytes key, const Cursor& entry) { return size.add(key, entry.value()); }));
    return size;
}

std::unexpected<kvilt::Error> damaged_index(const Collection& table, const IndexOfTable& index, std::string why) {
    return kvilt::failure(
        Errc::corruption, "verify",
        "index " + index.members + " of table " + table.entry.name + " " + std::move(why) +
            ": to rebuild it, call drop_index() in a program that does not declare it, then declare it again");
}

bool has_ttl(const Cursor& entry) { return kvilt::ext::DeadlineStamp::read(entry.cell()) != kvilt::no_deadline; }

// Whether a cursor's entry has expired since the cursor was opened.
Result<bool> has_expired(const StoreReader& store, const Cursor& entry) {
    if (!has_ttl(entry)) return false;
    KVILT_TRY_ASSIGN(again, read_pair(store, std::string(entry.key())));
    return !again;
}

// Checks that every index has its entries for this row, and adds their number to `expected` unless it has a TTL. That
// count becomes unknown if the tool cannot compute the entries.
Result<void> verify_entries(const StoreReader& store, const Collection& table, const Cursor& row,
                            const std::string& shown, std::vector<std::optional<std::uint64_t>>& expected) {
    for (std::size_t n = 0; n < expected.size(); ++n) {
        const IndexOfTable& index = table.indexes[n];
        const auto entries = index.is_complete() ? table.entries_of(index, row.key(), row.value()) : std::nullopt;
        if (!entries) {
            expected[n].reset();
            continue;
        }
        if (expected[n] && !has_ttl(row)) *expected[n] += entries->size();
        for (const Pair& entry : *entries) {
            KVILT_TRY_ASSIGN(found, read_pair(store, entry.key));
            if (found && found->value == entry.value) continue;
            KVILT_TRY_ASSIGN(is_gone, has_expired(store, row));
            if (!is_gone) return damaged_index(table, index, "has no entry for the row " + shown);
        }
    }
    return {};
}

// Whether an entry with a TTL belongs to a row, or has just expired with it.
Result<bool> has_row(const StoreReader& store, const Collection& table, const IndexOfTable& index,
                     const Cursor& entry) {
    const std::string key = table.prefix + index.row_key_of(entry.key(), entry.value());
    const auto row = table.scan(store, kvilt::between(key, key));
    if (row->next() && has_ttl(*row))
        for (const Pair& own : table.entries_of(index, key, row->value()).value_or(std::vector<Pair>()))
            if (own.key == entry.key()) return true;
    KVILT_TRY(row->status());
    return has_expired(store, entry);
}

// Checks that an index has no other entries. Those with a TTL cannot be counted, because they expire meanwhile.
Result<void> verify_index(const StoreReader& store, const Collection& table, const IndexOfTable& index,
                          std::uint64_t expected) {
    std::uint64_t permanent = 0;
    bool have_rows = true;
    KVILT_TRY(for_each(store.scan(kvilt::prefix(index.prefix)), [&](Bytes, const Cursor& entry) -> Result<bool> {
        if (!has_ttl(entry)) return ++permanent, true;
        KVILT_TRY_ASSIGN(belongs, has_row(store, table, index, entry));
        return have_rows = belongs;
    }));
    if (have_rows && permanent == expected) return {};
    return damaged_index(table, index, "has entries for rows that do not exist");
}

// Returns the number of rows.
Result<std::uint64_t> verify_rows(const StoreReader& store, const Collection& collection) {
    std::uint64_t rows = 0;
    std::vector<std::optional<std::uint64_t>> expected(collection.indexes.size(), std::uint64_t{0});
    Progress progress;
    const auto check = [&](Bytes key, const Cursor& entry) -> Result<bool> {
        progress.count(++rows);
        KVILT_TRY_ASSIGN(row, collection.show(key, entry.value()));
        KVILT_TRY(verify_entries(store, collection, entry, row, expected));
        return true;
    };
    KVILT_TRY(for_each(collection.scan(store, kvilt::prefix(collection.prefix)), check));
    for (std::size_t n = 0; n < expected.size(); ++n)
        if (!collection.indexes[n].is_complete())
            std::cerr << "kvilt: the index " << collection.indexes[n].members << " of " << collection.entry.name
                      << " is not built; your program builds it when it opens the table for writing\n";
        else if (expected[n])
            KVILT_TRY(verify_index(store, collection, collection.indexes[n], *expected[n]));
        else
            std::cerr << "kvilt: only your program can verify the index " << collection.indexes[n].members << " of "
                      << collection.entry.name << '\n';
    return rows;
}

void print_size(const std::string& name, const Size& size) {
    std::cout << std::left << std::setw(40) << name << std::right << std::setw(12) << size.rows << std::setw(16)
              << size.bytes << '\n';
}

// Measures the WAL on disk, because the store works on a copy that omits the unused space.
std::uint64_t wal_bytes(const std::string& directory, std::size_t shards) {
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    std::uint64_t bytes = 0;
    for (std::size_t shard = 0; shard < shards; ++shard)
        bytes += wal_bytes(directory + "/shard-" + std::to_string(shard), 0);
    for (const std::string& name : files.list(directory).value_or(std::vector<std::string>()))
        if (name.starts_with("log-") && kvilt::detail::may_hold_records(files, directory, name))
            if (const auto file = files.open(directory + "/" + name, kvilt::OpenMode::read))
                bytes += (*file)->size().value_or(0);
    return bytes;
}

} // namespace

Result<void> info(const Source& source) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    std::uint64_t wal = wal_bytes(source.directory, store->shards());
    for (const NodeInfo& node : store->nodes()) {
        wal += wal_bytes(node.directory, 0);
        std::cout << std::left << std::setw(16) << node.name
                  << (node.problem.empty() ? node.directory + " (" + std::to_string(node.hints) + " hints)"
                                           : "unreadable: " + node.problem)
                  << '\n';
    }
    KVILT_TRY_ASSIGN(collections, Collection::all_of(*store));
    const auto tables =
        std::count_if(collections.begin(), collections.end(), [](const Collection& one) { return one.is_table(); });
    const DiskUse use = store->disk_use();
    std::cout << "maps            " << collections.size() - static_cast<std::size_t>(tables) << "\ntables          "
              << tables << "\nWAL             " << wal << " bytes\nSSTables        " << use.tables << " ("
              << use.table_bytes << " bytes)\n";
    if (store->shards() > 0) std::cout << "shards          " << store->shards() << '\n';
    if (use.cut_bytes > 0)
        std::cout << "torn write      " << use.cut_bytes << " bytes at the end of the WAL, left by a crash\n";
    std::cout << "formats        ";
    for (const auto& [slot, format] : store->formats())
        if (!format.empty()) std::cout << ' ' << slot << '=' << format;
    std::cout << '\n';
    return {};
}

Result<void> list(const Source& source) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    KVILT_TRY_ASSIGN(collections, Collection::all_of(*store));
    for (const Collection& one : collections) {
        std::cout << one.entry.kind << ' ' << one.entry.name << "\n    key    " << one.entry.key << "\n    value  "
                  << one.current().type.root().text << '\n';
        for (const std::string& older : one.older_values) std::cout << "    older  " << older << '\n';
        KVILT_TRY(print_enums(one));
        for (const IndexOfTable& index : one.indexes)
            std::cout << (index.unique ? "    unique " : "    index  ") << index.members
                      << (index.is_complete() ? "\n" : " (to be rebuilt)\n");
    }
    return {};
}

Result<void> get(const Source& source, const Selection& selection) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    KVILT_TRY_ASSIGN(rows, Collection::find(*store, selection.collection));
    return look_up(*store, rows, selection, [&](const Cursor& row) -> Result<void> {
        if (selection.collection == own_keys) {
            print_pair(*store, row.key(), row);
        } else {
            KVILT_TRY_ASSIGN(text, rows.show(row.key(), row.value()));
            print_row(std::move(text), row);
        }
        return {};
    });
}

Result<void> scan(const Source& source, const std::string& collection, std::uint64_t rows_max) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    std::uint64_t left = rows_max;
    if (collection == own_keys)
        return for_each_own(*store, [&](Bytes key, const Cursor& entry) {
            if (left == 0) return false;
            print_pair(*store, key, entry);
            return --left > 0;
        });
    KVILT_TRY_ASSIGN(rows, Collection::find(*store, collection));
    return for_each(rows.scan(*store, kvilt::prefix(rows.prefix)), [&](Bytes key, const Cursor& entry) -> Result<bool> {
        if (left == 0) return false;
        KVILT_TRY_ASSIGN(text, rows.show(key, entry.value()));
        print_row(std::move(text), entry);
        return --left > 0;
    });
}

Result<void> verify(const Source& source) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    KVILT_TRY_ASSIGN(bytes, store->verify());
    KVILT_TRY_ASSIGN(collections, Collection::all_of(*store));
    std::uint64_t rows = 0;
    for (const Collection& one : collections) {
        KVILT_TRY_ASSIGN(found, verify_rows(*store, one));
        rows += found;
    }
    std::cout << "verified " << bytes << " bytes and " << rows << " rows, no corruption found\n";
    return {};
}

Result<void> stats(const Source& source) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    KVILT_TRY_ASSIGN(collections, Collection::all_of(*store));
    std::cout << std::left << std::setw(40) << "" << std::right << std::setw(12) << "rows" << std::setw(16) << "bytes"
              << '\n';
    for (const Collection& one : collections) {
        KVILT_TRY_ASSIGN(size, size_of(*store, one.prefix));
        print_size(one.entry.name, size);
        for (const IndexOfTable& index : one.indexes) {
            KVILT_TRY_ASSIGN(entries, size_of(*store, index.prefix));
            print_size("  index " + index.members, entries);
        }
    }
    Size own;
    KVILT_TRY(for_each_own(*store, [&](Bytes key, const Cursor& entry) { return own.add(key, entry.value()); }));
    print_size("- (raw keys)", own);
    return {};
}

} // namespace tool
