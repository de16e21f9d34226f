// Runs one ring simulation per seed, counts guarantee violations and minimizes failures. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/sim/shrink.hpp>
#include <kvilt/testing/sim/ring_verdict.hpp>

#include <algorithm>
#include <array>
#include <functional>
#include <string>
#include <tuple>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// The totals over all simulations of one RingTester::run().
struct RingTally {
    std::uint64_t runs = 0;            ///< Simulations that ran.
    std::uint64_t broken = 0;          ///< Simulations that violated the tested guarantee.
    std::uint64_t undecided = 0;       ///< Simulations in which a linearizability check ran out of budget.
    std::uint64_t first_broken = 0;    ///< The seed of the first violation. Valid only if `broken` is non-zero.
    std::uint64_t answered = 0;        ///< Client operations that succeeded.
    std::uint64_t unknown = 0;         ///< Client operations whose outcome is unknown.
    std::uint64_t failed = 0;          ///< Client operations that failed without taking effect.
    std::uint64_t delivered = 0;       ///< Messages that were delivered.
    std::uint64_t storage_errors = 0;  ///< Replies that reported a disk error.
    std::uint64_t crashes = 0;         ///< Node crashes, including lost disks and power losses.
    std::uint64_t rebuilds = 0;        ///< Rebuilds of a node from its peers.
    std::uint64_t damages = 0;         ///< Corrupted disks that were detected.
    std::uint64_t hints_delivered = 0; ///< Hints delivered by hinted handoff.
    std::uint64_t repaired = 0;        ///< Cells repaired by anti-entropy.
    std::uint64_t purged_keys = 0;     ///< Tombstones that were purged.
    std::uint64_t joins = 0;           ///< Nodes that joined a ring.
    std::uint64_t leaves = 0;          ///< Nodes that left a ring gracefully.
    std::uint64_t removals = 0;        ///< Dead nodes that were removed from a ring.
    std::uint64_t replacements = 0;    ///< Nodes that were replaced.
    std::uint64_t splits = 0;          ///< Shards that were split.
    std::uint64_t moved_shards = 0;    ///< Shards that moved between nodes.
    /// Lagging followers that were repaired in the background; see RingOptions::background_catch_up.
    std::uint64_t background_catch_ups = 0;
    detail::SlowDiskCounts slow_disks{}; ///< The effects of slow and hung disks.

    /// Formats the totals as a one-line summary.
    std::string text() const {
        return std::to_string(broken) + " of " + std::to_string(runs) + " runs violate the guarantee; " +
               std::to_string(answered) + " operations answered, " + std::to_string(unknown) + " unknown, " +
               std::to_string(failed) + " failed; " + std::to_string(delivered) + " messages, " +
               (storage_errors == 0 ? "" : std::to_string(storage_errors) + " disk errors, ") +
               std::to_string(crashes) + " crashes, " + std::to_string(damages) + " disks found damaged, " +
               std::to_string(rebuilds) + " nodes rebuilt, " + std::to_string(hints_delivered) + " hints, " +
               std::to_string(repaired) + " cells repaired, " + std::to_string(purged_keys) + " tombstones purged" +
               delays() + changes();
    }

    /// Formats the effects of slow disks as a suffix for text(), or returns an empty string if no request was delayed.
    std::string delays() const {
        if (slow_disks.delayed == 0) return {};
        return ", " + std::to_string(slow_disks.delayed) + " requests delayed by disks, " +
               std::to_string(slow_disks.late) + " late, " + std::to_string(slow_disks.busy) + " busy, " +
               std::to_string(slow_disks.lost_syncs) + " syncs lost, " + std::to_string(slow_disks.suspicions) +
               " disks found slow, " + std::to_string(background_catch_ups) + " background catch-ups";
    }

    /// Formats the membership counters as a suffix for text(), or returns an empty string if membership never changed.
    std::string changes() const {
        if (joins + leaves + removals + replacements + splits == 0) return {};
        return ", " + std::to_string(joins) + " joins, " + std::to_string(leaves) + " leaves, " +
               std::to_string(removals) + " removals, " + std::to_string(replacements) + " replacements, " +
               std::to_string(splits) + " splits, " + std::to_string(moved_shards) + " shards moved";
    }
};

/// Returns a standard fault schedule for a ring of `nodes` nodes.
///
/// The schedule has up to 3 slow or hung disks within 120 ms, and up to 10 faults of all other kinds within 200 ms. At
/// most two nodes are down at the same time, and at most `lost_disks` disks are lost.
inline Faults ring_faults(std::uint64_t seed, std::size_t nodes, std::size_t lost_disks) {
    using enum Fault::Kind;
    Faults faults = Nemesis({.seed = seed,
                             .nodes = nodes,
                             .duration = 200ms,
                             .faults = 10,
                             .fault_duration_min = 1ms,
                             .fault_duration_max = 60ms,
                             .down_max = 2,
                             .lost_disks_max = lost_disks,
                             .kinds = {cut_one_way, cut_both, split, pause, crash, lose_disk, slow, clock_skew,
                                       clock_jump, wrong_detector}})
                        .schedule();
    const Faults disk_faults = Nemesis({.seed = mix(seed),
                                        .nodes = nodes,
                                        .duration = 120ms,
                                        .faults = 3,
                                        .fault_duration_min = 5ms,
                                        .fault_duration_max = 100ms, // longer than a client waits
                                        .kinds = {slow_disk, hung_disk}})
                                   .schedule();
    faults.insert(faults.end(), disk_faults.begin(), disk_faults.end());
    std::sort(faults.begin(), faults.end(),
              [](const Fault& a, const Fault& b) { return std::tie(a.start_us, a) < std::tie(b.start_us, b); });
    return faults;
}

/// Returns up to `count` faults within 120 ms, each of which makes one of `nodes` disks failing, read-only, full or
/// corrupt. They can be appended to any other schedule.
inline Faults disk_errors(std::uint64_t seed, std::size_t nodes, std::size_t count) {
    using enum Fault::Kind;
    return Nemesis({.seed = mix(seed, 0xe10),
                    .nodes = nodes,
                    .duration = 120ms,
                    .faults = count,
                    .fault_duration_min = 2ms,
                    .fault_duration_max = 60ms,
                    .kinds = {failing_disk, read_only_disk, full_disk, corrupt_disk}})
        .schedule();
}

/// Tests a consistency guarantee by running one RingSimulation per seed, and shrinks failures to a minimal example.
///
/// @tparam Ring The ring to simulate; use `RingOf<Store>`.
template <class Ring>
class RingTester {
public:
    /// The options of one simulation.
    using Options = RingOptions<Ring>;
    /// A function that builds the options for a seed. It must be deterministic.
    using Make = std::function<Options(std::uint64_t seed)>;
    /// A function that picks the guarantees under test from a verdict. It returns the violation, or an empty string if
    /// the run passes.
    using Promise = std::function<std::string(const RingVerdict&)>;

    /// Creates a tester that configures each run with `make` and judges it with `promise`.
    RingTester(Make make, Promise promise) : make_(std::move(make)), promise_(std::move(promise)) {}

    /// Simulates `seeds` consecutive seeds, starting at `first_seed`, and returns the totals. If `stops` is true,
    /// testing ends at the first violation.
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
            tally.storage_errors += simulation.network().storage_errors();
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
            tally.background_catch_ups += simulation.counts().background_catch_ups;
            tally.slow_disks.add(simulation.counts().slow_disks);
            if (promise_(verdict).empty()) continue;
            if (tally.broken++ == 0) tally.first_broken = seed;
            if (stops) break;
        }
        return tally;
    }

    /// Shrinks the run of a failing seed to the faults and client operations that are needed to reproduce the failure.
    ///
    /// @return A report with the remaining faults, the number of remaining operations and the violation.
    std::string shrunk(std::uint64_t seed) {
        Options options = make_(seed);
        if (!options.steps) options.steps = steps_of(options.clients);
        const auto broken = [this](const Options& tried) {
            RingSimulation<Ring> simulation(tried);
            return promise_(checker_.check(simulation));
        };
        for (int round = 0; round < 2; ++round) {
            options.faults = detail::shrink(options.faults, [&](const Faults& faults) {
                                 Options tried = options;
                                 tried.faults = faults;
                                 return !broken(tried).empty();
                             }).steps;
            options.steps = detail::shrink(*options.steps, [&](const std::vector<detail::ClientStep>& steps) {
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

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
