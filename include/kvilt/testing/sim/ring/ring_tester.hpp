// Simulates many rings, one for each seed. Counts how many break a promise, and finds the few faults that are needed
// for it.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/sim/ring/ring_verdict.hpp>
#include <kvilt/testing/sim/shrink.hpp>

#include <array>
#include <functional>
#include <string>
#include <vector>

namespace kvilt::sim {

// Totals of a run.
struct RingTally {
    std::uint64_t runs = 0;
    std::uint64_t broken = 0; // runs that broke the tested promise
    std::uint64_t undecided = 0;
    std::uint64_t first_broken = 0; // seed of the first broken run
    std::uint64_t answered = 0;
    std::uint64_t unknown = 0;
    std::uint64_t failed = 0;
    std::uint64_t delivered = 0; // messages
    std::uint64_t crashes = 0;
    std::uint64_t rebuilds = 0;
    std::uint64_t damages = 0;
    std::uint64_t hints_delivered = 0;
    std::uint64_t repaired = 0;
    std::uint64_t purged_keys = 0;
    std::uint64_t joins = 0;
    std::uint64_t leaves = 0;
    std::uint64_t removals = 0;
    std::uint64_t replacements = 0;
    std::uint64_t splits = 0;
    std::uint64_t moved_shards = 0;

    std::string text() const {
        return std::to_string(broken) + " of " + std::to_string(runs) + " rings break the promise; " +
               std::to_string(answered) + " operations answered, " + std::to_string(unknown) + " unknown, " +
               std::to_string(failed) + " failed; " + std::to_string(delivered) + " messages, " +
               std::to_string(crashes) + " crashes, " + std::to_string(damages) + " disks found damaged, " +
               std::to_string(rebuilds) + " nodes rebuilt, " + std::to_string(hints_delivered) + " hints, " +
               std::to_string(repaired) + " cells repaired, " + std::to_string(purged_keys) + " tombstones purged" +
               changes();
    }

    std::string changes() const {
        if (joins + leaves + removals + replacements + splits == 0) return {};
        return ", " + std::to_string(joins) + " joins, " + std::to_string(leaves) + " leaves, " +
               std::to_string(removals) + " removals, " + std::to_string(replacements) + " replacements, " +
               std::to_string(splits) + " splits, " + std::to_string(moved_shards) + " shards moved";
    }
};

// A schedule with all kinds of faults, but no more than a ring can survive without breaking its promises.
inline Faults ring_faults(std::uint64_t seed, std::size_t nodes, std::size_t lost_disks) {
    return Nemesis({.seed = seed,
                    .nodes = nodes,
                    .duration = 200ms,
                    .faults = 10,
                    .fault_duration_min = 1ms,
                    .fault_duration_max = 60ms,
                    .down_max = 2,
                    .lost_disks_max = lost_disks})
        .schedule();
}

template <class Ring>
class RingTester {
public:
    using Options = RingOptions<Ring>;
    using Make = std::function<Options(std::uint64_t seed)>;
    // Returns what is broken, or an empty string if the verdict contains nothing that this run tests.
    using Promise = std::function<std::string(const RingVerdict&)>;

    RingTester(Make make, Promise promise) : make_(std::move(make)), promise_(std::move(promise)) {}

    // With `stops`, stops after the first seed that breaks the promise.
    RingTally run(std::uint64_t first_seed, std::uint64_t seeds, bool stops) {
        RingTally tally;
        for (std::uint64_t seed = first_seed; seed < first_seed + seeds; ++seed) {
            RingSimulation<Ring> simulation(make_(seed));
            const RingVerdict verdict = checker_.check(simulation);
            ++tally.runs;
            tally.undecided += verdict.undecided;
            tally.answered += simulation.clients().answered();
            tally.unknown += simulation.clients().unknown();
            tally.failed += simulation.clients().failed();
            tally.delivered += simulation.network().delivered();
            tally.crashes += simulation.counts().crashes;
            tally.rebuilds += simulation.counts().rebuilds;
            tally.damages += simulation.counts().damages;
            tally.hints_delivered += simulation.counts().hints_delivered;
            tally.repaired += simulation.counts().repaired;
            tally.purged_keys += simulation.counts().purged_keys;
            tally.joins += simulation.counts().joins;
            tally.leaves += simulation.counts().leaves;
            tally.removals += simulation.counts().removals;
            tally.replacements += simulation.counts().replacements;
            tally.splits += simulation.counts().splits;
            tally.moved_shards += simulation.counts().moved_shards;
            if (promise_(verdict).empty()) continue;
            if (tally.broken++ == 0) tally.first_broken = seed;
            if (stops) break;
        }
        return tally;
    }

    // Reduces a failing seed to the faults and operations that are necessary for the failure, and describes it.
    std::string shrunk(std::uint64_t seed) {
        Options options = make_(seed);
        if (!options.steps) options.steps = steps_of(options.clients);
        const auto broken = [this](const Options& tried) {
            RingSimulation<Ring> simulation(tried);
            return promise_(checker_.check(simulation));
        };
        for (int round = 0; round < 2; ++round) {
            options.faults = shrink(options.faults, [&](const Faults& faults) {
                                 Options tried = options;
                                 tried.faults = faults;
                                 return !broken(tried).empty();
                             }).steps;
            options.steps = shrink(*options.steps, [&](const std::vector<ClientStep>& steps) {
                                Options tried = options;
                                tried.steps = steps;
                                return !broken(tried).empty();
                            }).steps;
        }
        std::string text = "seed " + std::to_string(seed) + ", shrunk to " + std::to_string(options.faults.size()) +
                           " faults and " + std::to_string(options.steps->size()) + " operations\n";
        return text + text_of(options.faults) + broken(options);
    }

private:
    Make make_;
    Promise promise_;
    RingChecker<Ring> checker_{};
};

} // namespace kvilt::sim
