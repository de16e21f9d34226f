// Tests tables: rows and keys, queries with conditions and pagination, and the placement of rows on shards.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <doctest/doctest.h>

#include "../../compositions/history/history_generator.hpp"
#include "../../databases/every_store.hpp"
#include "orders.hpp"
#include <algorithm>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using namespace collections_test;

namespace {

using Orders = OrdersWith<>;

// A key of three members, among them unsigned ones.
struct Message {
    std::uint8_t room = 0;
    std::string thread;
    std::uint16_t number = 0;
    bool operator==(const Message&) const = default;
};
using Messages = Table<Message, PrimaryKey<&Message::room, &Message::thread, &Message::number>>;

template <class Rows>
std::string ids_in(Rows&& rows) {
    std::string text;
    for (const Order& order : rows) text += std::to_string(order.id) + ' ';
    return text;
}
template <class Rows>
std::string names_in(Rows rows) {
    std::string text;
    for (const Message& message : rows) text += message.thread + std::to_string(message.number) + ' ';
    return text;
}

} // namespace

TEST_CASE_ON(every_store, "a range query finds January's orders") {
    Database store = site.open();
    auto orders = Orders::open(store, "orders").value();
    orders.put({"1001", 20231231, "paid", 5}).value();
    orders.put({"1001", 20240115, "open", 10}).value();
    orders.put({"1001", 20240131, "open", 20}).value();
    orders.put({"1001", 20240201, "open", 30}).value();
    orders.put({"1002", 20240115, "open", 40}).value();
    CHECK(ids_in(orders.query("1001").between(20240101, 20240131)) == "20240115 20240131 ");
    CHECK(orders.get("1001", 20240115).value() == Order{"1001", 20240115, "open", 10});
    CHECK(!orders.get("1001", 7).value());
    CHECK(orders.update("1001", 20240115, [](Order& order) { order.cents += 5; }).value());
    CHECK(orders.get("1001", 20240115).value()->cents == 15);
    orders.erase("1001", 20240115).value();
    orders.erase("1001", 20240115, {}).value();
    CHECK(ids_in(orders.query("1001")) == "20231231 20240131 20240201 ");
    CHECK(ids_in(orders.scan()) == "20231231 20240131 20240201 20240115 ");
    CHECK(ids_in(orders.scan().reverse()) == "20240115 20240201 20240131 20231231 ");
}

TEST_CASE_ON(every_store, "a query can be made step by step") {
    Database store = site.open();
    auto orders = Orders::open(store, "orders").value();
    for (const int id : {1, 2, 3, 4, 5}) orders.put({"ann", id}).value();
    auto query = orders.query("ann");
    query = query.at_least(2);
    query = query.reverse().limit(3);
    CHECK(ids_in(query) == "5 4 3 ");
    query = query.less_than(4);
    CHECK(ids_in(query) == "3 2 ");
    CHECK(query.count().value() == 2);
    CHECK(ids_in(query.limit(1)) == "3 ");
    CHECK(ids_in(query) == "3 2 ");
}

TEST_CASE_ON(every_store, "an update reports whether it wrote and may create or erase rows") {
    Database store = site.open();
    auto orders = Orders::open(store, "orders").value();
    const auto pay = [](Order& order) {
        if (order.status == "paid") return false;
        order.status = "paid";
        return true;
    };
    CHECK(!orders.update("ann", 1, pay).value());
    CHECK(orders.put_if_absent({"ann", 1, "open", 10}).value());
    CHECK(!orders.put_if_absent({"ann", 1, "open", 20}).value());
    CHECK(orders.update("ann", 1, pay).value());
    CHECK(!orders.update("ann", 1, pay).value());

    const auto add = [](std::optional<Order>& order) {
        if (!order) order.emplace("ann", 2);
        order->cents += 5;
    };
    CHECK(orders.update("ann", 2, add).value());
    CHECK(orders.update("ann", 2, add).value());
    CHECK(orders.get("ann", 2).value()->cents == 10);
    CHECK(orders.update("ann", 2, [](std::optional<Order>& order) { order.reset(); }).value());
    CHECK(!orders.update("ann", 2, [](std::optional<Order>& order) { order.reset(); }).value());
    CHECK(!orders.contains("ann", 2).value());

    const auto moved = orders.update("ann", 1, [](Order& order) { order.id = 2; });
    CHECK(moved.error() == Errc::invalid_argument);
    CHECK(orders.take("ann", 1).value()->status == "paid");
    CHECK(!orders.take("ann", 1).value());
}

TEST_CASE_ON(every_store, "conditions narrow a query and out-of-range integers sort outside all rows") {
    Database store = site.open();
    auto messages = Messages::open(store, "messages").value();
    for (const char* thread : {"a", "ab", "b"})
        for (const int number : {0, 1, 300, 65'535})
            messages.put({7, thread, static_cast<std::uint16_t>(number)}).value();
    messages.put({8, "a", 1}).value();
    CHECK(names_in(messages.query(7, "ab")) == "ab0 ab1 ab300 ab65535 ");
    CHECK(names_in(messages.query(7, "ab", 300)) == "ab300 ");
    CHECK(names_in(messages.query(7, "ab", 70'000)) == "");
    CHECK(names_in(messages.query(263)) == "");
    CHECK(names_in(messages.query(263).at_least("a").reverse()) == "");
    CHECK(names_in(messages.query(7, "ab").at_least(1).less_than(300)) == "ab1 ");
    CHECK(names_in(messages.query(7, "ab").between(1, 300).reverse()) == "ab300 ab1 ");
    CHECK(names_in(messages.query(7, "ab").between(-5, 1)) == "ab0 ab1 ");
    CHECK(names_in(messages.query(7, "ab").between(300, 1 << 20)) == "ab300 ab65535 ");
    CHECK(names_in(messages.query(7, "ab").less_than(-1)) == "");
    CHECK(names_in(messages.query(7, "ab").between(-5, -1).reverse()) == "");
    CHECK(names_in(messages.query(7, "ab").at_least(65'536)) == "");
    CHECK(names_in(messages.query(7, "ab").at_least(65'536).less_than(70'000).reverse()) == "");
    CHECK(names_in(messages.query(7, "ab").at_least(300).at_least(1)) == "ab300 ab65535 ");
    CHECK(names_in(messages.query(7, "ab").at_least(300).less_than(2)) == "");
    CHECK(names_in(messages.query(7).prefix("a").limit(5)) == "a0 a1 a300 a65535 ab0 ");
    CHECK(names_in(messages.query(7).prefix("ab").reverse().limit(1)) == "ab65535 ");
    CHECK(names_in(messages.query(7).between("ab", "ab")) == "ab0 ab1 ab300 ab65535 ");
    CHECK(names_in(messages.query(7).less_than("ab").limit(0)) == "");
    CHECK(messages.query(7, "b").reverse().first().value() == Message{7, "b", 65'535});
    CHECK(!messages.query(9).first().value());
}

TEST_CASE_ON(every_store, "a page token leads to the next page and to no other rows") {
    Database store = site.open();
    auto orders = Orders::open(store, "orders").value();
    auto others = Orders::open(store, "others").value();
    for (int id = 0; id < 10; ++id) {
        orders.put({"ann", id}).value();
        others.put({"ann", id}).value();
    }
    for (const bool reverse : {false, true}) {
        const auto ask = [&](const PageToken& token) {
            auto query = orders.query("ann").at_least(1).after(token);
            return (reverse ? query.reverse() : query).limit(3);
        };
        std::vector<std::int64_t> ids;
        PageToken token;
        do {
            const auto page = ask(token).page().value();
            CHECK(page.rows.size() == 3);
            for (const Order& order : page.rows) ids.push_back(order.id);
            token = page.next;
            if (!token.empty()) CHECK(ids_in(ask(token)).size() == 6);
            const char* const url_safe = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
            CHECK(token.text().find_first_not_of(url_safe) == std::string::npos);
        } while (!token.empty());
        if (reverse) std::reverse(ids.begin(), ids.end());
        CHECK(ids == std::vector<std::int64_t>{1, 2, 3, 4, 5, 6, 7, 8, 9});
    }
    const PageToken token = orders.query("ann").limit(3).page().value().next;
    CHECK(ids_in(orders.query("ann").after(token)) == "3 4 5 6 7 8 9 ");
    const auto refused = [](const auto& query) { return query.page().error() == Errc::invalid_argument; };
    CHECK(refused(others.query("ann").after(token)));
    CHECK(refused(orders.query("bob").after(token)));
    CHECK(refused(orders.query("ann").reverse().after(token)));
    CHECK(refused(orders.query("ann").at_least(2).after(token)));
    CHECK(refused(orders.query("ann").after(PageToken("nonsense"))));
    CHECK(refused(orders.query("ann").after(PageToken("an open \"question\""))));
    CHECK(refused(orders.query("ann").limit(0)));
    for (std::size_t at = 0; at + 1 < token.text().size(); ++at) {
        std::string damaged = token.text();
        damaged[at] = damaged[at] == 'A' ? 'B' : 'A';
        CHECK(refused(orders.query("ann").after(PageToken(damaged))));
    }
    CHECK_THROWS_AS((void)orders.query("ann").after(PageToken("nonsense")).begin(), Exception);
}

TEST_CASE_ON(every_store, "opening a table with a different key fails and names both keys") {
    Database store = site.open();
    (void)Orders::open(store, "orders").value();
    const auto refused = Table<Order, PrimaryKey<&Order::id, &Order::user>>::open(store, "orders");
    CHECK(refused.error().message() ==
          "open table: incompatible: orders has keys of type {user:string,id:i64,}, not {id:i64,user:string,}: the key "
          "type cannot change, because the encoded keys determine the order of the rows");
    CHECK(Messages::open(store, "orders").error() == Errc::incompatible);
    CHECK(Map<std::string, int>::open(store, "orders").error().message() ==
          "open: incompatible: orders is a table, not a map: choose another name");
    (void)Map<std::string, int>::open(store, "map").value();
    CHECK(Orders::open(store, "map").error() == Errc::incompatible);
    CHECK(table_names(store).value() == std::vector<std::string>{"orders"});
    CHECK(map_names(store).value() == std::vector<std::string>{"map"});
    CHECK(rename_table(store, "map", "new").error() == Errc::not_found);
    CHECK(rename_table(store, "orders", "map").error() == Errc::exists);
    CHECK(!drop_map(store, "orders").value());
}

TEST_CASE_ON(every_store, "rows sort like the tuples of their keys") {
    struct Random {
        std::int16_t a = 0;
        std::string b;
        std::optional<std::uint8_t> c;
        double d = 0;
    };
    const auto key = [](const Random& row) { return std::tuple(row.a, row.b, row.c, row.d); };
    Database store = site.open();
    auto table =
        Table<Random, PrimaryKey<&Random::a, &Random::b, &Random::c, &Random::d>>::open(store, "random").value();
    std::set<decltype(key(Random()))> keys;
    for (std::uint64_t n = 0; n < site.scaled(5'000U); ++n) {
        history::RandomNumbers draw(mix(7, n));
        Random row{static_cast<std::int16_t>(draw.below(5) * 16'000 - 32'000), std::string(draw.below(3), '\0'), {}, 0};
        for (char& c : row.b) c = "\0\1a\xfe\xff"[draw.below(5)];
        if (!draw.one_in(3)) row.c = static_cast<std::uint8_t>(draw.below(3) * 127);
        row.d = (static_cast<double>(draw.below(5)) - 2) * 1.5;
        table.put(row).value();
        keys.insert(key(row));
    }
    auto expected = keys.begin();
    for (const Random& row : table.scan()) {
        REQUIRE(expected != keys.end());
        REQUIRE(key(row) == *expected++);
    }
    CHECK(expected == keys.end());
}
