// Uses kvilt::Database, the default store, without naming a policy or a store type. See docs/guides/database.md.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "../expect.hpp"
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

struct Bank {
    kvilt::Database db;
    kvilt::Map<int, Account> accounts = kvilt::Map<int, Account>::open(db, "accounts").value();
};

int main() {
    std::filesystem::remove_all("bank"); // left over from an earlier run
    Bank bank{kvilt::Database::open("bank").value()};
    bank.accounts.put(1, {"ann", 120}).value();
    bank.accounts.put(2, {"guest", 0}, {.expires_in = std::chrono::hours(1)}).value();

    const auto before = bank.db.snapshot();
    bank.accounts.erase(1).value();
    expect(before.in(bank.accounts).get(1).value()->cents == 120, "the snapshot still sees the erased account");
    expect(bank.accounts.ttl(2).value() <= std::chrono::hours(1), "the guest account has a TTL");
}
