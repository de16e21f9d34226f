// An in-memory environment for tests, as strict as a real machine may be: a power loss keeps what was synced, and a
// test decides which of the other changes survive. Calls can be made to fail, and time and background work advance only
// when a test advances them.
#pragma once

#include <kvilt/env/environment.hpp>
#include <kvilt/env/manual_clock.hpp>
#include <kvilt/env/manual_executor.hpp>
#include <kvilt/env/seeded_random.hpp>
#include <kvilt/testing/memory_world/memory_file_system.hpp>

namespace kvilt {

// Each file has durable and current bytes. File::sync makes a file's bytes and length durable, sync_directory the
// entries of a directory, and create_directory the directories that it creates. Nothing else becomes durable by itself.
//
// After a failed sync the kernel treats dirty pages of 4 KiB as clean, and so does this class: reads see them until
// power is lost, and a later successful sync does not save them unless they are written again. A store through a
// mapping that does not change a value cannot be detected; advise(Advice::will_write) announces it.
//
// Thread-safe. It must outlive the stores that use it; its open files and mappings may outlive it.
class MemoryWorld {
public:
    struct Options {
        std::uint64_t seed = 1;
        std::uint64_t capacity_bytes = memory::unlimited; // see set_capacity()
        std::size_t file_bytes_max = 1_GiB;               // address space of each open file
        ManualExecutor::Mode workers = ManualExecutor::Mode::on_demand;
    };

    MemoryWorld() : MemoryWorld(Options{}) {}
    KVILT_DECL explicit MemoryWorld(const Options& options);

    // The caller may replace the executor in the result, for example to use real threads.
    KVILT_DECL Environment environment() noexcept;
    FileSystem& files() noexcept { return files_; }
    ManualClock& clock() noexcept { return clock_; }
    ManualExecutor& executor() noexcept { return executor_; }
    std::size_t run_pending() { return executor_.run_pending(); }

    // ---- Crashes. Each call returns a new environment and does not change this one. A store that still runs in this
    // one may go on and be destroyed without harm. Faults, hooks and locks are not copied. A hook may call these
    // functions; a CrashChoice must not call the environment.

    // Returns the state after a power loss: all durable changes, and those unsynced changes that `choice` keeps.
    KVILT_DECL std::unique_ptr<MemoryWorld> crash(const CrashChoice& choice) const;

    // Returns the state after the death of the process only: no change is lost, and none becomes more durable than it
    // was.
    KVILT_DECL std::unique_ptr<MemoryWorld> kill() const;

    // Writes some dirty sectors and file lengths to the device, as a kernel may do at any time. Later stores to the
    // same sectors can be lost again without them.
    KVILT_DECL void write_back(const CrashChoice& choice);

    // All changes that a power loss could drop now, in the order in which crash() asks for them.
    KVILT_DECL std::vector<Unsynced> unsynced() const;

    // ---- Faults.

    KVILT_DECL void inject(Fault fault);
    KVILT_DECL void clear_faults();

    // Limits the disk space. The pages of all files count, also those of removed files that are still open.
    KVILT_DECL void set_capacity(std::uint64_t bytes);

    // ---- Calls.

    KVILT_DECL std::uint64_t calls() const;
    KVILT_DECL std::uint64_t calls(CallKind kind) const;

    // Sets a function that is called before and after each call, on the thread of the caller and without any lock held.
    // Exceptions from it propagate to the caller. The hook may inspect the environment, crash it, and add faults for
    // later calls. An empty function removes the hook.
    KVILT_DECL void on_call(std::function<void(const Call&)> hook);

    // ---- Direct access to files, not counted as calls. Errc::not_found if the path does not exist, Errc::io for a
    // directory.

    KVILT_DECL Result<std::string> contents(const std::string& path) const;

    // Replaces the content of a file durably, as if it had never had another. Creates the file if it does not exist.
    KVILT_DECL Result<void> replace(const std::string& path, Bytes bytes);

    // Truncates the file durably, as damage would.
    KVILT_DECL Result<void> truncate(const std::string& path, std::uint64_t bytes);

    // Flips the bits of `mask` in one byte, both in the current and in the durable content.
    KVILT_DECL Result<void> flip(const std::string& path, std::uint64_t offset, unsigned char mask);

    // Disk space used by files, in whole pages.
    KVILT_DECL std::uint64_t used_bytes() const;

private:
    template <class Make>
    std::unique_ptr<MemoryWorld> next(Make make, bool restarted) const {
        const std::lock_guard lock(disk_->mutex);
        Options options = options_;
        options.seed = mix(options.seed, disk_->calls);
        options.capacity_bytes = disk_->capacity_bytes;
        auto world = std::make_unique<MemoryWorld>(options);
        world->disk_->tree = make(disk_->tree);
        world->clock_.continue_from(clock_, restarted);
        return world;
    }

    template <class Act>
    auto with_file(const char* operation, const std::string& path, Act act) const
        -> Result<decltype(act(std::declval<memory::Content&>()))> {
        const std::lock_guard lock(disk_->mutex);
        const memory::NodePtr node = disk_->tree.find(path);
        if (!node) return detail::os_failure(operation, path, ENOENT);
        if (node->is_directory()) return detail::os_failure(operation, path, EISDIR);
        return act(*node->content);
    }

    KVILT_DECL Result<void> create_durable(const std::string& path);

    Options options_;
    std::shared_ptr<memory::Disk> disk_ = std::make_shared<memory::Disk>();
    memory::MemoryFileSystem files_{disk_};
    ManualClock clock_;
    ManualExecutor executor_;
    SeededRandom random_;
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/memory_world.ipp>
#endif
