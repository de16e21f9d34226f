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

// The entries of a stored row in table.unknown_indexes, in that order.
KVILT_DECL Result<std::vector<IndexEntry>> unknown_entries_of(const Definition& table, Bytes row, Bytes row_key);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/index_entry.ipp>
#endif
