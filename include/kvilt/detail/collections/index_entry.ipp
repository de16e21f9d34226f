// Computes entries for indexes that are known only from the catalogue.
#pragma once

#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>

namespace kvilt::collections {

// Appends an indexed field to a key. Returns false if encoding it requires code that only another program has.
inline bool append_indexed_field(std::string& key, const Definition& table, const std::vector<Field>& fields,
                                 const typed::SchemaPart& member) {
    const Field* const field = find_field(fields, member.name);
    const auto value = field != nullptr
                           ? translate_field(field->part->text, field->value, member.text)
                           : pinned_default(table.entry, table.entry.stage().first, member.name, member.text);
    if (!value) return false;
    coding::Reader from(*value);
    return ValueWalker(from, &key).walk(member) && from.done();
}

KVILT_DECL Result<std::vector<IndexEntry>> unknown_entries_of(const Definition& table, Bytes row, Bytes row_key) {
    KVILT_TRY_ASSIGN(fields, table.history->fields_of(row));
    std::vector<IndexEntry> entries;
    for (const UnknownIndex& unknown : table.unknown_indexes) {
        IndexEntry entry{unknown.prefix};
        std::size_t placed = 0;
        bool has_empty_field = false;
        for (const typed::SchemaPart& member : unknown.members->root().type->parts) {
            const std::size_t begin = entry.key.size();
            if (!append_indexed_field(entry.key, table, fields, member))
                return failure(Errc::incompatible, "write row",
                               "table " + table.entry.name + " has the index " + unknown.index.members +
                                   ", which this program cannot maintain: declare it, or call drop_index()");
            has_empty_field |= member.type->kind == typed::SchemaNode::Kind::optional && entry.key[begin] == '\0';
            if (placed == 0) placed = entry.key.size();
        }
        entry.finish(row_key, placed, unknown.index.unique, has_empty_field);
        entries.push_back(std::move(entry));
    }
    return entries;
}

} // namespace kvilt::collections
