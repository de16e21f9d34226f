// Definitions for erased_files.hpp.
#pragma once

#include <kvilt/detail/table/compaction/erased_files.hpp>

namespace kvilt::inline KVILT_ABI::table::detail {

KVILT_DECL LeanVector<ErasedFragment> fragments_covering(const RangeTombstones& erased, const TableFile& file) {
    return erased.fragments(file.key_first, file.key_last, std::max(file.sequence_lowest, file.erased_until));
}

KVILT_DECL bool covers_all_of(const RangeTombstones& erased, const TableFile& file) {
    Bytes first = file.key_first; // all keys before it are covered
    for (const ErasedFragment& fragment : erased.fragments(file.key_first, file.key_last, file.sequence_highest)) {
        if (fragment.from > first) return false;
        if (fragment.to.empty() || fragment.to > file.key_last) return true;
        first = fragment.to;
    }
    return false;
}

KVILT_DECL ErasedFiles find_erased(const std::vector<TableFile>& files, const RangeTombstones& erased) {
    ErasedFiles found;
    LeanVector<bool> needed(erased.elements().size());
    for (const TableFile& file : files) {
        if (covers_all_of(erased, file))
            found.files.push_back(file.number);
        else
            for (const ErasedFragment& fragment : fragments_covering(erased, file))
                needed[count_before(erased.elements(), fragment.sequence)] = true;
    }
    for (std::size_t at = 0; at < needed.size(); ++at)
        if (!needed[at]) found.obsolete_tombstones.push_back(erased.elements()[at].sequence);
    return found;
}

} // namespace kvilt::inline KVILT_ABI::table::detail
