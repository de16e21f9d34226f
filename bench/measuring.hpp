// Helpers of all benchmarks: a stopwatch, a temporary directory, the median, and a description of the machine.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <stdlib.h>
#include <string>
#include <sys/utsname.h>
#include <thread>
#include <vector>

namespace bench {

class Stopwatch {
public:
    // If set, the total time in nanoseconds for which this process has been stopped, which stopwatches then exclude.
    static inline const std::atomic<std::int64_t>* stopped_ns = nullptr;

    double seconds() const { return std::chrono::duration<double>(now() - began_).count(); }

private:
    static std::chrono::steady_clock::time_point now() {
        if (stopped_ns == nullptr) return std::chrono::steady_clock::now();
        for (;;) {
            const std::int64_t stopped = *stopped_ns;
            const auto time = std::chrono::steady_clock::now();
            if (stopped == *stopped_ns) return time - std::chrono::nanoseconds(stopped);
        }
    }

    std::chrono::steady_clock::time_point began_ = now();
};

// The user and system time that all threads of this process have used.
inline double cpu_seconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

// A new directory below `parent`, or below the system's directory for temporary files if `parent` is empty. Removed
// with its content at the end.
class TemporaryDirectory {
public:
    explicit TemporaryDirectory(const std::string& parent) {
        const std::string place = parent.empty() ? std::filesystem::temp_directory_path().string() : parent;
        path_ = place + "/kvilt-bench-XXXXXX";
        if (::mkdtemp(path_.data()) == nullptr)
            throw std::runtime_error(path_ + " cannot be created; name a directory that you can write to");
    }
    ~TemporaryDirectory() {
        std::error_code ignored;
        std::filesystem::remove_all(path_, ignored);
    }
    TemporaryDirectory(const TemporaryDirectory&) = delete;
    TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

    const std::string& path() const { return path_; }

private:
    std::string path_;
};

// Returns the mean of the two middle values if there is an even number of them, and 0 if there are none.
inline double median(std::vector<double> values) {
    if (values.empty()) return 0;
    std::sort(values.begin(), values.end());
    const std::size_t half = values.size() / 2;
    return values.size() % 2 == 1 ? values[half] : (values[half - 1] + values[half]) / 2;
}

// "AMD EPYC, 2 cores, Linux 6.1.0, g++ 12.2.0 -O3"
inline std::string machine() {
    std::string processor = "unknown processor";
    std::ifstream file("/proc/cpuinfo");
    for (std::string line; std::getline(file, line);)
        if (line.starts_with("model name")) {
            processor = line.substr(line.find(':') + 2);
            break;
        }
    utsname system{};
    ::uname(&system);
#ifdef __clang__
    const std::string compiler = "clang " __clang_version__;
#else
    const std::string compiler = "g++ " __VERSION__;
#endif
#if defined(NDEBUG) && defined(__OPTIMIZE__)
    const std::string build = "optimized";
#else
    const std::string build = "NOT OPTIMIZED OR WITH ASSERTIONS: configure with -DCMAKE_BUILD_TYPE=Release";
#endif
    return processor + ", " + std::to_string(std::thread::hardware_concurrency()) + " cores, " + system.sysname + " " +
           system.release + ", " + compiler + ", " + build;
}

} // namespace bench
