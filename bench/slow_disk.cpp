// Measures the latency of three rings while one of three disks is healthy, 100 times slower, hung and healthy again,
// the time of a synced put when every sync is delayed, and memory use while a disk hangs.
// See docs/guides/slow_disks.md.
//
// The output has one line for each quarter of a second, which docs/plots/slow_disk.gnuplot draws. Lines that begin
// with "#" summarize each phase.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "measuring.hpp"
#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <string>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

template <class Replication, class Conflict>
using RingOf = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<>,
                     Replication, Conflict>;

constexpr std::size_t clients = 4;
constexpr double window_seconds = 0.25;

struct Sample {
    double began = 0; // in seconds since the start
    double ms = 0;    // for a synced put and a get
    bool failed = false;
};

struct Phase {
    const char* name = "";
    double began = 0;
    double detected = 0; // when gossip first agreed with the disk's state; the end of the phase if it never did
    double ended = 0;
};

// The latencies of the samples that began in a period, in ascending order.
class Latencies {
public:
    Latencies(const std::vector<Sample>& samples, double from, double to) {
        for (const Sample& sample : samples) {
            if (sample.began < from || sample.began >= to) continue;
            ms_.push_back(sample.ms);
            failures_ += sample.failed;
        }
        std::sort(ms_.begin(), ms_.end());
    }
    std::size_t count() const { return ms_.size(); }
    std::size_t failures() const { return failures_; }
    double percentile(std::size_t percent) const { return ms_.empty() ? 0 : ms_[(ms_.size() - 1) * percent / 100]; }

private:
    std::vector<double> ms_{};
    std::size_t failures_ = 0;
};

template <class Ring>
void run_client(Ring& ring, std::size_t client, const bench::Stopwatch& watch, const std::stop_token& stop,
                std::vector<Sample>& samples) {
    const std::string value(100, 'v');
    const auto key = [&](std::uint64_t number) { return std::to_string(mix(client, number)); };
    for (std::uint64_t number = 0; !stop.stop_requested(); ++number) {
        const double began = watch.seconds();
        const bool written = ring.put(key(number), value, {.sync = true}).ok();
        const bool read = ring.get(key(mix(number) % (number + 1))).ok();
        samples.push_back({began, (watch.seconds() - began) * 1e3, !written || !read});
        std::this_thread::sleep_for(std::chrono::milliseconds(4));
    }
}

template <class Ring>
Phase run_phase(Ring& ring, const char* name, NodeId victim, Duration delay, const bench::Stopwatch& watch,
                double seconds) {
    ring.cluster().faults().delay_disk(victim, delay).value();
    const double began = watch.seconds();
    Phase phase{name, began, began, began + seconds};
    for (bool agrees = false; watch.seconds() < phase.ended;
         std::this_thread::sleep_for(std::chrono::milliseconds(10))) {
        if (agrees) continue;
        agrees = (ring.cluster().nodes()[victim.number].liveness == Liveness::alive) == (detail::to_us(delay) == 0);
        phase.detected = watch.seconds();
    }
    return phase;
}

void print(const char* name, const std::vector<Sample>& samples, const std::vector<Phase>& phases) {
    for (double from = 0; from < phases.back().ended; from += window_seconds)
        if (const Latencies window(samples, from, from + window_seconds); window.count() != 0)
            std::printf("%s %.2f %.3f %.3f %zu %zu\n", name, from, window.percentile(50), window.percentile(99),
                        window.count(), window.failures());
    for (const Phase& phase : phases) {
        const Latencies whole(samples, phase.began, phase.ended), after(samples, phase.detected, phase.ended);
        std::printf("# %s, %s: detected after %.2f s, then p50 %.2f ms and p99 %.2f ms; longest %.0f ms, %zu of %zu "
                    "failed\n",
                    name, phase.name, phase.detected - phase.began, after.percentile(50), after.percentile(99),
                    whole.percentile(100), whole.failures(), whole.count());
    }
}

template <class Ring>
void measure_timeline(Ring& ring, const char* name, double seconds) {
    const bench::Stopwatch watch;
    std::array<std::vector<Sample>, clients> samples;
    std::vector<std::jthread> threads;
    for (std::size_t client = 0; client < clients; ++client)
        threads.emplace_back(
            [&, client](const std::stop_token& stop) { run_client(ring, client, watch, stop, samples[client]); });

    // The disks differ, because a node that has been slow no longer leads any group.
    constexpr NodeId slow{1}, hung{2};
    std::vector<Phase> phases{run_phase(ring, "healthy", slow, 0s, watch, seconds)};
    std::vector<double> sync_us;
    for (const NodeStatus& node : ring.cluster().nodes())
        sync_us.push_back(static_cast<double>(node.disk_latency.count()));
    const std::chrono::microseconds delay(99 * static_cast<std::int64_t>(bench::median(sync_us)));
    std::printf("# %s: a sync takes %.0f us, and the slow disk adds %.1f ms\n", name, bench::median(sync_us),
                static_cast<double>(delay.count()) / 1e3);
    phases.push_back(run_phase(ring, "100 times slower", slow, delay, watch, seconds));
    phases.push_back(run_phase(ring, "healthy again", slow, 0s, watch, seconds));
    phases.push_back(run_phase(ring, "hung", hung, never, watch, seconds));
    phases.push_back(run_phase(ring, "healthy at last", hung, 0s, watch, seconds));
    threads.clear();

    std::vector<Sample> all;
    for (const std::vector<Sample>& some : samples) all.insert(all.end(), some.begin(), some.end());
    print(name, all, phases);
}

template <class Ring>
void measure_delayed_syncs(Ring& ring, const char* name) {
    constexpr std::chrono::milliseconds delay(20);
    for (std::uint32_t node = 0; node < 3; ++node) ring.cluster().faults().delay_disk(NodeId{node}, delay).value();
    std::vector<double> delays;
    for (int number = 0; number < 25; ++number) {
        const bench::Stopwatch watch;
        (void)ring.put("delayed " + std::to_string(number), "value", {.sync = true}).value();
        delays.push_back(watch.seconds() * 1e3 / delay.count());
    }
    for (std::uint32_t node = 0; node < 3; ++node) ring.cluster().faults().delay_disk(NodeId{node}, 0s).value();
    std::printf("# %s: with 20 ms added to every sync, a synced put takes %.2f times that delay\n", name,
                bench::median(delays));
}

double resident_mib() {
    double total_pages = 0, resident_pages = 0;
    std::ifstream("/proc/self/statm") >> total_pages >> resident_pages;
    return resident_pages * static_cast<double>(::sysconf(_SC_PAGESIZE)) / 1_MiB;
}

// Writes new keys without syncs. The hung node is never taken down, so its queue stays full.
template <class Ring>
void measure_memory(std::size_t writes) {
    const bench::TemporaryDirectory place(".");
    typename Ring::Options options{.partition = {.nodes = 3}, .memory_bytes_max = 96_MiB};
    options.replication.slow_disks.disk_timeout = never;
    auto ring = Ring::open(place.path(), options).value();
    ring.cluster().faults().delay_disk(NodeId{1}, never).value();
    const std::string value(100, 'v');
    double peak_mib = 0;
    for (std::size_t number = 1; number <= writes; ++number) {
        (void)ring.put(std::to_string(mix(number)), value).value();
        if (number % 1'000 == 0) peak_mib = std::max(peak_mib, resident_mib());
        if (number % (writes / 4) != 0) continue;
        std::printf("# one disk hangs, up to write %zu: at most %.0f MiB resident, and %.1f MiB queued\n", number,
                    std::exchange(peak_mib, 0), static_cast<double>(ring.cluster().nodes()[1].queued_bytes) / 1_MiB);
    }
    (void)ring.close(); // reports the hung disk
}

template <class Ring>
void measure(const char* name, double seconds) {
    const bench::TemporaryDirectory place(".");
    auto ring = Ring::open(place.path(), {.partition = {.nodes = 3}}).value();
    measure_timeline(ring, name, seconds);
    measure_delayed_syncs(ring, name);
}

} // namespace

int main(int argc, char** argv) {
    const double seconds = argc > 1 ? std::atof(argv[1]) : 8;
    if (!(seconds >= 0.1)) {
        std::fprintf(stderr, "usage: bench_slow_disk [SECONDS_PER_PHASE], at least 0.1\n");
        return 2;
    }
    std::printf("# ring, seconds, p50 in ms, p99 in ms, requests, failures\n");
    using LastWriteWins = RingOf<replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;
    measure_memory<LastWriteWins>(static_cast<std::size_t>(seconds * 125'000));
    measure<LastWriteWins>("last_write_wins", seconds);
    measure<RingOf<replication::Quorum<3, 2, 2>, conflict::VectorClock<>>>("vector_clocks", seconds);
    measure<RingOf<replication::LeaderFollower<3>, conflict::Overwrite>>("leaders", seconds);
}
