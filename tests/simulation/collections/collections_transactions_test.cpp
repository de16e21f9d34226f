// Simulates power loss and process crashes while transactions transfer money between accounts. Each transaction must be
// recovered atomically, together with every transaction whose writes it read.
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/testing/detail/sim/random.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../compositions/matrix.hpp"
#include "../../from_environment.hpp"
#include "../crash_during.hpp"
#include <map>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

constexpr std::uint64_t account_count = 5;
constexpr std::uint64_t transfer_count = 40;

struct Account {
    std::int64_t cents = 0;
    std::uint64_t changed_by = 0; // a transfer; 0: none
};

struct Transfer {
    std::uint64_t from = 0;
    std::uint64_t to = 0;
    std::int64_t cents = 0;            // 0: only looked at an account
    std::vector<std::uint64_t> seen{}; // the transfers whose results it has read
};

template <class S>
class Workload {
public:
    explicit Workload(const typename S::Options& options) : options_(options) {}

    std::string run() {
        const auto check_after = [this](const sim::detail::CrashState& crash) { return check(crash); };
        return crash_during<S>(
            options_, check_after, [this](S& store, sim::detail::CrashTester& crashes, MemoryWorld& world) {
                const auto accounts = Map<std::uint64_t, Account>::open(store, "accounts").value();
                const auto transfers = Map<std::uint64_t, Transfer>::open(store, "transfers").value();
                store.sync().value();
                sim::detail::DeterministicRandom random(from_environment("KVILT_SEED", 1));
                crashes.watch(world);
                for (std::uint64_t number = 1; number <= transfer_count; ++number) {
                    const bool sync = random.below(10) == 0;
                    const auto run_transfer = [&](Transaction<S>& t) {
                        Transfer transfer{random.below(account_count), random.below(account_count), 0, {}};
                        const auto read = [&](std::uint64_t name) {
                            const Account account = t.in(accounts).get(name).value().value_or(Account{});
                            if (account.changed_by != 0) transfer.seen.push_back(account.changed_by);
                            return account;
                        };
                        const std::int64_t other = read(random.below(account_count)).cents;
                        if (random.below(2) == 0) {
                            transfer.cents = 1 + std::abs(other % 7);
                            t.in(accounts).put(transfer.from,
                                               Account{read(transfer.from).cents - transfer.cents, number});
                            t.in(accounts).put(transfer.to, Account{read(transfer.to).cents + transfer.cents, number});
                        }
                        t.in(transfers).put(number, transfer);
                    };
                    auto uncommitted = begin_transaction(store).value(); // no crash may reveal its write
                    uncommitted.in(accounts).put(0, Account{1'000, number});
                    if (number % 2 == 0) {
                        transact(store, run_transfer, {.sync = sync}).value();
                    } else {
                        auto t = begin_transaction(store).value();
                        run_transfer(t);
                        t.commit({.sync = sync}).value();
                    }
                    if (sync) synced_ = number;
                    crashes.point(world, "after a transfer");
                }
            });
    }

private:
    std::string check(const sim::detail::CrashState& crash) const {
        const auto world = crash.world();
        auto store = S::open("store", options_, world->environment());
        if (!store) return store.error().message();
        const auto accounts = Map<std::uint64_t, Account>::open(*store, "accounts").value();
        const auto transfers = Map<std::uint64_t, Transfer>::open(*store, "transfers").value();
        std::map<std::uint64_t, Account> expected;
        for (std::uint64_t number = 1; number <= transfer_count; ++number) {
            const auto transfer = transfers.get(number).value();
            if (!transfer && number <= synced_) return "synced transfer " + std::to_string(number) + " is lost";
            if (!transfer) continue;
            for (const std::uint64_t seen : transfer->seen)
                if (seen != number && !transfers.contains(seen).value())
                    return "transfer " + std::to_string(number) + " is there without transfer " + std::to_string(seen) +
                           ", whose result it has read";
            if (transfer->cents == 0) continue;
            expected[transfer->from] = {expected[transfer->from].cents - transfer->cents, number};
            expected[transfer->to] = {expected[transfer->to].cents + transfer->cents, number};
        }
        for (std::uint64_t name = 0; name < account_count; ++name) {
            const Account account = accounts.get(name).value().value_or(Account{});
            if (account.cents != expected[name].cents || account.changed_by != expected[name].changed_by)
                return "account " + std::to_string(name) + " is not as the transfers have left it";
        }
        return {};
    }

    typename S::Options options_;
    std::uint64_t synced_ = 0;
};

} // namespace

TEST_CASE("transactions in an LSM tree are atomic across crashes") {
    CHECK(Workload<Tree>(
              {.memtable = {.entries_max = 24}, .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}})
              .run() == "");
}

TEST_CASE("cross-shard transactions are recovered atomically with the transactions they depend on") {
    CHECK(Workload<HashedLogs>(
              {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}, .partition = {.shards = 8}})
              .run() == "");
    CHECK(Workload<RingOfTrees>({.memtable = {.entries_max = 12},
                                 .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                 .partition = {.nodes = 3}})
              .run() == "");
}
