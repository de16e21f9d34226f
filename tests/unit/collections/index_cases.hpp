// Tests of tables that run on a Database, and on hash shards, which cannot be one because they have no scans.
#pragma once

#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "orders.hpp"
#include <thread>

namespace index_cases {

using namespace kvilt;
using collections_test::Order, collections_test::OrdersWith;

using Plain = OrdersWith<>;
using Orders = OrdersWith<kvilt::Index<&Order::status>>;
using MoreOrders = OrdersWith<UniqueIndex<&Order::cents>, kvilt::Index<&Order::status, &Order::cents>>;

template <class Rows>
std::string ids_in(Rows rows) {
    std::string text;
    for (const Order& order : rows) text += order.user + std::to_string(order.id) + ' ';
    return text;
}

template <class S>
std::size_t pairs_in(S& store) {
    const auto& node = detail::BackendAccess::backend(store);
    std::size_t pairs = 0;
    for (std::size_t shard = 0; shard < detail::collections::shard_count(node); ++shard)
        for (auto scan = detail::collections::shard_cursor(node, shard, all()); scan.next();)
            pairs += !detail::collections::is_catalogue_key(scan.key());
    return pairs;
}

template <class S>
void check_index_life(S store) {
    {
        auto plain = Plain::open(store, "orders").value();
        for (int n = 0; n < 2'500; ++n)
            plain.put({std::to_string(n % 50), n, n % 10 == 0 ? "open" : "paid", n}).value();
    }
    CHECK(pairs_in(store) == 2'500);
    {
        auto orders = Orders::open(store, "orders").value();
        CHECK(ids_in(orders.template by<&Order::status>("open").limit(3)) == "00 050 0100 ");
        CHECK(orders.verify().value() == 2'500);
    }
    CHECK(pairs_in(store) == 5'000);
    {
        auto orders = MoreOrders::open(store, "orders").value();
        CHECK(orders.template by<&Order::cents>(77).first().value()->id == 77);
        CHECK(orders.verify().value() == 2'500);
    }
    CHECK(pairs_in(store) == 10'000);
    {
        auto plain = Plain::open(store, "orders").value();
        CHECK(plain.put({"new", 1, "open", 77}).error() == Errc::exists);
        CHECK(plain.drop_index({"status"}).value());
        CHECK(plain.drop_index({"cents"}).value());
        CHECK(plain.drop_index({"status", "cents"}).value());
        CHECK(!plain.drop_index({"cents"}).value());
        plain.put({"new", 1, "open", 77}).value();
    }
    CHECK(pairs_in(store) == 2'501);
    CHECK(MoreOrders::open(store, "orders").error() == Errc::exists);
    Plain::open(store, "orders").value().erase("new", 1).value();
    CHECK(MoreOrders::open(store, "orders").value().verify().value() == 2'500);
    CHECK(drop_table(store, "orders").value());
    CHECK(pairs_in(store) == 0);
}

template <class S>
void check_concurrent_index_build(S store) {
    constexpr int rows = 400;
    {
        auto plain = Plain::open(store, "orders").value();
        for (int n = 0; n < rows; ++n) plain.put({std::to_string(n % 7), n, "open", n}).value();
    }
    std::vector<std::thread> threads;
    for (int thread = 0; thread < 4; ++thread)
        threads.emplace_back([&, thread] {
            auto orders = MoreOrders::open(store, "orders").value();
            for (int n = thread % 2; n < rows; n += 2) { // two threads for each row
                const auto change = [&](Order& order) { order.status += static_cast<char>('a' + thread); };
                REQUIRE(orders.update(std::to_string(n % 7), n, change).value());
                const auto moved = orders.put({"moved", thread, "open", -(n % 10)}); // often refused
                REQUIRE((moved || moved.error() == Errc::exists));
            }
        });
    for (std::thread& thread : threads) thread.join();
    auto orders = MoreOrders::open(store, "orders").value();
    CHECK(orders.verify().value() >= rows);
    for (int n = 0; n < rows; ++n) CHECK(orders.get(std::to_string(n % 7), n).value()->status.size() == 6);
}

template <class S>
void check_records_of_erases(S store, S elsewhere) {
    auto plain = Plain::open(store, "plain").value();
    auto orders = Orders::open(store, "orders").value();
    for (int n = 0; n < 300; ++n) {
        for (const char* user : {"ann", "bob", "carl"}) plain.put({user, n, "open", n}).value();
        orders.put({"ann", n, "open", n}).value();
    }
    const auto records_of = [&](auto erase) {
        const std::uint64_t before = store.stats().sequence;
        erase().value();
        return store.stats().sequence - before;
    };
    CHECK(records_of([&] { return plain.erase(plain.query("bob").at_least(100), {.sync = true}); }) == 1);
    CHECK(plain.query("bob").count().value() == 100);
    transact(store, [&](auto& t) {
        const auto own = t.in(orders);
        auto rows = t.in(plain);
        rows.erase(rows.query("ann")).value();
        rows.put({"ann", 1'000}).value();
        CHECK(rows.query("ann").count().value() == 1);
        CHECK(own.query("ann").count().value() == 300);
    }).value();
    CHECK(plain.verify().value() == 1 + 100 + 300);
    CHECK(records_of([&] { return plain.clear(); }) <= 2 * store.stats().shards);
    CHECK(records_of([&] { return orders.clear(); }) <= 3 * store.stats().shards);
    CHECK(orders.verify().value() + plain.verify().value() == 0);

    orders.put({"ann", 1, "open"}).value();
    CHECK(Orders::open(store, "others").value().erase(orders.query("ann")).error() == Errc::invalid_argument);
    CHECK(Orders::open(elsewhere, "orders").value().erase(orders.query("ann")).error() == Errc::invalid_argument);
    CHECK(orders.verify().value() == 1);
}

template <class S>
void check_erase_during_updates(S store) {
    auto orders = Orders::open(store, "orders").value();
    for (int n = 0; n < 1'000; ++n) orders.put({"ann", n, "open", n}).value();
    std::uint64_t paid = 0;
    std::thread payer([&, own = orders]() mutable {
        for (int n = 1'000; n-- > 0;) paid += own.update("ann", n, [](Order& order) { order.status = "paid"; }).value();
    });
    orders.erase(orders.template by<&Order::status>("open")).value();
    payer.join();
    CHECK(orders.template by<&Order::status>("paid").count().value() == paid);
    CHECK(orders.verify().value() == paid);
}

template <class S>
void check_indexes_in_transaction(S store) {
    auto orders = MoreOrders::open(store, "orders").value();
    for (int id = 1; id <= 6; ++id) orders.put({"ann", id, "open", id}).value();
    int runs = 0;
    transact(store, [&](auto& t) {
        auto own = t.in(orders);
        own.erase("ann", 6).value();
        own.put({"ann", 7, "open", 6}).value();
        std::string seen;
        for (const Order& order : own.template by<&Order::status>("open")) {
            seen += std::to_string(order.id) + order.status + ' ';
            own.erase("ann", 7).value();
            for (int id = 1; id <= 5; ++id)
                CHECK(own.update("ann", id, [](Order& each) { each.status = "paid"; }).value());
        }
        CHECK(seen == (runs == 0 ? "1open 2open 3open 4open 5open 7open " : "2open 3open 4open 5open 7open "));
        CHECK(ids_in(own.template by<&Order::status>("open")) == "");
        const auto change = [&] { orders.update("ann", 1, [](Order& order) { order.status = "lost"; }).value(); };
        if (++runs == 1) std::thread(change).join();
    }).value();
    CHECK(runs == 2);
    const auto clash = [&](auto& t) {
        t.in(orders).put({"ann", 8, "open", 8});
        t.in(orders).put({"ann", 9, "open", 8});
    };
    CHECK(transact(store, clash).error() == Errc::exists);
    CHECK(ids_in(orders.template by<&Order::status>("paid")) == "ann1 ann2 ann3 ann4 ann5 ");
    CHECK(orders.verify().value() == 5);
}

template <class S>
void check_table_in_transaction(S store) {
    auto orders = Plain::open(store, "orders").value();
    for (const int id : {1, 3, 5}) orders.put({"ann", id, "open", 10}).value();
    int runs = 0;
    transact(store, [&](auto& t) {
        CHECK(t.in(orders).get("ann", 3).value() == Order{"ann", 3, "open", 10});
        t.in(orders).put({"ann", 4, "open", 7});
        t.in(orders).erase("ann", 3);
        CHECK(ids_in(t.in(orders).query("ann").at_least(2).reverse()) ==
              (runs == 0 ? "ann5 ann4 " : "ann5 ann4 ann2 "));
        CHECK(t.in(orders).update("ann", 5, [](Order& order) { order.cents = 0; }).value());
        const auto write = [&] {
            orders.put({"bob", 2, "open", 1}).value(); // in another partition
            orders.put({"ann", 2, "open", 1}).value();
        };
        if (++runs == 1) std::thread(write).join();
    }).value();
    CHECK(runs == 2);
    CHECK(ids_in(orders.query("ann")) == "ann1 ann2 ann4 ann5 ");
    CHECK(orders.get("ann", 5).value()->cents == 0);
}

} // namespace index_cases
