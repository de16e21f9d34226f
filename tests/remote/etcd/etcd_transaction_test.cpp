#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../compositions/collections/transactions_of_threads.hpp"
#include "../../unit/error_of.hpp"
#include "etcd_servers.hpp"
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE("a transaction on etcd") {
    if (!EtcdServers::installed()) return;
    using Config = remote::Etcd;
    EtcdServers servers({.members = 1});
    ManualClock clock;
    Config bank =
        Config::open(
            {.endpoints = servers.endpoints(), .prefix = "bank/", .request_timeout = patience, .clock = &clock})
            .value();
    auto accounts = Map<int, int>::open(bank, "accounts").value();

    SUBCASE("conserves money under concurrent transfers") {
        constexpr int count = 6;
        for (int n = 0; n < count; ++n) accounts.put(n, 100).value();
        std::vector<std::jthread> threads;
        for (int thread = 0; thread < 4; ++thread)
            threads.emplace_back([&, thread] {
                for (int n = 0; n < 25; ++n)
                    transact(bank, [&](auto& t) {
                        const int from = (thread + n) % count;
                        const int to = (thread * 3 + n * 5 + 1) % count;
                        t.in(accounts).update(from, [](int& cents) { cents -= 7; }).value();
                        t.in(accounts).update(to, [](int& cents) { cents += 7; }).value();
                    }).value();
            });
        threads.clear();
        int sum = 0;
        for (const auto& [number, cents] : accounts.scan()) sum += cents;
        CHECK(sum == count * 100);
    }

    SUBCASE("can be explicit, and is rolled back when its store closes") {
        accounts.put(1, 100).value();
        auto winner = begin_transaction(bank).value();
        auto loser = begin_transaction(bank).value();
        for (auto* t : {&winner, &loser}) t->in(accounts).update(1, [](int& cents) { ++cents; }).value();
        CHECK(accounts.get(1).value() == 100);
        winner.commit().value();
        CHECK(error_of(loser.commit()) == Errc::conflict);
        CHECK(accounts.get(1).value() == 101);

        auto late = begin_transaction(bank).value();
        const auto rows = late.in(accounts).scan();
        bank.close().value();
        CHECK(error_of(late.commit()) == Errc::closed);
    }

    SUBCASE("sees the remaining TTL of stored values and of its own writes") {
        using std::chrono::hours;
        accounts.put(1, 100, {.expires_in = hours(10)}).value();
        clock.advance(hours(1));
        transact(bank, [&](auto& t) {
            t.in(accounts).put(2, 100, {.expires_in = hours(5)}).value();
            CHECK(t.in(accounts).ttl(1).value() == hours(9));
            CHECK(t.in(accounts).ttl(2).value() == hours(5));
        }).value();
    }

    // Runs a transaction that reads by `read`, and meanwhile `change` once. Returns how often it ran.
    const auto runs_with = [&](auto read, auto change) {
        int runs = 0;
        transact(bank, [&](auto& t) {
            read(t);
            if (runs++ == 0) std::jthread([&] { change(); }).join();
            t.put("result", "written");
        }).value();
        return runs;
    };
    const auto get_a = [](auto& t) { (void)t.get("a").value(); };
    const auto scan_all = [](auto& t) {
        for (const auto& [key, value] : t.scan(range("a", "m"))) (void)key;
    };

    SUBCASE("retries when another write changes its read set") {
        CHECK(runs_with(get_a, [] {}) == 1);
        CHECK(runs_with(get_a, [&] { bank.put("a", "1").value(); }) == 2);
        CHECK(runs_with(get_a, [&] { bank.put("a", "1").value(); }) == 2);
        CHECK(runs_with(get_a, [&] { bank.erase("a").value(); }) == 2);
        CHECK(runs_with(get_a, [&] { bank.put("b", "1").value(); }) == 1);
    }

    SUBCASE("retries when another write affects a range it scanned") {
        for (const char* key : {"b", "d", "z"}) bank.put(key, "1").value();
        CHECK(runs_with(scan_all, [&] { bank.put("c", "1").value(); }) == 2);
        CHECK(runs_with(scan_all, [&] { bank.put("d", "2").value(); }) == 2);
        CHECK(runs_with(scan_all, [&] { bank.erase("b").value(); }) == 2);
        CHECK(runs_with(scan_all, [&] { bank.put("z", "2").value(); }) == 1);
        CHECK(runs_with(scan_all, [&] { accounts.put(1, 1).value(); }) == 1);
    }

    SUBCASE("can read and write thousands of entries") {
        Batch batch;
        for (int n = 0; n < 10'000; ++n) batch.put("b" + std::to_string(10'000 + n), "1");
        bank.apply(batch).value();
        CHECK(runs_with(scan_all, [] {}) == 1);
        CHECK(runs_with(scan_all, [&] { bank.erase("b12345").value(); }) == 2);
        const auto rewrite = [](auto& t) {
            for (const auto& [key, value] : t.template scan<std::string>(range("a", "m"))) t.put(key, "2");
        };
        transact(bank, rewrite).value();
        CHECK(bank.get("b19999").value() == "2");
    }

    SUBCASE("retries when a value it read expires") {
        using namespace std::chrono_literals;
        bank.put("a", "1", {.expires_in = 1h}).value();
        CHECK(runs_with(get_a, [&] { clock.advance(1h); }) == 2);
    }
}

TEST_CASE("concurrent transactions on etcd are serializable") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    auto store = remote::Etcd::open({.endpoints = servers.endpoints(), .request_timeout = patience}).value();
    CHECK(transactions::play(std::move(store), transactions::run_count(5)) == "");
}
