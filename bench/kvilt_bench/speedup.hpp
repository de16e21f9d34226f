// Estimates how much faster one program is than another, from rounds in which they took turns.
#pragma once

#include <algorithm>
#include <cmath>
#include <limits>
#include <span>
#include <vector>

namespace bench {

// A ratio of throughputs with its 90% confidence interval. Each bound therefore holds with a confidence of 95%.
struct Speedup {
    double estimate = std::numeric_limits<double>::quiet_NaN();
    double low = 0;
    double high = std::numeric_limits<double>::infinity();
};

// Takes one positive ratio per round. This is the Hodges-Lehmann estimator on a logarithmic scale, with the interval of
// Wilcoxon's signed-rank test. It assumes no particular distribution, and tolerates rounds that other programs
// disturbed. The interval is unbounded for fewer than five rounds, and is valid only if the number of rounds was
// chosen in advance.
inline Speedup estimate_speedup(std::span<const double> ratios) {
    if (ratios.empty()) return {};
    std::vector<double> means; // of all pairs of rounds
    for (std::size_t a = 0; a < ratios.size(); ++a)
        for (std::size_t b = a; b < ratios.size(); ++b) means.push_back(std::sqrt(ratios[a] * ratios[b]));
    std::ranges::sort(means);
    Speedup speedup{.estimate = std::sqrt(means[(means.size() - 1) / 2] * means[means.size() / 2])};
    const auto n = static_cast<double>(ratios.size());
    const double beyond = n * (n + 1) / 4 - 1.645 * std::sqrt(n * (n + 1) * (2 * n + 1) / 24) - 0.5;
    if (beyond < 0) return speedup;
    speedup.low = means[static_cast<std::size_t>(beyond)];
    speedup.high = means[means.size() - 1 - static_cast<std::size_t>(beyond)];
    return speedup;
}

} // namespace bench
