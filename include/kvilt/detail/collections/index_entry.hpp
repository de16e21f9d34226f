// Encodes index entries, both for declared indexes and for indexes known only from the catalogue.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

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

// Returns a stored row's entry in each of table.unknown_indexes, in the same order.
KVILT_DECL Result<std::vector<IndexEntry>> unknown_entries_of(const Definition& table, Bytes row, Bytes row_key);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/index_entry.ipp>
#endif
