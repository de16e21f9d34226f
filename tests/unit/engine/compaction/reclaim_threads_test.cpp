// Checks when space is reclaimed again: if a compaction has taken it from a write, but not for each rejected put.
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../stores.hpp"
#include <chrono>
#include <functional>
#include <string>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

// Adds the result of `adjust()` to each report of the free space, which a write asks for before each attempt.
class AdjustedFreeSpace final : public FileSystem {
public:
    using Path = const std::string&;

    AdjustedFreeSpace(FileSystem& files, std::function<std::uint64_t()> adjust)
        : files_(files), adjust_(std::move(adjust)) {}

    std::uint64_t free_bytes(Path path) const override {
        const std::uint64_t extra_bytes = adjust_();
        return files_.free_bytes(path) + extra_bytes;
    }
    Result<std::unique_ptr<FileSystem>> open_directory(Path) const override {
        return std::make_unique<AdjustedFreeSpace>(files_, adjust_);
    }

    Result<FileId> identify(Path path) const override { return files_.identify(path); }
    Result<std::unique_ptr<File>> open(Path path, OpenMode mode) override { return files_.open(path, mode); }
    Result<void> remove(Path path) override { return files_.remove(path); }
    Result<void> rename(Path from, Path to) override { return files_.rename(from, to); }
    Result<void> link(Path from, Path to) override { return files_.link(from, to); }
    Result<bool> exists(Path path) const override { return files_.exists(path); }
    Result<std::vector<std::string>> list(Path path) const override { return files_.list(path); }
    Result<void> create_directory(Path path) override { return files_.create_directory(path); }
    Result<void> sync_directory(Path path) override { return files_.sync_directory(path); }
    Result<std::unique_ptr<DirectoryLock>> lock(Path path, LockMode mode) override { return files_.lock(path, mode); }

private:
    FileSystem& files_;
    const std::function<std::uint64_t()> adjust_;
};

} // namespace

TEST_CASE("overwrites succeed although compactions take the space that was reclaimed for them") {
    MemoryWorld world({.capacity_bytes = 4_MiB, .file_bytes_max = 16_MiB});
    ThreadExecutor threads;
    AdjustedFreeSpace files(world.files(), [writer = std::this_thread::get_id()] {
        if (std::this_thread::get_id() == writer) std::this_thread::sleep_for(std::chrono::microseconds(500));
        return 0;
    });
    Environment environment = world.environment();
    environment.files = &files;
    environment.executor = &threads;
    auto store = test_stores::SharedTree::open("/store", {}, environment).value();
    const std::string value(4000, 'v');
    const std::uint64_t keys = 4_MiB / 4000 * 65 / 100;
    for (std::uint64_t put = 0; put < 6000; ++put)
        if (const auto done = store.put(std::to_string(mix(1, put) % keys), value); !done)
            FAIL("put ", put, ": ", done.error().message());
}

TEST_CASE("under a quota that has stopped the flushes a rejected put does not reclaim space each time") {
    MemoryWorld world({.capacity_bytes = 32_MiB, .file_bytes_max = 128_MiB});
    AdjustedFreeSpace files(world.files(), [] { return 100_GiB; });
    Environment environment = world.environment();
    environment.files = &files;
    auto store = test_stores::SharedTree::open("/store", {.memtable = {.bytes_max = 4_MiB}}, environment).value();
    const std::string value(4000, 'v');
    const auto key = [](std::uint64_t number) { return std::to_string(mix(1, number)); };
    std::uint64_t filled = 0;
    while (store.put(key(filled), value)) ++filled;
    REQUIRE(store.stats().frozen_memtables == 2);

    // A rejected put tries to flush, which takes 3 calls besides its writes. An attempt to reclaim space takes
    // many more.
    const auto calls = [&] { return world.calls() - world.calls(CallKind::write); };
    constexpr std::uint64_t rounds = 40;
    for (const bool erases : {false, true}) {
        const auto before = calls();
        for (std::uint64_t round = 0; round < rounds; ++round) {
            if (erases) REQUIRE(store.erase(key(round)));
            REQUIRE_FALSE(store.put(key(filled), value));
        }
        CHECK(calls() - before < 16 * rounds);
    }

    for (std::uint64_t number = rounds; number < filled; ++number) REQUIRE(store.erase(key(number)));
    for (std::uint64_t number = 0; number < filled / 2; ++number) REQUIRE(store.put(key(number), value));
}
