#include "life.hpp"

#include <kvilt/backup.hpp>
#include <kvilt/testing/memory_world/seeded_random.hpp>

#include "metered_files.hpp"
#include "server.hpp"
#include "workloads.hpp"
#include <sys/prctl.h>
#include <sys/resource.h>

namespace soak {
namespace {

using namespace std::chrono_literals;

constexpr int seconds_per_sample = 4, recovery_seconds_max = 200;
constexpr int backlog_series = 0; // the rows that an event erases or shrinks

class Life {
public:
    Life(const Cell& cell, int factor, const std::string& place, const Recorder& record)
        : cell_(cell), place_(place), record_(record), unrelated_bytes_(cell.unrelated_bytes() * factor) {
        machine_.memory_bytes = cell.memory_bytes();
        machine_.read_bytes_per_second = 4 * mib * cell.size;
        for (Disk& device : machine_.disks) device.capacity_bytes = capacity_bytes();
    }

    void run() {
        const int quarter = 32 * cell_.age;
        load(4 * quarter * cell_.size);
        serve(Phase::first, quarter);
        serve(Phase::second, quarter);
        if (cell_.has_event()) {
            cause_event();
            // The store inspects each file of the backlog and then rewrites it. These files have so few rows that the
            // inspection reads nearly all of them, and the machine has no page cache.
            if (cell_.has("purge") || cell_.has("shrink")) serve(Phase::third, 2 * backlog_read_seconds());
            for (int waited = 0; waited < recovery_seconds_max && !is_healthy(); waited += seconds_per_sample)
                serve(Phase::third, seconds_per_sample);
        }
        serve(Phase::third, quarter);
        client_.may_be_full = false;
        serve(Phase::last, quarter);
        round_ = nullptr;
        clock_.sleep_for(60s);
        record_({Phase::idle, measure()});
        if (admin_ && !cell_.has_event() && is_healthy()) scrub_and_compare();
    }

private:
    double capacity_bytes() const {
        return cell_.has("small") ? 48 * mib * cell_.size + 2.5 * unrelated_bytes_ : 512 * mib * cell_.size;
    }

    kvilt::Database open_database(const std::string& directory) {
#ifdef KVILT_TEST_POSTGRES
        if (cell_.has("postgres")) return databases::open_postgres({.uri = place_, .clock = &clock_}).value();
#endif
        kvilt::DatabaseOptions options{.change_feed = cell_.has("feed"), .environment = &environment_};
        if (cell_.has("lz4")) options.compression = kvilt::compression::Kind::lz4;
        if (cell_.has("mirrored")) return databases::open_mirrored(directory, options).value();
        return kvilt::Database::open(directory + "/disk0", options).value();
    }

    void open() {
        const std::string directory = place_ + "/store";
        client_.store = cell_.has("ring")       ? open_readme_ring(directory, environment_)
                        : cell_.has("dynamodb") ? open_dynamo_db(directory, environment_)
                                                : std::make_unique<DatabaseStore>(open_database(directory));
        if (!cell_.is_ring()) return;
        admin_ = client_.store->admin();
        kvilt::MaintenanceSchedule schedule;
        schedule.options.anti_entropy_interval = schedule.options.scrub_interval = kvilt::never;
        admin_->maintain_every(schedule.every, schedule.options).value();
    }

    void reopen() {
        admin_.reset();
        client_.store.reset();
        machine_.writes_until_crash.reset();
        open();
    }

    void load(int rounds) {
        open();
        round_ = start_workload(cell_, client_, unrelated_bytes_, rounds);
        if (has_backlog()) client_.fill(backlog_series, backlog_rows(), backlog_row_bytes());
        if (!cell_.has("postgres")) client_.count(client_.store->compact());
        clock_.sleep_for(10s);
        const Counts loading = measure();
        machine_.counts[errors] = loading[errors];
        // A counter that has stopped working would satisfy every law.
        if (loading[written_bytes] == 0 || loading[cell_.has("postgres") ? pages : syncs] == 0)
            throw std::runtime_error("the work of loading the store was not counted");
    }

    void serve(Phase phase, int duration_seconds) {
        for (int second = 1; second <= duration_seconds; ++second) {
            for (int round = 0; round < cell_.size; ++round) {
                const auto next = clock_.monotonic_time() + 1'000'000us / cell_.size;
                round_();
                clock_.sleep_for(next - clock_.monotonic_time());
            }
            if (cell_.has("restarts")) {
                client_.count(client_.store->close());
                reopen();
            }
            if (second % seconds_per_sample == 0) record_({phase, measure()});
        }
    }

    bool is_healthy() {
        if (is_copying_) return false;
        if (admin_) return admin_->health().empty();
        const kvilt::Stats stats = client_.database().db.stats();
        return stats.writable && stats.last_error.empty();
    }

    Counts measure() {
        Counts counts = machine_.take_counts();
        MeteredMapping::protect_all();
#ifdef KVILT_TEST_POSTGRES
        if (cell_.has("postgres")) take_server_counts(place_, counts);
#endif
        if (cell_.has("feed")) history_bytes_ = std::min(history_bytes_ + counts[put_bytes], 1024 * mib);
        counts[live_bytes] = client_.live_bytes + history_bytes_;
        counts[unhealthy] = !is_healthy();
        counts[seconds] = std::chrono::duration<double>(clock_.monotonic_time()).count();
        return counts;
    }

    // Skips ahead until the periodic tasks that open() has turned off are due, and runs them.
    void scrub_and_compare() {
        admin_->maintain_every(kvilt::never, {}).value();
        clock_.sleep_for(1h);
        while (admin_->maintain({.anti_entropy_interval = 1h, .scrub_interval = 1h}).more) clock_.sleep_for(100ms);
        record_({Phase::paced, measure()});
    }

    // ---- Events

    void cause_event() {
        if (has_backlog()) return clear_backlog();
        if (cell_.has("crash")) return crash();
        if (cell_.has("full")) return fill_disks();
        if (cell_.has("outage")) return unplug_disk();
        if (cell_.has("rebuild")) return replace_disk();
        if (!cell_.has("backup")) throw std::runtime_error("no such event");
        copy([this] { client_.count(kvilt::Backups(place_ + "/backups", environment_).add(client_.database().db)); });
    }

    bool has_backlog() const { return cell_.has("purge") || cell_.has("shrink") || cell_.has("drain"); }
    int backlog_rows() const { return (cell_.has("drain") ? 10'000 : 3'000) * cell_.size; }
    int backlog_row_bytes() const { return cell_.has("drain") ? 100 : 50'000; }

    int backlog_read_seconds() const {
        const double bytes = static_cast<double>(backlog_rows()) * backlog_row_bytes();
        return static_cast<int>(bytes / machine_.read_bytes_per_second / seconds_per_sample + 1) * seconds_per_sample;
    }

    void clear_backlog() {
        for (int row = 0; row < backlog_rows() / 100 * 99; ++row) {
            if (cell_.has("shrink"))
                client_.insert({backlog_series, row}, 100);
            else
                client_.count(client_.store->erase({backlog_series, row}));
            client_.live_bytes -= backlog_row_bytes();
        }
    }

    // The process loses its disks in the middle of a put, which on a ring has reached one replica.
    void crash() {
#ifdef KVILT_TEST_POSTGRES
        if (cell_.has("postgres")) return kill_sessions(place_);
#endif
        machine_.writes_until_crash = 1;
        (void)client_.store->put({backlog_series, 0}, "in flight", {});
        machine_.writes_until_crash = 0;
        reopen();
    }

    // Another program takes all free space for a while. An upload uses up whatever the store has preallocated.
    void fill_disks() {
        client_.may_be_full = true;
        for (Disk& device : machine_.disks) device.capacity_bytes = device.used_bytes;
        int rows = 0;
        while (rows < 1'000 * cell_.size && client_.put({backlog_series, rows}, 32'000)) ++rows;
        if (rows == 1'000 * cell_.size) throw std::runtime_error("the full disks have refused no put");
        for (; rows >= 0; --rows) client_.count(client_.store->erase({backlog_series, rows}));
        serve(Phase::third, 16);
        for (Disk& device : machine_.disks) device.capacity_bytes = capacity_bytes();
    }

    void unplug_disk() {
        machine_.disks[2].is_out = true;
        serve(Phase::third, 16);
        if (is_healthy()) throw std::runtime_error("the ring has not noticed the outage");
        machine_.disks[2].is_out = false;
    }

    void replace_disk() {
        admin_->stop(kvilt::NodeId{2}).value();
        kvilt::ext::remove_tree(files_, place_ + "/store/disk2").value();
        copy([this] { client_.count(admin_->rebuild(kvilt::NodeId{2})); });
    }

    // Runs an operator's call while the workload continues.
    void copy(const std::function<void()>& call) {
        is_copying_ = true;
        operator_ = clock_.start([this, call] {
            call();
            is_copying_ = false;
        });
        operator_->wake();
    }

    const Cell& cell_;
    const std::string& place_;
    const Recorder& record_;
    const double unrelated_bytes_;
    Scheduler clock_;
    Machine machine_;
    MeteredFiles files_{machine_, std::make_unique<kvilt::detail::SystemFileSystem>()};
    kvilt::testing::SeededRandom random_;
    const kvilt::Environment environment_{&files_, &clock_, &clock_, &random_};
    Client client_{machine_.counts};
    std::unique_ptr<databases::RingAdmin> admin_;
    Round round_;
    std::unique_ptr<kvilt::Worker> operator_;
    bool is_copying_ = false;
    double history_bytes_ = 0; // the change feed may pin this much
};

} // namespace

void live(const Cell& cell, int factor, const std::string& place, const Recorder& record) {
    const rlim_t descriptors_max = cell.has("256_descriptors") ? 256 : 1'024;
    const rlimit limit{descriptors_max, descriptors_max};
    ::setrlimit(RLIMIT_NOFILE, &limit);
    ::prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);       // huge pages would blur the count of memory
    static Life life(cell, factor, place, record); // never destroyed, because a broken store may not close
    life.run();
    std::_Exit(0);
}

} // namespace soak
