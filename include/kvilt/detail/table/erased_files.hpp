// Finds the SSTables that hold records covered by range tombstones.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/table/version.hpp>

#include <optional>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Whether the file may contain a record that the tombstone covers.
inline bool may_cover(const RangeTombstone& tombstone, const TableFile& file) noexcept {
    return file.sequence_lowest < tombstone.sequence && file.erased_until < tombstone.sequence &&
           tombstone.overlaps(file.key_first, file.key_last);
}
inline bool any_may_cover(const RangeTombstones& erased, const TableFile& file) noexcept {
    for (const RangeTombstone& one : erased.elements())
        if (may_cover(one, file)) return true;
    return false;
}

// Whether the tombstone covers every record in the file.
inline bool covers_all_of(const RangeTombstone& tombstone, const TableFile& file) noexcept {
    return file.sequence_highest < tombstone.sequence && tombstone.covers(file.key_first, file.key_last);
}

// Whether one tombstone covers every record in the file, or several do that erased it piece by piece in key order.
inline bool covers_all_of(const RangeTombstones& erased, const TableFile& file) noexcept {
    Bytes first = file.key_first; // all keys before it are covered
    for (const RangeTombstone& one : erased.elements()) {
        if (file.sequence_highest >= one.sequence || !one.contains(first)) continue;
        if (one.ends_above(file.key_last)) return true;
        first = one.to;
    }
    return false;
}

// The files that are entirely covered, and the tombstones that cover nothing in the remaining files.
struct ErasedFiles {
    std::vector<std::uint64_t> files{};
    std::vector<Sequence> obsolete_tombstones{};
};

template <class Version>
ErasedFiles find_erased(const Version& version, const RangeTombstones& erased) {
    ErasedFiles found;
    detail::LeanVector<bool> needed(erased.elements().size());
    for (const TableFile& file : version.files()) {
        if (covers_all_of(erased, file))
            found.files.push_back(file.number);
        else
            for (std::size_t at = 0; at < needed.size(); ++at)
                if (may_cover(erased.elements()[at], file)) needed[at] = true;
    }
    for (std::size_t at = 0; at < needed.size(); ++at)
        if (!needed[at]) found.obsolete_tombstones.push_back(erased.elements()[at].sequence);
    return found;
}

// Estimates how many bytes of the file the tombstone covers.
template <class Reader>
std::uint64_t covered_bytes(const RangeTombstone& tombstone, const TableFile& file, const Reader& reader) {
    if (!may_cover(tombstone, file)) return 0;
    return covers_all_of(tombstone, file) ? file.bytes : reader.bytes_between(tombstone.from, tombstone.to);
}

inline constexpr std::size_t range_tombstones_max = 64;

// Picks a file to rewrite within its run because range tombstones cover at least a quarter of it. Every read has to
// search the tombstones, so once there are many of them, any file with covered data qualifies.
template <class Reader>
std::optional<CompactionPlan> pick_erased(const Version<Reader>& version, const RangeTombstones& erased) {
    const bool any = erased.elements().size() > range_tombstones_max;
    for (std::size_t run = version.runs(); run-- > 0;)
        for (std::size_t at = version.bounds(run).begin; at < version.bounds(run).end; ++at) {
            const TableFile& file = version.files()[at];
            std::uint64_t covered = 0;
            for (const RangeTombstone& one : erased.elements())
                covered += covered_bytes(one, file, *version.open_files()[at].reader);
            if (covered != 0 && (any || covered >= file.bytes / 4))
                return CompactionPlan{.inputs = {at}, .level = file.level, .run = file.run, .rewrite = true};
        }
    return std::nullopt;
}

} // namespace kvilt::inline KVILT_ABI::table::detail
