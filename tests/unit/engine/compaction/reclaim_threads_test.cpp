// Checks that a write does not fail because a compaction has taken the space that was reclaimed for it.
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../stores.hpp"
#include <chrono>
#include <string>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

// Holds up the thread that creates it whenever that asks for the free space, as a write does before each attempt.
class LateWriter final : public FileSystem {
public:
    using Path = const std::string&;

    explicit LateWriter(FileSystem& files) : files_(files) {}

    std::uint64_t free_bytes(Path path) const override {
        if (std::this_thread::get_id() == writer_) std::this_thread::sleep_for(std::chrono::microseconds(500));
        return files_.free_bytes(path);
    }
    Result<std::unique_ptr<FileSystem>> open_directory(Path) const override {
        return std::make_unique<LateWriter>(files_);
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
    const std::thread::id writer_ = std::this_thread::get_id();
};

} // namespace

TEST_CASE("overwrites succeed although compactions take the space that was reclaimed for them") {
    MemoryWorld world({.capacity_bytes = 4_MiB, .file_bytes_max = 16_MiB});
    ThreadExecutor threads;
    LateWriter files(world.files());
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
