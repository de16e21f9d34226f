// Seeds for the randomized tests in this folder. KVILT_SEED runs a single seed. KVILT_CAMPAIGN is a number of seeds or
// `long`.
#pragma once

#include "../../from_environment.hpp"
#include <string>

// Calls run(seed) for each seed, as long as it returns true.
template <class Run>
void for_each_seed(std::uint64_t count, Run run) {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    if (chosen != 0) count = 1;
    for (std::uint64_t n = 0; n < count; ++n)
        if (!run(chosen != 0 ? chosen : n + 1)) return;
}

inline std::uint64_t campaign_seeds(std::uint64_t otherwise) {
    const std::uint64_t chosen =
        from_environment("KVILT_CAMPAIGN", std::max<std::uint64_t>(1, otherwise / crash_every()));
    return chosen == 0 ? 20 * otherwise : chosen; // `long` is no number
}

inline std::string replay(std::uint64_t seed) { return "replay: KVILT_SEED=" + std::to_string(seed); }
