// Binary search by index.
#pragma once

#include <cstddef>

namespace kvilt {

// The first index below `count` for which `reached` returns true, or `count` if there is none. From there on, it must
// return true for all of them. Unlike std::partition_point, it compiles no functions for the iterators of a container.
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

} // namespace kvilt
