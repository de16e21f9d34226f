// Conformance tests: maps, tables and transactions.
#pragma once

#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "keys.hpp"
#include <algorithm>
#include <array>
#include <atomic>

namespace conformance {

struct Order {
    std::string user;
    int number = 0;
    int cents = 0;
    bool operator==(const Order&) const = default;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::number>>;

struct Job {
    int id = 0;
    std::string request;
    int due = 0;
    std::vector<int> queues{};
};
inline std::size_t request_length(const Job& job) { return job.request.size(); }
inline constexpr auto job_length = kvilt::computed<"length", 1, request_length>;
using Jobs = kvilt::Table<Job, kvilt::PrimaryKey<&Job::id>, kvilt::AutoIncrement, kvilt::Index<&Job::due>,
                          kvilt::UniqueIndex<&Job::request>, kvilt::Index<&Job::queues>, kvilt::Index<job_length>>;

template <class Suite>
void test_maps(Suite& suite) {
    using kvilt::Map;
    suite.test(covers<collections, Needs::a_store, compare_and_set>, "maps have names, keys and types of their own",
               [](auto& store) {
                   auto links = Map<std::string, Link>::open(store, "links").value();
                   auto names = Map<int, std::string>::open(store, "names").value();
                   CHECK(links.put_if_absent("a", {"example.org", 1}).value());
                   CHECK(!links.put_if_absent("a", {"example.com", 1}).value());
                   CHECK(links.update_and_get("a", [](Link& link) { ++link.hits; }).value() == Link{"example.org", 2});
                   CHECK(!links.update("b", [](Link& link) { ++link.hits; }).value());
                   names.put(7, "seven").value();
                   store.put("a", "the store's own").value();
                   CHECK(links.get("a").value() == Link{"example.org", 2});
                   CHECK(names.get(7).value() == "seven");
                   CHECK(store.get("a").value() == "the store's own");
                   CHECK(names.take(7).value() == "seven");
                   CHECK(!names.contains(7).value());
                   links.erase("a").value();
                   CHECK(!links.get("a").value());
                   CHECK(fails(Map<int, int>::open(store, "links"), kvilt::Errc::incompatible));
               });
    suite.test(covers<collections, Needs::a_store, compare_and_set, Needs::threads>,
               "threads that update a value in a map lose no change", [](auto& store) {
                   auto map = Map<std::string, int>::open(store, "map").value();
                   map.put("count", 0).value();
                   at_once(8, [&](std::size_t) {
                       for (int n = 0; n < 10; ++n) CHECK(map.update("count", [](int& count) { ++count; }).value());
                   });
                   CHECK(map.get("count").value() == 80);
               });
    suite.test(covers<collections, Needs::a_store, scan, erase_range>, "a map is scanned in the order of its keys",
               [](auto& store) {
                   auto map = Map<int, int>::open(store, "map").value();
                   auto other = Map<int, int>::open(store, "other").value();
                   for (const int n : {3, -4, 500, 0}) map.put(n, 2 * n).value();
                   other.put(1, 1).value();
                   const auto keys = [](auto pairs) {
                       std::vector<int> found;
                       for (const auto& [key, value] : pairs) found.push_back(key);
                       return found;
                   };
                   CHECK(keys(map.scan()) == std::vector{-4, 0, 3, 500});
                   CHECK(keys(map.scan().reverse()) == std::vector{500, 3, 0, -4});
                   CHECK(keys(map.query().at_least(-3).less_than(500)) == std::vector{0, 3});
                   CHECK(map.count().value() == 4);
                   const auto page = map.query().limit(3).page().value();
                   CHECK(keys(page.rows) == std::vector{-4, 0, 3});
                   CHECK(keys(map.query().after(page.next)) == std::vector{500});
                   CHECK(keys_of(store.scan(kvilt::all())).empty()); // shows no rows of maps
                   CHECK(map.pop_first().value() == std::pair(-4, -8));
                   map.erase(map.query().at_least(1).less_than(100)).value();
                   CHECK(keys(map.scan()) == std::vector{0, 500});
                   map.clear().value();
                   CHECK(keys(map.scan()).empty());
                   CHECK(keys(other.scan()) == std::vector{1});
               });
    suite.test(covers<collections, Needs::a_store, scan, compare_and_set, Needs::threads>,
               "of threads that take from a map each pair goes to one", [](auto& store) {
                   auto queue = Map<int, int>::open(store, "queue").value();
                   for (int n = 0; n < 40; ++n) queue.put(n, n).value();
                   std::atomic<int> taken = 0;
                   std::atomic<int> sum = 0;
                   at_once(4, [&](std::size_t) {
                       while (const auto pair = queue.pop_first().value()) ++taken, sum += pair->second;
                   });
                   CHECK(taken == 40);
                   CHECK(sum == 39 * 40 / 2);
               });
    suite.test_read(covers<apply, collections>, "a batch changes maps and keys together", [](auto& store, auto& f) {
        auto map = Map<int, std::string>::open(f.store, "map").value();
        map.put(1, "one").value();
        kvilt::Batch batch;
        batch.in(map).erase(1);
        batch.in(map).put(2, "two").value();
        batch.put("count", 1);
        store.apply(batch).value();
        CHECK(!f.in(map).get(1).value());
        CHECK(f.in(map).get(2).value() == "two");
        CHECK(store.template get<int>("count").value() == 1);
    });
}

template <class Suite>
void test_tables(Suite& suite) {
    suite.test_read(covers<collections>, "a map and a table find their rows by their keys", [](auto&, auto& f) {
        auto names = kvilt::Map<int, std::string>::open(f.owner_of_collections(), "names").value();
        auto orders = Orders::open(f.owner_of_collections(), "orders").value();
        for (const int n : {7, 8}) {
            names.put(n, std::to_string(n)).value();
            orders.put({"ann", n, 100 * n}).value();
        }
        erase_from(f.store, names, 8);
        erase_from(f.store, orders, "ann", 8);
        const auto bound_names = f.in(names);
        const auto bound_orders = f.in(orders);
        CHECK(bound_names.get(7).value() == "7");
        CHECK(!bound_names.contains(8).value());
        CHECK(bound_orders.get("ann", 7).value() == Order{"ann", 7, 700});
        CHECK(!bound_orders.contains("ann", 8).value());
        if constexpr (Suite::has(scan)) {
            CHECK(bound_names.query().count().value() == 1);
            CHECK(bound_orders.query("ann").first().value() == Order{"ann", 7, 700});
        }
    });
    suite.test(covers<collections, Needs::a_store, scan, apply, Needs::threads>, "indexes find rows", [](auto& store) {
        auto jobs = Jobs::open(store, "jobs").value();
        for (int id = 1; id <= 9; ++id) jobs.put({id, "job " + std::to_string(id), id % 3}).value();
        CHECK(jobs.template by<&Job::due>(1).count().value() == 3);
        CHECK(fails(jobs.put({10, "job 4", 0}), kvilt::Errc::exists));
        at_once(4, [&](std::size_t thread) {
            for (int id = 1; id <= 9; ++id)
                jobs.update(id, [&](Job& job) { job.due = static_cast<int>(thread); }).value();
        });
        std::uint64_t rows = 0;
        for (int due = 0; due < 4; ++due) rows += jobs.template by<&Job::due>(due).count().value();
        CHECK(rows == 9);
        CHECK(jobs.verify().ok());
        CHECK(jobs.template by<&Job::request>("job 4").first().value()->id == 4);
    });
    suite.test(covers<collections, Needs::a_store, scan, apply, Needs::threads>,
               "concurrent inserts get distinct ids, and an index finds each of their rows once", [](auto& store) {
                   auto jobs = Jobs::open(store, "jobs").value();
                   std::array<int, 21> ids{};
                   at_once(4, [&](std::size_t thread) {
                       const int queue = static_cast<int>(thread);
                       for (int n = 0; n < 5; ++n)
                           ids[static_cast<std::size_t>(5 * queue + n)] =
                               jobs.insert({0, std::to_string(5 * queue + n), 0, {queue, queue + 1}}).value();
                   });
                   CHECK(jobs.template by<&Job::queues>(1).count().value() == 10);
                   CHECK(jobs.template by<&Job::queues>().between(1, 2).count().value() == 15);
                   CHECK(jobs.template by<job_length>(2).count().value() == 10);
                   CHECK(jobs.verify().value() == 20);
                   jobs.clear().value();
                   ids.back() = jobs.insert({}).value();
                   std::ranges::sort(ids);
                   CHECK((ids.front() == 1 && std::ranges::adjacent_find(ids) == ids.end()));
                   if (!kvilt::detail::collections::is_remote(kvilt::detail::BackendAccess::backend(store)))
                       CHECK(ids.back() == 21);
               });
}

template <class Suite>
void test_transactions(Suite& suite) {
    suite.test(covers<transact, collections, scan, Needs::threads>, "transactions lose no money, and see all of it",
               [](auto& store) {
                   auto accounts = kvilt::Map<int, int>::open(store, "accounts").value();
                   for (int n = 0; n < 5; ++n) accounts.put(n, 100).value();
                   at_once(6, [&](std::size_t thread) {
                       for (int n = 0; n < 10; ++n) {
                           const int from = static_cast<int>(thread) % 5;
                           const int to = (from + 1 + n % 4) % 5;
                           kvilt::transact(store, [&](auto& t) {
                               t.in(accounts).put(from, *t.in(accounts).get(from).value() - 7);
                               t.in(accounts).put(to, *t.in(accounts).get(to).value() + 7);
                           }).value();
                           const int sum = kvilt::transact(store, [&](auto& t) {
                                               int cents = 0;
                                               for (const auto& [key, value] : t.in(accounts).scan()) cents += value;
                                               return cents;
                                           }).value();
                           CHECK(sum == 500);
                       }
                   });
               });
    suite.test(covers<transact, Needs::threads>, "a transaction runs again if what it has read has changed",
               [](auto& store) {
                   store.put("seen", 1).value();
                   int runs = 0;
                   kvilt::transact(store, [&](auto& t) {
                       const int seen = *t.template get<int>("seen").value();
                       if (++runs == 1) at_once(1, [&](std::size_t) { store.put("seen", 2).value(); });
                       t.put("copy", seen);
                   }).value();
                   CHECK(runs == 2);
                   CHECK(store.template get<int>("copy").value() == 2);
               });
    suite.test(covers<transact>, "an explicit transaction commits, conflicts or rolls back", [](auto& store) {
        auto winner = kvilt::begin_transaction(store).value();
        auto loser = kvilt::begin_transaction(store).value();
        CHECK(winner.put_if_absent("key", "winner").value());
        CHECK(loser.put_if_absent("key", "loser").value());
        winner.commit().value();
        CHECK(fails(loser.commit(), kvilt::Errc::conflict));
        loser = kvilt::begin_transaction(store).value();
        loser.erase("key");
        loser.rollback().value();
        CHECK(fails(loser.commit(), kvilt::Errc::closed));
        CHECK(store.get("key").value() == "winner");
    });
    suite.test(covers<transact>, "a transaction that fails changes nothing", [](auto& store) {
        const kvilt::Result<int> result = kvilt::transact(store, [](auto& t) -> kvilt::Result<int> {
            t.put("key", "value");
            return kvilt::failure(kvilt::Errc::invalid_argument, "test", "changed its mind");
        });
        CHECK(fails(result, kvilt::Errc::invalid_argument));
        CHECK(!store.get("key").value());
    });
    suite.test(covers<transact>, "a write whose error is ignored fails the transaction", [](auto& store) {
        store.put("number", 7).value();
        const std::string row_key = std::string(kvilt::detail::row_marker) + "a";
        for (int which = 0; which < 5; ++which) {
            kvilt::Batch batch;
            batch.erase(row_key);
            const auto result = kvilt::transact(store, [&](auto& t) {
                t.put("key", "value");
                if (which == 0) t.put(row_key, "");
                if (which == 1) t.erase(row_key);
                if (which == 2) static_cast<void>(t.put_if_absent(row_key, ""));
                if (which == 3) static_cast<void>(t.apply(batch));
                if (which == 4) static_cast<void>(t.compare_and_set("number", 7L, 8L));
            });
            CHECK(fails(result, which == 4 ? kvilt::Errc::incompatible : kvilt::Errc::invalid_argument));
            CHECK(!store.get("key").value());
        }
    });
}

} // namespace conformance
