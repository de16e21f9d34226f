// A batch that erases a range of keys.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <algorithm>

namespace kvilt::detail {

// The range tombstones for the store's own keys in `range`: two if the rows of maps are within it.
inline Batch range_tombstones(const Range& range) {
    Batch batch;
    const auto add = [&](Bytes from, Bytes to) {
        if (to.empty() || from < to) batch.add({.key = from, .cell = {.kind = Kind::range_tombstone, .value = to}});
    };
    if (range.empty()) return batch;
    const Bytes to = range.to ? Bytes(*range.to) : Bytes();
    add(range.from, to.empty() ? row_marker : std::min(to, row_marker));
    if (to.empty() || to > behind_rows) add(std::max<Bytes>(range.from, behind_rows), to);
    return batch;
}

} // namespace kvilt::detail
