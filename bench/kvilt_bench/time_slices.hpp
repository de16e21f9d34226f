// Runs two processes in alternating time slices, so that the noise of a shared machine affects both alike.
//
// The speed of a virtual machine drifts by tens of percent within seconds, which hides a small difference between two
// runs that follow each other. It hardly changes within a few milliseconds. The parent process therefore starts both
// runs together, and switches between them with SIGSTOP and SIGCONT.
//
// 1. During a workload, at most one of the two processes runs, including its threads and child processes.
// 2. A process's stopwatches exclude the time for which it was stopped. Its latency histograms do not.
// 3. Both processes wait for each other before and after each workload. Between workloads, they run concurrently.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <sys/types.h>

namespace bench {

// The memory that the parent process shares with one run.
struct SliceState {
    std::atomic<std::int64_t> stopped_ns; // increased by the parent while the run is stopped
    std::atomic<std::uint32_t> arrived;   // the number of barriers that the run has reached
    std::atomic<std::uint32_t> released;  // the number of barriers that it may pass

    // Maps the state of the run in `run_directory`, and creates it if necessary.
    static std::shared_ptr<SliceState> map(const std::string& run_directory);
    static std::string path(const std::string& run_directory) { return run_directory + ".slices"; }

    // Called by the run before and after each workload.
    void wait_at_barrier();
};

struct SlicedProcess {
    pid_t id = -1;
    std::shared_ptr<SliceState> state{};
};

// Schedules the child processes until all have exited, and leaves it to the caller to reap them. Throws
// std::runtime_error at `deadline`, and Interrupted if the user interrupts.
void alternate(std::span<const SlicedProcess> processes, std::chrono::milliseconds slice,
               std::chrono::steady_clock::time_point deadline);

} // namespace bench
