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
        std::string url{};
        int hits = 0;
    };
    using OldLinks = Map<int, Old>;
    auto old = std::optional(OldLinks::open(store, "links").value());
    old->put(1, {"a"}).value();
    auto links = Map<int, New>::open(store, "links").value();
    CHECK(links.migrate().error() == Errc::locked);
    old.reset();
    CHECK(links.migrate().value() == 1);
    CHECK(Map<int, New>::open(store, "links").value().get(1).value()->url == "a");
}
