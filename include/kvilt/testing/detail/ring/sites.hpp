// Adapts the histories of a multi-site ring to the single-key checkers. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The value of Operation::site for an operation that requires a quorum at every site.
inline constexpr std::uint32_t every_site = ~std::uint32_t{0};

/// Returns the history as the clients at `site` must see it: the reads at that site, plus all writes.
///
/// A read is guaranteed to see an earlier acknowledged write only if both ran at the same site or one of them ran at
/// `every_site`. All other writes get the outcome `unknown`, since they may become visible at any later time.
inline Operations seen_from(std::uint32_t site, Operations operations) {
    std::erase_if(operations,
                  [site](const Operation& operation) { return !operation.changes() && operation.site != site; });
    for (Operation& operation : operations)
        if (operation.outcome == Operation::Outcome::ok && site != every_site && operation.site != site &&
            operation.site != every_site)
            operation.outcome = Operation::Outcome::unknown;
    return operations;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
