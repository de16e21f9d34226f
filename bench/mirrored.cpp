// Compares presets::Mirrored with a Database on one disk, both through the Database class and with default options.
//
// Usage: bench_mirrored [ROWS [ROUNDS]]. The stores take turns in each round, and the medians are printed.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/transaction.hpp>

#include "measuring.hpp"
#include <cstdio>
#include <cstdlib>
#include <random>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kvilt::presets::Mirrored;

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

class Bank {
public:
    Bank(const char* title, kvilt::Database opened, int count)
        : name(title), db(std::move(opened)), accounts_(kvilt::Map<int, Account>::open(db, "accounts").value()),
          rows_(count) {
        kvilt::Batch batch;
        for (int number = 0; number < rows_; ++number) {
            batch.in(accounts_).put(number, {"owner " + std::to_string(number), 100}).value();
            if (batch.count() < 1'000 && number + 1 < rows_) continue;
            db.apply(batch).value();
            batch.clear();
        }
    }

    // These two return calls per second.
    double get(int calls) {
        const bench::Stopwatch watch;
        for (int call = 0; call < calls; ++call)
            if (!accounts_.get(any()).value()) std::abort();
        return calls / watch.seconds();
    }
    double transfer(int calls, bool sync = false) {
        const bench::Stopwatch watch;
        for (int call = 0; call < calls; ++call) {
            const auto pay = [&](auto& t) {
                t.in(accounts_).update(any(), [](Account& from) { --from.cents; }).value();
                t.in(accounts_).update(any(), [](Account& to) { ++to.cents; }).value();
            };
            kvilt::transact(db, pay, {.sync = sync}).value();
        }
        return calls / watch.seconds();
    }

    const char* name;
    kvilt::Database db;
    std::vector<double> gets{}, transfers{};

private:
    int any() { return static_cast<int>(random_() % static_cast<unsigned>(rows_)); }

    kvilt::Map<int, Account> accounts_;
    int rows_;
    std::minstd_rand random_{1};
};

void measure_synced(Bank& bank, int calls) {
    constexpr auto delay = 20ms;
    auto admin = kvilt::cluster_of(bank.db).value();
    for (const kvilt::NodeStatus& node : admin.nodes()) admin.faults().delay_disk(node.node, delay).value();
    std::vector<double> delays;
    for (int call = 0; call < calls; ++call) delays.push_back(1s / (bank.transfer(1, true) * delay));
    for (const kvilt::NodeStatus& node : admin.nodes()) admin.faults().delay_disk(node.node, 0s).value();
    std::printf("with 20 ms per sync, a synced transfer takes %.2f delays\n", bench::median(delays));
}

} // namespace

int main(int count, char** words) {
    const int rows = count > 1 ? std::atoi(words[1]) : 100'000;
    const int rounds = count > 2 ? std::atoi(words[2]) : 9;
    const bench::TemporaryDirectory directory("");
    const auto path = [&](const char* name) { return directory.path() + "/" + name; };
    const Mirrored::Options direct{.replication = {.slow_disks = {.write_on_calling_thread = true}}};
    std::vector<Bank> banks;
    banks.emplace_back("one disk", kvilt::Database::open(path("single")).value(), rows);
    banks.emplace_back("Mirrored", Mirrored::open(path("mirrored")).value(), rows);
    banks.emplace_back("Mirrored, write_on_calling_thread", Mirrored::open(path("direct"), direct).value(), rows);
    for (int round = 0; round < rounds; ++round)
        for (Bank& bank : banks) {
            bank.gets.push_back(bank.get(rows));
            bank.transfers.push_back(bank.transfer(rows / 20 + 1));
        }
    std::printf("%s\n%-36s %12s %6s %12s %6s\n", bench::machine().c_str(), "", "gets/s", "ratio", "transfers/s",
                "ratio");
    for (const Bank& bank : banks) {
        const double gets = bench::median(bank.gets), transfers = bench::median(bank.transfers);
        std::printf("%-36s %12.0f %6.2f %12.0f %6.2f\n", bank.name, gets, gets / bench::median(banks[0].gets),
                    transfers, transfers / bench::median(banks[0].transfers));
    }
    measure_synced(banks[1], 2 * rounds);
}
