// Sorts the records of a batch by their keys.
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/table/block.hpp>

#include <algorithm>
#include <vector>

namespace kvilt::table {

struct SortedRecords {
    bool in_order;       // already before
    bool has_two_values; // for one key
};

// Sorts records, which lie in memory in the order of their writes, and keeps the last one of each key.
KVILT_DECL SortedRecords sort_records(std::vector<const LogRecord*>& records);

} // namespace kvilt::table

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/sort_records.ipp>
#endif
