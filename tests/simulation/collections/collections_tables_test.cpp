// Simulates power loss and process crashes while rows change and while an index is built or dropped. Rows and their
// index entries must stay consistent.
#include <kvilt/kvilt.hpp>
#include <kvilt/table.hpp>

#include <doctest/doctest.h>

#include "../../compositions/matrix.hpp"
#include "../crash_during.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

struct Order {
    std::uint8_t user = 0;
    std::uint8_t id = 0;
    std::uint32_t bill = 0;
    std::string status{};
    std::vector<std::uint32_t> items{};
};
using Key = PrimaryKey<&Order::user, &Order::id>;
using Orders = Table<Order, Key, kvilt::Index<&Order::status>>;
using Bills = Table<Order, Key, UniqueIndex<&Order::bill>, kvilt::Index<&Order::status>, kvilt::Index<&Order::items>>;

template <class S>
class Workload {
public:
    explicit Workload(const typename S::Options& options) : options_(options) {}

    std::string run() {
        const auto check_after = [this](const sim::detail::CrashState& crash) { return check(crash); };
        return crash_during<S>(options_, check_after,
                               [](S& store, sim::detail::CrashTester& crashes, MemoryWorld& world) {
                                   crashes.watch(world);
                                   for (std::uint32_t round = 0; round < 3; ++round) {
                                       change(Orders::open(store, "orders").value(), 40 * round, crashes, world);
                                       change(Bills::open(store, "orders").value(), 40 * round + 20, crashes, world);
                                       store.sync().value();
                                   }
                               });
    }

private:
    template <class T>
    static void change(T orders, std::uint32_t first, sim::detail::CrashTester& crashes, const MemoryWorld& world) {
        for (std::uint32_t bill = first; bill < first + 20; ++bill) {
            const auto user = static_cast<std::uint8_t>(bill % 3);
            const auto id = static_cast<std::uint8_t>(bill % 5);
            if (bill % 20 == 9) {
                orders.clear().value();
            } else if (bill % 20 == 17) {
                orders.erase(orders.query(user)).value();
            } else if (bill % 4 == 3) {
                orders.erase(user, id).value();
            } else {
                orders.put({user, id, bill, bill % 2 == 0 ? "open" : "paid", {bill % 7, bill % 2}}).value();
            }
            crashes.point(world, "after a change");
        }
    }

    std::string check(const sim::detail::CrashState& crash) const {
        const auto world = crash.world();
        auto store = S::open("store", options_, world->environment());
        if (!store) return store.error().message();
        const std::string wrong = crash.draw % 2 == 0 ? check_table<Orders>(*store) : check_table<Bills>(*store);
        return wrong.empty() ? check_table<Bills>(*store) : wrong;
    }

    template <class T>
    std::string check_table(S& store) const {
        auto orders = T::open(store, "orders");
        if (!orders) return orders.error().message();
        const auto checked = orders->verify();
        if (!checked.ok()) return checked.error().message();
        std::size_t found = 0;
        for (const char* status : {"open", "paid"})
            for (const Order& order : orders->template by<&Order::status>(status)) found += order.status == status;
        return found == *checked ? "" : "an index does not lead to all rows";
    }

    typename S::Options options_;
};

struct Receipt {
    std::uint32_t id = 0;
};
using Receipts = Table<Receipt, PrimaryKey<&Receipt::id>, AutoIncrement>;

// Erases each row soon after inserting it, so that only the sequence remembers its id.
template <class S>
std::string reuses_ids(const typename S::Options& options) {
    std::uint32_t acknowledged = 0;
    std::uint32_t synced = 0;
    const auto check = [&](const sim::detail::CrashState& crash) -> std::string {
        const auto world = crash.world();
        auto store = S::open("store", options, world->environment());
        if (!store) return store.error().message();
        const std::uint32_t id = Receipts::open(*store, "receipts").value().insert({}).value();
        return id > (crash.power_lost ? synced : acknowledged) ? "" : "id " + std::to_string(id) + " was reused";
    };
    return crash_during<S>(options, check, [&](S& store, sim::detail::CrashTester& crashes, MemoryWorld& world) {
        crashes.watch(world);
        auto receipts = Receipts::open(store, "receipts").value();
        for (int n = 0; n < 40; ++n) {
            acknowledged = receipts.insert({}, {.sync = n % 3 == 0}).value();
            if (n % 3 == 0) synced = acknowledged;
            (n % 5 == 4 ? receipts.clear() : receipts.erase(acknowledged)).value();
            crashes.point(world, "after an erase");
        }
    });
}

} // namespace

TEST_CASE("a crash never causes a durable id to be assigned again") {
    CHECK(reuses_ids<Tree>({.memtable = {.entries_max = 40},
                            .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}}) == "");
    CHECK(reuses_ids<HashedLogs>(
              {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}, .partition = {.shards = 3}}) == "");
}

TEST_CASE("a crash never separates a row from its index entries in an LSM tree") {
    CHECK(Workload<Tree>(
              {.memtable = {.entries_max = 40}, .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}})
              .run() == "");
}

TEST_CASE("a crash never separates a row from its index entries across hash shards") {
    CHECK(Workload<HashedLogs>(
              {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}, .partition = {.shards = 3}})
              .run() == "");
}
