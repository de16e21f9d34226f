// A program that names no policy and no store type: README.md and docs/guides/database.md quote this file.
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
    std::filesystem::remove_all("bank"); // of an earlier run
    Bank bank{kvilt::Database::open("bank").value()};
    bank.accounts.put(1, {"ann", 120}).value();
    bank.accounts.put(2, {"guest", 0}, {.expires_in = std::chrono::hours(1)}).value();

    const auto before = bank.db.snapshot();
    bank.accounts.erase(1).value();
    expect(before.in(bank.accounts).get(1).value()->cents == 120, "a snapshot keeps what it has seen");
    expect(bank.accounts.ttl(2).value() <= std::chrono::hours(1), "the account of the guest expires");
}
