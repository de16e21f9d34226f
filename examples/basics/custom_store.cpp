// A map and a transaction in a store that is composed from policies, rather than in a Database.
#include <kvilt/kvilt.hpp>

#include <iostream>

// A thread-safe memtable, a write-ahead log (WAL) and an LSM tree of SSTables.
using Bank = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>>;

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

int main() {
    auto bank = Bank::open("bank").value(); // opens or creates the directory; value() throws on error
    auto accounts = kvilt::Map<int, Account>::open(bank, "accounts").value();

    accounts.put(1, {"ann", 120}).value();                // survives a process crash
    accounts.put(2, {"bob", 77}, {.sync = true}).value(); // survives power loss

    const auto pay = [&](auto& t) -> kvilt::Result<void> {
        const bool debited = t.in(accounts).update(1, [](Account& ann) { ann.cents -= 20; }).value();
        const bool credited = t.in(accounts).update(2, [](Account& bob) { bob.cents += 20; }).value();
        if (debited && credited) return {};
        return kvilt::failure(kvilt::Errc::not_found, "pay", "no such account"); // an error rolls back
    };
    kvilt::transact(bank, pay).value(); // atomic, even across a crash

    for (const auto& [number, account] : accounts.scan()) std::cout << account.owner << ' ' << account.cents << '\n';
}
