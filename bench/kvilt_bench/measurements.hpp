// The measurements of one workload on one engine, and their transfer from the child process to its parent.
#pragma once

#include "latency.hpp"
#include <cstdint>
#include <optional>
#include <string>

namespace bench {

// The measurements of one workload in one run. NaN means not measured.
struct Measurements {
    std::string workload{};
    double operations = 0;
    double seconds = 0;
    double cpu_seconds = 0; // of all threads, including the background work that follows; 0 if not measured
    double p50_ns = 0;
    double p99_ns = 0;
    double p999_ns = 0;
    double max_ns = 0;
    double settle_seconds = 0;
    double user_bytes = 0;    // bytes of all keys and values that were put or removed
    double written_bytes = 0; // bytes written to the device until the store was idle
    double disk_bytes = 0;    // disk space of the directory when the store was idle
    double live_bytes = 0;    // bytes of all keys and values that exist
    double peak_memory_bytes = 0;
    double peak_disk_bytes = 0; // sampled ten times per second, during sustained workloads only
    double heap_bytes = 0;      // growth of the heap since just before the store was opened
    double cache_bytes = 0;     // as reported by the engine
    double device_reads = 0;    // read requests that the device completed, including those of other processes
    double read_bytes = 0;      // bytes that this process read from the device
    double miss_ratio = 0;      // of a cache, from 0 to 1
    double conflict_ratio = 0;  // share of the commits that conflicted, from 0 to 1
    // Totals of the process while many stores are open.
    double threads = 0;
    double descriptors = 0;
    double resident_bytes = 0;

    double rate() const { return seconds > 0 ? operations / seconds : 0; }

    void take(const Histogram& latencies, double nanoseconds_a_tick) {
        p50_ns = latencies.quantile(0.5) * nanoseconds_a_tick;
        p99_ns = latencies.quantile(0.99) * nanoseconds_a_tick;
        p999_ns = latencies.quantile(0.999) * nanoseconds_a_tick;
        max_ns = static_cast<double>(latencies.max()) * nanoseconds_a_tick;
    }

    // Calls visit(name, number) for each measurement.
    template <class Self, class Visitor>
    static void for_each(Self&& self, Visitor visit) {
        visit("operations", self.operations);
        visit("seconds", self.seconds);
        visit("p50_ns", self.p50_ns);
        visit("p99_ns", self.p99_ns);
        visit("p999_ns", self.p999_ns);
        visit("max_ns", self.max_ns);
        visit("settle_seconds", self.settle_seconds);
        visit("user_bytes", self.user_bytes);
        visit("written_bytes", self.written_bytes);
        visit("disk_bytes", self.disk_bytes);
        visit("live_bytes", self.live_bytes);
        visit("peak_memory_bytes", self.peak_memory_bytes);
        visit("peak_disk_bytes", self.peak_disk_bytes);
        visit("heap_bytes", self.heap_bytes);
        visit("cache_bytes", self.cache_bytes);
        visit("device_reads", self.device_reads);
        visit("read_bytes", self.read_bytes);
        visit("miss_ratio", self.miss_ratio);
        visit("conflict_ratio", self.conflict_ratio);
        visit("threads", self.threads);
        visit("descriptors", self.descriptors);
        visit("resident_bytes", self.resident_bytes);
        visit("cpu_seconds", self.cpu_seconds);
    }
};

// Returns one line: "figures <workload> <number>...".
std::string to_line(const Measurements& figures);
// Returns nothing if the line is of another kind.
std::optional<Measurements> from_line(const std::string& line);

} // namespace bench
