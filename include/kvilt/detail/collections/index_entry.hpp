// Encodes index entries, both for declared indexes and for indexes known only from the catalogue.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// An index entry points to one row, and is stored as a separate key-value pair.
struct IndexEntry {
    std::string key{}; // empty if there is no entry
    std::string value{};
    bool operator==(const IndexEntry&) const = default;

    // Completes an entry after the indexed fields have been appended to its key. `placed` is the offset at which the
    // first field ends, and `row_key` excludes the table prefix. A non-unique index appends the row's key to keep its
    // entries distinct. A unique index does too if a field is an empty optional, so that any number of rows can be
    // null.
    void finish(Bytes row_key, std::size_t placed, bool unique, bool has_empty_field) {
        KVILT_ASSERT(placed <= key.size() && value.empty());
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

// Everything below is a template only to save compile time: see schema/rewrite_rows.hpp.

template <class = void>
std::vector<IndexEntry> only_entry(IndexEntry&& entry);

// Resets a list of at most one entry to a single entry whose key is `prefix`, and returns that entry.
template <class = void>
IndexEntry& restart_only_entry(std::vector<IndexEntry>& entries, Bytes prefix);

// Sorts one row's entries by key and removes duplicates.
template <class = void>
void sort_entries(std::vector<IndexEntry>& entries);

// The arguments for calls of RowCommit::change_entry(). The special member functions are out of line, so that a
// translation unit that writes to a table does not instantiate the container.
template <class = void>
struct EntryChanges {
    struct Change {
        const CatalogueIndex* index;
        IndexEntry before;
        IndexEntry after;
    };

    EntryChanges() noexcept;
    ~EntryChanges();

    // Pairs up a row's old and new entries in one index. Both lists must be sorted. Unchanged entries are included,
    // because they must be rewritten if the row's deadline moves.
    void add(const CatalogueIndex& index, const std::vector<IndexEntry>& before, const std::vector<IndexEntry>& after);

    // Calls add() for each of table.unknown_indexes. `before` and `after` are stored rows.
    Result<void> add_unknown(const Definition& table, std::optional<Bytes> before, std::optional<Bytes> after,
                             Bytes row_key);

    std::vector<Change> list;
};

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/index_entry.ipp>
#endif
