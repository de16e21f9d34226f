// Simulates power loss and process crashes before every file system call in a MemoryWorld. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/memory_world.hpp>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// One simulated crash, as passed to the check function of a CrashTester.
struct CrashState {
    std::uint64_t point = 0; ///< The number of the crash point, counting from 1.
    std::uint64_t draw = 0;  ///< A random number that the check can use for its own choices.
    bool power_lost = true;  ///< True for a power loss, false if only the process crashed.
    /// Describes the crash, for example "before call 17 (sync store/log-000001), half of the unsynced changes kept".
    std::string description{};
    /// Creates the world as the crash leaves it. The check may call this more than once to get fresh copies.
    std::function<std::unique_ptr<MemoryWorld>()> world{};
};

/// Tests crash recovery at every file system call of your own workload.
///
/// The tester watches a MemoryWorld while the workload runs in it. Every file system call is a crash point, and point()
/// adds more. At each one, the tester simulates a process crash and several kinds of power loss on copies of the world,
/// so the workload itself continues undisturbed. A check function reopens each copy and verifies it. Testing stops at
/// the first violation.
///
/// The tester must outlive the watched world unless unwatch() is called. Not thread-safe.
class CrashTester {
public:
    /// Configures a CrashTester.
    struct Options {
        std::uint64_t seed = 1; ///< Seeds the sampling of crash points and the choice of surviving changes.
        /// If set to n, about one in n crash points is chosen at random and tested. Must be at least 1; higher values
        /// trade coverage for speed.
        std::uint64_t every = 1;
        std::uint64_t only = 0; ///< If non-zero, tests only this crash point, to reproduce a failure.
    };
    /// Verifies the state after one crash, and returns a description of the violation or an empty string.
    using Check = std::function<std::string(const CrashState&)>;

    /// Creates a tester that calls `check` for each simulated crash.
    CrashTester(const Options& options, Check check) : options_(options), check_(std::move(check)) {}
    CrashTester(const CrashTester&) = delete;
    CrashTester& operator=(const CrashTester&) = delete;

    /// Starts treating each call in `world` as a crash point. This replaces the world's MemoryWorld::on_call() hook.
    void watch(MemoryWorld& world) {
        world.on_call([this, &world](const Call& call) {
            if (!call.done)
                visit(world, [&call] {
                    return "before call " + std::to_string(call.number) + " (" + name_of(call.kind) + " " + call.path +
                           ")";
                });
        });
    }
    /// Stops watching `world` by removing its hook.
    static void unwatch(MemoryWorld& world) { world.on_call({}); }

    /// Adds a crash point at the current state of `world`, for example after a commit that makes no file system call.
    void point(const MemoryWorld& world, const std::string& description) {
        visit(world, [&description] { return description; });
    }

    /// Returns the first violation and the crash that caused it, or an empty string.
    const std::string& violation() const noexcept { return violation_; }
    /// Returns the crash point of the violation, for use as Options::only, or 0 if there was none.
    std::uint64_t violation_point() const noexcept { return violation_.empty() ? 0 : points_; }
    /// Returns the number of crash points so far, including those that sampling skipped.
    std::uint64_t points() const noexcept { return points_; }
    /// Returns the number of crashes that have been checked.
    std::uint64_t crash_states() const noexcept { return crash_states_; }

private:
    template <class Describe>
    void visit(const MemoryWorld& world, Describe description) {
        if (!violation_.empty()) return;
        ++points_;
        const std::uint64_t draw = mix(options_.seed, points_);
        if (options_.only == 0 ? draw % options_.every == 0 : options_.only == points_)
            crash_at(world, description(), draw);
    }

    void crash_at(const MemoryWorld& world, const std::string& description, std::uint64_t draw) {
        const std::vector<Unsynced> unsynced = world.unsynced();
        const auto lose_power = [&](std::uint64_t way, const CrashChoice& choice, const char* name) {
            check(description + ", " + name, mix(draw, way), true, [&world, &choice] { return world.crash(choice); });
        };
        lose_power(1, CrashChoice::nothing_unsynced(), "no unsynced change kept");
        if (unsynced.empty()) return; // with nothing unsynced, every power loss has the same result
        lose_power(2, CrashChoice::everything(), "all unsynced changes kept");
        lose_power(3, CrashChoice::seeded(draw, 50), "half of the unsynced changes kept");
        lose_power(4, CrashChoice::seeded(draw, 95), "most unsynced changes kept");
        lose_power(5, journal(unsynced, draw), "directory changes kept in order");
        check(description + ", process crash only", mix(draw, 6), false, [&world] { return world.kill(); });
    }

    template <class MakeWorld>
    void check(const std::string& description, std::uint64_t draw, bool power_lost, MakeWorld make) {
        if (!violation_.empty()) return;
        ++crash_states_;
        const CrashState crash_state{points_, draw, power_lost, description, make};
        if (std::string complaint = check_(crash_state); !complaint.empty())
            violation_ = complaint + "; crashed " + crash_state.description;
    }

    // Models a journaling file system: keeps the directory changes up to a random point, and half of the other changes.
    static CrashChoice journal(const std::vector<Unsynced>& unsynced, std::uint64_t draw) {
        std::vector<std::uint64_t> changes{0};
        for (const Unsynced& item : unsynced)
            if (item.kind == Unsynced::Kind::name) changes.push_back(item.number + 1);
        return CrashChoice::names_before(changes[draw % changes.size()], CrashChoice::seeded(draw, 50));
    }

    Options options_;
    Check check_;
    std::uint64_t points_ = 0;
    std::uint64_t crash_states_ = 0;
    std::string violation_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
