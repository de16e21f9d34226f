// database_map.cpp, and a table with two indexes.
#define KVILT_SEPARATE_COMPILATION
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <iostream>

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

struct Order {
    std::string user;
    std::int64_t id = 0;
    std::string status;
    std::string code;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Index<&Order::status>,
                            kvilt::UniqueIndex<&Order::code>>;

int main() {
    auto bank = kvilt::Database::open("bank").value();
    auto accounts = kvilt::Map<int, Account>::open(bank, "accounts").value();

    accounts.put(1, {"ann", 120}).value();                // survives a killed process
    accounts.put(2, {"bob", 77}, {.sync = true}).value(); // survives power loss

    const auto pay = [&](auto& t) -> kvilt::Result<void> {
        const bool debited = t.in(accounts).update(1, [](Account& ann) { ann.cents -= 20; }).value();
        const bool credited = t.in(accounts).update(2, [](Account& bob) { bob.cents += 20; }).value();
        if (debited && credited) return {};
        return kvilt::failure(kvilt::Errc::not_found, "pay", "no such account"); // an error rolls back
    };
    kvilt::transact(bank, pay).value(); // all or nothing, also across a crash

    for (const auto& [number, account] : accounts.scan()) std::cout << account.owner << ' ' << account.cents << '\n';

    auto orders = Orders::open(bank, "orders").value();
    orders.put({"ann", 1, "open", "x"}).value();
    kvilt::transact(bank, [&](auto& t) { t.in(orders).put({"ann", 2, "open", "y"}); }).value();
    for (const Order& order : orders.query("ann")) std::cout << order.id << '\n';
    for (const Order& order : orders.by<&Order::status>("open")) std::cout << order.code << '\n';
}
