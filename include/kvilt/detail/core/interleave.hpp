// Interleaves several lookups, so that their cache misses overlap.
#pragma once

#include <span>

namespace kvilt {

// Calls step() on each lookup in turn until all are done. A step reads the data that the previous step prefetched,
// prefetches the data for the next step, and returns whether there is a next step.
// docs/decisions/0013-waiting-for-memory-together.md
template <class Steps>
void interleave(std::span<Steps> several) {
    for (bool more = true; more;) {
        more = false;
        for (Steps& each : several) more |= each.step();
    }
}

} // namespace kvilt
