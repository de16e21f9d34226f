// Sorts a batch of records by key.
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/table/block.hpp>

#include <algorithm>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

struct SortedRecords {
    bool in_order;              // the input was already sorted
    const LogRecord* duplicate; // a record whose key had two different values, or null
};

// Sorts the records and keeps only the last write of each key. Their addresses must ascend in write order.
KVILT_DECL SortedRecords sort_records(std::vector<const LogRecord*>& records);

} // namespace kvilt::inline KVILT_ABI::table::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/sort_records.ipp>
#endif
