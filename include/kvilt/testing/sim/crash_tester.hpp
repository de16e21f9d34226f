// Simulates a power loss and the death of the process before every call to an in-memory environment.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/memory_world.hpp>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// One way to crash at one crash point.
struct CrashState {
    std::uint64_t point = 0;   // number of the crash point in the run, from 1
    std::uint64_t draw = 0;    // random number for this crash, which the check may use for random choices
    bool power_lost = true;    // false if only the process died
    std::string description{}; // "before call 17 (sync store/log-000001), half of the unsynced changes kept"
    // Creates the environment that the crash leaves behind. The check may call it more than once.
    std::function<std::unique_ptr<MemoryWorld>()> world{};
};

// Watches an in-memory environment while a workload runs in it. It simulates crashes before every call, and wherever
// the workload calls point(); the workload itself goes on undisturbed. For each crash it calls a check, which opens
// what is left and returns what is wrong with it. The run ends with the first violation. It must outlive the
// watched environment, or unwatch it. For one thread.
class CrashTester {
public:
    struct Options {
        std::uint64_t seed = 1;
        std::uint64_t every = 1; // crash at one of so many crash points, chosen by chance
        std::uint64_t only = 0;  // crash at this crash point only; 0: at all
    };
    // Returns an empty string, or a sentence that says what is wrong.
    using Check = std::function<std::string(const CrashState&)>;

    CrashTester(const Options& options, Check check) : options_(options), check_(std::move(check)) {}
    CrashTester(const CrashTester&) = delete;
    CrashTester& operator=(const CrashTester&) = delete;

    void watch(MemoryWorld& world) {
        world.on_call([this, &world](const Call& call) {
            if (!call.done)
                visit(world, [&call] {
                    return "before call " + std::to_string(call.number) + " (" + name_of(call.kind) + " " + call.path +
                           ")";
                });
        });
    }
    static void unwatch(MemoryWorld& world) { world.on_call({}); }

    // Adds a crash point between two calls, for example after a commit that makes no call.
    void point(const MemoryWorld& world, const std::string& description) {
        visit(world, [&description] { return description; });
    }

    // What the check returned, and where the crash happened; empty if there was no violation.
    const std::string& violation() const noexcept { return violation_; }
    std::uint64_t violation_point() const noexcept { return violation_.empty() ? 0 : points_; }
    std::uint64_t points() const noexcept { return points_; }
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
        if (unsynced.empty()) return; // all other crash states would be the same
        lose_power(2, CrashChoice::everything(), "all unsynced changes kept");
        lose_power(3, CrashChoice::seeded(draw, 50), "half of the unsynced changes kept");
        lose_power(4, CrashChoice::seeded(draw, 95), "most unsynced changes kept");
        lose_power(5, journal(unsynced, draw), "directory changes kept in order");
        check(description + ", only the process died", mix(draw, 6), false, [&world] { return world.kill(); });
    }

    template <class MakeWorld>
    void check(const std::string& description, std::uint64_t draw, bool power_lost, MakeWorld make) {
        if (!violation_.empty()) return;
        ++crash_states_;
        const CrashState crash_state{points_, draw, power_lost, description, make};
        if (std::string complaint = check_(crash_state); !complaint.empty())
            violation_ = complaint + "; crashed " + crash_state.description;
    }

    // Keeps the directory changes up to a random moment, as a file system with a journal does, and half of the other
    // changes.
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

} // namespace kvilt::sim
