// Runs the workloads in the child process, and measures their I/O, disk space and memory.
#include "run.hpp"
#include "time_slices.hpp"
#include "workload.hpp"
#include <chrono>
#include <cmath>
#include <cstdio>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <thread>
#include <unistd.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

namespace bench {

namespace {

// Bytes of pages that this process made dirty in the page cache, through mappings too. A page that is written again
// before the kernel has written it back counts once, because it reaches the device once.
double bytes_written() { return number_in("/proc/self/io", "write_bytes:"); }

double bytes_read() { return number_in("/proc/self/io", "read_bytes:"); }

// Returns the number of reads that the block device under `directory` has completed, or 0 if it has no such device.
double device_reads(const std::string& directory) {
    struct stat found{};
    if (::stat(directory.c_str(), &found) != 0) return 0;
    const std::string device = std::to_string(major(found.st_dev)) + ":" + std::to_string(minor(found.st_dev));
    double reads = 0;
    std::ifstream("/sys/dev/block/" + device + "/stat") >> reads;
    return reads;
}

double peak_memory_bytes() { return number_in("/proc/self/status", "VmHWM:") * 1024; }

void reset_peak_memory() { std::ofstream("/proc/self/clear_refs") << "5\n"; }

// Syncs all files first, so that earlier dirty pages are neither counted nor written during the measurement.
void sync_files(const std::string& directory) {
    for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
        const int opened = ::open(file.path().c_str(), O_RDONLY | O_CLOEXEC);
        if (opened < 0) continue;
        ::fsync(opened);
        ::close(opened);
    }
}

// Waits until the store has removed files that it no longer needs, which it may do in the background.
double idle_bytes_on_disk(const std::string& directory) {
    for (double before = bytes_on_disk(directory);;) {
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
        const double now = bytes_on_disk(directory);
        if (now >= before) return now;
        before = now;
    }
}

std::vector<Measurements> run_between_barriers(MeasuredStore& store, const Workload& workload, SliceState& slices) {
    slices.wait_at_barrier();
    std::vector<Measurements> rows = workload.run(store);
    slices.wait_at_barrier();
    for (Measurements& row : rows) row.take(Histogram(), 0); // latencies include the other run's slices
    return rows;
}

// `slices` is null unless the run alternates with another one.
void run_one(MeasuredStore& store, const Workload& workload, SliceState* slices) {
    std::printf("begin %s\n", workload.name);
    std::fflush(stdout);
    if (workload.is(Trait::writes)) sync_files(store.directory());
    reset_peak_memory();
    const double before = bytes_written();
    const double reads_before = device_reads(store.directory());
    const double read_bytes_before = bytes_read();
    std::vector<Measurements> rows = slices ? run_between_barriers(store, workload, *slices) : workload.run(store);
    Measurements& first = rows.front();
    first.device_reads = slices ? NAN : device_reads(store.directory()) - reads_before;
    first.read_bytes = bytes_read() - read_bytes_before;
    if (workload.is(Trait::writes)) {
        const Stopwatch watch;
        const double cpu_before = cpu_seconds();
        store.engine().wait_until_idle();
        if (first.cpu_seconds != 0) first.cpu_seconds += cpu_seconds() - cpu_before;
        first.settle_seconds += watch.seconds();
        first.written_bytes = bytes_written() - before;
        if (first.disk_bytes == 0) first.disk_bytes = idle_bytes_on_disk(store.directory());
        if (first.live_bytes == 0) first.live_bytes = static_cast<double>(store.keys) * store.entry_bytes();
    }
    first.peak_memory_bytes = peak_memory_bytes();
    for (Measurements& row : rows) {
        if (row.workload.empty()) row.workload = workload.name;
        std::printf("%s\n", to_line(row).c_str());
    }
    std::fflush(stdout);
}

// A fill that only prepares the store is batched for the peers, whose single puts would take minutes.
Workload workload_to_run(const std::string& name, const Description& engine, const Options& options) {
    Workload workload = *workload_named(name);
    const bool shown = options.workloads.empty() || std::ranges::count(options.workloads, name) != 0;
    if (workload.run == work::fillrandom && !shown && !engine.ours) workload.run = work::fill_unmeasured;
    if (workload.run == work::rows_insert && !shown && !engine.ours) workload.run = work::rows_fill_unmeasured;
    return workload;
}

// Reopens the store, because an engine may size its buffers by the limit that it finds when it opens.
void restore_memory_limit(MeasuredStore& store, Purpose purpose) {
    if (store.description.durable) store.close();
#ifdef __GLIBC__
    ::malloc_trim(0);
#endif
    sync_files(store.directory()); // the kernel cannot evict dirty pages
    limit_memory_group(store.options.memory_group, store.options.memory_bytes_max);
    if (store.description.durable) store.open(purpose);
}

} // namespace

double number_in(const char* path, const std::string& name) {
    std::ifstream file(path);
    for (std::string word; file >> word;)
        if (word == name) {
            double number = 0;
            file >> number;
            return number;
        }
    return 0;
}

// A store may compact further once writes have paused, and on a busy machine it can look idle for a moment.
void wait_until_at_rest(MeasuredStore& store) {
    for (double before = -1; before != bytes_on_disk(store.directory());) {
        store.engine().wait_until_idle();
        before = bytes_on_disk(store.directory());
        std::this_thread::sleep_for(std::chrono::seconds(3));
    }
}

void leave_idle(MeasuredStore& store, double seconds) {
    const double scale = std::min(1.0, static_cast<double>(store.options.entries) / 1e6);
    if (store.description.ours) std::this_thread::sleep_for(std::chrono::duration<double>(seconds * scale));
    store.engine().wait_for_background_work();
}

double bytes_on_disk(const std::string& directory) {
    double bytes = 0;
    std::error_code ignored; // background work may remove a file at the same time
    for (const auto& file : std::filesystem::recursive_directory_iterator(directory, ignored)) {
        struct stat found{};
        if (::stat(file.path().c_str(), &found) == 0) bytes += static_cast<double>(found.st_blocks) * 512;
    }
    return bytes;
}

std::string to_line(const Measurements& figures) {
    std::ostringstream line;
    line.precision(17);
    line << "figures " << figures.workload;
    Measurements::for_each(figures, [&](const char*, double number) { line << ' ' << number; });
    return line.str();
}

std::optional<Measurements> from_line(const std::string& line) {
    std::istringstream words(line);
    std::string kind;
    Measurements figures;
    if (!(words >> kind >> figures.workload) || kind != "figures") return std::nullopt;
    Measurements::for_each(figures, [&](const char*, double& number) {
        if (std::string word; words >> word) number = std::stod(word); // unlike operator>>, this accepts "nan"
    });
    if (!words) throw std::runtime_error("the child process sent a line that cannot be read: " + line);
    return figures;
}

void execute_run(const Candidate& candidate, const Options& options) {
    const auto slices = options.time_slice_ms != 0 ? SliceState::map(options.run_directory) : nullptr;
    if (slices) Stopwatch::stopped_ns = &slices->stopped_ns;
    MeasuredStore store(candidate, options);
    for (const std::string& name : options.run_workloads) {
        const Workload workload = workload_to_run(name, candidate.description, options);
        const bool fills = &name == &options.run_workloads.front();
        if (options.fill_in_memory && !options.memory_group.empty()) {
            if (fills) limit_memory_group(options.memory_group, std::size_t{1} << 40);
            if (&name == options.run_workloads.data() + 1) restore_memory_limit(store, workload.purpose());
        }
        if (fills && !workload.is(Trait::opens)) store.open(workload.purpose());
        try {
            run_one(store, workload, slices.get());
        } catch (const std::exception& error) {
            throw std::runtime_error(name + ": " + error.what());
        }
    }
    store.close();
    std::printf("done\n");
    std::fflush(stdout);
}

} // namespace bench
