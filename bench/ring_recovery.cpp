// Measures what a ring reads to recover, and whether it keeps working on small disks. Needs Linux.
// See docs/design/scaling.md.
//
//     bench_ring_recovery mirrored|dynamodb|ring MEGABYTES           a kill, an outage, a new disk and a join
//     bench_ring_recovery mirrored|dynamodb|ring MEGABYTES DIRECTORY overwrites on its file systems disk0 to disk2
#include "../tests/rings.hpp"
#include "measuring.hpp"
#include <atomic>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <random>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

using namespace kvilt;
using namespace std::chrono_literals;
namespace fs = std::filesystem;

namespace {

constexpr std::size_t row_bytes = 1'000;

// Prepares the files of a DynamoDb, which would sync each put.
using UnsyncedDynamoDb =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Slots<>, unsafe::volatile_replicas<replication::LeaderFollower<3>>, conflict::Overwrite>;

// The rings map no SSTables, so this counts all that the process has read from them.
double read_mb() {
    std::string name;
    double bytes = 0;
    std::ifstream("/proc/self/io") >> name >> bytes;
    return bytes / 1e6;
}

double files_mb(const fs::path& directory, std::string_view prefix) {
    double bytes = 0;
    for (const auto& file : fs::recursive_directory_iterator(directory))
        if (file.path().filename().string().starts_with(prefix)) bytes += static_cast<double>(file.file_size());
    return bytes / 1e6;
}

// The new disk merges what it has received, and the sources of a join reclaim the space of the shards that have left.
// An SSTable that disappears from the new disk has been read once.
void wait_for_compactions(const fs::path& new_disk) {
    std::map<fs::path, std::uintmax_t> tables;
    for (const auto& file : fs::directory_iterator(new_disk))
        if (std::error_code gone; file.path().filename().string().starts_with("table-"))
            if (const auto bytes = file.file_size(gone); !gone) tables[file.path()] = bytes;
    const double before = read_mb();
    for (double last = -1; read_mb() - last > 1; std::this_thread::sleep_for(5s)) last = read_mb();
    double merged = 0;
    for (const auto& [path, bytes] : tables) merged += fs::exists(path) ? 0 : static_cast<double>(bytes) / 1e6;
    const double total = read_mb() - before;
    std::printf("    afterwards, compactions read %.0f MB, up to %.0f of them on the new disk\n", total,
                std::min(merged, total));
}

template <class Ring>
class Trial {
public:
    Trial(std::size_t megabytes, std::string directory)
        : rows_(megabytes * 1'000'000 / row_bytes), directory_(std::move(directory)) {}

    void prepare() {
        fill(/*is_bulk=*/true);
        ring_->compact().value();
        ring_->close().value();
    }

    void recover() {
        if (::fork() == 0) {
            using Loader = std::conditional_t<std::is_same_v<Ring, presets::DynamoDb>, UnsyncedDynamoDb, Ring>;
            Trial<Loader>(rows_ * row_bytes / 1'000'000, directory_).prepare();
            open();
            overwrite_megabyte();
            const std::jthread killer([] { std::this_thread::sleep_for(200ms), ::raise(SIGKILL); });
            for (;;) put(random_() % rows_).value();
        }
        ::wait(nullptr);
        random_.seed(1); // the rows of the killed process are still in the memtables
        reopen("kill");
        ring_->cluster().stop(NodeId{2}).value();
        overwrite_megabyte();
        ring_->close().value();
        reopen("1 MB missed");
        const double rate = top_rate();
        ring_->cluster().stop(NodeId{1}).value();
        fs::remove_all(disk(1));
        copy("new disk", disk(3), 1, rate / 4,
             [&] { ring_->cluster().replace(NodeId{1}, {.directory = disk(3)}).value(); });
        if (Ring::template has<Capability::sharded>) copy("join", disk(4), 0.75, rate / 4, [&] { join(disk(4)); });
        check_new_disks();
    }

    void overwrite() {
        fill(/*is_bulk=*/false);
        const bench::Stopwatch watch;
        const std::uintmax_t puts = 10 * fs::space(disk(0)).capacity / row_bytes;
        std::uintmax_t failed = 0;
        for (std::uintmax_t n = 0; n < puts; ++n)
            if (const auto done = put(random_() % rows_); !done && failed++ == 0)
                std::puts(done.error().message().c_str());
        wait_until_healthy();
        std::printf("%ju of %ju overwrites failed; healthy after %.0f s\n", failed, puts, watch.seconds());
    }

private:
    std::string disk(int number) const { return directory_ + "/disk" + std::to_string(number); }

    // A new ring would compare and scrub everything after a minute, which is no part of a recovery. `is_bulk` only
    // shortens the preparation: all measurements use the default options.
    void open(bool is_bulk = false) {
        typename Ring::Options options;
        if (is_bulk) options.memtable.bytes_max = 512_MiB;
        options.replication.slow_disks.write_on_calling_thread = is_bulk;
        options.partition.nodes = {{.directory = disk(0)}, {.directory = disk(1)}, {.directory = disk(2)}};
        options.replication.maintenance.options = {.anti_entropy_interval = never, .scrub_interval = never};
        ring_.emplace(Ring::open(directory_ + "/ring", options).value());
    }

    static std::string key_of(std::uint64_t row) { return std::to_string(1'000'000'000 + row); }

    Result<WriteSummary> put(std::uint64_t row, bool is_new = false) {
        const std::string key = key_of(row);
        typename Ring::PutOptions options;
        if constexpr (std::is_same_v<Ring, documented::ReadmeRing>)
            if (!is_new) options.context = ring_->fetch(key).value().context;
        return ring_->put(key, std::string(row_bytes - key.size(), static_cast<char>(random_())), options);
    }

    void fill(bool is_bulk) {
        open(is_bulk);
        for (std::uint64_t row = 0; row < rows_; ++row) put(row, true).value();
    }

    void overwrite_megabyte() {
        for (std::size_t n = 0; n < 1'000'000 / row_bytes; ++n) put(random_() % rows_).value();
    }

    void join(const std::string& directory) {
        int batches = 0;
        const auto show = [&](const MoveReport& report) {
            if (++batches % 20 == 0) std::printf("    %ju shards remain\n", std::uintmax_t{report.remaining});
        };
        new_nodes_.push_back(ring_->cluster().join({.directory = directory}, show).value().node);
    }

    // Reads a sample of the rows from the new disks alone, before a restart can repair them, and then from the others.
    void check_new_disks() {
        const auto read_without = [&](const std::vector<NodeId>& nodes) {
            for (const NodeId node : nodes) ring_->cluster().stop(node).value();
            std::vector<std::optional<std::string>> values;
            for (std::uint64_t row = 0; row < rows_; row += rows_ / 5'000 + 1)
                values.push_back(ring_->get(key_of(row), {.level = ConsistencyLevel::one}).value());
            for (const NodeId node : nodes) ring_->cluster().start(node).value();
            return values;
        };
        const auto copied = read_without({NodeId{0}, NodeId{2}}), original = read_without(new_nodes_);
        std::size_t differing = 0;
        for (std::size_t n = 0; n < copied.size(); ++n) differing += !copied[n] || copied[n] != original[n];
        std::printf("%zu of %zu sampled rows differ on the new disks\n", differing, copied.size());
    }

    void wait_until_healthy() {
        while (!ring_->cluster().health().empty()) std::this_thread::sleep_for(10ms);
    }

    void reopen(const char* event) {
        const double wal_mb = files_mb(directory_, "log-"), before = read_mb();
        open();
        const double opened = read_mb();
        const bench::Stopwatch watch;
        put(random_() % rows_).value();
        const double first = watch.seconds();
        wait_until_healthy();
        const double healthy = watch.seconds(), recovered = read_mb();
        // Three seconds after any open(), each engine samples its SSTables for garbage, which loads their indexes.
        std::this_thread::sleep_for(2s);
        std::printf(
            "%s: open() read %.1f MB with %.1f MB of WAL, then %.1f MB; first put %.3f s, healthy after %.2f s; "
            "%.1f MB in the next 2 s\n",
            event, opened - before, wal_mb, recovered - opened, first, healthy, read_mb() - recovered);
    }

    // Also notes what the clients' puts read by themselves.
    double top_rate() {
        overwrite_megabyte(); // loads the indexes and filters, which later puts do not read
        const double before = read_mb();
        double puts = 0;
        const bench::Stopwatch watch;
        for (; watch.seconds() < 3; ++puts) put(random_() % rows_).value();
        mb_per_put_ = (read_mb() - before) / puts;
        return puts / watch.seconds();
    }

    void copy(const char* event, const std::string& directory, double share, double rate,
              const std::function<void()>& change) {
        const double before = read_mb();
        const bench::Stopwatch watch;
        double puts = 0, failed = 0, slowest = 0;
        std::jthread client([&](const std::stop_token& stop) {
            for (; !stop.stop_requested(); ++puts) {
                if (puts > rate * watch.seconds()) std::this_thread::sleep_for(2ms);
                const bench::Stopwatch one;
                failed += !put(random_() % rows_);
                slowest = std::max(slowest, one.seconds());
            }
        });
        std::jthread observer([&](const std::stop_token& stop) {
            for (int ticks = 1; !stop.stop_requested(); ++ticks, std::this_thread::sleep_for(100ms))
                for (const HealthProblem& problem :
                     ticks % 100 == 30 ? ring_->cluster().health() : decltype(ring_->cluster().health())())
                    std::printf("    %s\n", problem.text.c_str());
        });
        change();
        wait_until_healthy();
        client = {};
        const double delivered = share * (static_cast<double>(rows_) + puts) * row_bytes / 1e6;
        std::printf("%s: %.0f s; %.0f MB read for %.0f MB, of which the puts would read %.0f anyway; %.0f of %.0f "
                    "puts/s, %.0f failed, slowest %.2f s\n",
                    event, watch.seconds(), read_mb() - before, delivered, puts * mb_per_put_, puts / watch.seconds(),
                    rate, failed, slowest);
        wait_for_compactions(directory);
    }

    std::uint64_t rows_;
    std::string directory_;
    std::optional<Ring> ring_{};
    std::mt19937_64 random_{};
    std::vector<NodeId> new_nodes_{NodeId{1}};
    double mb_per_put_ = 0;
};

template <class Ring>
int run(std::size_t megabytes, const char* small_disks) {
    if (small_disks != nullptr) return Trial<Ring>(megabytes, small_disks).overwrite(), 0;
    const bench::TemporaryDirectory directory("");
    return Trial<Ring>(megabytes, directory.path()).recover(), 0;
}

} // namespace

int main(int argc, char** argv) {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    const std::size_t megabytes = argc > 2 ? std::strtoull(argv[2], nullptr, 10) : 0;
    const std::string_view ring = megabytes != 0 ? argv[1] : "";
    if (ring == "mirrored") return run<presets::Mirrored>(megabytes, argv[3]);
    if (ring == "dynamodb") return run<presets::DynamoDb>(megabytes, argv[3]);
    if (ring == "ring") return run<documented::ReadmeRing>(megabytes, argv[3]);
    std::fputs("usage: bench_ring_recovery mirrored|dynamodb|ring MEGABYTES [DIRECTORY]\n", stderr);
    return 2;
}
