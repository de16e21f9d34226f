// One run: one engine and one sequence of workloads, in a process and an empty directory of its own.
#pragma once

#include "engine.hpp"
#include "measurements.hpp"
#include "options.hpp"
#include <functional>
#include <string>
#include <vector>

namespace bench {

// Runs in the child process: does what options.run_* say, and prints a line for each row of measurements.
void execute_run(const Candidate& candidate, const Options& options);

struct RunOutcome {
    std::vector<Measurements> rows{};
    std::string failure{}; // why rows are missing; otherwise empty
};

// Starts the child process and waits for it. Calls `begins` with the name of each workload that begins. The outcome
// contains errors of the run. Throws if the process cannot be started, and if the user interrupts.
RunOutcome run_in_child_process(const Options& options, const std::function<void(const std::string&)>& begins);

// Like run_in_child_process(), but starts all runs together and alternates between them; see time_slices.hpp.
std::vector<RunOutcome> run_in_time_slices(const std::vector<Options>& runs);

// The user has interrupted.
struct Interrupted {};

// Sets the memory limit of a Linux control group (version 1 or 2) that the user has created.
void limit_memory_group(const std::string& path, std::size_t bytes_max);

} // namespace bench
