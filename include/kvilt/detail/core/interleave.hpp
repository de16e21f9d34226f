// Interleaves several lookups, so that their cache misses overlap.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

#include <span>

namespace kvilt::inline KVILT_ABI::detail {

// Calls step() on each lookup in turn until all are done. A step reads the data that the previous step prefetched,
// prefetches the data for the next step, and returns whether there is a next step.
// docs/decisions/0013-interleave-lookups-to-overlap-their-cache-misses.md
template <class Steps>
void interleave(std::span<Steps> several) {
    for (bool more = true; more;) {
        more = false;
        for (Steps& each : several) more |= each.step();
    }
}

} // namespace kvilt::inline KVILT_ABI::detail
