// What a ring with several sites promises the clients of each site. docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/operations.hpp>

#include <cstdint>

namespace kvilt::sim {

// The site of an operation that a majority of the replicas at every site must answer.
inline constexpr std::uint32_t every_site = ~std::uint32_t{0};

// Returns the part of a history that the checkers of single keys can judge: the reads at this site, and all writes. A
// read must see a write that was acknowledged before it only if both were at one site, or one of them at every site.
// Any other write may take effect at any later time, as if it had no answer.
inline Operations seen_from(std::uint32_t site, Operations operations) {
    std::erase_if(operations,
                  [site](const Operation& operation) { return !operation.changes() && operation.site != site; });
    for (Operation& operation : operations)
        if (operation.outcome == Operation::Outcome::ok && site != every_site && operation.site != site &&
            operation.site != every_site)
            operation.outcome = Operation::Outcome::unknown;
    return operations;
}

} // namespace kvilt::sim
