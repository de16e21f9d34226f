// Any one disk is dispensable: each documented ring meets each fault, during traffic and across a restart.
//
// By default, each ring meets each fault on one disk. KVILT_DISK_FAULTS runs the cases whose name contains its value
// instead, and prints a table; `KVILT_DISK_FAULTS=disk` runs all of them. Times are printed, but never checked.
#include "../../../rings.hpp"
#include "checking_client.hpp"
#include <cstdio>
#include <future>

namespace {

using namespace disk_faults;

const RingKind kinds[] = {
    {.name = "README", .open = RingOf<documented::ReadmeRing>::open},
    {.name = "tutorial", .open = RingOf<documented::TutorialRing>::open},
    {.name = "Dynamo", .open = RingOf<presets::Dynamo>::open},
    {.name = "Riak", .open = RingOf<presets::Riak>::open},
    {.name = "Cassandra",
     .open = RingOf<presets::Cassandra>::open,
     .reads_are_fresh = false,
     .safe_level = ConsistencyLevel::quorum},
    {.name = "DynamoDb", .open = RingOf<presets::DynamoDb>::open, .has_leaders = true},
    {.name = "Mirrored", .open = RingOf<presets::Mirrored>::open, .has_leaders = true},
    {.name = "RedisCluster",
     .open = RingOf<presets::RedisCluster>::open,
     .has_leaders = true,
     .reads_are_fresh = false},
};

class Scenario {
public:
    Scenario(const RingKind& kind, DiskFault fault, std::size_t disk) : kind_(kind), fault_(fault), disks_(disk) {}

    Outcome run() {
        try {
            play();
        } catch (const Exception& failed) {
            outcome_.violations.push_back(phase_ + ": " + failed.error().message());
        }
        for (const CheckingClient& client : clients_) outcome_.add(client.outcome());
        return outcome_;
    }

private:
    void play() {
        open("creation");
        for (CheckingClient& client : clients_) client.load(*ring_);
        converge("loading");
        ring_->flush().value();

        traffic("first fault", true, [&] { disks_.fail(fault_); });
        traffic("first recovery", false, [&] { disks_.recover(); });
        converge("after the first recovery");
        ring_->flush().value();

        traffic("second fault", true, [&] { disks_.fail(fault_); });
        ring_->close();
        ring_.reset();
        disks_.restart();
        open("restart");
        traffic("after the restart", false, [] {});
        disks_.recover();
        converge("after the second recovery");
        if (fault_ == DiskFault::bit_flips && disks_.flipped_bits() < 2) outcome_.violations.push_back("no damage");
    }

    void open(const char* phase) {
        phase_ = phase;
        const auto began = Time::now();
        ring_ = kind_.open(disks_);
        outcome_.longest_open = std::max(outcome_.longest_open, Time::now() - began);
    }

    // Calls `event` while the clients run. Each then makes enough steps to visit all keys that it overwrites.
    void traffic(const char* phase, bool disk_will_fail, const std::function<void()>& event) {
        phase_ = phase;
        std::vector<std::jthread> threads;
        for (CheckingClient& client : clients_) {
            client.begin(phase, disk_will_fail);
            threads.emplace_back([&](const std::stop_token& event_is_over) {
                for (; !event_is_over.stop_requested(); std::this_thread::sleep_for(100us)) client.step(*ring_);
                for (int step = 0; step < 40; ++step, std::this_thread::sleep_for(20ms)) client.step(*ring_);
            });
        }
        std::this_thread::sleep_for(10ms);
        event();
        for (std::jthread& thread : threads) thread.request_stop();
    }

    void converge(const char* phase) {
        phase_ = phase;
        std::string problem;
        const bool is_whole = ring::eventually([&] {
            std::this_thread::sleep_for(200ms);
            return (problem = ring_->problem()).empty();
        });
        if (!is_whole) Result<void>(failure(Errc::unavailable, "converge", problem)).value();
        for (CheckingClient& client : clients_) {
            client.begin(phase, false);
            client.check_all(*ring_);
        }
    }

    const RingKind& kind_;
    DiskFault fault_;
    FaultyDisks disks_;
    std::unique_ptr<AnyRing> ring_{};
    std::array<CheckingClient, 2> clients_{{{kind_, "a"}, {kind_, "b"}}};
    std::string phase_{};
    Outcome outcome_{};
};

void print(const std::string& name, const Outcome& outcome) {
    const auto seconds = [](Time::duration time) { return std::chrono::duration<double>(time).count(); };
    std::printf("%-32s %3lu of %5lu requests failed, longest %.2f s, open() %.2f s\n", name.c_str(), outcome.failed,
                outcome.requests, seconds(outcome.longest), seconds(outcome.longest_open));
    std::fflush(stdout);
}

TEST_CASE("any one disk is dispensable") {
    const char* const wanted = std::getenv("KVILT_DISK_FAULTS");
    for (std::size_t round = 0; round < 2 * std::size(fault_names); ++round) {
        const std::size_t fault = round / 2;
        std::vector<std::pair<std::string, std::future<Outcome>>> running; // they mostly wait, so they run together
        for (std::size_t kind = 0; kind < std::size(kinds); ++kind) {
            const std::size_t disk = (kind + fault + round) % 2; // disk 0 also holds the store's own directory
            const std::string name =
                std::string(kinds[kind].name) + ", " + fault_names[fault] + ", disk " + std::to_string(disk);
            if (wanted != nullptr ? !name.contains(wanted) : round % 2 != 0) continue;
            const auto run = [=] { return Scenario(kinds[kind], static_cast<DiskFault>(fault), disk).run(); };
            running.emplace_back(name, std::async(std::launch::async, run));
        }
        for (auto& [name, future] : running) {
            const Outcome outcome = future.get();
            CHECK(outcome.requests > 1000);
            if (wanted != nullptr) print(name, outcome);
            for (const std::string& violation : outcome.violations) {
                const std::string message = name + ", " + violation;
                FAIL_CHECK(message);
            }
        }
    }
}

} // namespace
