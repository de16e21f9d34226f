// Minimizes a failing test case by delta debugging. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/namespaces.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The result of shrink().
template <class T>
struct Shrunk {
    std::vector<T> steps;  ///< The remaining steps, which still reproduce the failure.
    std::size_t tried = 0; ///< The number of calls to `still_fails`.
    bool minimal = true;   ///< False if the budget ran out before the list was minimal.
};

/// Removes steps from a failing test case until removing any single step would make the failure disappear.
///
/// This is delta debugging (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002): it
/// removes ever shorter runs of steps and never reorders them. Reducing n steps to m takes about m log n calls, and
/// O(n²) in the worst case.
///
/// @param steps The failing test case.
/// @param still_fails A deterministic predicate on a list of steps, which must return true for `steps`.
/// @param tries_max The maximum number of calls to `still_fails`.
template <class T, class StillFails>
Shrunk<T> shrink(std::vector<T> steps, StillFails&& still_fails, std::size_t tries_max = 10'000) {
    Shrunk<T> shrunk{std::move(steps)};
    std::size_t run = std::max<std::size_t>(shrunk.steps.size() / 2, 1);
    bool removed = false; // in this round
    for (std::size_t at = 0; !shrunk.steps.empty();) {
        if (at >= shrunk.steps.size()) {
            if (run == 1 && !removed) break;
            run = std::max<std::size_t>(std::min(run, shrunk.steps.size()) / 2, 1);
            removed = false;
            at = 0;
            continue;
        }
        if (shrunk.tried == tries_max) {
            shrunk.minimal = false;
            break;
        }
        const auto first = shrunk.steps.begin() + static_cast<std::ptrdiff_t>(at);
        const auto last = first + static_cast<std::ptrdiff_t>(std::min(run, shrunk.steps.size() - at));
        std::vector<T> rest(shrunk.steps.begin(), first);
        rest.insert(rest.end(), last, shrunk.steps.end());
        ++shrunk.tried;
        if (still_fails(std::as_const(rest))) {
            shrunk.steps = std::move(rest);
            removed = true;
        } else {
            at += run;
        }
    }
    return shrunk;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
