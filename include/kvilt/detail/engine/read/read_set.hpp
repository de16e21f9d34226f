// What a transaction has read: keys, and ranges of keys.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <algorithm>
#include <compare>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// For one thread. Call sort() after the last change and before contains().
class ReadSet {
public:
    // Where a scan reads.
    struct Place {
        std::optional<std::size_t> shard{}; // empty: the whole node
        KeySpace rows = KeySpace::all;
        friend auto operator<=>(const Place&, const Place&) = default;
    };

    // Takes amortized logarithmic time. Memory grows with the number of distinct keys, however often they are read.
    void add(Bytes key) {
        if (keys_.size() >= 2 * sorted_ + unsorted_min) sort_keys();
        keys_.emplace_back(key);
    }

    // A range in the set, which a scan extends as it moves. Valid until sort().
    struct RangeRef {
        std::vector<Range>* ranges = nullptr;
        std::size_t index = 0;
        Range& get() const noexcept { return (*ranges)[index]; }
    };

    RangeRef add_range(const Place& place, Range range) {
        std::vector<Range>& ranges = ranges_[place];
        ranges.push_back(std::move(range));
        return {&ranges, ranges.size() - 1};
    }

    void sort() {
        sort_keys();
        for (auto& [place, ranges] : ranges_) unite(ranges);
    }

    bool contains(Bytes key) const {
        if (std::binary_search(keys_.begin(), keys_.end(), key)) return true;
        for (const auto& [place, ranges] : ranges_)
            if ((place.rows == KeySpace::all || !is_row_key(key)) && lies_in(ranges, key)) return true;
        return false;
    }

    // Whether the write of this record may change what was read.
    bool affected_by(const LogRecord& record) const {
        return record.kind() != Kind::range_tombstone ? contains(record.key()) : overlaps(record);
    }

    const std::vector<std::string>& keys() const noexcept { return keys_; }
    const std::map<Place, std::vector<Range>>& ranges() const noexcept { return ranges_; }

private:
    static constexpr std::size_t unsorted_min = 4'096;

    [[gnu::noinline]] void sort_keys() {
        std::sort(keys_.begin(), keys_.end());
        keys_.erase(std::unique(keys_.begin(), keys_.end()), keys_.end());
        sorted_ = keys_.size();
    }

    [[gnu::noinline]] bool overlaps(const LogRecord& range_tombstone) const {
        const RangeTombstone erased(range_tombstone);
        const auto key = std::lower_bound(keys_.begin(), keys_.end(), erased.from);
        if (key != keys_.end() && erased.ends_above(*key)) return true;
        for (const auto& [place, ranges] : ranges_)
            for (const Range& range : ranges)
                if ((!range.to || erased.from < *range.to) && erased.ends_above(range.from)) return true;
        return false;
    }

    // Sorts the ranges, and makes one of those that overlap or touch.
    static void unite(std::vector<Range>& ranges) {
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

    static bool lies_in(const std::vector<Range>& ranges, Bytes key) {
        const auto after = std::upper_bound(ranges.begin(), ranges.end(), key,
                                            [](Bytes wanted, const Range& range) { return wanted < range.from; });
        return after != ranges.begin() && std::prev(after)->before_end(key);
    }

    std::vector<std::string> keys_{};
    std::size_t sorted_ = 0; // the size of keys_ after the last sort
    std::map<Place, std::vector<Range>> ranges_{};
};

} // namespace kvilt::engine
