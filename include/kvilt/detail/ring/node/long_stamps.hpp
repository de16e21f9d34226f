// Decides when a stamp is so long that it must be pruned, before writes are refused for its length.
#pragma once

#include <kvilt/conflict/concept.hpp>

#include <cstddef>

namespace kvilt::cluster {

// Whether the ring must prune the stamp of `cell` at once, instead of at the next repair().
template <class C>
bool has_long_stamp(const Cell& cell) {
    constexpr std::size_t long_stamp_bytes = 1'024; // half of what a write may leave
    if constexpr (prunes<C>)
        return cell.stamp.size() > long_stamp_bytes && C::needs_pruning(cell);
    else
        return false;
}

} // namespace kvilt::cluster
