// Runs a random history on a store and compares every result with a std::map. All executables use the same seeds, so
// every composition must produce the same digest of results. The digest for the first seed is hard-coded here.
#pragma once

#include <kvilt/env/system.hpp>
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../unit/env/temporary_directory.hpp"
#include "../campaign.hpp"
#include "history_runner.hpp"

namespace history {

inline constexpr std::size_t operations = 10'000;
inline constexpr std::uint64_t digest_of_default_seed = 9'650'428'614'023'498'579U;
inline constexpr std::uint64_t scans_digest_of_default_seed = 4'026'140'206'883'435'467U;

enum class World : std::uint8_t { memory, posix };

// The store in a MemoryWorld uses real threads.
template <class Store>
void play(const typename Store::Options& options, World where, std::uint64_t seed) {
    kvilt::testing::MemoryWorld world({.file_bytes_max = kvilt::operator""_MiB(64)});
    kvilt::ext::ThreadExecutor threads;
    kvilt::Environment environment = world.environment();
    environment.executor = &threads;
    const kvilt::TemporaryDirectory directory;
    std::string path = "stores";
    if (where == World::posix) {
        environment = kvilt::Environment::system();
        path = directory.path();
    }
    auto store = StoreAdapterFor<Store>::open(options, path + "/store", environment);
    if (!store) FAIL(store.error().message());
    HistoryRunner runner(**store, seed, path + "/checkpoints");
    try {
        runner.play(operations);
    } catch (const std::exception& broken) {
        FAIL(std::string(broken.what()) << campaign::replay(seed));
    }
    const auto& work = runner.work();
    MESSAGE("seed " << seed << ", 1 composition, " << operations << " operations: " << work.flushes << " flushes, "
                    << work.compactions << " compactions, " << work.cleaned_segments << " segments cleaned; digests "
                    << runner.digest() << ", " << runner.scans_digest());
    if (seed != campaign::seed_default) return;
    CHECK(runner.digest() == digest_of_default_seed);
    if ((*store)->scans()) CHECK(runner.scans_digest() == scans_digest_of_default_seed);
}

template <class Store>
void check(const typename Store::Options& options, World where = World::memory) {
    campaign::for_each_seed([&](std::uint64_t seed) { play<Store>(options, where, seed); });
}

} // namespace history
