// Tests the crash recovery guarantees of any persistent store. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/sim/crash_tester.hpp>
#include <kvilt/testing/detail/sim/store_harness.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// Tests the crash recovery of a persistent store type, such as one that uses your own policies.
///
/// The tester runs a random workload in a MemoryWorld. It simulates power loss and process crashes after every action
/// and before every file system call, including calls made during recovery. Regardless of which unsynced changes
/// survive:
///
/// - Each shard recovers a prefix of its commits that includes every durable commit. After a process crash, the prefix
///   includes every acknowledged commit, provided that the log policy survives process crashes.
/// - Batches are atomic.
/// - A recovery that is interrupted and restarted finds the same data, and the recovered data is durable.
/// - A recovered store accepts writes and still has them after it is reopened.
/// - A completed checkpoint opens with the contents that the store had when it was taken.
template <class Store>
class StoreCrashTester {
public:
    /// Configures a StoreCrashTester.
    struct Options {
        typename Store::Options store{}; ///< The options to open the store with.
        std::uint64_t seed = 1;          ///< Seeds the workload and the crashes.
        std::uint64_t actions = 200;     ///< The length of the workload, in writes, syncs, flushes and other actions.
        std::size_t value_bytes_max = 3000; ///< The maximum size of a value in bytes. Most values are much smaller.
        std::uint64_t only_point = 0;       ///< If non-zero, tests only this crash point, to reproduce a failure.
        /// If set to n, about one in n crash points is chosen at random and tested. Must be at least 1; higher values
        /// trade coverage for speed.
        std::uint64_t points_every = 1;
        FileRules rules = FileRules::posix; ///< The rules of the simulated file system.
    };

    /// Creates a tester with its own MemoryWorld.
    explicit StoreCrashTester(const Options& options)
        : options_(options), world_({.seed = options.seed, .file_bytes_max = 4_MiB, .rules = options.rules}),
          harness_({.store = options.store, .seed = options.seed, .value_bytes_max = options.value_bytes_max}, world_),
          tester_({.seed = options.seed, .every = options.points_every, .only = options.only_point},
                  [this](const detail::CrashState& crash_state) { return check(crash_state, bounds(), 0); }) {}

    /// Runs the test. Call it only once per tester.
    ///
    /// @return An empty string on success; otherwise the first violation and the crash that caused it.
    std::string run() {
        tester_.watch(world_);
        std::string violation = harness_.open();
        for (std::uint64_t n = 1; n <= options_.actions && violation.empty() && tester_.violation().empty(); ++n) {
            violation = harness_.step();
            tester_.point(world_, "after action " + std::to_string(n));
        }
        if (violation.empty()) violation = harness_.close();
        if (violation.empty()) tester_.point(world_, "after close");
        detail::CrashTester::unwatch(world_);
        return tester_.violation().empty() ? violation : tester_.violation();
    }

    /// Returns the number of crash points in the workload, including those that sampling skipped.
    std::uint64_t points() const noexcept { return tester_.points(); }
    /// Returns the number of crashes that were checked, excluding crashes during recovery.
    std::uint64_t crash_states() const noexcept { return tester_.crash_states(); }
    /// Returns the number of crashes during recovery that were checked.
    std::uint64_t crash_states_in_recovery() const noexcept { return crash_states_in_recovery_; }
    /// Returns the crash point of the violation, for use as Options::only_point, or 0 if there was none.
    std::uint64_t violation_point() const noexcept { return tester_.violation_point(); }
    /// Returns how much background work the workload triggered, as a struct with the counters `flushes`, `compactions`
    /// and `cleaned_segments`.
    const auto& work() const noexcept { return harness_.work(); }

private:
    using Harness = detail::StoreHarness<Store>;

    // The minimum and maximum number of commits that survive a crash.
    struct Bounds {
        detail::CommitCounts power;   // at least this many survive a power loss
        detail::CommitCounts process; // at least this many survive a process crash
        detail::CommitCounts most;
    };

    Bounds bounds() const {
        const detail::CommitHistory& history = harness_.history();
        return {history.durable(), Harness::survives_process ? history.acknowledged() : history.durable(),
                history.begun()};
    }

    std::string check(const detail::CrashState& crash_state, const Bounds& bounds, unsigned depth) {
        auto world = crash_state.world();
        auto store = harness_.reopen(*world);
        if (!store) return "open fails: " + store.error().message();
        detail::Content found;
        if (std::string violation = harness_.read(*store, found); !violation.empty()) return violation;
        const detail::CommitCounts& least = crash_state.power_lost ? bounds.power : bounds.process;
        detail::CommitCounts commits;
        std::string violation = harness_.history().check(found, least, bounds.most, commits);
        if (violation.empty() && crash_state.draw % 4 == 0)
            violation = harness_.check_durable(*world, found, "the recovered data");
        if (violation.empty())
            violation = harness_.write_after_recovery(*world, std::move(*store), found, crash_state.draw);
        if (violation.empty() && crash_state.draw / 8 % 8 == 0) violation = harness_.check_checkpoint(*world);
        if (violation.empty() && depth < 2 && crash_state.draw / 64 % (crash_state.power_lost ? 16 : 8) == 0)
            violation = crash_in_recovery(crash_state, bounds, commits, depth + 1);
        return violation;
    }

    // Injects a second crash during recovery. `commits` holds the commit counts that an uninterrupted recovery found.
    // If the first crash was a power loss, the next recovery must find the same counts.
    //
    // If the first crash was a process crash, more crash points are tested. That case is harder, because it leaves
    // behind unsynced data that recovery cannot tell apart from durable data.
    std::string crash_in_recovery(const detail::CrashState& outer, const Bounds& bounds,
                                  const detail::CommitCounts& commits, unsigned depth) {
        const Bounds same{outer.power_lost ? commits : bounds.power, commits, commits};
        auto world = outer.world();
        detail::CrashTester tester(
            {.seed = outer.draw, .every = outer.power_lost ? 40u : 10u},
            [&](const detail::CrashState& crash_state) { return check(crash_state, same, depth); });
        tester.watch(*world);
        static_cast<void>(harness_.reopen(*world)); // cannot fail: the uninterrupted recovery succeeded
        detail::CrashTester::unwatch(*world);
        crash_states_in_recovery_ += tester.crash_states();
        return tester.violation().empty() ? "" : tester.violation() + ", during recovery";
    }

    Options options_;
    MemoryWorld world_;
    Harness harness_;
    detail::CrashTester tester_;
    std::uint64_t crash_states_in_recovery_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
