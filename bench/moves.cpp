// Measures how many keys and bytes move when the nodes of a ring change, against those that must move, and what two
// threads that use the ring meanwhile notice of it. See docs/design/scaling.md.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "measuring.hpp"
#include <algorithm>
#include <array>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

template <class Partition>
using RingOf = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<reads::Mapped>, Partition,
                     replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;
using Ring = RingOf<partition::Slots<>>;

constexpr double key_bytes = 16, value_bytes = 100;

std::string key_of(std::uint64_t number) {
    std::string key = std::to_string(mix(number) % 10'000'000'000'000'000u);
    key.insert(0, 16 - key.size(), '0');
    return key;
}

// Two threads that put and get random keys without a pause, until the object is destroyed.
class Clients {
public:
    enum Phase { at_rest, moving };
    struct Figures {
        double calls_per_second = 0;
        double p99_us = 0;
    };

    Clients(Ring& ring, std::size_t keys) : ring_(ring), keys_(keys) {
        for (std::size_t n = 0; n < threads_.size(); ++n) threads_[n] = std::jthread([this, n] { run(n); });
    }
    ~Clients() { stop(); }
    Clients(const Clients&) = delete;
    Clients& operator=(const Clients&) = delete;

    // Returns the seconds that the phase before has taken.
    double begin(Phase phase) {
        const double taken = watch_.seconds();
        seconds_[phase_.exchange(phase)] += taken;
        watch_ = {};
        return taken;
    }
    void stop() {
        begin(at_rest);
        done_ = true;
        for (std::jthread& thread : threads_)
            if (thread.joinable()) thread.join();
    }
    // After stop().
    Figures figures(Phase phase) {
        std::vector<float> all;
        for (auto& of_thread : us_) all.insert(all.end(), of_thread[phase].begin(), of_thread[phase].end());
        if (all.empty()) return {};
        const auto p99 = all.begin() + static_cast<std::ptrdiff_t>(all.size() * 99 / 100);
        std::nth_element(all.begin(), p99, all.end());
        return {static_cast<double>(all.size()) / seconds_[phase], *p99};
    }

private:
    // A call counts as one during a move if it has met one at its beginning or end.
    void run(std::size_t thread) {
        const std::string value(static_cast<std::size_t>(value_bytes), 'w');
        for (std::uint64_t n = 0; !done_; ++n) {
            const std::string key = key_of(mix(thread, n) % keys_);
            const Phase before = phase_;
            const bench::Stopwatch watch;
            if (n % 2 == 0)
                ring_.put(key, value).value();
            else if (ring_.get(key).value()->size() != value.size())
                std::abort();
            us_[thread][std::max(before, phase_.load())].push_back(static_cast<float>(watch.seconds() * 1e6));
        }
    }

    Ring& ring_;
    const std::size_t keys_;
    std::atomic<Phase> phase_ = at_rest;
    std::atomic<bool> done_ = false;
    bench::Stopwatch watch_{};
    std::array<double, 2> seconds_{};
    std::array<std::array<std::vector<float>, 2>, 2> us_{}; // of each thread and phase
    std::array<std::jthread, 2> threads_{};
};

struct Moved {
    std::uint64_t cells = 0;
    std::uint64_t bytes = 0;
};

// A change of the nodes, and the replicas that it must move, as a multiple of the number of keys.
struct Change {
    const char* name;
    double replicas;
    Moved (*run)(Ring&, const std::string& directory, const MoveProgress&);
};

Moved moved(const MoveReport& report) { return {report.cells, report.bytes}; }

// With 3 replicas of each key. First there are the nodes 0 to 3, then 0 to 3 and 5, then 1 to 3 and 5.
constexpr Change changes[] = {
    {"join, 4 nodes become 5", 3.0 / 5,
     [](Ring& ring, const std::string&, const MoveProgress& see) {
         return moved(ring.cluster().join({}, see).value());
     }},
    {"replace one of 5 nodes", 3.0 / 5,
     [](Ring& ring, const std::string& directory, const MoveProgress&) {
         const RebuildReport report = ring.cluster().replace(NodeId{1}, {.directory = directory + "/other"}).value();
         return Moved{report.cells, report.bytes};
     }},
    {"leave, 5 nodes become 4", 3.0 / 5,
     [](Ring& ring, const std::string&, const MoveProgress& see) {
         return moved(ring.cluster().leave(NodeId{0}, see).value());
     }},
    {"half the capacity for one of 4", 3.0 / 4 - 3 * 0.5 / 3.5,
     [](Ring& ring, const std::string&, const MoveProgress& see) {
         return moved(ring.cluster().set_capacity(NodeId{2}, 0.5, see).value());
     }},
};

// Opens a ring of 4 nodes with that many keys.
template <class Ring>
Ring open_full(const bench::TemporaryDirectory& place, std::size_t keys) {
    Ring ring = Ring::open(place.path() + "/ring", {.partition = {.nodes = 4}}).value();
    for (std::size_t n = 0; n < keys; ++n)
        ring.put(key_of(n), std::string(static_cast<std::size_t>(value_bytes), 'v')).value();
    return ring;
}

// Calls see(ring, directory, change) for each change.
template <class See>
void change_ring(std::size_t keys, See see) {
    const bench::TemporaryDirectory place("");
    Ring ring = open_full<Ring>(place, keys);
    for (const Change& change : changes) see(ring, place.path(), change);
}

void print_movement(const char* name, double ideal, const Moved& moved, double seconds) {
    std::printf("| %s | %.0f | %llu | %.1f | %.1f | %.1f |\n", name, ideal,
                static_cast<unsigned long long>(moved.cells), ideal * (key_bytes + value_bytes) / 1e6,
                static_cast<double>(moved.bytes) / 1e6, seconds);
    std::fflush(stdout);
}

void measure_movement(std::size_t keys) {
    std::printf("| change | keys that must move | keys moved | MB of keys and values | MB of messages | s |\n"
                "| --- | ---: | ---: | ---: | ---: | ---: |\n");
    change_ring(keys, [&](Ring& ring, const std::string& directory, const Change& change) {
        const bench::Stopwatch watch;
        const Moved moved = change.run(ring, directory, {});
        print_movement(change.name, change.replicas * static_cast<double>(keys), moved, watch.seconds());
    });
}

// At first all keys are one shard, on three nodes of four. A split moves nothing. But each time one node then has two
// replicas more than another, and gives it one of the smaller shards.
void measure_splits(std::size_t keys) {
    const bench::TemporaryDirectory place("");
    auto ring = open_full<RingOf<partition::Range>>(place, keys);
    const auto split = [&](const char* name, double replicas, const char* at) {
        const bench::Stopwatch watch;
        const Moved by_split = moved(ring.cluster().split(at).value());
        print_movement(name, replicas * static_cast<double>(keys), by_split, watch.seconds());
    };
    split("split the only shard in halves", 0.5, "5");
    split("split one half again", 0.25, "25");
    split("split the other half", 0.25, "75");
}

// After each batch of shards the move pauses as long as the batch has taken. So other load on the machine meets both
// phases equally.
void measure_clients(std::size_t keys) {
    std::printf("\n| two threads meanwhile | calls/s at rest | moving | ratio | p99 at rest, us | moving | ratio |\n"
                "| --- | ---: | ---: | ---: | ---: | ---: | ---: |\n");
    change_ring(keys, [&](Ring& ring, const std::string& directory, const Change& change) {
        Clients clients(ring, keys);
        const auto pause = [&](const MoveReport&) {
            const double taken = clients.begin(Clients::at_rest);
            std::this_thread::sleep_for(std::chrono::duration<double>(taken));
            clients.begin(Clients::moving);
        };
        clients.begin(Clients::moving);
        (void)change.run(ring, directory, pause);
        pause({});
        clients.stop();
        const Clients::Figures rest = clients.figures(Clients::at_rest), moving = clients.figures(Clients::moving);
        std::printf("| %s | %.0f | %.0f | %.2f | %.1f | %.1f | %.2f |\n", change.name, rest.calls_per_second,
                    moving.calls_per_second, moving.calls_per_second / rest.calls_per_second, rest.p99_us,
                    moving.p99_us, moving.p99_us / rest.p99_us);
        std::fflush(stdout);
    });
}

} // namespace

int main(int argc, char** argv) {
    const int count = argc > 1 ? std::atoi(argv[1]) : 300'000;
    if (count < 1000) {
        std::fprintf(stderr, "usage: bench_moves [KEYS], at least 1000\n");
        return 2;
    }
    const auto keys = static_cast<std::size_t>(count);
    std::printf("%s\n%zu keys of 16 bytes, values of 100, three replicas\n\n", bench::machine().c_str(), keys);
    measure_movement(keys);
    measure_splits(keys);
    measure_clients(keys);
}
