// Checks the guarantees of remote::Redis, including which writes a failover may lose. KVILT_CAMPAIGN sets the number of
// runs, and KVILT_SEED the first seed.
#include <kvilt/redis.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include "failover_checker.hpp"
#include "fault_clients.hpp"
#include "fault_planted.hpp"
#include "redis/redis_servers.hpp"
#include "server_faults.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using OnRedis = remote::Redis;

// Runs that use the same servers, one after the other. `Store` is OnRedis, or has a planted bug.
template <class Store>
class Campaign {
public:
    explicit Campaign(std::size_t replicas_min = 0) {
        const remote::Redis::Options options{.endpoints = servers_.endpoints(),
                                             .request_timeout = 400ms,
                                             .replicas_min = replicas_min,
                                             .replicas_time_max = 200ms};
        stores_.emplace_back(until_answered([&] { return OnRedis::open(options); }));
    }

    // Returns an empty string, or what was wrong.
    std::string run(std::uint64_t seed) {
        faults::ServerFaults chaos(servers_, seed);
        std::vector<std::string> keys;
        for (int n = 0; n < 9; ++n) keys.push_back(std::to_string(seed) + "/" + std::to_string(n));
        const auto before = settled_owners();
        faults::Clients clients(stores_, keys, seed);
        // Let the replicas lag for a moment, so that a client that reads from them is caught.
        for (std::size_t n = 0; n < servers_.size(); ++n)
            if (!servers_.is_master(n)) servers_.ask(n, "CLIENT PAUSE 100 WRITE");
        std::this_thread::sleep_for(200ms);
        const auto masters = servers_.masters();
        const std::size_t victim = seed % 3 == 0 ? chaos.any_server() : masters[seed % masters.size()];
        faults::Failover failover{.copied_us = faults::now_us()};
        servers_.wait_for_copies();
        failover.begin_us = faults::now_us();
        const auto at_begin = servers_.owners();
        fault_ = chaos.inject(chaos.any_fault(), victim);
        const auto at_end = settled_owners();
        failover.end_us = faults::now_us();
        std::this_thread::sleep_for(200ms);
        const sim::detail::Histories histories = clients.finish();
        const auto after = servers_.owners();
        counts_ += clients.counts();
        if (!clients.surprise().empty()) return clients.surprise();
        for (const auto& [key, operations] : histories) {
            const std::size_t shard = std::prev(before.upper_bound(remote::redis::detail::slot_of(key)))->first;
            // A server that waited for the processor has failed, too, but nobody knows when.
            if (before.at(shard) != at_begin.at(shard) || at_end.at(shard) != after.at(shard)) continue;
            const bool failed_over = before.at(shard) != after.at(shard);
            const std::string wrong = failed_over ? checker_.check(operations, failover) : linearizable_(operations);
            if (!wrong.empty()) return "key " + key + ": " + wrong;
            failovers_ += failed_over;
            lost_ += failed_over && checker_.lost();
        }
        return {};
    }

    const std::string& fault() const noexcept { return fault_; }
    std::string text() const {
        return counts_.text() + "; of " + std::to_string(failovers_) + " keys whose replica took over, " +
               std::to_string(lost_) + " have lost an acknowledged write";
    }
    std::size_t lost() const noexcept { return lost_; }

private:
    // Returns the owners once their predecessors have stepped down. On a busy machine, a failover can happen at any
    // time.
    std::map<std::size_t, std::string> settled_owners() {
        auto owners = servers_.owners();
        servers_.wait_until_healthy();
        return owners;
    }

    RedisServers servers_{{.node_timeout_ms = 500, .first_user = faults::network().user_of_servers()}};
    std::vector<Store> stores_{};
    sim::detail::LinearizabilityChecker<> linearizable_{};
    faults::FailoverChecker checker_{};
    std::string fault_{};
    faults::Counts counts_{};
    std::size_t failovers_ = 0;
    std::size_t lost_ = 0;
};

// Returns in how many of the runs the checkers find the bug.
template <faults::Bug bug>
std::uint64_t found_in(std::uint64_t runs) {
    // Waiting for a replica leaves more writes without an answer, but hides stale reads.
    Campaign<faults::Planted<OnRedis, bug>> campaign(bug == faults::Bug::stale_reads ? 0 : 1);
    std::uint64_t found = 0;
    for (std::uint64_t seed = 1; seed <= runs; ++seed) found += campaign.run(seed).starts_with("key ");
    return found;
}

} // namespace

TEST_CASE("a Redis Cluster store loses only its latest writes and only on failover") {
    if (!RedisServers::installed()) return;
    std::uint64_t violations = 0;
    const auto run = [&](Campaign<OnRedis>& campaign, std::uint64_t runs) {
        const std::uint64_t first = from_environment("KVILT_SEED", 1);
        for (std::uint64_t seed = first; seed < first + runs; ++seed) {
            const std::string wrong = campaign.run(seed);
            CHECK_MESSAGE(wrong == "", "KVILT_SEED=" << seed << ", " << campaign.fault() << ": " << wrong);
            violations += !wrong.empty();
            if (std::getenv("VERBOSE"))
                std::printf("%lu: %s, %s\n", seed, campaign.fault().c_str(), campaign.text().c_str());
        }
        std::printf("Redis Cluster: %lu runs, %lu violations, %s\n", runs, violations, campaign.text().c_str());
    };
    const std::uint64_t runs = from_environment("KVILT_CAMPAIGN", 3);
    Campaign<OnRedis> campaign;
    run(campaign, runs);
    if (runs < 10) return;
    Campaign<OnRedis> waiting(1); // each write waits for a replica
    run(waiting, runs);
    CHECK(waiting.lost() == 0);
}

TEST_CASE("the checker catches bugs planted in the Redis client") {
    const std::uint64_t runs = from_environment("KVILT_CAMPAIGN", 0) / 5; // they need some luck
    if (!RedisServers::installed() || runs == 0) return;
    const std::uint64_t time_outs = found_in<faults::Bug::time_outs_are_failures>(runs);
    const std::uint64_t stale_reads = found_in<faults::Bug::stale_reads>(runs);
    std::printf("Redis Cluster, of %lu runs each: %lu find time-outs called failures, %lu stale reads\n", runs,
                time_outs, stale_reads);
    CHECK(time_outs != 0);
    CHECK(stale_reads != 0);
}
