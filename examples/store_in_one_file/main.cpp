// Uses maps and transactions without instantiating a store. The store is instantiated only in bank.cpp.
#include <kvilt/transaction.hpp>

#include "../expect.hpp"
#include "bank.hpp"
#include <filesystem>

namespace {

kvilt::Result<void> pay(Bank& bank, int from, int to, std::int64_t cents) {
    return kvilt::transact(bank.db, [&](auto& t) -> kvilt::Result<void> {
        const bool debited = t.in(bank.accounts).update(from, [&](Account& one) { one.cents -= cents; }).value();
        const bool credited = t.in(bank.accounts).update(to, [&](Account& one) { one.cents += cents; }).value();
        if (debited && credited) return {};
        return kvilt::failure(kvilt::Errc::not_found, "pay", "no such account");
    });
}

} // namespace

int main() {
    std::filesystem::remove_all("bank"); // left over from an earlier run
    Bank bank = open_bank("bank");
    bank.accounts.put(1, {"ann", 12'000}).value();
    bank.accounts.put(2, {"bob", 0}).value();

    pay(bank, 1, 2, 2'000).value();
    expect(pay(bank, 1, 3, 500).error() == kvilt::Errc::not_found, "a payment to a missing account fails");
    expect(bank.accounts.get(1).required().cents == 10'000, "the failed payment was rolled back");
    expect(bank.accounts.get(2).required().cents == 2'000, "the first payment was credited");
    bank.db.close().value();
}
