// Checks the guarantees of remote::Etcd under server faults. KVILT_CAMPAIGN sets the number of runs, and KVILT_SEED the
// first seed.
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>
#include <kvilt/testing/detail/checkers/linearizability.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include "etcd/etcd_servers.hpp"
#include "fault_clients.hpp"
#include "fault_planted.hpp"
#include "server_faults.hpp"
#include <algorithm>
#include <atomic>
#include <future>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using OnEtcd = remote::Etcd;
using Accounts = Map<int, int, OnEtcd>;

// Runs that use the same servers, one after the other. `Store` is OnEtcd, or has a planted bug.
template <class Store>
class Campaign {
public:
    Campaign() {
        for (std::size_t n = 0; n < servers_.size(); ++n) { // each store begins with another member
            auto endpoints = servers_.endpoints();
            std::rotate(endpoints.begin(), endpoints.begin() + static_cast<std::ptrdiff_t>(n), endpoints.end());
            const remote::etcd::Options options{.endpoints = endpoints, .request_timeout = 400ms};
            stores_.emplace_back(until_answered([&] { return OnEtcd::open(options); }));
        }
    }

    // Returns an empty string, or what was wrong.
    std::string run(std::uint64_t seed) {
        faults::ServerFaults chaos(servers_, seed);
        std::vector<std::string> keys;
        for (int n = 0; n < 5; ++n) keys.push_back(std::to_string(seed) + "/" + std::to_string(n));
        faults::Clients clients(stores_, keys, seed);
        std::this_thread::sleep_for(200ms);
        const std::size_t victim = seed % 3 == 0 ? chaos.any_server() : servers_.leader().value_or(0);
        fault_ = chaos.inject(chaos.any_fault(), victim);
        std::this_thread::sleep_for(200ms);
        const sim::detail::Histories histories = clients.finish();
        counts_ += clients.counts();
        if (!clients.surprise().empty()) return clients.surprise();
        return sim::detail::check_keys(histories, check_);
    }

    // The same with transactions, which move money between accounts and count themselves. Each must happen once, never
    // in part, and not at all if it has failed.
    std::string run_transactions(std::uint64_t seed) {
        const std::string name = "bank " + std::to_string(seed);
        std::vector<Accounts> accounts; // through each store
        for (OnEtcd& store : stores_)
            accounts.push_back(until_answered([&] { return Map<int, int>::open(store, name); }));
        for (int n = 0; n <= 4; ++n)
            until_answered([&] { return accounts[0].put(n, n == 0 ? 0 : 100); }); // the first counts
        std::atomic<bool> done = false;
        std::atomic<int> succeeded = 0;
        std::atomic<int> unknown = 0;
        std::vector<std::future<std::string>> threads;
        for (std::size_t n = 0; n < 8; ++n)
            threads.push_back(std::async(std::launch::async, [&, n] {
                const std::size_t mine = n % stores_.size();
                for (int step = 0; !done; ++step) {
                    const auto moved = move_money(stores_[mine], accounts[mine], 1 + static_cast<int>(n) % 4, step);
                    succeeded += moved.has_value();
                    unknown += !moved && moved.error() == Errc::outcome_unknown;
                    if (const int sum = sum_of(accounts[mine]); sum != 400 && sum != -1)
                        return "the accounts have " + std::to_string(sum);
                }
                return std::string();
            }));
        faults::ServerFaults chaos(servers_, seed);
        fault_ = chaos.inject(chaos.any_fault(), servers_.leader().value_or(0));
        done = true;
        std::string wrong;
        for (auto& thread : threads) wrong += thread.get();
        transactions_ += static_cast<std::size_t>(succeeded);
        const int counted = until_answered([&] { return accounts[0].get(0); }).value();
        if (wrong.empty() && (counted < succeeded || counted > succeeded + unknown))
            return std::to_string(counted) + " transactions happened, but " + std::to_string(succeeded) +
                   " succeeded and " + std::to_string(unknown) + " got no answer";
        return wrong;
    }
    std::size_t transactions() const noexcept { return transactions_; }

    const std::string& fault() const noexcept { return fault_; }
    const faults::Counts& counts() const noexcept { return counts_; }

private:
    static Result<void> move_money(OnEtcd& store, Accounts& accounts, int from, int step) {
        const int to = 1 + (from + step % 3) % 4;
        return transact(store, [&](auto& t) -> Result<void> {
            for (const auto& [account, cents] : {std::pair(from, -7), std::pair(to, 7), std::pair(0, 1)}) {
                KVILT_TRY_ASSIGN(present, t.in(accounts).get(account));
                t.in(accounts).put(account, *present + cents);
            }
            return {};
        });
    }
    // Returns -1 if no server answers.
    static int sum_of(const Accounts& accounts) {
        try {
            int sum = 0;
            for (const auto& [account, cents] : accounts.query().at_least(1)) sum += cents;
            return sum;
        } catch (const Exception&) {
            return -1;
        }
    }

    EtcdServers servers_{{.heartbeat_ms = 50, .election_ms = 500, .first_user = faults::network().user_of_servers()}};
    std::vector<Store> stores_{};
    sim::detail::LinearizabilityChecker<> check_{};
    std::string fault_{};
    faults::Counts counts_{};
    std::size_t transactions_ = 0;
};

// Returns in how many of the runs the checker finds the bug.
template <faults::Bug bug>
std::uint64_t found_in(std::uint64_t runs) {
    Campaign<faults::Planted<OnEtcd, bug>> campaign;
    std::uint64_t found = 0;
    for (std::uint64_t seed = 1; seed <= runs; ++seed)
        found += campaign.run(seed).find("not linearizable") != std::string::npos;
    return found;
}

} // namespace

TEST_CASE("an etcd store stays linearizable under member failures and partitions") {
    if (!EtcdServers::installed()) return;
    Campaign<OnEtcd> campaign;
    const std::uint64_t first = from_environment("KVILT_SEED", 1);
    const std::uint64_t runs = from_environment("KVILT_CAMPAIGN", 3);
    std::uint64_t violations = 0;
    for (std::uint64_t seed = first; seed < first + runs; ++seed) {
        const std::string wrong = campaign.run(seed);
        CHECK_MESSAGE(wrong == "", "KVILT_SEED=" << seed << ", " << campaign.fault() << ": " << wrong);
        violations += !wrong.empty();
    }
    std::printf("etcd: %lu runs, %lu violations, %s\n", runs, violations, campaign.counts().text().c_str());
    for (std::uint64_t seed = first; seed < first + (runs + 2) / 3; ++seed) {
        const std::string wrong = campaign.run_transactions(seed);
        CHECK_MESSAGE(wrong == "", "transactions, KVILT_SEED=" << seed << ", " << campaign.fault() << ": " << wrong);
    }
    std::printf("etcd: %zu transactions in a third as many runs\n", campaign.transactions());
}

TEST_CASE("the checker catches bugs planted in the etcd client") {
    const std::uint64_t runs = from_environment("KVILT_CAMPAIGN", 0) / 5; // they need some luck
    if (!EtcdServers::installed() || runs == 0) return;
    const std::uint64_t time_outs = found_in<faults::Bug::time_outs_are_failures>(runs);
    const std::uint64_t stale_reads = found_in<faults::Bug::stale_reads>(runs);
    std::printf("etcd, of %lu runs each: %lu find time-outs called failures, %lu stale reads\n", runs, time_outs,
                stale_reads);
    CHECK(time_outs != 0);
    CHECK(stale_reads != 0);
}
