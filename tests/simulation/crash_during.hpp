// Crashes a store at every point of an operation and checks the recovered state.
#pragma once

#include <kvilt/testing/detail/sim/crash_tester.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include <string>

// Opens a store and calls work(store, crashes, world), from crashes.watch() on with crashes. After each of them
// check(crash) returns what is wrong, or nothing. So does this function.
template <class S, class Check, class Work>
std::string crash_during(const typename S::Options& options, Check check, Work work) {
    using namespace kvilt;
    using namespace kvilt::testing;
    const std::uint64_t only = from_environment("KVILT_CRASH_POINT", 0);
    sim::detail::CrashTester crashes({.every = crash_every(), .only = only}, check);
    MemoryWorld world({.file_bytes_max = 1_MiB, .rules = FileRules::windows});
    auto store = S::open("store", options, world.environment()).value();
    work(store, crashes, world);
    crashes.unwatch(world);
    CHECK((crashes.crash_states() != 0 || only != 0));
    return crashes.violation();
}
