// Tests how any persistent store handles I/O errors. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/testing/detail/sim/store_harness.hpp>

#include <set>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// Tests how a persistent store type handles I/O errors.
///
/// The tester runs a small workload repeatedly in a MemoryWorld, failing a different file system call each time, and
/// checks these guarantees:
///
/// - No acknowledged write is lost, either in the running store or after a power loss or process crash.
/// - A failed write takes effect either completely or not at all.
/// - If the WAL or the manifest may be damaged, the store becomes read-only and reports the cause. Once the fault is
///   cleared, `resume()` makes it writable again. After any other failure, the store continues on its own.
template <class Store>
class StoreFaultTester {
public:
    /// Configures a StoreFaultTester.
    struct Options {
        typename Store::Options store{}; ///< The options to open the store with.
        std::uint64_t seed = 1;          ///< Seeds the workload and the sampling of calls.
        std::uint64_t actions = 60;      ///< The length of the workload. Run time grows quadratically with it.
        /// If set to n, about one in n calls is chosen at random to fail. Must be at least 1; higher values trade
        /// coverage for speed.
        std::uint64_t calls_every = 1;
        std::size_t value_bytes_max = 3000; ///< The maximum size of a value in bytes. Most values are much smaller.
        FileRules rules = FileRules::posix; ///< The rules of the simulated file system.
    };

    /// Creates a tester. Each run uses a fresh MemoryWorld.
    explicit StoreFaultTester(const Options& options) : options_(options) {}

    /// A way in which a call can fail.
    struct FailureMode {
        const char* name;         ///< The description used in reports.
        int os_code;              ///< The `errno` value.
        bool for_ever;            ///< Whether later calls of the same kind fail too.
        std::uint64_t bytes_done; ///< The number of bytes that a write transfers before it fails.
    };
    /// The failure modes that run() tries: transient and permanent `EIO` and `ENOSPC`.
    static constexpr FailureMode failure_modes[] = {
        {"once with EIO", detail::os::device_error, false, 0},
        {"permanently with EIO", detail::os::device_error, true, 0},
        {"once with ENOSPC", detail::os::no_space, false, 100},
        {"permanently with ENOSPC", detail::os::no_space, true, ~std::uint64_t{0}}};

    /// Fails each file system call of the workload in each of the failure modes, one per run.
    ///
    /// @return An empty string on success; otherwise the first violation and the fault that caused it.
    std::string run() {
        std::uint64_t draws = 0;
        for (std::size_t kind = 0; kind < call_kind_count; ++kind)
            for (const FailureMode& mode : failure_modes)
                for (std::uint64_t call = 1;; ++call) {
                    if (mix(options_.seed, ++draws) % options_.calls_every != 0) continue;
                    const kvilt::testing::Fault fault{.kind = static_cast<CallKind>(kind),
                                                      .call = call,
                                                      .os_code = mode.os_code,
                                                      .for_ever = mode.for_ever,
                                                      .bytes_done = mode.bytes_done};
                    std::string violation = run(fault);
                    if (!violation.empty())
                        return violation + "; call " + std::to_string(call) + " of kind " + name_of(*fault.kind) +
                               " failed " + mode.name;
                    if (!fault_hit_) break;
                    ++faults_;
                }
        return {};
    }

    /// Returns the number of faults that have been triggered.
    std::uint64_t faults() const noexcept { return faults_; }
    /// Returns how many times the store became read-only.
    std::uint64_t refusals() const noexcept { return refusals_; }

    /// Runs the workload once with the given fault, whose `kind` must be set.
    ///
    /// @return An empty string on success; otherwise a description of the violation.
    std::string run(const kvilt::testing::Fault& fault) {
        MemoryWorld world({.seed = options_.seed, .file_bytes_max = 4_MiB, .rules = options_.rules});
        world.inject(fault);
        fault_hit_ = false;
        const auto clear_fault = [&] {
            fault_hit_ = fault_hit_ || world.calls(*fault.kind) >= fault.call;
            world.clear_faults();
        };
        return run(world, fault, [](std::uint64_t) {}, clear_fault);
    }

    /// Runs the workload while repeatedly filling the disk, and frees space after each failure.
    ///
    /// @return An empty string on success; otherwise a description of the violation.
    std::string run_out_of_space() {
        MemoryWorld world({.seed = options_.seed, .file_bytes_max = 4_MiB, .rules = options_.rules});
        const auto before = [&](std::uint64_t action) {
            if (action % 5 == 4) world.set_capacity(world.used_bytes());
        };
        const auto clear_fault = [&] {
            fault_hit_ = true;
            ++faults_;
            world.set_capacity(detail::memory::unlimited);
        };
        return run(world, {.kind = CallKind::reserve, .os_code = detail::os::no_space}, before, clear_fault);
    }

private:
    using Harness = detail::StoreHarness<Store>;

    // Calls `before(action)` before each action. `clear_fault()` removes the cause of the failures.
    template <class Before, class Mend>
    std::string run(MemoryWorld& world, const kvilt::testing::Fault& fault, Before before, Mend clear_fault) {
        Harness harness({.store = options_.store, .seed = options_.seed, .value_bytes_max = options_.value_bytes_max},
                        world);
        std::string violation = harness.open();
        if (!violation.empty()) {
            clear_fault();
            if (fault_hit_) violation = harness.recover();
        }
        for (std::uint64_t n = 0; n < options_.actions && violation.empty(); ++n) {
            before(n);
            violation = act(harness, world, fault, clear_fault);
        }
        clear_fault();
        if (violation.empty()) violation = harness.check_content();
        if (violation.empty()) violation = harness.close();
        if (violation.empty())
            violation = harness.check_durable(world, harness.history().content(), "the data in a cleanly closed store");
        return violation;
    }

    template <class Mend>
    std::string act(Harness& harness, MemoryWorld& world, const kvilt::testing::Fault& fault, Mend clear_fault) {
        const detail::Action action = harness.workload().next();
        if (action.kind == detail::Action::Kind::reopen) return reopen(harness, clear_fault);
        const auto done = harness.attempt(action);
        if (std::string violation = harness.check_invariants(); !violation.empty()) return violation;
        const bool writable = harness.store().stats().writable;
        if (done && writable) return {};
        if (fault.kind == CallKind::read) clear_fault(); // the checks below need to read the store
        if (std::string violation = check_crash_states(harness, world); !violation.empty()) return violation;
        if (!writable) return resume(harness, world, action, fault, clear_fault);
        if (action.kind == detail::Action::Kind::sync) return "a sync fails, but the store stays writable";
        const detail::CommitCounts begun = harness.history().begun();
        if (std::string violation = harness.settle_failed_write(); !violation.empty()) return violation;
        if (action.kind == detail::Action::Kind::write && harness.history().begun() == begun)
            return "a failed write takes effect, but the store stays writable";
        clear_fault();
        if (auto again = harness.attempt(action); !again)
            return std::string(name_of(action.kind)) +
                   " fails again after the fault is cleared: " + again.error().message();
        return harness.check_content();
    }

    template <class Mend>
    std::string reopen(Harness& harness, Mend clear_fault) {
        std::string violation = harness.close();
        if (violation.empty()) violation = harness.open();
        if (violation.empty()) return {};
        clear_fault();
        return fault_hit_ ? harness.recover() : violation;
    }

    // Checks the states that a crash could leave right now.
    std::string check_crash_states(const Harness& harness, const MemoryWorld& world) {
        std::string violation = check_crash_state(harness, world.kill(), false);
        if (violation.empty())
            violation = check_crash_state(harness, world.crash(CrashChoice::nothing_unsynced()), true);
        if (violation.empty()) violation = check_crash_state(harness, world.crash(CrashChoice::everything()), true);
        if (violation.empty())
            violation = check_crash_state(harness, world.crash(CrashChoice::seeded(world.calls(), 50)), true);
        return violation.empty() ? violation : violation + "; crashed after the failure";
    }

    std::string check_crash_state(const Harness& harness, std::unique_ptr<MemoryWorld> world, bool power_lost) const {
        world->set_capacity(detail::memory::unlimited); // an operator would free space before opening the store
        auto store = harness.reopen(*world);
        if (!store) return "open fails: " + store.error().message();
        detail::CommitCounts commits;
        if (std::string violation = harness.check(*store, power_lost, commits); !violation.empty()) return violation;
        detail::Content found;
        if (std::string violation = harness.read(*store, found); !violation.empty()) return violation;
        return harness.check_durable(*world, found, "the recovered data");
    }

    template <class Mend>
    std::string resume(Harness& harness, MemoryWorld& world, const detail::Action& action,
                       const kvilt::testing::Fault& fault, Mend clear_fault) {
        ++refusals_;
        Store& store = harness.store();
        if (std::string violation = harness.settle_failed_write(); !violation.empty()) return violation;
        // On a disk that is really full, every write tries to resume the store instead of being refused.
        const bool refuses = world.files().free_bytes(".") == detail::memory::unlimited;
        if (std::string violation = refuses ? check_refusal(harness, fault) : ""; !violation.empty()) return violation;
        if constexpr (Harness::has_log)
            if (refuses && action.kind == detail::Action::Kind::sync && store.sync())
                return "a sync succeeds after an earlier sync failed";
        clear_fault();
        if (auto resumed = store.resume(); !resumed) return "resume fails: " + resumed.error().message();
        if (std::string violation = harness.check_content(); !violation.empty()) return violation;
        // resume() does nothing in the shards that did not fail, so sync them explicitly. A store without a WAL skips
        // this step, because it can only flush, not sync.
        if constexpr (Harness::has_log) {
            if (std::string violation = write_to_each_shard(harness, action.batch); !violation.empty())
                return violation;
            if (auto synced = store.sync(); !synced) return "sync fails after resume: " + synced.error().message();
        }
        harness.history().mark_durable();
        return harness.check_durable(world, harness.history().content(), "the data in a resumed store");
    }

    // Writes to every shard, avoiding the keys of the failed batch. This exposes a shard whose log still holds its part
    // of that batch, because the new writes could make recovery mistake the batch for a complete one.
    std::string write_to_each_shard(Harness& harness, const Batch& failed) const {
        std::set<std::string, std::less<>> spared;
        failed.for_each([&](const LogRecord& record) { spared.emplace(record.key()); });
        std::set<std::size_t> moved;
        for (const std::string& key : harness.workload().keys()) {
            if (spared.contains(key) || !moved.insert(harness.history().shard_of(key)).second) continue;
            const auto put =
                harness.attempt({.kind = detail::Action::Kind::write, .batch = harness.workload().put(key)});
            if (!put) return "a write after resume fails: " + put.error().message();
        }
        return {};
    }

    // Checks that writes are rejected with an error that names the cause. Each shard becomes read-only independently.
    std::string check_refusal(Harness& harness, const kvilt::testing::Fault& fault) const {
        for (const std::string& key : harness.workload().keys()) {
            const auto put =
                harness.attempt({.kind = detail::Action::Kind::write, .batch = harness.workload().put(key)});
            if (put) continue;
            harness.history().undo_last();
            // A permanent fault can also hit a shard that was still writable, whose first error is not Errc::read_only.
            if (fault.for_ever && put.error() != Errc::read_only) continue;
            const std::string message = put.error().message();
            const bool tells = put.error() == Errc::read_only && put.error().os_code == fault.os_code &&
                               message.find("resume()") != std::string::npos;
            return tells ? "" : "a read-only store does not report the cause: " + message;
        }
        return "a read-only store accepts all writes";
    }

    Options options_;
    std::uint64_t faults_ = 0;
    std::uint64_t refusals_ = 0;
    bool fault_hit_ = false;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
