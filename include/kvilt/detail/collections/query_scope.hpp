// The description of a query that its data source needs to open a cursor.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Refers to the Query, and is valid only during the call that it is passed to.
struct QueryScope {
    Bytes named;          // the collection's or index's prefix, followed by the fields that the query names
    std::size_t placed;   // the number of leading bytes that determine the shard
    const Range& whole;   // the query's range, including any earlier pages
    std::size_t rows_max; // the number of rows after which the caller stops

    // A key that lies in the query's shard.
    std::string placed_key() const { return key_from(named.substr(0, placed)); }
    // The stored key, if the query names all of its fields.
    std::string whole_key() const { return key_from(named); }
    bool is_whole(const Range& rest) const { return rest.from == whole.from && rest.to == whole.to; }

private:
    std::string key_from(Bytes fields) const {
        std::string key;
        key.reserve(fields.size() + 2);
        key.append(fields);
        append_placed_bytes(key, placed);
        return key;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
