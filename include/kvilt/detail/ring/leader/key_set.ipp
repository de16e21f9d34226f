// Definitions for key_set.hpp.
#pragma once

#include <kvilt/detail/ring/leader/key_set.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL void RangeSet::add(Bytes from, Bytes to) {
    if (from >= to) return;
    std::string first(from), end(to);
    for (const auto next = ranges_.upper_bound(to); next != ranges_.begin() && std::prev(next)->second >= first;) {
        const auto merged = ranges_.extract(std::prev(next));
        first = std::min(first, merged.key());
        end = std::max(end, merged.mapped());
    }
    ranges_.emplace(std::move(first), std::move(end));
}

KVILT_DECL std::pair<std::string, std::string> RangeSet::take_first() {
    auto first = ranges_.extract(ranges_.begin());
    return {std::move(first.key()), std::move(first.mapped())};
}

KVILT_DECL RangeSet RangeSet::within(const RangeSet& other) const {
    RangeSet both;
    for (auto a = begin(), b = other.begin(); a != end() && b != other.end(); a->second < b->second ? ++a : ++b)
        both.add(std::max(a->first, b->first), std::min(a->second, b->second));
    return both;
}

KVILT_DECL bool RangeSet::contains(Bytes key) const {
    const auto next = ranges_.upper_bound(key);
    return next != ranges_.begin() && key < std::prev(next)->second;
}

KVILT_DECL bool RangeSet::overlaps(Bytes from, Bytes to) const {
    const auto next = ranges_.lower_bound(to);
    return next != ranges_.begin() && from < std::prev(next)->second;
}

KVILT_DECL bool KeySet::overlaps(Bytes from, Bytes to) const {
    const auto first = keys.lower_bound(from);
    return (first != keys.end() && *first < to) || ranges.overlaps(from, to);
}

KVILT_DECL Result<void> KeySet::add_list(Bytes list) {
    for (coding::Reader reader(list); !reader.rest().empty();) {
        const Bytes key = reader.length_prefixed(), end = reader.length_prefixed();
        if (!reader.ok()) return failure(Errc::corruption, "read key log", "a list of keys is malformed");
        end.empty() ? void(keys.emplace(key)) : ranges.add(key, end);
    }
    return {};
}

KVILT_DECL std::string KeySet::to_list() const {
    std::string list;
    for (const std::string& key : keys) append_to_key_list(list, key);
    for (const auto& [from, to] : ranges) append_to_key_list(list, from, to);
    return list;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
