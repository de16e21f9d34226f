// Simulates failing, read-only, full and corrupt disks, both alone and on top of other faults.
#pragma once

#include "../ring_campaign.hpp"

namespace disk_errors {

using namespace kvilt;
using namespace kvilt::testing;

// Several disks may be bad at once. Large values make nodes start new WAL segments.
template <class Options>
Options added_to(Options options) {
    const sim::Faults errors = sim::disk_errors(options.seed, options.setting.partition.nodes.size(), 4);
    options.faults.insert(options.faults.end(), errors.begin(), errors.end());
    options.clients.think_time_max = std::max<Duration>(options.clients.think_time_max, 8ms);
    if (options.seed % 4 == 0) options.clients.value_bytes = 500;
    options.checks_invariants = true;
    return options;
}

template <class Ring>
ring::Options<Ring> storm(std::uint64_t seed) {
    return added_to(ring::with_faults<Ring>(seed, 3 + seed % 3 / 2));
}

// One disk is bad, and nothing else goes wrong. Rings with leaders have a single client, because simulated coordinators
// do not take turns at elections, so that concurrent requests can fail even on healthy disks.
template <class Ring>
ring::Options<Ring> alone_among(std::uint64_t seed, std::size_t nodes) {
    auto options = ring::without_faults<Ring>(seed, nodes);
    options.link = {.tail_ppm = 0};
    options.clients = {.operations = 15, .keys = 3, .think_time_max = 12ms};
    if (Ring::Parts::has_leader) options.clients = {.clients = 1, .operations = 40, .keys = 3, .think_time_max = 4ms};
    if (seed % 4 == 0) options.clients.value_bytes = 500;
    options.faults = sim::disk_errors(seed, nodes, 1);
    if (seed % 5 == 0) options.gossip = detail::ring::SwimOptions::every(5ms);
    options.checks_invariants = true;
    return options;
}
template <class Ring>
ring::Options<Ring> alone(std::uint64_t seed) {
    return alone_among<Ring>(seed, 3 + seed % 3 / 2);
}

template <auto promise>
std::string sound(const sim::RingVerdict& verdict) {
    return verdict.invariant.empty() ? promise(verdict) : verdict.invariant;
}

template <auto promise, std::uint64_t unknown_max = 0>
std::string available(const sim::RingVerdict& verdict) {
    if (verdict.unknown_writes > unknown_max) return std::to_string(verdict.unknown_writes) + " unknown outcomes";
    return verdict.refused.empty() ? sound<promise>(verdict) : verdict.refused;
}

// With leaders, the write during which the disk fails may have an unknown outcome.
template <class Ring, auto promise>
void expect_no_violation(ring::Options<Ring> (*make_storm)(std::uint64_t) = storm<Ring>,
                         ring::Options<Ring> (*make_alone)(std::uint64_t) = alone<Ring>) {
    const auto tally = ring::expect_no_violation<Ring>({make_storm, sound<promise>, 60});
    if (tally.runs >= 60) CHECK(tally.storage_errors > 2 * tally.runs);
    constexpr std::uint64_t unknown_max = Ring::Parts::has_leader ? 1 : 0;
    ring::expect_no_violation<Ring>({make_alone, available<promise, unknown_max>, 60});
}

} // namespace disk_errors
