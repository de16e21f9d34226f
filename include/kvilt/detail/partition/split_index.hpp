// Locates a key among sorted split keys, usually without comparing whole strings.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::partition::detail {

// For each split key, stores its "head": the eight bytes that follow the prefix common to all splits. The heads sort
// like the splits and are contiguous in memory. Full keys are compared only when their heads are equal.
class SplitIndex {
public:
    // `splits` must be in ascending order. Rebuild the index whenever they change.
    explicit SplitIndex(const std::vector<std::string>& splits) {
        if (splits.empty()) return;
        const std::string& first = splits.front();
        common_ = first.substr(
            0, static_cast<std::size_t>(
                   std::mismatch(first.begin(), first.end(), splits.back().begin(), splits.back().end()).first -
                   first.begin()));
        for (const std::string& split : splits) heads_.push_back(coding::head(Bytes(split).substr(common_.size())));
    }

    // Returns the number of splits that are at most `key`. `splits` must be the keys that the index was built from.
    std::size_t place_of(const std::vector<std::string>& splits, Bytes key) const noexcept {
        if (const int order = key.substr(0, common_.size()).compare(common_); order != 0) [[unlikely]]
            return order < 0 ? 0 : splits.size();
        const std::uint64_t head = coding::head(key.substr(common_.size()));
        const std::size_t begin = below(head);
        if (begin == heads_.size() || heads_[begin] != head) [[likely]]
            return begin;
        const auto from = splits.begin() + static_cast<std::ptrdiff_t>(begin);
        const auto equal =
            std::upper_bound(heads_.begin() + static_cast<std::ptrdiff_t>(begin), heads_.end(), head) - heads_.begin();
        return static_cast<std::size_t>(std::upper_bound(from, splits.begin() + equal, key) - splits.begin());
    }

private:
    // Counts the heads that are less than `head`. Branch-free, because the branches would be unpredictable.
    std::size_t below(std::uint64_t head) const noexcept {
        const std::uint64_t* begin = heads_.data();
        for (std::size_t count = heads_.size(); count > 0;) {
            const std::size_t half = (count + 1) / 2;
            begin = detail::advance_if(begin[half - 1] < head, begin, half);
            count -= half;
        }
        return static_cast<std::size_t>(begin - heads_.data());
    }

    std::string common_{};
    std::vector<std::uint64_t> heads_{};
};

} // namespace kvilt::inline KVILT_ABI::partition::detail
