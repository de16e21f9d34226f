// A bank ledger built on transactions. Several threads move money between accounts and give each transfer the next
// consecutive number, while another thread checks that the total never changes.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <thread>

using Bank = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>,
                          kvilt::partition::ScatterGather<kvilt::partition::HashMod>>;

struct Transfer {
    std::string from;
    std::string to;
    std::int64_t cents = 0;
};

class Ledger {
public:
    explicit Ledger(Bank& bank)
        : bank_(bank), accounts_(kvilt::Map<std::string, std::int64_t>::open(bank, "accounts").value()),
          transfers_(kvilt::Map<std::int64_t, Transfer>::open(bank, "transfers").value()) {}

    void open_account(const std::string& name, std::int64_t cents) { accounts_.put(name, cents).value(); }

    // Returns the transfer's number. On an error, the transaction is rolled back.
    kvilt::Result<std::int64_t> transfer(const Transfer& order) {
        return kvilt::transact(bank_, [&](auto& t) -> kvilt::Result<std::int64_t> {
            const std::int64_t from = t.in(accounts_).get(order.from).value().value_or(0);
            if (from < order.cents)
                return kvilt::failure(kvilt::Errc::invalid_argument, "transfer",
                                      order.from + " has insufficient funds");
            t.in(accounts_).put(order.from, from - order.cents);
            const std::int64_t to = t.in(accounts_).get(order.to).value().value_or(0); // sees the put above
            t.in(accounts_).put(order.to, to + order.cents);

            std::int64_t number = 1;
            for (const auto& [last, transfer] : t.in(transfers_).scan().reverse()) {
                number = last + 1;
                break;
            }
            t.in(transfers_).put(number, order);
            return number;
        });
    }

    // Sums all balances from one consistent snapshot.
    std::int64_t total() {
        const auto add_up = [&](auto& t) {
            std::int64_t sum = 0;
            for (const auto& [name, cents] : t.in(accounts_).scan()) sum += cents;
            return sum;
        };
        return kvilt::transact(bank_, add_up).value();
    }

    std::int64_t transfers() const {
        std::int64_t count = 0;
        for (const auto& [number, transfer] : transfers_.scan())
            expect_quietly(number == ++count, "the transfers are numbered without gaps");
        return count;
    }

private:
    static void expect_quietly(bool holds, const char* claim) {
        if (!holds) expect(holds, claim);
    }

    Bank& bank_;
    kvilt::Map<std::string, std::int64_t, Bank> accounts_;
    kvilt::Map<std::int64_t, Transfer, Bank> transfers_;
};

int main() {
    const std::vector<std::string> names{"ann", "bob", "carl", "dora"};
    std::filesystem::remove_all("bank");
    {
        auto bank = Bank::open("bank", {.partition = {.shards = 4}}).value();
        Ledger ledger(bank);
        for (const std::string& name : names) ledger.open_account(name, 1'000);

        std::vector<std::thread> clerks;
        for (std::size_t clerk = 0; clerk < names.size(); ++clerk)
            clerks.emplace_back([&, clerk] {
                for (std::size_t n = 0; n < 100; ++n)
                    ledger.transfer({names[clerk], names[(clerk + 1 + n % 3) % names.size()], 7}).value();
            });
        bool balanced = true;
        for (int n = 0; n < 100; ++n) balanced = balanced && ledger.total() == 4'000;
        for (std::thread& clerk : clerks) clerk.join();
        expect(balanced, "the total never changes");
        expect(!ledger.transfer({"ann", "bob", 5'000}).ok(), "no account can be overdrawn");
    }
    auto bank = Bank::open("bank", {.partition = {.shards = 4}}).value();
    Ledger ledger(bank);
    expect(ledger.total() == 4'000, "the balances are intact after reopening");
    expect(ledger.transfers() == 400, "all transfers are recorded");
}
