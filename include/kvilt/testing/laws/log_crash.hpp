// Crash recovery tests for log policies.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

namespace kvilt::inline KVILT_ABI::testing::laws {

/// @cond
// Implements check_log_crashes(). On average, it simulates a crash once every `calls_every` file system calls.
template <LogPolicy L>
class LogCrashTester {
public:
    explicit LogCrashTester(std::uint64_t seed, std::uint64_t steps = 60, std::uint64_t calls_every = 1)
        : seed_(seed), steps_(steps), calls_every_(calls_every) {}

    // Returns a description of the violation, or an empty string.
    std::string run() {
        // Windows' rules also require a log to flush its mappings.
        MemoryWorld world({.seed = seed_, .file_bytes_max = 1_MiB, .rules = FileRules::windows});
        if (!world.files().create_directory(directory)) return "cannot create the log directory in the MemoryWorld";
        detail::LogHarness<L> harness(context(world), small_segments<L>(), seed_);
        harness.like_engine = true;
        watch(world, harness, 0);
        if (std::string violation = harness.recover(); !violation.empty()) return violation;
        for (std::uint64_t step = 0; step < steps_ && violation_.empty(); ++step) {
            const std::uint64_t draw = mix(seed_, step);
            if (!step_log(harness, draw >> 8)) return harness.says("a call fails: " + harness.error->message());
            if (draw % 16 != 0) continue;
            if (draw % 32 == 0 && !harness.seal()) return harness.says("seal fails: " + harness.error->message());
            harness.close();
            if (std::string violation = harness.recover(); !violation.empty()) return violation;
        }
        return violation_;
    }

    std::uint64_t crashes() const noexcept { return crashes_; }

private:
    using Harness = detail::LogHarness<L>;
    static constexpr const char* directory = "log";
    static constexpr std::uint64_t identity = 0x1234'5678'9abc'def0;

    static detail::LogContext context(MemoryWorld& world) {
        return {.environment = world.environment(), .directory = directory, .identity = identity};
    }

    // Installs a hook that simulates crashes at randomly chosen file system calls in `world`. During the workload
    // (`depth` is 0), the hook tries every kind of crash at each chosen call. During recovery, it tries only one kind.
    void watch(MemoryWorld& world, const Harness& harness, unsigned depth) {
        world.on_call([&, depth](const Call& call) {
            const std::uint64_t draw = mix(seed_, ++draws_);
            if (!violation_.empty() || (draw >> 16) % (depth == 0 ? calls_every_ : 16) != 0) return;
            for (unsigned way = 0; way < ways; ++way)
                if (depth == 0 || (draw >> 8) % ways == way) crash_at(world, harness.model, way, depth, draw);
            if (!violation_.empty() && depth == 0)
                violation_ += std::string("; crashed ") + (call.done ? "after" : "before") + " call " +
                              std::to_string(call.number) + ", " + name_of(call.kind) + " " + call.path;
        });
    }

    void crash_at(const MemoryWorld& world, const detail::LogModel& model, unsigned way, unsigned depth,
                  std::uint64_t draw) {
        const std::uint64_t safe = std::max(model.first, model.synced);
        const std::uint64_t alive = std::max(model.first, Harness::survives_process ? model.committed : model.synced);
        switch (way) {
        case 0:
            return recover_crashed(world.crash(CrashChoice::nothing_unsynced()), model, safe, depth,
                                   "no unsynced change kept");
        case 1:
            return recover_crashed(world.crash(CrashChoice::everything()), model, safe, depth,
                                   "all unsynced changes kept");
        case 2:
            return recover_crashed(world.crash(CrashChoice::seeded(draw, 50)), model, safe, depth,
                                   "half of the unsynced changes kept");
        case 3:
            return recover_crashed(world.crash(CrashChoice::seeded(draw, 95)), model, safe, depth,
                                   "most unsynced changes kept");
        default:
            return recover_crashed(world.kill(), model, alive, depth, "process crash only");
        }
    }
    static constexpr unsigned ways = 5;

    void recover_crashed(std::unique_ptr<MemoryWorld> world, const detail::LogModel& model, std::uint64_t least,
                         unsigned depth, const char* what) {
        if (!violation_.empty()) return;
        ++crashes_;
        Harness harness(context(*world), small_segments<L>(), seed_);
        harness.like_engine = true;
        harness.model = model;
        harness.model.committed = least;
        if (depth < 2) watch(*world, harness, depth + 1);
        std::string violation = harness.recover(least, model.begun);
        world->on_call({});
        if (violation.empty()) violation = write_after_recovery(*world, harness);
        if (!violation.empty() && violation_.empty()) violation_ = violation + "; " + what;
    }

    // Checks that a recovered log accepts new writes and loses neither them nor the recovered ones.
    std::string write_after_recovery(MemoryWorld& world, Harness& harness) {
        if (std::string violation = harness.check_segments(); !violation.empty()) return violation;
        for (unsigned frame = 0; frame < 3; ++frame)
            if (!harness.append()) return harness.says("append after recovery fails: " + harness.error->message());
        if (!harness.sync()) return harness.says("sync after recovery fails: " + harness.error->message());
        const auto after = world.crash(CrashChoice::nothing_unsynced());
        Harness again(context(*after), small_segments<L>(), seed_);
        again.model = harness.model;
        return again.recover(harness.model.committed, harness.model.committed);
    }

    std::uint64_t seed_;
    std::uint64_t steps_;
    std::uint64_t calls_every_;
    std::uint64_t draws_ = 0;
    std::uint64_t crashes_ = 0;
    std::string violation_{};
};

namespace detail {

// Checks a policy's Writer where LogCrashTester does not reach: after I/O errors, and with full buffers.
template <LogPolicy L>
class LogWriterTester {
public:
    LogWriterTester(std::uint64_t seed, std::uint64_t steps) : seed_(seed), steps_(steps) {}

    std::string run() {
        for (const CallKind kind : {CallKind::write, CallKind::sync})
            for (std::uint64_t call = 1; call == 1 || (has_failed_ && violation_.empty()); ++call)
                run({.steps = steps_}, kind, call);
        for (const std::uint64_t call : {0U, 1U, 3U}) { // the file header may take the first two writes
            run({.steps = 1500, .only_appends = true}, CallKind::write, call);
            run({.steps = 100, .only_appends = true, .large_bytes = 300_KiB}, CallKind::write, call);
        }
        return violation_;
    }

private:
    struct Workload {
        std::uint64_t steps = 0;
        bool only_appends = false; // to one large segment
        std::size_t large_bytes = 6000;
    };

    LogHarness<L> harness_in(MemoryWorld& world, const Workload& workload) const {
        typename L::Options options = laws::small_segments<L>();
        if (workload.only_appends) options.segment_bytes_min = options.segment_bytes_max = 2_MiB;
        return {{.environment = world.environment(), .directory = "log", .identity = 7},
                options,
                seed_,
                workload.large_bytes};
    }

    // Runs the workload until the call of this kind and number has failed. Number 0 lets every call succeed.
    void run(const Workload& workload, CallKind kind, std::uint64_t call) {
        if (!violation_.empty()) return;
        MemoryWorld world({.seed = seed_, .file_bytes_max = 2_MiB});
        static_cast<void>(world.files().create_directory("log")); // recover() reports a failure
        LogHarness<L> harness = harness_in(world, workload);
        harness.like_engine = true;
        violation_ = harness.recover();
        if (!violation_.empty()) return;
        has_failed_ = false;
        world.on_call([this](const Call& made) { has_failed_ = has_failed_ || (made.done && made.failed); });
        if (call != 0) world.inject({.kind = kind, .call = call, .bytes_done = 24});
        bool succeeds = true;
        for (std::uint64_t step = 0; step < workload.steps && succeeds && !has_failed_; ++step)
            succeeds = workload.only_appends ? harness.append() : laws::step_log(harness, mix(seed_, step) >> 8);
        if (harness.survives_process) recover(world.kill(), workload, harness.model, harness.model.committed);
        if (succeeds && !has_failed_) succeeds = harness.sync();
        world.clear_faults();
        if (has_failed_)
            harness.sync(); // if this succeeds, the model expects every commit to survive
        else if (!succeeds)
            violation_ = harness.says("a call fails: " + harness.error->message());
        recover(world.crash(CrashChoice::nothing_unsynced()), workload, harness.model, harness.model.synced);
        if (violation_.empty()) return;
        if (has_failed_)
            violation_ += std::string("; ") + name_of(kind) + " number " + std::to_string(call) + " failed";
        if (workload.only_appends) violation_ += "; after a long run of appends";
    }

    void recover(std::unique_ptr<MemoryWorld> world, const Workload& workload, const LogModel& model,
                 std::uint64_t least) {
        LogHarness<L> again = harness_in(*world, workload);
        again.model = model;
        if (violation_.empty()) violation_ = again.recover(std::max(model.first, least), model.begun);
    }

    std::uint64_t seed_;
    std::uint64_t steps_;
    bool has_failed_ = false;
    std::string violation_{};
};

// In a MemoryWorld, a policy that maps its files never uses its Writer.
template <class L>
struct Unmapped : L {
    static constexpr bool maps_files = false;
};

} // namespace detail
/// @endcond

/// Checks that the log policy `L` recovers from crashes.
///
/// Runs `steps` random operations in a MemoryWorld, and simulates power loss and process crashes before and after file
/// system calls, including calls made during recovery. Regardless of which unsynced changes survive:
///
/// - Recovery finds a prefix of the commits that includes every synced commit. If `L` provides Trait::survives_process,
///   it finds all commits after a process crash.
/// - A recovery that is interrupted and restarted finds the same commits.
/// - Writes made after recovery are not lost.
///
/// It then makes each write and sync of such a run fail in turn, and also appends about 1 MiB without a sync, so that
/// buffers fill up. In both cases, a later sync must fail or else make every commit durable.
///
/// @return An empty string on success; otherwise a description of the violation.
template <detail::CheckedLog L>
std::string check_log_crashes(std::uint64_t seed, std::uint64_t steps = 60) {
    static_assert(L::provides.has(Capability::durable), "kvilt: check_log_crashes() needs a log that uses files.");
    std::string violation = LogCrashTester<L>(seed, steps).run();
    if (violation.empty()) violation = detail::LogWriterTester<L>(seed, steps).run();
    if constexpr (requires { requires L::maps_files; })
        if (violation.empty()) violation = laws::check_log_crashes<detail::Unmapped<L>>(seed, steps);
    return violation;
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
