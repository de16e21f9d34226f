// Compares lists of index entries, and computes entries for indexes that are known only from the catalogue.
#pragma once

#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::collections {

template <class>
std::vector<IndexEntry> only_entry(IndexEntry&& entry) {
    std::vector<IndexEntry> entries;
    entries.push_back(std::move(entry));
    return entries;
}

template <class>
IndexEntry& restart_only_entry(std::vector<IndexEntry>& entries, Bytes prefix) {
    KVILT_ASSERT(entries.size() <= 1);
    if (entries.empty()) entries.push_back({});
    IndexEntry& entry = entries.front();
    entry.key.clear();
    entry.key.append(prefix);
    entry.value.clear();
    return entry;
}

template <class>
void sort_entries(std::vector<IndexEntry>& entries) {
    std::sort(entries.begin(), entries.end(), [](const IndexEntry& a, const IndexEntry& b) { return a.key < b.key; });
    entries.erase(std::unique(entries.begin(), entries.end()), entries.end());
}

// Returns the value of a row's field, encoded as `shape`.
template <class = void>
std::optional<std::string> field_as(const Definition& table, const detail::LeanVector<Field>& fields,
                                    std::string_view name, std::string_view shape) {
    const Field* const field = find_field(fields, name);
    return field != nullptr ? translate_field(field->part->text, field->value, shape)
                            : pinned_default(table.entry, table.entry.stage().first, name, shape);
}

// Returns the key encoding of an indexed field, or of each of its elements if it is multi-valued. Returns nothing if
// encoding it requires code that only another program has.
template <class = void>
std::optional<std::vector<std::string>> key_parts_of(const Definition& table, const detail::LeanVector<Field>& fields,
                                                     const codec::SchemaPart& member) {
    const IndexedName name(member.name);
    if (name.is_computed) return std::nullopt;
    const std::string type(member.text);
    auto value = field_as(table, fields, name.field, name.is_multi_valued ? "sequence(" + type + ')' : type);
    if (!value && name.is_multi_valued) value = field_as(table, fields, name.field, "set(" + type + ')');
    if (!value) return std::nullopt;
    coding::Reader from(*value);
    const std::uint64_t count = name.is_multi_valued ? from.varint() : 1;
    if (count > value->size() + 1) return std::nullopt;
    std::vector<std::string> parts(count);
    for (std::string& part : parts)
        if (!ValueWalker(from, &part).walk(member)) return std::nullopt;
    if (!from.done()) return std::nullopt;
    return parts;
}

// Returns the sorted entries of a stored row, or none if there is no row.
template <class = void>
Result<std::vector<IndexEntry>> unknown_entries_of(const Definition& table, const UnknownIndex& unknown,
                                                   std::optional<Bytes> row, Bytes row_key) {
    std::vector<IndexEntry> entries;
    if (!row) return entries;
    KVILT_TRY_ASSIGN(fields, table.history->fields_of(*row));
    const detail::LeanVector<codec::SchemaPart>& members = unknown.members->root().type->parts;
    std::vector<std::vector<std::string>> parts; // for each member
    std::size_t count = 1;
    for (const codec::SchemaPart& member : members) {
        auto own = key_parts_of(table, fields, member);
        if (!own)
            return failure(Errc::incompatible, "write row",
                           "table " + table.entry.name + " has the index " + unknown.index.members +
                               ", which this program cannot maintain: declare it, or call drop_index()");
        if (own->size() != 1 && count != 1) return damaged_catalogue(); // a second multi-valued field
        count *= own->size();
        parts.push_back(std::move(*own));
    }
    for (std::size_t element = 0; element < count; ++element) {
        IndexEntry entry{unknown.prefix};
        std::size_t placed = 0;
        bool has_empty_field = false;
        for (std::size_t n = 0; n < members.size(); ++n) {
            const std::string& part = parts[n][element % parts[n].size()];
            has_empty_field |= members[n].type->kind == codec::SchemaNode::Kind::optional && part[0] == '\0';
            entry.key += part;
            if (placed == 0) placed = entry.key.size();
        }
        entry.finish(row_key, placed, unknown.index.unique, has_empty_field);
        entries.push_back(std::move(entry));
    }
    sort_entries(entries);
    return entries;
}

template <class Unused>
EntryChanges<Unused>::EntryChanges() noexcept = default;
template <class Unused>
EntryChanges<Unused>::~EntryChanges() = default;

template <class Unused>
void EntryChanges<Unused>::add(const CatalogueIndex& index, const std::vector<IndexEntry>& before,
                               const std::vector<IndexEntry>& after) {
    auto next = after.begin();
    for (const IndexEntry& old : before) {
        while (next != after.end() && next->key < old.key) list.push_back({&index, {}, *next++});
        list.push_back({&index, old, next != after.end() && next->key == old.key ? *next++ : IndexEntry()});
    }
    while (next != after.end()) list.push_back({&index, {}, *next++});
}

template <class Unused>
Result<void> EntryChanges<Unused>::add_unknown(const Definition& table, std::optional<Bytes> before,
                                               std::optional<Bytes> after, Bytes row_key) {
    if (table.unknown_indexes.empty()) return {};
    KVILT_TRY_ASSIGN(staged, table.staged_form(row_key, before.value_or(Bytes())));
    if (staged) before = *staged;
    // Where rows are migrated as they are read, the entries come from a form of the row that is not stored.
    if (before && table.entry.staging == 0 && table.is_tagged && table.history->is_before(*before, table.entry.stage()))
        return failure(Errc::incompatible, "write row",
                       "table " + table.entry.name + " has the index " + table.unknown_indexes.front().index.members +
                           ", which this program cannot maintain for a row that has not been migrated: declare the "
                           "index, or call migrate() in a program that does");
    for (const UnknownIndex& unknown : table.unknown_indexes) {
        KVILT_TRY_ASSIGN(old_entries, unknown_entries_of(table, unknown, before, row_key));
        KVILT_TRY_ASSIGN(new_entries, unknown_entries_of(table, unknown, after, row_key));
        add(unknown.index, old_entries, new_entries);
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
