// The keys and key ranges that a transaction has read.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/key_set.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <algorithm>
#include <compare>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Not thread-safe. Call sort() after the last change and before contains().
class ReadSet {
public:
    // The scope of a scan.
    struct Place {
        std::optional<std::size_t> shard{}; // empty for a scan of all shards
        KeySpace rows = KeySpace::all;
        friend auto operator<=>(const Place&, const Place&) = default;
    };

    void add(Bytes key) { keys_.insert(key); }
    void forget_keys() noexcept { const detail::KeySet freed = std::exchange(keys_, {}); }

    // A handle to a range in the set, which a scan extends as it advances. sort() invalidates it.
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

    KVILT_DECL void sort();

    bool contains(Bytes key) const {
        if (keys_.contains(key)) return true;
        for (const auto& [place, ranges] : ranges_)
            if ((place.rows == KeySpace::all || !is_row_key(key)) && lies_in(ranges, key)) return true;
        return false;
    }

    // Returns true if writing `record` could change the result of a read in this set.
    bool affected_by(const LogRecord& record) const {
        return record.kind() != RecordKind::range_tombstone ? contains(record.key()) : overlaps(record);
    }

    const detail::KeySet& keys() const noexcept { return keys_; }
    const std::map<Place, std::vector<Range>>& ranges() const noexcept { return ranges_; }

private:
    [[KVILT_NOINLINE]] KVILT_DECL bool overlaps(const LogRecord& range_tombstone) const;

    // Sorts the ranges and merges any that overlap or touch.
    KVILT_DECL static void unite(std::vector<Range>& ranges);

    static bool lies_in(const std::vector<Range>& ranges, Bytes key) {
        const auto after = std::upper_bound(ranges.begin(), ranges.end(), key,
                                            [](Bytes wanted, const Range& range) { return wanted < range.from; });
        return after != ranges.begin() && std::prev(after)->before_end(key);
    }

    detail::KeySet keys_{};
    mutable detail::LeanVector<detail::KeyIndex::Number> sorted_keys_{}; // only once a range tombstone is checked
    std::map<Place, std::vector<Range>> ranges_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/read/read_set.ipp>
#endif
