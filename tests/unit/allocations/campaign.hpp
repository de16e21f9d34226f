// Fails each allocation of every store call in turn, and then keeps using the store. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/sim/store_harness.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "allocations.hpp"
#include <algorithm>
#include <new>
#include <string>
#include <utility>

namespace allocation_campaign {

using namespace kvilt;
using namespace kvilt::testing;

// Uses one store for the whole run. Repeats each call and lets a later allocation fail each time, alone or with all
// later ones, until the call no longer reaches the failure. After each failure the store must contain everything
// written before, and the failed write either completely or not at all. The same must hold after the process is killed
// at that moment.
template <class Store>
class AllocationFailures {
public:
    struct Options {
        typename Store::Options store{};
        std::uint64_t seed = 1;
        std::uint64_t actions = 64;
        bool every = false; // also in calls with many allocations
    };

    explicit AllocationFailures(const Options& options)
        : options_(options), world_({.seed = options.seed, .file_bytes_max = 4_MiB}),
          harness_({.store = options.store, .seed = options.seed, .value_bytes_max = value_bytes_max}, world_) {
        exempt_simulated_system(world_);
    }

    // Returns "", or a description of what is wrong.
    std::string run() {
        std::string broken = harness_.open();
        for (std::uint64_t n = 0; n < options_.actions && broken.empty(); ++n) {
            action_ = mix(options_.seed, n);
            broken = act(n);
            if (broken.empty()) broken = check_crash_state();
        }
        if (broken.empty()) broken = harness_.close();
        if (broken.empty())
            broken = harness_.check_durable(world_, harness_.history().content(), "the data in a cleanly closed store");
        return broken.empty() ? broken
                              : broken + "; last, allocation " + std::to_string(nth_) + " of " + call_ + " failed";
    }

    std::uint64_t failed() const noexcept { return failed_; }
    // The number of failures after which the store was read-only until resume().
    std::uint64_t refusals() const noexcept { return refusals_; }

private:
    using Harness = sim::detail::StoreHarness<Store>;
    static constexpr std::size_t value_bytes_max = 6000;
    static constexpr std::size_t attempts_max = 1000; // because background work may allocate without end

    // Allocations of the simulated system never fail.
    static void exempt_simulated_system(MemoryWorld& world) {
        world.on_call([](const Call& call) { allocations_exempt = !call.done; });
    }

    std::string act(std::uint64_t n) {
        Store& store = harness_.store();
        switch (n % 16) {
        case 3:
            return repeat("get", [&] { return get(); });
        case 5:
            if constexpr (Harness::has_log)
                return repeat("sync", [&] { return check_syncing_call([&] { return store.sync(); }); });
            return {};
        case 7:
            return repeat("checkpoint", [&] {
                const std::string copy = "copy-" + std::to_string(++copies_);
                return check_call([&] { return store.checkpoint(copy); });
            });
        case 9:
            if constexpr (Harness::has_tables)
                return repeat("flush", [&] { return check_syncing_call([&] { return store.flush(); }); });
            return {};
        case 11:
            return repeat("background", [&] {
                return check_call([&]() -> Result<void> {
                    world_.run_pending();
                    return {};
                });
            });
        case 13:
            return repeat("compact", [&] { return check_call([&] { return store.compact(); }); });
        case 15:
            if (std::string broken = open(); !broken.empty()) return broken;
            return repeat("close", [&] { return close(); });
        default:
            return repeat("write", [&] { return write(); });
        }
    }

    // Repeats `attempt` until no allocation fails in it, or `attempts_max` is reached.
    template <class Attempt>
    std::string repeat(const char* call, Attempt attempt) {
        call_ = call;
        for (nth_ = 1; nth_ <= attempts_max; nth_ += step()) {
            if (std::string broken = attempt(); !broken.empty()) return broken;
            if (!allocation_failed_) return {};
            ++failed_;
            if (harness_.store().stats().writable) continue;
            ++refusals_;
            if (auto resumed = harness_.store().resume(); !resumed) return "resume fails: " + resumed.error().message();
            if (std::string broken = harness_.check_content(); !broken.empty()) return broken;
        }
        return {};
    }

    // Lets every allocation fail in turn. Without a long campaign, skips some of the later ones at random.
    std::size_t step() const { return options_.every ? 1 : 1 + mix(action_, nth_) % (1 + nth_ / 4); }

    // Calls `call` while its nth allocation fails. Returns whether it succeeded.
    template <class Call>
    bool succeeds(Call call) {
        bool done = false;
        later_allocations_fail = mix(action_, nth_) % 2 == 0;
        allocation_to_fail = allocations + nth_;
        try {
            done = call().ok();
        } catch (const std::bad_alloc&) {
        }
        allocation_failed_ = allocations >= allocation_to_fail;
        allocation_to_fail = 0;
        later_allocations_fail = false; // as other tests expect
        return done;
    }

    std::string fails_without_reason() const { return std::string(call_) + " fails, though there is memory"; }

    std::string write() {
        const Batch batch = harness_.workload().batch(action_);
        const bool synced = Harness::has_log && mix(action_, nth_) % 3 == 0;
        harness_.history().begin(batch);
        if (!succeeds([&] { return Harness::commit(harness_.store(), batch, synced); }))
            return allocation_failed_ ? harness_.settle_failed_write() : fails_without_reason();
        harness_.history().acknowledge();
        if (synced) harness_.history().mark_durable();
        return allocation_failed_ ? harness_.check_content() : "";
    }

    template <class Call>
    std::string check_call(Call call) {
        return succeeds(call) || allocation_failed_ ? harness_.check_content() : fails_without_reason();
    }

    template <class Call>
    std::string check_syncing_call(Call call) {
        return check_call([&] {
            Result<void> done = call();
            if (done) harness_.history().mark_durable();
            return done;
        });
    }

    std::string get() {
        const std::string& key = harness_.workload().keys()[nth_ % harness_.workload().keys().size()];
        const auto& content = harness_.history().content();
        const auto wanted = content.find(key);
        bool right = true;
        if (!succeeds([&] {
                return harness_.store().view(
                    key, [&](Bytes value) { right = wanted != content.end() && value == wanted->second; });
            }))
            return allocation_failed_ ? "" : fails_without_reason();
        return right ? "" : "a get returns what was never there";
    }

    std::string close() {
        if (succeeds([&] { return harness_.store().close(); }))
            harness_.history().mark_durable();
        else if (!allocation_failed_)
            return fails_without_reason();
        return harness_.recover();
    }

    // Opens a copy of the store again and again until it succeeds.
    std::string open() {
        const auto world = world_.kill();
        exempt_simulated_system(*world);
        return repeat("open", [&]() -> std::string {
            if (!succeeds([&] { return harness_.reopen(*world); }))
                return allocation_failed_ ? "" : fails_without_reason();
            return check(*world, false);
        });
    }

    std::string check_crash_state() {
        std::string broken = check(*world_.kill(), false);
        if (broken.empty()) broken = check(*world_.crash(CrashChoice::nothing_unsynced()), true);
        return broken.empty() ? broken : broken + "; died after it";
    }

    std::string check(MemoryWorld& world, bool power_lost) {
        auto store = harness_.reopen(world);
        if (!store) return "open fails: " + store.error().message();
        sim::detail::CommitCounts commits;
        return harness_.check(*store, power_lost, commits);
    }

    Options options_;
    MemoryWorld world_;
    Harness harness_;
    std::uint64_t action_ = 0; // the random number of the current action
    const char* call_ = "";
    std::size_t nth_ = 0;
    bool allocation_failed_ = false; // whether an allocation failed in the last call
    std::uint64_t failed_ = 0;
    std::uint64_t refusals_ = 0;
    unsigned copies_ = 0;
};

// Small segments, memtables and files, so that each call has all kinds of work to do.
template <class Store>
typename Store::Options small_options() {
    typename Store::Options options{};
    options.memtable.entries_max = Store::template has<Capability::sstables> ? 24 : 0;
    options.log.segment_bytes_min = 4_KiB;
    options.log.segment_bytes_max = 32_KiB;
    if constexpr (requires { options.table.file_bytes_max; }) {
        options.table.file_bytes_max = 8_KiB;
        options.table.level_bytes_base = 16_KiB;
    }
    if constexpr (requires { options.partition.shards; }) options.partition.shards = 3;
    return options;
}

template <class Store>
void run_with_failing_allocations() {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t wanted = from_environment("KVILT_CAMPAIGN", 0);
    const std::uint64_t seeds = chosen != 0 ? 1 : std::max<std::uint64_t>(wanted, 1);
    std::uint64_t failed = 0;
    std::uint64_t refusals = 0;
    for (std::uint64_t n = 1; n <= seeds; ++n) {
        const std::uint64_t seed = chosen != 0 ? chosen : n;
        AllocationFailures<Store> shortage({.store = small_options<Store>(), .seed = seed, .every = wanted != 0});
        const std::string broken = shortage.run();
        CHECK_MESSAGE(broken == "", broken << "\nreplay: KVILT_SEED=" << seed);
        failed += shortage.failed();
        refusals += shortage.refusals();
    }
    using Composition = typename Store::Composition;
    MESSAGE(std::string(Composition::MemTable::name)
            << " " << std::string(Composition::Log::name) << " " << std::string(Composition::Table::name) << " "
            << std::string(Composition::Partition::name) << ": " << failed << " allocations failed, " << refusals
            << " of them made the store read-only");
    CHECK(failed > 100);
}

} // namespace allocation_campaign
