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
    explicit MemoryWorld(const Options& options)
        : options_(options), executor_(clock_, options.workers), random_(options.seed) {
        disk_->capacity_bytes = options.capacity_bytes;
        disk_->file_bytes_max = options.file_bytes_max;
    }

    // The caller may replace the executor in the result, for example to use real threads.
    Environment environment() noexcept {
        return {.files = &files_, .clock = &clock_, .executor = &executor_, .random = &random_};
    }
    FileSystem& files() noexcept { return files_; }
    ManualClock& clock() noexcept { return clock_; }
    ManualExecutor& executor() noexcept { return executor_; }
    std::size_t run_pending() { return executor_.run_pending(); }

    // ---- Crashes. Each call returns a new environment and does not change this one. A store that still runs in this
    // one may go on and be destroyed without harm. Faults, hooks and locks are not copied. A hook may call these
    // functions; a CrashChoice must not call the environment.

    // Returns the state after a power loss: all durable changes, and those unsynced changes that `choice` keeps.
    std::unique_ptr<MemoryWorld> crash(const CrashChoice& choice) const {
        return next([&choice](const memory::Tree& tree) { return tree.after_crash(choice); }, true);
    }

    // Returns the state after the death of the process only: no change is lost, and none becomes more durable than it
    // was.
    std::unique_ptr<MemoryWorld> kill() const {
        return next([](const memory::Tree& tree) { return tree.after_kill(); }, false);
    }

    // Writes some dirty sectors and file lengths to the device, as a kernel may do at any time. Later stores to the
    // same sectors can be lost again without them.
    void write_back(const CrashChoice& choice) {
        const std::lock_guard lock(disk_->mutex);
        disk_->tree.write_back(choice);
    }

    // All changes that a power loss could drop now, in the order in which crash() asks for them.
    std::vector<Unsynced> unsynced() const {
        std::vector<Unsynced> items;
        const std::lock_guard lock(disk_->mutex);
        static_cast<void>(disk_->tree.after_crash(CrashChoice([&items](const Unsynced& item) {
            items.push_back(item);
            return false;
        })));
        return items;
    }

    // ---- Faults.

    void inject(Fault fault) {
        const std::lock_guard lock(disk_->mutex);
        disk_->faults.add(std::move(fault));
    }
    void clear_faults() {
        const std::lock_guard lock(disk_->mutex);
        disk_->faults.clear();
    }

    // Limits the disk space. The pages of all files count, also those of removed files that are still open.
    void set_capacity(std::uint64_t bytes) {
        const std::lock_guard lock(disk_->mutex);
        disk_->capacity_bytes = bytes;
    }

    // ---- Calls.

    std::uint64_t calls() const {
        const std::lock_guard lock(disk_->mutex);
        return disk_->calls;
    }
    std::uint64_t calls(CallKind kind) const {
        const std::lock_guard lock(disk_->mutex);
        return disk_->calls_of[static_cast<std::size_t>(kind)];
    }

    // Sets a function that is called before and after each call, on the thread of the caller and without any lock held.
    // Exceptions from it propagate to the caller. The hook may inspect the environment, crash it, and add faults for
    // later calls. An empty function removes the hook.
    void on_call(std::function<void(const Call&)> hook) {
        auto shared = hook ? std::make_shared<const memory::Disk::Hook>(std::move(hook)) : nullptr;
        const std::lock_guard lock(disk_->mutex);
        disk_->hook.swap(shared); // the previous hook is destroyed after the lock is released
    }

    // ---- Direct access to files, not counted as calls. Errc::not_found if the path does not exist, Errc::io for a
    // directory.

    Result<std::string> contents(const std::string& path) const {
        return with_file("contents", path, [](memory::Content& content) {
            std::string bytes(static_cast<std::size_t>(content.bytes()), '\0');
            content.read(0, bytes.data(), bytes.size());
            return bytes;
        });
    }

    // Replaces the content of a file durably, as if it had never had another. Creates the file if it does not exist.
    Result<void> replace(const std::string& path, Bytes bytes) {
        {
            const std::lock_guard lock(disk_->mutex);
            if (!disk_->tree.find(path)) KVILT_TRY(create_durable(path));
        }
        KVILT_TRY_ASSIGN(fits, with_file("replace", path, [bytes](memory::Content& content) {
                             if (bytes.size() > content.bytes_max()) return false;
                             content.resize(0);
                             content.write(0, bytes, memory::unlimited);
                             return content.sync(memory::unlimited);
                         }));
        if (!fits) return detail::os_failure("replace", path, EFBIG);
        return {};
    }

    // Truncates the file durably, as damage would.
    Result<void> truncate(const std::string& path, std::uint64_t bytes) {
        KVILT_TRY_ASSIGN(text, contents(path));
        return replace(path,
                       Bytes(text).substr(0, static_cast<std::size_t>(std::min<std::uint64_t>(bytes, text.size()))));
    }

    // Flips the bits of `mask` in one byte, both in the current and in the durable content.
    Result<void> flip(const std::string& path, std::uint64_t offset, unsigned char mask) {
        KVILT_TRY_ASSIGN(inside, with_file("flip", path, [=](memory::Content& content) {
                             if (offset >= content.bytes()) return false;
                             content.flip(offset, static_cast<char>(mask));
                             return true;
                         }));
        if (!inside) return failure(Errc::invalid_argument, "flip", path + " is shorter: flip a byte inside it");
        return {};
    }

    // Disk space used by files, in whole pages.
    std::uint64_t used_bytes() const {
        const std::lock_guard lock(disk_->mutex);
        return disk_->pages_taken() * memory::page_bytes;
    }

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

    Result<void> create_durable(const std::string& path) {
        const std::size_t slash = path.rfind('/');
        const std::string parent = slash == std::string::npos ? "" : path.substr(0, slash);
        const memory::NodePtr directory = disk_->tree.find(parent);
        if (!directory || !directory->is_directory()) return detail::os_failure("replace", path, ENOENT);
        auto file = std::make_shared<memory::Node>();
        file->content = std::make_shared<memory::Content>(disk_->file_bytes_max);
        memory::Tree::make_durable(*directory, path.substr(slash + 1), file);
        return {};
    }

    Options options_;
    std::shared_ptr<memory::Disk> disk_ = std::make_shared<memory::Disk>();
    memory::MemoryFileSystem files_{disk_};
    ManualClock clock_;
    ManualExecutor executor_;
    SeededRandom random_;
};

} // namespace kvilt
