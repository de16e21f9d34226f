// A batch that erases a range of keys.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail {

// Returns a batch of range tombstones that erases the user's keys in `range`. Keys reserved for collections are left
// alone, so a range that spans them produces two tombstones, one on each side.
inline Batch range_tombstones(const Range& range) {
    Batch batch;
    const auto add = [&](Bytes from, Bytes to) {
        if (to.empty() || from < to)
            batch.add({.key = from, .cell = {.kind = RecordKind::range_tombstone, .value = to}});
    };
    if (range.empty()) return batch;
    const Bytes to = range.to ? Bytes(*range.to) : Bytes();
    add(range.from, to.empty() ? row_marker : std::min(to, row_marker));
    if (to.empty() || to > rows_end) add(std::max<Bytes>(range.from, rows_end), to);
    return batch;
}

} // namespace kvilt::inline KVILT_ABI::detail
