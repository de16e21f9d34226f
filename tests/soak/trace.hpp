// The measurements from one life of a store.
#pragma once

#include <array>
#include <string>
#include <vector>

namespace soak {

inline constexpr double kib = 1024, mib = 1024 * kib;

// The quantities before `files` are counted since the previous sample. The others are current levels.
enum Quantity : unsigned {
    operations,
    put_bytes,
    errors,
    read_bytes,
    written_bytes,
    steps,
    syncs,
    pages,
    files,
    descriptors,
    memory,
    disk,
    live_bytes, // includes the bytes that a snapshot or the change feed pins
    unhealthy,
    seconds,
};
inline constexpr std::array quantity_names{"operations", "put",   "errors", "read",   "written",
                                           "steps",      "syncs", "pages",  "files",  "descriptors",
                                           "memory",     "disk",  "live",   "health", "seconds"};
inline constexpr std::array kinds_of_work{read_bytes, written_bytes, steps, syncs, pages};
inline constexpr std::array resources{files, descriptors, memory, disk};

using Counts = std::array<double, quantity_names.size()>;

// The four quarters of the workload, the idle time after it, and a round of scrubbing and anti-entropy. An event starts
// the third quarter, and prolongs it if the store is slow to recover.
enum class Phase { first, second, third, last, idle, paced };

struct Sample {
    Phase phase{};
    Counts counts{};
};

struct Trace {
    std::vector<Sample> samples{};
    bool finished = false;
    std::string messages{};

    // Sums up the work of the phases `from` to `to`, and averages their levels.
    Counts over(Phase from, Phase to) const {
        Counts sum{};
        double count = 0;
        for (const Sample& sample : samples) {
            if (sample.phase < from || sample.phase > to) continue;
            ++count;
            for (unsigned at = 0; at < sum.size(); ++at) sum[at] += sample.counts[at];
        }
        for (unsigned at = files; at < sum.size() && count != 0; ++at) sum[at] /= count;
        return sum;
    }
    Counts in(Phase phase) const { return over(phase, phase); }
};

} // namespace soak
