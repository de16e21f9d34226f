// The options of the command line.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

namespace bench {

struct Options {
    std::vector<std::string> engines{};   // empty: all that need not be named
    std::vector<std::string> workloads{}; // empty: all that need not be named
    std::vector<std::string> once{};      // engines that run only one round
    std::vector<std::string> traces{};    // files for the workload "cachetraces"; empty: generated traces
    std::size_t entries = 100'000;
    std::size_t value_bytes = 100;
    std::size_t operations = 0;      // for reads and YCSB; 0 means as many as entries, but at most a million
    std::size_t synced = 1000;       // puts of fillsync
    std::size_t seconds = 60;        // duration of sustained workloads
    std::size_t puts_per_second = 0; // their rate limit, or 0 for none
    std::size_t rounds = 3;
    std::size_t kvilt_rounds = 0;  // if larger than `rounds`, replaces it for kvilt and its baseline
    std::size_t time_slice_ms = 0; // if not 0, kvilt and its baseline run together; see time_slices.hpp
    std::size_t latency_every = 8;
    std::size_t memory_bytes_max = 0;
    std::size_t cache_bytes_max = 0;
    std::size_t timeout_seconds = 3600; // limit for one run
    std::string memory_group{};
    std::string baseline{}; // another build of this program
    std::string directory{};
    std::string csv{};
    std::string json{};
    bool compressed = false;
    bool zstd = false;
    bool fill_in_memory = false;
    bool without_limits = false;
    bool list = false;
    bool help = false;

    // For the child process that executes one run in an empty directory. The program sets these when it starts itself.
    std::string run_program = "/proc/self/exe";
    std::string run_engine{};
    std::string run_directory{};
    std::vector<std::string> run_workloads{};

    std::size_t reads() const { return operations != 0 ? operations : std::min<std::size_t>(entries, 1'000'000); }
};

// An error on the command line; the message says how to correct it.
class Usage : public std::invalid_argument {
public:
    using std::invalid_argument::invalid_argument;
};

Options parse(const std::vector<std::string>& words);
// Returns the command line that parse() turns into these options.
std::vector<std::string> words_of(const Options& options);
std::string help();

} // namespace bench
