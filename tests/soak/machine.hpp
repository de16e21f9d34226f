// The simulated machine: the size, speed and faults of its disks, and the meters for the process that runs on it.
#pragma once

#include <kvilt/detail/core/merge.hpp>
#include <kvilt/env/file_system.hpp>

#include "trace.hpp"
#include <dirent.h>
#include <fstream>
#include <malloc.h>
#include <map>
#include <unistd.h>

namespace soak {

struct Disk {
    double capacity_bytes = 1e15, used_bytes = 0;
    bool is_out = false;

    double free_bytes() const { return std::max(capacity_bytes - used_bytes, 0.0); }
};

// The space of a file. It is freed when the last name, handle and mapping are gone.
struct Inode {
    explicit Inode(Disk& on) : device(on) {}
    ~Inode() { device.used_bytes -= bytes; }

    Disk& device;
    double bytes = 0;
};

// Needs no lock, because the Scheduler runs one thread at a time.
class Machine {
public:
    double memory_bytes = 0, read_bytes_per_second = 0;
    std::array<Disk, 3> disks{};
    Disk other_disk{}; // for backups and a ring's own directory
    std::optional<int> writes_until_crash{};
    std::multimap<std::uint64_t, std::shared_ptr<Inode>> links{}; // by inode number
    Counts counts{};

    Disk& disk_of(const std::string& path) {
        for (unsigned number = 0; number < disks.size(); ++number)
            if (path.contains("/store/disk" + std::to_string(number))) return disks[number];
        return other_disk;
    }

    Counts take_counts() {
#ifdef KVILT_ENABLE_ASSERTS
        counts[steps] = static_cast<double>(kvilt::detail::merge_steps.exchange(0));
#endif
        for (const Disk& device : disks) counts[disk] += device.used_bytes;
        for (const auto& link : links) counts[files] += &link.second->device != &other_disk;
        for (::rewinddir(descriptors_); ::readdir(descriptors_) != nullptr;) ++counts[descriptors];
        ::malloc_trim(0);
        double total = 0, resident = 0, shared = 0;
        statm_.seekg(0) >> total >> resident >> shared;
        counts[memory] = (resident - shared) * ::getpagesize();
        return std::exchange(counts, {});
    }

private:
    // Opened in advance, because the store may use up all descriptors. They live as long as the process.
    DIR* descriptors_ = ::opendir("/proc/self/fd");
    std::ifstream statm_{"/proc/self/statm"};
};

} // namespace soak
