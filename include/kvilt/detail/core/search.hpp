// Binary search by index.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

#include <cstddef>

namespace kvilt::inline KVILT_ABI::detail {

// Returns the first index below `count` for which `reached` is true, or `count` if there is none. `reached` must also
// be true for all later indexes. Unlike std::partition_point, this instantiates no iterator code.
template <class Reached>
std::size_t first_index(std::size_t count, Reached reached) {
    std::size_t from = 0;
    while (from < count) {
        const std::size_t middle = from + (count - from) / 2;
        if (reached(middle))
            count = middle;
        else
            from = middle + 1;
    }
    return from;
}

} // namespace kvilt::inline KVILT_ABI::detail
