// Tests handles that outlive their store, temporaries in range-for loops, and nested loops. Most failures here are
// use-after-free bugs, which AddressSanitizer reports. dual_store_test.cpp covers rings, remote stores and DualStore.
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../error_of.hpp"
#include <memory>
#include <optional>
#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;

struct Order {
    std::string user;
    int id = 0;
    std::string status;
};
using Orders = Table<Order, PrimaryKey<&Order::user, &Order::id>, kvilt::Index<&Order::status>>;

const std::string long_text(100, 't');
constexpr auto ignore = [](const auto&...) {};

template <class S>
auto four_orders(S& store) {
    auto orders = Orders::open(store, "orders").value();
    for (int id = 0; id < 4; ++id) orders.put({"ann", id, long_text}).value();
    return orders;
}

} // namespace

TEST_CASE("handles into a store fail with Errc::closed once it is gone") {
    auto first = std::make_unique<Store<>>();
    auto map = Map<int, int>::open(*first, "map").value();
    auto orders = four_orders(*first);
    map.put(1, 1).value();
    first->put("k", "v").value();
    const auto snapshot = first->snapshot();
    const auto query = orders.by<&Order::status>(long_text);
    auto row = query.begin();
    auto pairs = first->scan(all());
    auto pair = pairs.begin();
    auto unread = map.scan();

    auto store = std::make_unique<Store<>>(std::move(*first));
    first.reset();
    CHECK(map.get(1).value() == 1);
    CHECK(snapshot.get("k").value() == "v");
    CHECK((*++row).id == 1);

    SUBCASE("closed") { store->close().value(); }
    SUBCASE("destroyed") { store.reset(); }
    SUBCASE("assigned to") { *store = Store<>(); }

    Batch batch;
    for (const auto& error : {error_of(map.get(1)),
                              error_of(map.contains(1)),
                              error_of(map.put(1, 2)),
                              error_of(map.erase(1)),
                              error_of(map.update(1, [](int&) {})),
                              error_of(map.pop_first()),
                              error_of(map.clear()),
                              error_of(batch.in(map).put(1, 2)),
                              error_of(map.scan().reverse().for_each(ignore)),
                              error_of(orders.get("ann", 1)),
                              error_of(orders.contains("ann", 1)),
                              error_of(orders.put({})),
                              error_of(orders.erase("ann", 1)),
                              error_of(orders.erase(query)),
                              error_of(orders.verify()),
                              error_of(orders.scan().for_each(ignore)),
                              error_of(orders.query("ann").count()),
                              error_of(query.page()),
                              error_of(query.first()),
                              error_of(snapshot.get("k")),
                              error_of(snapshot.view("k", ignore)),
                              error_of(snapshot.scan(all(), ignore)),
                              error_of(unread.for_each(ignore))})
        CHECK(error == Errc::closed);
    CHECK(thrown_by([&] { (void)*pair; }) == Errc::closed);
    CHECK(thrown_by([&] { ++pair; }) == Errc::closed);
    CHECK(thrown_by([&] { ++row; }) == Errc::closed);
    CHECK(thrown_by([&] { (void)query.begin(); }) == Errc::closed);
}

TEST_CASE("close() releases the files held by open handles and unlocks the directory") {
    MemoryWorld world;
    auto store = Shards::open("store", {}, world.environment()).value();
    auto feed = subscribe(store).value();
    for (const char* key : {"a", "b", "c"}) store.put(key, long_text).value();
    REQUIRE(feed.next().value());
    const std::string position = feed.position();
    store.flush().value();
    auto pairs = store.scan();
    auto pair = pairs.begin();
    store.put("a", "new").value();
    store.compact().value();
    BulkLoad load(store, {.memory_bytes_max = 16_KiB});
    for (int n = 0; n < 500; ++n) load.put(std::to_string(n), long_text);

    store.close().value();
    auto again = Shards::open("store", {}, world.environment()).value();
    load.put("late", "v");
    CHECK(error_of(load.status()) == Errc::closed);
    CHECK(error_of(load.commit()) == Errc::closed);
    CHECK(error_of(feed.next()) == Errc::closed);
    CHECK(error_of(feed.next(std::chrono::seconds(1))) == Errc::closed);
    CHECK(feed.position() == position);
    CHECK(thrown_by([&] { ++pair; }) == Errc::closed);
    CHECK(again.get("a").value() == "new");
    CHECK(!again.get("1").value());
    CHECK(again.verify().ok());
}

TEST_CASE("a store may be closed from a scan visitor or an update function") {
    Store<> store;
    auto map = Map<int, int>::open(store, "map").value();
    for (int key : {1, 2}) map.put(key, key).value();
    const auto close = [&](const auto&...) { store.close().value(); };
    SUBCASE("scan") { CHECK(error_of(map.scan().for_each(close)) == Errc::closed); }
    SUBCASE("update") {
        CHECK(error_of(map.update(1, [&](int&) { close(); })) == Errc::closed);
    }
}

TEST_CASE("close() is rejected inside a callback whose caller still needs the store") {
    int refused = 0;
    const auto check_reads = [&](auto& store) {
        const auto close = [&](const auto&...) { refused += error_of(store.close()) == Errc::invalid_argument; };
        const std::vector<Bytes> keys{"a", "b", "c", "d"};
        for (const Bytes key : keys) store.put(key, long_text).value();
        refused = 0;
        for (const Bytes key : keys) store.view(key, close).value();
        store.view_many(std::span(keys), close).value();
        store.snapshot().view("a", close).value();
        CHECK(refused == 9);
        return close;
    };
    MemoryWorld world;
    Shards shards = Shards::open("store", {}, world.environment()).value();
    copy_and_subscribe(shards, check_reads(shards)).value();
    CHECK(refused == 10);

    Store<> store;
    check_reads(store);
    store.view("a", [&](Bytes) { CHECK(shards.close()); }).value(); // another store
    CHECK(store.close());
}

TEST_CASE("maps and scans of a finished transaction fail with Errc::closed") {
    Store<> store;
    auto map = Map<int, int>::open(store, "map").value();
    std::optional<decltype(begin_transaction(store)->in(map))> escaped;
    std::optional<decltype(escaped->scan())> pairs;
    transact(store, [&](auto& t) { pairs.emplace(escaped.emplace(t.in(map)).scan()); }).value();
    CHECK(error_of(escaped->put(1, 1)) == Errc::closed);
    CHECK(error_of(pairs->for_each(ignore)) == Errc::closed);
}

TEST_CASE("a range-for loop may iterate over a container in a temporary result") {
    Store<> store;
    auto orders = four_orders(store);
    Map<int, int>::open(store, long_text).value();
    store.put("k", long_text).value();
    int seen = 0;
    for (const Order& order : orders.query("ann").page().value().rows) seen += order.status == long_text;
    for (const Order& order : (*orders.query("ann").page()).rows) seen += order.status == long_text;
    for (const auto& value : *store.get_many({"k"})) seen += value == long_text;
    for (const std::string& name : *map_names(store)) seen += name == long_text;
    for (const std::string& name : *table_names(store)) seen += name == "orders";
    const auto page = [&](auto& t) { return t.in(orders).query("ann").page(); };
    for (const Order& order : transact(store, page).value().rows) seen += order.status == long_text;
    const auto texts = [](auto&) { return std::vector{long_text}; };
    for (const std::string& text : *transact(store, texts)) seen += text == long_text;
    CHECK(seen == 16);
    static_assert(!std::is_reference_v<decltype(orders.query().page().value())>);
}

TEST_CASE("each loop over a query has its own position and a scan rejects a second loop") {
    Store<> store;
    auto orders = four_orders(store);
    const auto query = orders.query("ann");
    std::vector<int> seen;
    for (const Order& one : query)
        for (const Order& other : query) seen.push_back(4 * one.id + other.id);
    REQUIRE(seen.size() == 16);
    for (std::size_t n = 0; n < seen.size(); ++n) CHECK(seen[n] == static_cast<int>(n));

    auto rows = orders.scan();
    auto row = rows.begin();
    CHECK(thrown_by([&] { (void)rows.begin(); }) == Errc::invalid_argument);
    CHECK(thrown_by([&] { (void)std::move(rows).reverse(); }) == Errc::invalid_argument);
    CHECK(error_of(rows.for_each(ignore)) == Errc::invalid_argument);
    CHECK((*++row).id == 1);
}
