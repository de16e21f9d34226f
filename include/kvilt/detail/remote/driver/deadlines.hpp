// The deadlines on which a commit depends.
#pragma once

#include <kvilt/remote/driver.hpp>

#include <set>

namespace kvilt::inline KVILT_ABI::remote::detail {

inline std::set<Deadline> deadlines_in(const Guards& guards) {
    std::set<Deadline> deadlines;
    const auto add = [&](const std::vector<KeyGuard>& entries) {
        for (const KeyGuard& entry : entries)
            if (entry.deadline != no_deadline) deadlines.insert(entry.deadline);
    };
    add(guards.keys);
    for (const RangeGuard& range : guards.ranges) add(range.entries);
    return deadlines;
}

} // namespace kvilt::inline KVILT_ABI::remote::detail
