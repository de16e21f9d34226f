// The README's first program on a Database, as a file of a program that links kvilt::compiled.
#define KVILT_SEPARATE_COMPILATION
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include <iostream>

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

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
}
