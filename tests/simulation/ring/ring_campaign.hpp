// Runs ring simulations and prints how to replay a failure. KVILT_SEED runs a single seed, and KVILT_CAMPAIGN sets the
// number of seeds. KVILT_CRASH_EVERY=n runs one in n seeds if no violation is expected, and otherwise stops at the
// first violation. KVILT_STORM multiplies the length of the long runs with many faults.
#pragma once

#include <kvilt/testing/sim/ring_tester.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "ring_types.hpp"
#include <chrono>
#include <string>
#include <utility>
#include <vector>

namespace ring {

using namespace kvilt;
using namespace kvilt::testing;
using sim::RingVerdict;

// In this folder, the template parameter `Ring` is a composition from ring_types.hpp: ring::Of or ring::Exactly.
template <class Ring>
using Options = sim::RingOptions<typename Ring::Parts>;
template <class Ring>
using State = sim::detail::RingState<typename Ring::Parts>;
template <class Ring>
using Simulation = sim::RingSimulation<typename Ring::Parts>;

// ---- promises

inline std::string first_violation(std::initializer_list<const std::string*> all) {
    for (const std::string* one : all)
        if (!one->empty()) return *one;
    return {};
}
inline std::string converges(const RingVerdict& verdict) {
    return first_violation({&verdict.failed, &verdict.diverged});
}
inline std::string linearizable(const RingVerdict& verdict) {
    return first_violation(
        {&verdict.failed, &verdict.diverged, &verdict.unlinearizable, &verdict.irregular, &verdict.resurrected});
}
inline std::string regular(const RingVerdict& verdict) {
    return first_violation({&verdict.failed, &verdict.diverged, &verdict.irregular, &verdict.resurrected});
}
inline std::string keeps_siblings(const RingVerdict& verdict) {
    return first_violation(
        {&verdict.failed, &verdict.diverged, &verdict.lost, &verdict.resurrected, &verdict.false_siblings});
}
// All promises of the data, without failures of maintenance.
inline std::string safe(const RingVerdict& verdict) {
    return first_violation(
        {&verdict.diverged, &verdict.unlinearizable, &verdict.irregular, &verdict.resurrected, &verdict.lost});
}
// Only linearizability, for rings that break nothing else.
inline std::string only_linearizable(const RingVerdict& verdict) { return verdict.unlinearizable; }

// ---- options

// Messages are delayed; there are no other faults.
template <class Ring>
Options<Ring> without_faults(std::uint64_t seed, std::size_t nodes = 3) {
    Options<Ring> options;
    Ring::prepare(options.setting);
    options.seed = seed;
    options.setting.partition.nodes = nodes;
    options.setting.engine.log.sync = Sync::every_write;
    options.setting.engine.log.segment_bytes_min = 4_KiB;
    if constexpr (requires { typename Ring::Parts::Conflict::Clock; }) options.setting.conflict.drift_max = 2s;
    return options;
}

// All kinds of faults. With odd seeds single bits on disks are damaged, with even ones a whole disk is lost. The
// other variations have coprime periods, so that all combinations occur.
template <class Ring>
Options<Ring> with_faults(std::uint64_t seed, std::size_t nodes = 4) {
    Options<Ring> options = without_faults<Ring>(seed, nodes);
    options.clients.keys = 2;
    options.skew_max = 40ms;
    options.maintenance_interval = 3ms;
    options.link.loss_ppm = 20'000;
    options.link.duplicate_ppm = 20'000;
    options.bit_flips = seed % 2 == 0 ? 0 : 4;
    options.faults = sim::ring_faults(seed, nodes, seed % 2 == 0 ? 1 : 0);
    options.slow_disks = {.requests_max = 2 + seed % 11, .power_lost_percent = 10};
    options.background_catch_up = seed % 7 < 4;
    if (seed % 5 == 0) options.gossip = detail::ring::SwimOptions::every(5ms);
    return options;
}

// The same for a longer time. In addition several disks are lost, nodes restart with wrong clocks, and power is lost
// during requests. A node with a greater weight has more keys.
template <class Ring>
Options<Ring> wide(std::uint64_t seed, std::vector<double> weights) {
    const std::size_t length = std::max<std::size_t>(1, from_environment("KVILT_STORM", 1));
    Options<Ring> options = with_faults<Ring>(seed, weights.size());
    std::vector<NodeSpec> nodes;
    for (const double weight : weights) nodes.push_back({.capacity = weight});
    options.setting.partition.nodes = NodeList(std::move(nodes));
    options.clients.operations = static_cast<std::uint32_t>(10 * length);
    options.clients.keys = 3;
    options.clock_reset_max = 10min;
    options.reads_during_sync = {.reads_percent = 20, .power_lost_percent = 10};
    options.faults = sim::Nemesis({.seed = seed,
                                   .nodes = weights.size(),
                                   .duration = 200ms * length,
                                   .faults = 14 * length,
                                   .fault_duration_min = 1ms,
                                   .fault_duration_max = 60ms,
                                   .down_max = 2,
                                   .lost_disks_max = seed % 2 == 0 ? 3 * length : 0})
                         .schedule();
    return options;
}

// ---- campaigns

template <class Ring>
struct Campaign {
    typename sim::RingTester<typename Ring::Parts>::Make make{};
    std::string (*promise)(const RingVerdict&) = linearizable;
    std::uint64_t seeds = 1'000; // unless the environment says otherwise
};

template <class Ring>
sim::RingTally run(const Campaign<Ring>& of, bool stops) {
    sim::RingTester<typename Ring::Parts> campaign(of.make, of.promise);
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t seeds = chosen != 0 ? 1 : from_environment("KVILT_CAMPAIGN", of.seeds);
    const auto start = std::chrono::steady_clock::now();
    const sim::RingTally tally = campaign.run(chosen != 0 ? chosen : 1, seeds, stops);
    const std::chrono::duration<double> taken = std::chrono::steady_clock::now() - start;
    MESSAGE("seeds from " << (chosen != 0 ? chosen : 1) << ": " << tally.text() << "; "
                          << static_cast<std::uint64_t>(static_cast<double>(tally.runs) / taken.count())
                          << " rings a second");
    CHECK(tally.undecided == 0);
    return tally;
}

inline std::string replay(std::uint64_t seed) {
    const auto& test = *doctest::getContextOptions()->currentTest;
    return "replay: KVILT_SEED=" + std::to_string(seed) + " <this executable> -tc=\"" + test.m_name + "\"";
}

// Expects that no seed breaks the promise. If one does, shrinks and prints it.
template <class Ring>
sim::RingTally expect_no_violation(const Campaign<Ring>& of) {
    const sim::RingTally tally = run(Campaign<Ring>{of.make, of.promise, sampled_seeds(of.seeds)}, true);
    if (tally.broken == 0) return tally;
    const std::string told = sim::RingTester<typename Ring::Parts>(of.make, of.promise).shrunk(tally.first_broken);
    FAIL_CHECK(told << "\n" << replay(tally.first_broken));
    return tally;
}

// Expects that the campaign has exercised every effect of slow and hung disks.
inline void expect_slow_disks(const sim::RingTally& tally) {
    CHECK(tally.slow_disks.delayed > 3 * tally.runs);
    CHECK(tally.slow_disks.late > tally.runs / 10);
    CHECK(tally.slow_disks.busy > tally.runs / 2);
    CHECK(tally.slow_disks.lost_syncs > tally.runs / 10);
    CHECK(tally.slow_disks.suspicions > tally.runs);
}

// Expects that some seeds break the promise: the campaign must find a known bug.
template <class Ring>
sim::RingTally expect_violation(const Campaign<Ring>& of, std::uint64_t at_least = 1) {
    const bool brief = crash_every() > 1;
    const sim::RingTally tally = run(of, brief);
    if (from_environment("KVILT_SEED", 0) == 0) CHECK(tally.broken >= (brief ? 1 : at_least));
    return tally;
}

} // namespace ring
