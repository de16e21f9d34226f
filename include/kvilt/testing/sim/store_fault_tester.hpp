// Tests what a whole store promises when a call to the environment fails, for any composition with a directory.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/sim/store_harness.hpp>

#include <set>

namespace kvilt::sim {

// Runs one small workload again and again, each time with another failing call. The following must hold:
//   - No acknowledged write is lost, neither in the running store nor after a power loss or the death of the process.
//   - A failed write has taken effect completely or not at all.
//   - If the log or the manifest may be damaged, the store refuses writes, gives the reason and still serves reads.
//     Once the cause has ended, resume() repairs it. After any other failure the store goes on by itself.
template <class Store>
class StoreFaultTester {
public:
    struct Options {
        typename Store::Options store{};
        std::uint64_t seed = 1;
        std::uint64_t actions = 60;
        std::uint64_t calls_every = 1; // let one of so many calls fail, chosen by chance
        std::size_t value_bytes_max = 3000;
    };

    explicit StoreFaultTester(const Options& options) : options_(options) {}

    // How a call fails.
    struct FailureMode {
        const char* name;
        int os_code;
        bool for_ever;
        std::uint64_t bytes_done; // bytes that a failing write still writes
    };
    static constexpr FailureMode failure_modes[] = {{"once with EIO", EIO, false, 0},
                                                    {"for ever with EIO", EIO, true, 0},
                                                    {"once with ENOSPC", ENOSPC, false, 100},
                                                    {"for ever with ENOSPC", ENOSPC, true, ~std::uint64_t{0}}};

    // Lets every call of every kind fail in every way. Returns an empty string if the promises hold, otherwise a
    // sentence.
    std::string run() {
        std::uint64_t draws = 0;
        for (std::size_t kind = 0; kind < call_kind_count; ++kind)
            for (const FailureMode& mode : failure_modes)
                for (std::uint64_t call = 1;; ++call) {
                    if (mix(options_.seed, ++draws) % options_.calls_every != 0) continue;
                    const kvilt::Fault fault{.kind = static_cast<CallKind>(kind),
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

    std::uint64_t faults() const noexcept { return faults_; }
    std::uint64_t refusals() const noexcept { return refusals_; } // runs in which the store became read-only

    std::string run(const kvilt::Fault& fault) {
        MemoryWorld world({.seed = options_.seed, .file_bytes_max = 4_MiB});
        world.inject(fault);
        fault_hit_ = false;
        const auto clear_fault = [&] {
            fault_hit_ = fault_hit_ || world.calls(*fault.kind) >= fault.call;
            world.clear_faults();
        };
        return run(world, fault, [](std::uint64_t) {}, clear_fault);
    }

    // Fills the device again and again; after each failure there is space again.
    std::string run_out_of_space() {
        MemoryWorld world({.seed = options_.seed, .file_bytes_max = 4_MiB});
        const auto before = [&](std::uint64_t action) {
            if (action % 5 == 4) world.set_capacity(world.used_bytes());
        };
        const auto clear_fault = [&] {
            fault_hit_ = true;
            ++faults_;
            world.set_capacity(memory::unlimited);
        };
        return run(world, {.kind = CallKind::reserve, .os_code = ENOSPC}, before, clear_fault);
    }

private:
    using Harness = StoreHarness<Store>;

    // Calls `before(action)` before each action; `clear_fault()` ends the cause of the failures.
    template <class Before, class Mend>
    std::string run(MemoryWorld& world, const kvilt::Fault& fault, Before before, Mend clear_fault) {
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
            violation = harness.check_durable(world, harness.history().content(), "what was there at a clean close");
        return violation;
    }

    template <class Mend>
    std::string act(Harness& harness, MemoryWorld& world, const kvilt::Fault& fault, Mend clear_fault) {
        const Action action = harness.workload().next();
        if (action.kind == Action::Kind::reopen) return reopen(harness, clear_fault);
        const auto done = harness.attempt(action);
        const bool writable = harness.store().stats().writable;
        if (done && writable) return {};
        if (fault.kind == CallKind::read) clear_fault(); // to allow the reads below
        if (std::string violation = check_crash_states(harness, world); !violation.empty()) return violation;
        if (!writable) return resume(harness, world, action, fault, clear_fault);
        if (action.kind == Action::Kind::sync) return "a sync fails, and the store stays writable";
        const CommitCounts begun = harness.history().begun();
        if (std::string violation = harness.settle_failed_write(); !violation.empty()) return violation;
        if (action.kind == Action::Kind::write && harness.history().begun() == begun)
            return "a failed write has taken effect, and the store stays writable";
        clear_fault();
        if (auto again = harness.attempt(action); !again)
            return std::string(name_of(action.kind)) +
                   " fails again after the cause has ended: " + again.error().message();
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

    // Checks what a crash at this moment would leave.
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
        world->set_capacity(memory::unlimited); // an operator would free space before opening the store
        auto store = harness.reopen(*world);
        if (!store) return "opening fails: " + store.error().message();
        CommitCounts commits;
        if (std::string violation = harness.check(*store, power_lost, commits); !violation.empty()) return violation;
        Content found;
        if (std::string violation = harness.read(*store, found); !violation.empty()) return violation;
        return harness.check_durable(*world, found, "what was recovered");
    }

    template <class Mend>
    std::string resume(Harness& harness, MemoryWorld& world, const Action& action, const kvilt::Fault& fault,
                       Mend clear_fault) {
        ++refusals_;
        Store& store = harness.store();
        if (std::string violation = harness.settle_failed_write(); !violation.empty()) return violation;
        if (std::string violation = check_refusal(harness, fault); !violation.empty()) return violation;
        if constexpr (Harness::has_log)
            if (action.kind == Action::Kind::sync && store.sync()) return "a sync succeeds after one that failed";
        clear_fault();
        if (auto resumed = store.resume(); !resumed) return "resume fails: " + resumed.error().message();
        if (std::string violation = harness.check_content(); !violation.empty()) return violation;
        if constexpr (Harness::has_log) { // intact shards have nothing to resume; a store without a log only flushes
            if (std::string violation = write_to_each_shard(harness, action.batch); !violation.empty())
                return violation;
            if (auto synced = store.sync(); !synced) return "sync fails after resume: " + synced.error().message();
        }
        harness.history().mark_durable();
        return harness.check_durable(world, harness.history().content(), "what was resumed");
    }

    // Writes to every shard, but not to the keys of the failed batch. If one shard's log still contained its part of
    // that batch, a recovery could now take the batch for complete.
    std::string write_to_each_shard(Harness& harness, const Batch& failed) const {
        std::set<std::string, std::less<>> spared;
        failed.for_each([&](const LogRecord& record) { spared.emplace(record.key()); });
        std::set<std::size_t> moved;
        for (const std::string& key : harness.workload().keys()) {
            if (spared.contains(key) || !moved.insert(harness.history().shard_of(key)).second) continue;
            const auto put = harness.attempt({.kind = Action::Kind::write, .batch = harness.workload().put(key)});
            if (!put) return "a write after resume fails: " + put.error().message();
        }
        return {};
    }

    // Checks that writes are refused with the reason. Each shard refuses its own writes.
    std::string check_refusal(Harness& harness, const kvilt::Fault& fault) const {
        for (const std::string& key : harness.workload().keys()) {
            const auto put = harness.attempt({.kind = Action::Kind::write, .batch = harness.workload().put(key)});
            if (put) continue;
            harness.history().undo_last();
            if (fault.for_ever && put.error() != Errc::read_only) continue; // the first failure of another shard
            const std::string message = put.error().message();
            const bool tells = put.error() == Errc::read_only && put.error().os_code == fault.os_code &&
                               message.find("resume()") != std::string::npos;
            return tells ? "" : "a read-only store does not say why: " + message;
        }
        return "a read-only store accepts all writes";
    }

    Options options_;
    std::uint64_t faults_ = 0;
    std::uint64_t refusals_ = 0;
    bool fault_hit_ = false;
};

} // namespace kvilt::sim
