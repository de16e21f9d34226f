// Prints the results: a row for the large life of each cell, and below it the checks that fail or are listed.
#pragma once

#include "known_failures.hpp"
#include <cstdio>

namespace soak {

inline std::string rounded(double number) {
    unsigned thousands = 0;
    for (; number >= 999.5 && thousands < 4; number /= 1000) ++thousands;
    char text[32];
    std::snprintf(text, sizeof text, number < 1 && number != 0 ? "%.2f" : "%.3g", number);
    return text + std::string(std::array{"", "k", "M", "G", "T"}[thousands]);
}

inline void print_heading() {
    std::printf("%-32s%-40s%s\n%-32s", "", "    work per operation", "   resources in the last quarter", "cell");
    for (const Quantity work : kinds_of_work) std::printf("%8s", quantity_names[work]);
    std::printf("   files     fds  memory    disk    live   paced  time  closest pass\n");
}

inline void print_row(const Cell& cell, const Trace& trace, const Checks& checks, double elapsed_seconds) {
    const auto print = [](double number) { std::printf("%8s", rounded(number).c_str()); };
    const Counts all = trace.over(Phase::second, Phase::last), last = trace.in(Phase::last);
    std::printf("%-32s", cell.name.c_str());
    for (const Quantity work : kinds_of_work) print(all[work] / std::max(all[operations], 1.0));
    for (const Quantity resource : resources) print(last[resource]);
    print(last[live_bytes]);
    print(trace.in(Phase::paced)[read_bytes]);
    std::pair<double, std::string> closest;
    for (const auto& [name, check] : checks)
        if (!check.fails()) closest = std::max(closest, {check.share_of_limit(), name});
    std::printf("%5.0fs  %.0f%% %s\n", elapsed_seconds, 100 * closest.first, closest.second.c_str());
}

inline void print_verdict(const std::string& name, const Check& check, Verdict verdict) {
    constexpr std::array texts{"known failure", "PASSES, but is listed", "NEW FAILURE"};
    std::printf("    %s: %s: %s, limit %s\n", texts[static_cast<unsigned>(verdict)], name.c_str(),
                rounded(check.measured).c_str(), rounded(check.limit).c_str());
}

} // namespace soak
