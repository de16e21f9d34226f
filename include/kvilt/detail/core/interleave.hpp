// Runs several look-ups in turn, so that their cache misses overlap.
#pragma once

#include <span>

namespace kvilt {

// Calls step() of all look-ups in turn until all are done. Each step reads what the step before has prefetched,
// prefetches what the next one reads, and returns whether there is a next one.
// docs/decisions/0013-waiting-for-memory-together.md
template <class Steps>
void interleave(std::span<Steps> several) {
    for (bool more = true; more;) {
        more = false;
        for (Steps& each : several) more |= each.step();
    }
}

} // namespace kvilt
