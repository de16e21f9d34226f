// The bytes of index entries, for indexes that a program declares and for those that only the catalogue describes.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// An entry of an index, which leads to one row. It is stored as a pair of its own.
struct IndexEntry {
    std::string key{}; // empty: there is no entry
    std::string value{};
    bool operator==(const IndexEntry&) const = default;

    // Completes an entry whose key ends with the indexed fields, the first of which ends at `placed`. `row_key` lacks
    // the prefix of the table. The row's key makes the entries of an ordinary index distinct. It also does that in a
    // unique index if a field is an empty optional, so that many rows may have none.
    void finish(Bytes row_key, std::size_t placed, bool unique, bool has_empty_field) {
        const Bytes members = row_key.substr(0, row_key.size() - 2);
        if (unique) {
            value = row_key;
            if (has_empty_field) key.append(members);
        } else {
            append_placed_bytes(value, key.size());
            key.append(members);
            value.append(row_key.substr(members.size()));
        }
        append_placed_bytes(key, placed);
    }
};

// Appends an indexed field of a row to a key. Returns false if this takes code that only another program has.
inline bool append_indexed_field(std::string& key, const Definition& table, const std::vector<Field>& fields,
                                 const typed::ShapePart& member) {
    const Field* const field = find_field(fields, member.name);
    const auto value = field != nullptr
                           ? translate_field(field->part->text, field->value, member.text)
                           : pinned_default(table.entry, table.entry.stage().first, member.name, member.text);
    if (!value) return false;
    coding::Reader from(*value);
    return ValueWalker(from, &key).walk(member) && from.done();
}

// The entries of a stored row in table.unknown_indexes, in that order.
inline Result<std::vector<IndexEntry>> unknown_entries_of(const Definition& table, Bytes row, Bytes row_key) {
    KVILT_TRY_ASSIGN(fields, table.history->fields_of(row));
    std::vector<IndexEntry> entries;
    for (const UnknownIndex& unknown : table.unknown_indexes) {
        IndexEntry entry{unknown.prefix};
        std::size_t placed = 0;
        bool has_empty_field = false;
        for (const typed::ShapePart& member : unknown.members.root().type->parts) {
            const std::size_t begin = entry.key.size();
            if (!append_indexed_field(entry.key, table, fields, member))
                return failure(Errc::incompatible, "write row",
                               "table " + table.entry.name + " has the index " + unknown.index.members +
                                   ", which this program cannot maintain: declare it, or call drop_index()");
            has_empty_field |= member.type->kind == typed::ShapeNode::Kind::optional && entry.key[begin] == '\0';
            if (placed == 0) placed = entry.key.size();
        }
        entry.finish(row_key, placed, unknown.index.unique, has_empty_field);
        entries.push_back(std::move(entry));
    }
    return entries;
}

} // namespace kvilt::collections
