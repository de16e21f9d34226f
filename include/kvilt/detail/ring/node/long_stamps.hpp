// Detects stamps that must be pruned before they grow long enough for writes to be rejected.
#pragma once

#include <kvilt/conflict/concept.hpp>

#include <cstddef>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns whether the stamp of `cell` must be pruned now rather than at the next repair().
template <class C>
bool has_long_stamp(const Cell& cell) {
    constexpr std::size_t long_stamp_bytes = 1'024; // half the limit for a write's resulting stamp
    if constexpr (Prunes<C>)
        return cell.stamp.size() > long_stamp_bytes && C::needs_pruning(cell);
    else
        return false;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
