// Measures how long a ring with many nodes takes to open, and how fast a node that has lost its disk is filled again.
// See docs/design/scaling.md.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "measuring.hpp"
#include <cstdio>
#include <cstdlib>
#include <optional>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

template <class Log, class Table>
using RingOf =
    Store<memtable::Art<>, Log, Table, partition::Slots<>, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;
using MemoryRing = RingOf<log::None, table::None>;
using DiskRing = RingOf<log::Mapped, table::Lsm<reads::Mapped>>;

constexpr int rounds = 5;
constexpr std::size_t value_bytes = 1'000;

std::string key_of(std::uint64_t number) {
    std::string key = std::to_string(mix(number) % 10'000'000'000'000'000u);
    return key.insert(0, 16 - key.size(), '0');
}

template <class Call>
double seconds_of(Call call) {
    const bench::Stopwatch watch;
    call();
    return watch.seconds();
}

void measure_opening(int nodes) {
    std::vector<double> memory, fresh, again;
    for (int round = 0; round < rounds; ++round) {
        std::optional<MemoryRing> in_memory;
        memory.push_back(
            seconds_of([&] { in_memory.emplace(MemoryRing::open({.partition = {.nodes = nodes}}).value()); }));
        const bench::TemporaryDirectory place(".");
        const std::string directory = place.path() + "/ring";
        std::optional<DiskRing> on_disk;
        const auto open = [&] { on_disk.emplace(DiskRing::open(directory, {.partition = {.nodes = nodes}}).value()); };
        fresh.push_back(seconds_of(open));
        for (std::uint64_t key = 0; key < 10'000; ++key) on_disk->put(key_of(key), "value").value();
        on_disk->close().value();
        on_disk.reset();
        again.push_back(seconds_of(open));
    }
    std::printf("| open %d nodes in memory | %.3f s |\n", nodes, bench::median(memory));
    std::printf("| open %d new nodes on disk | %.3f s |\n", nodes, bench::median(fresh));
    std::printf("| open them again, with 10,000 keys | %.3f s |\n", bench::median(again));
}

void measure_rebuild(std::uint64_t keys) {
    constexpr int nodes = 5;
    std::vector<double> speeds;
    for (int round = 0; round < rounds; ++round) {
        const bench::TemporaryDirectory place(".");
        DiskRing ring = DiskRing::open(place.path() + "/ring", {.partition = {.nodes = nodes}}).value();
        const std::string value(value_bytes, 'v');
        for (std::uint64_t key = 0; key < keys; ++key) ring.put(key_of(key), value).value();
        ring.cluster().faults().crash(NodeId{1}).value();
        const double seconds = seconds_of([&] { (void)ring.cluster().rebuild(NodeId{1}).value(); });
        speeds.push_back(static_cast<double>(keys * (value_bytes + 16) * 3 / nodes) / seconds / 1e6);
    }
    std::printf("| fill a node again: %llu keys of 1,016 bytes, 3 replicas on %d nodes | %.0f MB/s |\n",
                static_cast<unsigned long long>(keys), nodes, bench::median(speeds));
}

} // namespace

int main(int argc, char** argv) {
    const int keys = argc > 1 ? std::atoi(argv[1]) : 200'000;
    if (keys < 1) {
        std::fprintf(stderr, "usage: bench_scale [KEYS]\n");
        return 2;
    }
    std::printf("%s\n\n| what | median of %d rounds |\n| --- | --- |\n", bench::machine().c_str(), rounds);
    measure_opening(64);
    measure_rebuild(static_cast<std::uint64_t>(keys));
}
