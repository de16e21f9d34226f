// Finds the SSTables that hold records covered by range tombstones.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/table/concept.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Whether the file may contain a record that the tombstone covers.
inline bool may_cover(const RangeTombstone& tombstone, const TableFile& file) noexcept {
    return file.sequence_lowest < tombstone.sequence && file.erased_until < tombstone.sequence &&
           tombstone.overlaps(file.key_first, file.key_last);
}

// The disjoint key ranges in which the file may contain covered records.
KVILT_DECL LeanVector<ErasedFragment> fragments_covering(const RangeTombstones& erased, const TableFile& file);

inline bool any_may_cover(const RangeTombstones& erased, const TableFile& file) {
    return !fragments_covering(erased, file).empty();
}

// Whether the tombstones together cover every record in the file.
KVILT_DECL bool covers_all_of(const RangeTombstones& erased, const TableFile& file);

// The files that are entirely covered, and the tombstones that cover nothing in the remaining files, or only what newer
// tombstones cover too.
struct ErasedFiles {
    std::vector<std::uint64_t> files{};
    std::vector<Sequence> obsolete_tombstones{}; // ascending
};

// All tombstones in `erased` must be durable and visible to every reader.
KVILT_DECL ErasedFiles find_erased(const std::vector<TableFile>& files, const RangeTombstones& erased);

} // namespace kvilt::inline KVILT_ABI::table::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/compaction/erased_files.ipp>
#endif
