// Tests what a whole store promises under power loss and death of the process, for any composition with a directory.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/sim/crash_tester.hpp>
#include <kvilt/testing/sim/store_harness.hpp>

namespace kvilt::sim {

// Runs a random workload. Simulates a crash before every call to the environment, also during recoveries, and after
// every action. Whichever unsynced changes survive, the following must hold:
//   - Each shard has the state after some number of its commits, and all durable commits are among them. If only the
//     process died and the log survives that, all acknowledged commits are.
//   - Batches are there completely or not at all.
//   - A recovery that is interrupted and started again finds the same, and what was recovered is durable.
//   - A recovered store accepts writes, and has them when it is opened again.
//   - A finished checkpoint opens with the content that it was made of.
template <class Store>
class StoreCrashTester {
public:
    struct Options {
        typename Store::Options store{};
        std::uint64_t seed = 1;
        std::uint64_t actions = 200;
        std::size_t value_bytes_max = 3000;
        std::uint64_t only_point = 0;   // test only this crash point; 0: all
        std::uint64_t points_every = 1; // test one of so many crash points, chosen by chance
    };

    explicit StoreCrashTester(const Options& options)
        : options_(options), world_({.seed = options.seed, .file_bytes_max = 4_MiB}),
          harness_({.store = options.store, .seed = options.seed, .value_bytes_max = options.value_bytes_max}, world_),
          tester_({.seed = options.seed, .every = options.points_every, .only = options.only_point},
                  [this](const CrashState& crash_state) { return check(crash_state, bounds(), 0); }) {}

    // Returns an empty string if the promises hold, otherwise a sentence.
    std::string run() {
        tester_.watch(world_);
        std::string violation = harness_.open();
        for (std::uint64_t n = 1; n <= options_.actions && violation.empty() && tester_.violation().empty(); ++n) {
            violation = harness_.step();
            tester_.point(world_, "after action " + std::to_string(n));
        }
        if (violation.empty()) violation = harness_.close();
        if (violation.empty()) tester_.point(world_, "after close");
        CrashTester::unwatch(world_);
        return tester_.violation().empty() ? violation : tester_.violation();
    }

    std::uint64_t points() const noexcept { return tester_.points(); }
    std::uint64_t crash_states() const noexcept { return tester_.crash_states(); }
    std::uint64_t crash_states_in_recovery() const noexcept { return crash_states_in_recovery_; }
    std::uint64_t violation_point() const noexcept { return tester_.violation_point(); }
    const auto& work() const noexcept { return harness_.work(); }

private:
    using Harness = StoreHarness<Store>;

    // How many commits must survive, and how many may.
    struct Bounds {
        CommitCounts power;   // minimum after a power loss
        CommitCounts process; // minimum after the death of the process
        CommitCounts most;
    };

    Bounds bounds() const {
        const CommitHistory& history = harness_.history();
        return {history.durable(), Harness::survives_process ? history.acknowledged() : history.durable(),
                history.begun()};
    }

    std::string check(const CrashState& crash_state, const Bounds& bounds, unsigned depth) {
        auto world = crash_state.world();
        auto store = harness_.reopen(*world);
        if (!store) return "opening fails: " + store.error().message();
        Content found;
        if (std::string violation = harness_.read(*store, found); !violation.empty()) return violation;
        const CommitCounts& least = crash_state.power_lost ? bounds.power : bounds.process;
        CommitCounts commits;
        std::string violation = harness_.history().check(found, least, bounds.most, commits);
        if (violation.empty() && crash_state.draw % 4 == 0)
            violation = harness_.check_durable(*world, found, "what was recovered");
        if (violation.empty())
            violation = harness_.write_after_recovery(*world, std::move(*store), found, crash_state.draw);
        if (violation.empty() && crash_state.draw / 8 % 8 == 0) violation = harness_.check_checkpoint(*world);
        if (violation.empty() && depth < 2 && crash_state.draw / 64 % (crash_state.power_lost ? 16 : 8) == 0)
            violation = crash_in_recovery(crash_state, bounds, commits, depth + 1);
        return violation;
    }

    // Crashes again during the recovery. A recovery has found `commits`, so after a power loss the next one must find
    // the same. The hard case is what only the death of the process has left: it is read as if it were durable.
    std::string crash_in_recovery(const CrashState& outer, const Bounds& bounds, const CommitCounts& commits,
                                  unsigned depth) {
        const Bounds same{outer.power_lost ? commits : bounds.power, commits, commits};
        auto world = outer.world();
        CrashTester tester({.seed = outer.draw, .every = outer.power_lost ? 40u : 10u},
                           [&](const CrashState& crash_state) { return check(crash_state, same, depth); });
        tester.watch(*world);
        static_cast<void>(harness_.reopen(*world)); // the result is known: it succeeded before
        CrashTester::unwatch(*world);
        crash_states_in_recovery_ += tester.crash_states();
        return tester.violation().empty() ? "" : tester.violation() + ", within the recovery";
    }

    Options options_;
    MemoryWorld world_;
    Harness harness_;
    CrashTester tester_;
    std::uint64_t crash_states_in_recovery_ = 0;
};

} // namespace kvilt::sim
