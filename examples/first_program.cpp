// The README's program: a table, an index and a transaction on a Database.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <iostream>

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};
using Accounts = kvilt::Table<Account, kvilt::PrimaryKey<&Account::owner>, kvilt::Index<&Account::cents>>;

int main() {
    auto bank = kvilt::Database::open("bank").value(); // opens or creates the directory; value() throws on error
    auto accounts = Accounts::open(bank, "accounts").value();
    accounts.put({"ann", 120}).value();                // survives a process crash
    accounts.put({"bob", 77}, {.sync = true}).value(); // survives power loss

    const auto pay = [&](kvilt::Transaction<>& t) {
        t.in(accounts).put({"ann", t.in(accounts).get("ann").required().cents - 20});
        t.in(accounts).put({"bob", t.in(accounts).get("bob").required().cents + 20});
    };
    kvilt::transact(bank, pay).value(); // atomic, even across a crash; an exception rolls it back

    for (const Account& account : accounts.by<&Account::cents>().at_least(50).reverse())
        std::cout << account.owner << ' ' << account.cents << '\n';
}
