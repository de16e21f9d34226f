// std::erase_if for a LeanVector, which the standard function does not accept, or for a std::vector.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

#include <cstddef>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Removes the elements for which `gone` returns true, preserving the order of the rest, and returns how many were
// removed. Equivalent to std::erase_if, but instantiates a tenth as many functions.
template <class Vector, class Gone>
std::size_t erase_where(Vector& elements, Gone gone) {
    std::size_t removed = 0;
    for (std::size_t at = 0; at < elements.size(); ++at) {
        if (gone(elements[at]))
            ++removed;
        else if (removed != 0)
            elements[at - removed] = std::move(elements[at]);
    }
    for (std::size_t left = removed; left > 0; --left) elements.pop_back();
    return removed;
}

} // namespace kvilt::inline KVILT_ABI::detail
