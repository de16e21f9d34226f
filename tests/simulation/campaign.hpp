// Runs simulations and prints how to replay a failure. KVILT_SEED runs a single seed, KVILT_CRASH_POINT runs a single
// crash point, and KVILT_CAMPAIGN sets the number of seeds. KVILT_CRASH_EVERY=n tests one in n crash points or failing
// calls.
#pragma once

#include <kvilt/testing/sim/nemesis.hpp> // not used: checks that both headers with a Fault compile together
#include <kvilt/testing/sim/store_crash_tester.hpp>
#include <kvilt/testing/sim/store_fault_tester.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include <string>

namespace campaign {

// Calls run(seed) for each seed.
template <class Run>
void for_each_crash_seed(Run run) {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t seeds = chosen != 0 ? 1 : from_environment("KVILT_CAMPAIGN", 1);
    for (std::uint64_t n = 0; n < seeds; ++n) run(chosen != 0 ? chosen : n + 1);
}

// Calls run(seed, rules) for each seed, under the rules of both kinds of file system.
template <class Run>
void for_each_seed_and_rules(Run run) {
    for (const kvilt::testing::FileRules rules :
         {kvilt::testing::FileRules::posix, kvilt::testing::FileRules::windows}) {
        INFO(std::string(rules == kvilt::testing::FileRules::posix ? "POSIX rules" : "Windows' rules"));
        for_each_crash_seed([&](std::uint64_t seed) { run(seed, rules); });
    }
}

// The command line that repeats a failure with the same executable.
inline std::string replay(std::uint64_t seed, std::uint64_t point) {
    const auto& test = *doctest::getContextOptions()->currentTest;
    return "replay: KVILT_SEED=" + std::to_string(seed) +
           (point == 0 ? "" : " KVILT_CRASH_POINT=" + std::to_string(point)) + " <this executable> -tc=\"" +
           test.m_name + "\"";
}

template <class Store>
void crash(typename kvilt::testing::sim::StoreCrashTester<Store>::Options options) {
    options.only_point = from_environment("KVILT_CRASH_POINT", 0);
    options.points_every = crash_every();
    for_each_seed_and_rules([&](std::uint64_t seed, kvilt::testing::FileRules rules) {
        options.seed = seed;
        options.rules = rules;
        kvilt::testing::sim::StoreCrashTester<Store> crashes(options);
        const std::string broken = crashes.run();
        CHECK_MESSAGE(broken == "", broken << "\n" << replay(seed, crashes.violation_point()));
        CHECK(crashes.crash_states() != 0);
        const auto& work = crashes.work();
        MESSAGE("seed " << seed << ": " << crashes.points() << " crash points, " << crashes.crash_states()
                        << " deaths, " << crashes.crash_states_in_recovery() << " in recovery; " << work.flushes
                        << " flushes, " << work.compactions << " compactions, " << work.cleaned_segments
                        << " segments cleaned");
    });
}

template <class Store>
void fail(typename kvilt::testing::sim::StoreFaultTester<Store>::Options options) {
    options.calls_every = crash_every();
    for_each_seed_and_rules([&](std::uint64_t seed, kvilt::testing::FileRules rules) {
        options.seed = seed;
        options.rules = rules;
        kvilt::testing::sim::StoreFaultTester<Store> faults(options);
        const std::string broken = faults.run();
        CHECK_MESSAGE(broken == "", broken << "\n" << replay(seed, 0));
        CHECK(faults.faults() != 0);
        MESSAGE("seed " << seed << ": " << faults.faults() << " failing calls, " << faults.refusals()
                        << " of them made the store read-only");
        auto longer = options;
        longer.actions = 300;
        kvilt::testing::sim::StoreFaultTester<Store> full(longer);
        const std::string stuck = full.run_out_of_space();
        CHECK_MESSAGE(stuck == "", stuck << "; on a full device\n" << replay(seed, 0));
        CHECK(full.faults() > 1);
        MESSAGE("seed " << seed << ": " << full.faults() << " times out of space");
    });
}

} // namespace campaign
