// An in-memory environment for crash and fault injection tests.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/env/environment.hpp>
#include <kvilt/testing/detail/memory_world/memory_file_system.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/testing/memory_world/manual_executor.hpp>
#include <kvilt/testing/memory_world/seeded_random.hpp>

namespace kvilt::inline KVILT_ABI::testing {

/// An in-memory Environment for deterministic tests of crashes, I/O errors and full disks.
///
/// Open a store with environment(), run a workload, call crash() and reopen the store in the world that it returns.
/// Time advances and background work runs only when the test asks for it, through clock() and run_pending().
///
/// The file system provides only the minimum durability that a real one guarantees. Every file has current contents and
/// durable contents. File::sync() makes a file's contents and length durable, FileSystem::sync_directory() makes a
/// directory's entries durable, and FileSystem::create_directory() makes the new directories durable. Nothing else
/// becomes durable on its own.
///
/// A failed sync marks the dirty 4 KiB pages clean, as Linux does. Reads still see their contents until power is lost,
/// but a later successful sync does not persist them unless they are written again. A write through a mapping that
/// leaves the bytes unchanged cannot be detected; announce it with Mapping::Advice::will_write.
///
/// Thread-safe. The world must outlive the stores that use it, although open files and mappings may outlive the world.
class MemoryWorld {
public:
    /// Configures a MemoryWorld.
    struct Options {
        std::uint64_t seed = 1; ///< Seeds the environment's Random.
        std::uint64_t capacity_bytes =
            detail::memory::unlimited; ///< The size of the disk in bytes; see set_capacity().
        /// The maximum size of a file in bytes. Each open file reserves this much address space.
        std::size_t file_bytes_max = 1_GiB;
        ManualExecutor::Mode workers = ManualExecutor::Mode::on_demand; ///< Determines when background tasks run.
        FileRules rules = FileRules::posix; ///< What may be done to open and mapped files, and what a sync covers.
    };

    /// Creates a world with an empty disk and the default options.
    MemoryWorld() : MemoryWorld(Options{}) {}
    /// Creates a world with an empty disk.
    KVILT_DECL explicit MemoryWorld(const Options& options);

    /// Returns the environment to open stores with. You may replace its executor, for example to use real threads.
    KVILT_DECL Environment environment() noexcept;
    /// Returns the in-memory file system.
    FileSystem& files() noexcept { return files_; }
    /// Returns the clock, which stands still until the test advances it.
    ManualClock& clock() noexcept { return clock_; }
    /// Returns the executor, for running background tasks one at a time.
    ManualExecutor& executor() noexcept { return executor_; }
    /// Runs the pending background tasks and returns how many ran; see ManualExecutor::run_pending().
    std::size_t run_pending() { return executor_.run_pending(); }

    // ---- Crashes.

    /// Simulates a power loss. Returns a new world with all durable changes, plus the unsynced changes that `choice`
    /// keeps.
    ///
    /// This world is not modified, so a store that is running in it can continue and be destroyed normally. Faults,
    /// hooks and locks are not copied to the new world. An on_call() hook may call this function, but `choice` must not
    /// call back into the world.
    KVILT_DECL std::unique_ptr<MemoryWorld> crash(const CrashChoice& choice) const;

    /// Simulates killing the process while the machine stays up. Returns a new world in which no change is lost and
    /// unsynced changes are still unsynced. As with crash(), this world is not modified.
    KVILT_DECL std::unique_ptr<MemoryWorld> kill() const;

    /// Simulates kernel writeback, which can happen at any time, by persisting the dirty sectors and file lengths that
    /// `choice` selects. A later crash can lose newer writes to those sectors, but not the contents that were written
    /// back.
    KVILT_DECL void write_back(const CrashChoice& choice);

    /// Returns every change that a power loss could drop now, in the order in which crash() offers them to its
    /// CrashChoice.
    KVILT_DECL std::vector<Unsynced> unsynced() const;

    // ---- Faults.

    /// Adds a fault, which makes matching file system calls fail.
    KVILT_DECL void inject(Fault fault);
    /// Removes all injected faults.
    KVILT_DECL void clear_faults();

    /// Sets the size of the disk in bytes. Calls that need more space fail with Errc::full. Removed files count toward
    /// the limit for as long as they are open.
    KVILT_DECL void set_capacity(std::uint64_t bytes);

    // ---- Calls.

    /// Returns the number of file system calls made so far.
    KVILT_DECL std::uint64_t calls() const;
    /// Returns the number of file system calls of one kind made so far.
    KVILT_DECL std::uint64_t calls(CallKind kind) const;

    /// Installs a hook that runs before and after each file system call. An empty function removes the hook.
    ///
    /// The hook runs on the calling thread with none of the world's locks held, and its exceptions propagate to the
    /// caller. It may inspect the world, call crash() or kill(), and inject faults for later calls.
    KVILT_DECL void on_call(std::function<void(const Call&)> hook);

    // ---- Direct access to files. These functions do not count as calls.

    /// Returns the current contents of a file. Like the other direct accessors, it bypasses faults, hooks and the call
    /// counters.
    ///
    /// @retval Errc::not_found The file does not exist.
    /// @retval Errc::io The path is a directory.
    KVILT_DECL Result<std::string> contents(const std::string& path) const;

    /// Replaces both the current and the durable contents of a file, creating the file if necessary.
    ///
    /// @retval Errc::not_found The parent directory does not exist.
    /// @retval Errc::io The path is a directory, or `bytes` exceeds Options::file_bytes_max.
    KVILT_DECL Result<void> replace(const std::string& path, Bytes bytes);

    /// Durably truncates a file to at most `bytes`, to simulate corruption.
    ///
    /// @retval Errc::not_found The file does not exist.
    /// @retval Errc::io The path is a directory.
    KVILT_DECL Result<void> truncate(const std::string& path, std::uint64_t bytes);

    /// Flips the bits of `mask` in the byte at `offset`, in both the current and the durable contents.
    ///
    /// @retval Errc::not_found The file does not exist.
    /// @retval Errc::invalid_argument `offset` is at or past the end of the file.
    /// @retval Errc::io The path is a directory.
    KVILT_DECL Result<void> flip(const std::string& path, std::uint64_t offset, unsigned char mask);

    /// Returns the disk space that files occupy, in bytes, counting whole pages.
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
        -> Result<decltype(act(std::declval<detail::memory::Content&>()))> {
        const std::lock_guard lock(disk_->mutex);
        const detail::memory::NodePtr node = disk_->tree.find(path);
        if (!node) return detail::os_failure(operation, path, detail::os::not_found);
        if (node->is_directory()) return detail::os_failure(operation, path, detail::os::is_directory);
        return act(*node->content);
    }

    KVILT_DECL Result<void> create_durable(const std::string& path);

    Options options_;
    std::shared_ptr<detail::memory::Disk> disk_ = std::make_shared<detail::memory::Disk>();
    detail::memory::MemoryFileSystem files_{disk_};
    ManualClock clock_;
    ManualExecutor executor_;
    SeededRandom random_;
};

} // namespace kvilt::inline KVILT_ABI::testing

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/memory_world.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
