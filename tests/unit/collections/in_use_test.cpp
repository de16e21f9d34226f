// Tests a process that holds several handles to one map or table, with different types or indexes.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "orders.hpp"
#include <functional>
#include <optional>
#include <utility>

using namespace kvilt;
using namespace collections_test;

namespace {

using Plain = OrdersWith<>;
using Orders = OrdersWith<kvilt::Index<&Order::status>>;

struct Paid {
    std::string user{};
    std::int64_t id = 0;
    std::string state{}; // was status
    std::int64_t cents = 0;
};
using Bills = Table<Paid, PrimaryKey<&Paid::user, &Paid::id>, kvilt::Index<&Paid::state>, Database>;

} // namespace

TEST_CASE_ON(every_store, "a table's indexes cannot change while a writer unaware of them exists") {
    Database store = site.open();
    auto plain = std::optional(Plain::open(store, "orders").value());
    plain->put({"ann", 1, "open"}).value();
    CHECK(Orders::open(store, "orders").error().message() ==
          "open table: locked: orders: this process has it open with a different type or set of indexes: first destroy "
          "the other handles to this map or table, and any batches that use them");
    Batch batch;
    batch.in(*plain).put({"ann", 2, "open"});
    batch.in(*plain).put({"ann", 3, "open"});
    plain.reset();
    CHECK(Orders::open(store, "orders").error() == Errc::locked);
    store.apply(batch).value();
    batch.clear();

    auto orders = std::optional(Orders::open(store, "orders").value());
    CHECK(orders->verify().value() == 3);
    CHECK(Plain::open(store, "orders").value().drop_index({"status"}).error() == Errc::locked);
    Orders::open(store, "orders").value().put({"ann", 4, "open"}).value();
    CHECK(orders->verify().value() == 4);
    orders.reset();
    CHECK(Plain::open(store, "orders").value().contains("ann", 4).value());
}

TEST_CASE_ON(every_store, "a map cannot be dropped while a handle or a batch refers to it") {
    Database store = site.open();
    auto map = std::optional(Map<int, int>::open(store, "map").value());
    auto copy = map;
    Batch batch;
    batch.in(*map).put(1, 1).value();
    map.reset();
    CHECK(drop_map(store, "map").error() == Errc::locked);
    copy.reset();
    CHECK(drop_map(store, "map").error() == Errc::locked);
    store.apply(batch).value();
    batch.clear();
    CHECK(drop_map(store, "map").value());
    CHECK(!drop_map(store, "map").value());
}

TEST_CASE_ON(every_store, "an old schema is not retired while a handle could still write it") {
    Database store = site.open();
    struct Old {
        std::string url{};
    };
    struct New {
        std::string target{};
    };
    using OldLinks = Map<int, Old>;
    auto old = std::optional(OldLinks::open(store, "links").value());
    old->put(1, {"a"}).value();
    int refused = 0;
    const auto rename = [&](const Old& link) {
        refused += OldLinks::open(store, "links").error() == Errc::locked;
        return New{link.url};
    };
    auto links = Map<int, New>::open(store, "links", rename).value();
    CHECK(old->put(2, {"b"}).error() == Errc::incompatible);
    CHECK(links.migrate().error() == Errc::locked);
    old.reset();
    CHECK(links.migrate().value() == 1);
    CHECK(refused == 1);
    CHECK(Map<int, New>::open(store, "links").value().get(1).value()->target == "a");
}

TEST_CASE_ON(every_store, "two threads may concurrently open a table that has a conversion function") {
    Database store = site.open();
    Orders::open(store, "orders").value().put({"ann", 1, "open"}).value();
    std::optional<Bills> second;
    bool nested = false;
    const std::function<Paid(const Order&)> rename = [&](const Order& old) {
        // What a second thread would do while the first one builds the index.
        if (!std::exchange(nested, true)) second = Bills::open(store, "orders", rename).value();
        return Paid{old.user, old.id, old.status, old.cents};
    };
    auto first = Bills::open(store, "orders", rename).value();
    first.put({"ann", 2, "open"}).value();
    second->put({"ann", 3, "open"}).value();
    CHECK(first.verify().value() == 3);
    CHECK(second->verify().value() == 3);
}
