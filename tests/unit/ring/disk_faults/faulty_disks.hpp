// Three disks in memory, one of which can go bad, for rings that run on real threads and in real time.
#pragma once

#include "../isolation/slow_world.hpp"
#include <atomic>

namespace disk_faults {

using namespace kvilt;
using namespace kvilt::testing;

enum class DiskFault { slow, hung, io_error, read_only, full, bit_flips, missing, none };
inline constexpr const char* fault_names[] = {"slow", "hung", "EIO", "read-only", "full", "bit flips", "missing"};

inline std::string disk_path(std::size_t disk) { return "/disk" + std::to_string(disk); }
inline std::string node_path(std::size_t disk) { return disk_path(disk) + "/node"; }
inline const std::string store_path = disk_path(0) + "/ring";

// Declare it before the ring.
class FaultyDisks {
public:
    explicit FaultyDisks(std::size_t bad_disk) : bad_disk_(bad_disk), path_(disk_path(bad_disk)) {
        for (std::size_t disk = 0; disk < 3; ++disk) world_.files().create_directory(disk_path(disk)).value();
        world_.on_call([fault = fault_, path = path_](const Call& call) {
            if (call.done || !call.path.contains(path)) return;
            if (*fault == DiskFault::slow) std::this_thread::sleep_for(200ms);
            fault->wait(DiskFault::hung);
        });
    }
    // A closed ring may have left a stuck call behind, which holds its node's lock.
    ~FaultyDisks() {
        recover();
        ring::eventually([&] {
            const auto held = world_.files().lock(node_path(bad_disk_), LockMode::shared);
            return held || held.error() != Errc::locked;
        });
    }

    Environment environment() {
        Environment environment = world_.environment();
        environment.executor = &threads_;
        environment.clock = Environment::system().clock;
        return environment;
    }

    void fail(DiskFault fault) {
        using enum CallKind;
        *fault_ = fault;
        if (fault == DiskFault::io_error) world_.inject({.for_ever = true, .path = path_});
        if (fault == DiskFault::read_only)
            fail_calls(EROFS, {create, write, sync, resize, reserve, remove, rename, link, sync_directory});
        if (fault == DiskFault::full) fail_calls(ENOSPC, {create, write, reserve, link});
        if (fault == DiskFault::bit_flips) flip_bits();
        if (fault == DiskFault::missing) { // leaves an empty mount point, and open files that no longer work
            fail_calls(EIO, {read, write, sync, resize, reserve});
            world_.files().rename(path_, "/unmounted").value();
            world_.files().create_directory(path_).value();
        }
    }

    // Call this while the ring is closed. An empty mount point is writable, which must not tempt the ring.
    void restart() {
        if (*fault_ == DiskFault::missing) world_.clear_faults();
    }

    void recover() {
        const DiskFault fault = fault_->exchange(DiskFault::none);
        fault_->notify_all();
        world_.clear_faults();
        if (fault != DiskFault::missing) return;
        world_.files().rename(path_, "/covered" + std::to_string(mounts_++)).value();
        world_.files().rename("/unmounted", path_).value();
    }

    std::size_t flipped_bits() const { return flipped_bits_; }

private:
    void fail_calls(int code, std::initializer_list<CallKind> kinds) {
        for (const CallKind kind : kinds)
            world_.inject({.kind = kind, .os_code = code, .for_ever = true, .path = path_});
    }

    // Damages the middle of the used part of every SSTable and WAL segment.
    void flip_bits() {
        const std::vector<std::string> names = world_.files().list(node_path(bad_disk_)).value();
        for (const std::string& name : names) {
            if (!name.starts_with("table-") && !name.starts_with("log-")) continue;
            const std::string path = node_path(bad_disk_) + "/" + name;
            const std::size_t last = world_.contents(path).value_or("").find_last_not_of('\0');
            if (last != std::string::npos && world_.flip(path, last / 2 + flipped_bits_, 1)) ++flipped_bits_;
        }
    }

    std::size_t bad_disk_;
    std::string path_;
    std::shared_ptr<std::atomic<DiskFault>> fault_ = std::make_shared<std::atomic<DiskFault>>(DiskFault::none);
    std::size_t flipped_bits_ = 0;
    std::size_t mounts_ = 0;
    MemoryWorld world_{};
    ThreadExecutor threads_{};
};

} // namespace disk_faults
