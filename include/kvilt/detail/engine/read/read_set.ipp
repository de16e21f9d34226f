// Sorts a read set and tests it against range tombstones.
#pragma once

#include <kvilt/detail/engine/read/read_set.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL void ReadSet::sort() {
    for (auto& [place, ranges] : ranges_) unite(ranges);
}

// Has KVILT_DECL only on its declaration, because g++ warns if `inline` follows [[KVILT_NOINLINE]].
bool ReadSet::overlaps(const LogRecord& range_tombstone) const {
    const RangeTombstone erased(range_tombstone);
    if (sorted_keys_.size() != keys_.size()) {
        sorted_keys_.resize(keys_.size());
        for (detail::KeyIndex::Number number = 0; number < keys_.size(); ++number) sorted_keys_[number] = number;
        std::sort(sorted_keys_.begin(), sorted_keys_.end(), [&](auto a, auto b) { return keys_[a] < keys_[b]; });
    }
    const auto key = std::partition_point(sorted_keys_.begin(), sorted_keys_.end(),
                                          [&](auto number) { return keys_[number] < erased.from; });
    if (key != sorted_keys_.end() && erased.ends_above(keys_[*key])) return true;
    for (const auto& [place, ranges] : ranges_)
        for (const Range& range : ranges)
            if ((!range.to || erased.from < *range.to) && erased.ends_above(range.from)) return true;
    return false;
}

KVILT_DECL void ReadSet::unite(std::vector<Range>& ranges) {
    std::erase_if(ranges, [](const Range& range) { return range.empty(); });
    std::sort(ranges.begin(), ranges.end(), [](const Range& a, const Range& b) { return a.from < b.from; });
    std::vector<Range> united;
    for (Range& range : ranges) {
        if (united.empty() || (united.back().to && *united.back().to < range.from))
            united.push_back(std::move(range));
        else if (united.back().to && (!range.to || *range.to > *united.back().to))
            united.back().to = std::move(range.to);
    }
    ranges = std::move(united);
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
