// Makes this program see a machine with little memory, and measures the memory that such a machine could not page out.
// Needs the right to mount.
#pragma once

#include "case.hpp"
#include <atomic>
#include <fstream>
#include <sched.h>
#include <sys/mount.h>
#include <thread>

// Call it before the program has threads.
inline void pretend_to_have(int mebibytes, const std::filesystem::path& directory) {
    std::ofstream(directory / "meminfo") << "MemTotal: " << mebibytes * 1'024 << " kB\n";
    expect(::unshare(CLONE_NEWNS) == 0 && ::mount("", "/", "", MS_REC | MS_PRIVATE, "") == 0 &&
               ::mount((directory / "meminfo").c_str(), "/proc/meminfo", "", MS_BIND, "") == 0,
           "a small machine", "none: this program needs the right to mount");
}

// The peak of anonymous memory during work(), in MiB.
template <class Work>
long peak_memory_of(Work work) {
    std::atomic<long> peak = 0;
    const std::jthread watcher([&](std::stop_token stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds(5))) {
            long size = 0, resident = 0, shared = 0;
            std::ifstream("/proc/self/statm") >> size >> resident >> shared;
            peak = std::max<long>(peak, (resident - shared) / 256);
        }
    });
    work();
    return peak;
}
