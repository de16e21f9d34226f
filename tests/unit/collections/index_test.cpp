// Tests secondary indexes: queries, building and dropping, and verify().
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "index_cases.hpp"
#include <functional>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace index_cases;

namespace {

// A backend in which another thread acts before and after the first look at a key.
struct InterruptedNode {
    using Node = detail::collections::BackendOf<Database>;
    using ReadPoint = Node::ReadPoint;
    static constexpr Capabilities provides = Node::provides - Capabilities{Capability::transactions, Trait::multi_get};

    template <class Use>
    Result<bool> read(Bytes wanted, ReadAt<ReadPoint> at, Use use) const {
        if (wanted != key) return node.read(wanted, at, use);
        std::exchange(before, [] {})();
        auto found = node.read(wanted, at, use);
        std::exchange(after, [] {})();
        return found;
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        return node.commit(batch, condition, options);
    }

    auto write(const auto&... arguments) { return node.write(arguments...); }

    auto& any() const { return node.any(); }

    Node& node;
    std::string key;
    mutable std::function<void()> before;
    mutable std::function<void()> after;
};

} // namespace

TEST_CASE_ON(every_store, "an index returns matching rows in key order and tracks every change") {
    Database store = site.open();
    auto orders = Orders::open(store, "orders").value();
    for (int id = 1; id <= 4; ++id)
        for (const char* user : {"bob", "ann"}) orders.put({user, id, id % 2 == 0 ? "open" : "paid"}).value();
    CHECK(ids_in(orders.by<&Order::status>("open")) == "ann2 ann4 bob2 bob4 ");
    CHECK(ids_in(orders.by<&Order::status>("open").reverse().limit(2)) == "bob4 bob2 ");
    CHECK(ids_in(orders.by<&Order::status>("open").at_least("b")) == "bob2 bob4 ");
    CHECK(ids_in(orders.by<&Order::status>("ope")) == "");
    orders.update("ann", 2, [](Order& order) { order.status = "paid"; }).value();
    orders.erase("bob", 2).value();
    orders.put({"bob", 4, "lost"}).value();
    CHECK(orders.take("ann", 1).value());
    CHECK(orders.put_if_absent({"carl", 1, "open"}).value());
    CHECK(!orders.put_if_absent({"carl", 1, "paid"}).value());
    CHECK(ids_in(orders.by<&Order::status>("open")) == "ann4 carl1 ");
    CHECK(ids_in(orders.by<&Order::status>("paid")) == "ann2 ann3 bob1 bob3 ");
    CHECK(ids_in(orders.by<&Order::status>("lost")) == "bob4 ");
    CHECK(orders.verify().value() == 7);

    const auto page = orders.by<&Order::status>("paid").limit(3).page().value();
    CHECK(page.rows.back().id == 1);
    CHECK(ids_in(orders.by<&Order::status>("paid").after(page.next)) == "bob3 ");
    CHECK(orders.by<&Order::status>("open").after(page.next).page().error() == Errc::invalid_argument);
}

TEST_CASE_ON(every_store, "a unique index rejects a duplicate and names the existing row") {
    Database store = site.open();
    auto orders = MoreOrders::open(store, "orders").value();
    orders.put({"ann", 1, "open", 5}).value();
    const auto refused = orders.put({"bob", 1, "open", 5});
    CHECK(refused.error().message() == "write row: exists already: table orders: another row (user \"ann\", id 1) has "
                                       "the same cents, which has a unique index");
    CHECK(!orders.contains("bob", 1).value());
    orders.put({"ann", 1, "paid", 5}).value();
    orders.put({"bob", 1, "open", 6}).value();
    CHECK(orders.update("bob", 1, [](Order& order) { order.cents = 5; }).error() == Errc::exists);
    orders.put({"ann", 1, "paid", 7}).value();
    orders.put({"bob", 1, "paid", 5}).value();
    CHECK(orders.by<&Order::cents>(5).first().value()->user == "bob");
    CHECK(!orders.by<&Order::cents>(6).first().value());
    CHECK(ids_in(orders.by<&Order::status>("paid").at_least(6)) == "ann1 ");
    CHECK(ids_in(orders.by<&Order::status, &Order::cents>("paid", 5)) == "bob1 ");
    CHECK(orders.verify().value() == 2);
    orders.put({std::string(1'000, 'x'), -1, "open", 8}).value();
    CHECK(orders.put({"bob", 2, "open", 8}).error().subject ==
          "table orders: another row has the same cents, which has a unique index");
}

TEST_CASE_ON(every_store, "a row gets its unique index entry while another thread writes and erases the same row") {
    using Unique = UniqueIndex<&Order::cents>;
    Database store = site.open();
    auto orders = OrdersWith<Unique>::open(store, "orders").value();
    const Order order{"ann", 7, "open", 500};
    const auto listed = detail::collections::catalogue_of(store)->find("orders")->entry;
    detail::collections::Declaration declaration("orders", "table");
    declaration.key = listed.key;
    declaration.indexes = listed.indexes;
    detail::codec::Part<Order>::write_schema(declaration.type);
    const auto table = detail::collections::open_collection<Order, detail::collections::NoIndexes>(
                           store, std::move(declaration), false)
                           .value();
    const detail::collections::IndexSet<Order, false, Unique> indexes(*table);
    std::string key = indexes.rows();
    detail::collections::append_row_key<std::string, std::int64_t>(key, order.user, order.id);
    const std::string entry = Unique::entry_of(order, indexes.prefix(0), Bytes(key).substr(indexes.rows().size())).key;

    InterruptedNode node{detail::BackendAccess::backend(store), entry, [&] { orders.put(order).value(); },
                         [&] { orders.erase("ann", 7).value(); }};
    const auto put = [&](std::optional<Order>& row) {
        row = order;
        return true;
    };
    CHECK(indexes.change_row(node, table->definition(), key, WriteOptions(), false, put).value());
    CHECK(orders.verify().value() == 1);
}

TEST_CASE_ON(local, "while another process builds a unique index a writer erases only the entries of its own row") {
    Database store = site.open();
    {
        auto orders = MoreOrders::open(store, "orders").value();
        orders.put({"ann", 1, "open", 5}).value();
        orders.put({"eve", 1, "open", 6}).value();
    }
    auto plain = std::optional(Plain::open(store, "orders").value());
    const auto set_state = [&](detail::collections::IndexState state) { // as the other process would
        const auto catalogue = detail::collections::catalogue_of(store);
        auto stored = catalogue->find("orders").value();
        auto entry = stored.entry;
        for (auto& index : entry.indexes)
            if (index.unique) index.state = state;
        entry.upgrader = state == detail::collections::IndexState::building ? "another program" : "";
        REQUIRE(catalogue->replace(stored, entry).value());
    };
    set_state(detail::collections::IndexState::disabled);
    plain->put({"bob", 1, "open", 5}).value(); // a duplicate that the build has not reached
    set_state(detail::collections::IndexState::building);
    plain->erase("bob", 1).value();
    plain->put({"eve", 1, "open", 7}).value();
    CHECK(plain->drop_index({"status", "cents"}).error() == Errc::locked);
    set_state(detail::collections::IndexState::readable);
    plain.reset();
    const auto orders = MoreOrders::open(store, "orders").value();
    CHECK(ids_in(orders.by<&Order::cents>()) == "ann1 eve1 ");
    CHECK(orders.verify().value() == 2);
}

TEST_CASE_ON(every_store, "an index query without a value returns rows in index order and accepts a range") {
    Database store = site.open();
    auto orders = MoreOrders::open(store, "orders").value();
    int cents = 0;
    for (const char* status : {"sent", "open", "paid", "opened"})
        for (const char* user : {"bob", "ann"}) orders.put({user, ++cents, status, cents}).value();
    using ByStatus = kvilt::Index<&Order::status, &Order::cents>;
    CHECK(ids_in(orders.by(ByStatus())) == "bob3 ann4 bob7 ann8 bob5 ann6 bob1 ann2 ");
    CHECK(ids_in(orders.by(ByStatus()).prefix("open").reverse()) == "ann8 bob7 ann4 bob3 ");
    CHECK(ids_in(orders.by(ByStatus()).between("opened", "paid")) == "bob7 ann8 bob5 ann6 ");
    CHECK(ids_in(orders.by(kvilt::Index<&Order::status>(), "paid").at_least(6)) == "ann6 ");
    CHECK(ids_in(orders.by(UniqueIndex<&Order::cents>()).less_than(3)) == "bob1 ann2 ");
    CHECK(ids_in(orders.query().at_least("b")) == "bob1 bob3 bob5 bob7 ");
    const auto page = orders.by(ByStatus()).limit(3).page().value();
    CHECK(ids_in(orders.by(ByStatus()).after(page.next).limit(2)) == "ann8 bob5 ");
    CHECK(orders.by(ByStatus()).count().value() == 8);
    CHECK(orders.by(ByStatus(), "open").count().value() == 2);
    CHECK(orders.query("ann").limit(3).count().value() == 3);
    CHECK(transact(store, [&](auto& t) {
              t.in(orders).put({"carl", 1, "paid", 0});
              return ids_in(t.in(orders).by(ByStatus()).at_least("p").limit(3));
          }).value() == "carl1 bob5 ann6 ");
}

TEST_CASE_ON(every_store, "a unique index allows many rows without a value") {
    struct User {
        std::int8_t id = 0;
        std::optional<std::string> email{};
        std::optional<int> phone{};
    };
    using Users = Table<User, PrimaryKey<&User::id>, UniqueIndex<&User::email>, UniqueIndex<&User::phone, &User::id>>;
    Database store = site.open();
    auto users = Users::open(store, "users").value();
    for (const int id : {-3, 2, 1}) users.put({static_cast<std::int8_t>(id)}).value();
    users.put({2, "b@x"}).value();
    users.put({-3, "a@x"}).value();
    CHECK(users.put({1, "a@x"}).error().subject ==
          "table users: another row (id -3) has the same email, which has a unique index");
    users.put({-3}).value();
    users.put({1, "a@x"}).value();
    users.put({4}).value();
    CHECK(users.verify().value() == 4);
    const auto ids = [](auto rows) {
        std::string text;
        for (const User& user : rows) text += std::to_string(user.id) + ' ';
        return text;
    };
    CHECK(ids(users.by<&User::email>(std::nullopt)) == "-3 4 ");
    CHECK(ids(users.by<&User::email>("a@x")) == "1 ");
    CHECK(ids(users.by<&User::phone>(std::nullopt).at_least(2)) == "2 4 ");
    users.erase(4).value();
    CHECK(ids(users.by<&User::email>(std::nullopt).reverse()) == "-3 ");
    CHECK(users.verify().value() == 3);
}

TEST_CASE_ON(every_store, "an index is built for existing rows and persists until it is dropped") {
    check_index_life(site.open());
}

TEST_CASE_ON(every_store, "an index stays consistent when threads create it and change rows concurrently") {
    check_concurrent_index_build(site.open());
}

TEST_CASE_ON(unreplicated, "erasing the rows of a query writes one record regardless of their number") {
    check_records_of_erases(site.open(), site.open("other"));
}

TEST_CASE_ON(every_store, "a concurrently changed row is erased only if it still matches the query") {
    check_erase_during_updates(site.open());
}

TEST_CASE_ON(every_store, "in a transaction indexes show its own writes and a loop sees the state at its start") {
    check_indexes_in_transaction(site.open());
}

TEST_CASE_ON(every_store, "verify() detects missing and dangling index entries") {
    Database store = site.open();
    auto orders = Orders::open(store, "orders").value();
    for (int id = 0; id < 10; ++id) orders.put({"ann", id, "open"}).value();
    auto& node = detail::BackendAccess::backend(store);
    const auto first_key = [&](std::uint64_t number) {
        auto scan =
            node.cursor(prefix(detail::collections::row_prefix(number, detail::table_marker)), {}, KeySpace::all);
        REQUIRE(scan.next());
        return std::string(scan.key());
    };
    const auto value_of = [&](const std::string& key) {
        std::string value;
        (void)kvilt::detail::view_value(node, key, {}, [&](Bytes bytes) { value = bytes; }).value();
        return value;
    };
    const auto listed = detail::collections::catalogue_of(store)->find("orders")->entry;
    for (const std::uint64_t number : {listed.number, listed.indexes[0].number}) {
        const std::string key = first_key(number);
        const std::string value = value_of(key);
        node.write(key, std::nullopt, Always(), WriteOptions()).value();
        CHECK(orders.verify().error() == Errc::corruption);
        if (number == listed.number)
            CHECK(orders.by<&Order::status>("open").page().error() == Errc::corruption);
        else
            CHECK(ids_in(orders.by<&Order::status>("open").limit(1)) == "ann1 ");
        node.write(key, value, Always(), WriteOptions()).value();
        CHECK(orders.verify().value() == 10);
    }
}

TEST_CASE_ON(unreplicated, "a read-only store has the indexes it was last written with") {
    {
        Database store = site.open();
        auto orders = Orders::open(store, "orders").value();
        orders.put({"ann", 1, "open"}).value();
    }
    Database store = site.open("store", {.read_only = true});
    CHECK(ids_in(Orders::open(store, "orders").value().by<&Order::status>("open")) == "ann1 ");
    CHECK(Plain::open(store, "orders").value().contains("ann", 1).value());
    CHECK(MoreOrders::open(store, "orders").error() == Errc::read_only);
}

TEST_CASE_ON(every_store, "a row and its index entries expire together") {
    using namespace std::chrono_literals;
    ManualClock& clock = site.simulate().clock();
    Database store = site.open();
    auto orders = MoreOrders::open(store, "orders").value();
    orders.put({"ann", 1, "open", 1}, {.expires_in = 10s}).value();
    orders.put({"ann", 2, "open", 2}, {.expires_in = 20s}).value();
    orders.put({"ann", 3, "open", 3}).value();
    CHECK(orders.update("ann", 1, [](Order& order) { order.status = "paid"; }).value()); // keeps the deadline
    CHECK(orders.update("ann", 3, [](Order&) {}, {.expires_in = 30s}).value());
    CHECK(orders.ttl("ann", 3).value() == 30s);
    CHECK(orders.put({"bob", 1, "open", 1}).error() == Errc::exists);
    CHECK(orders.verify().value() == 3);
    clock.advance(10s);
    CHECK(ids_in(orders.by<&Order::status>("paid")) == "");
    CHECK(orders.verify().value() == 2);
    orders.put({"bob", 1, "open", 1}).value(); // its place in the unique index is free again
    orders.put({"ann", 2, "open", 2}).value(); // no longer expires
    clock.advance(15s);
    CHECK(ids_in(orders.by<&Order::status>("open")) == "bob1 ann2 ann3 ");
    clock.advance(15s);
    CHECK(ids_in(orders.by<&Order::status>("open")) == "bob1 ann2 ");
    orders.erase("ann", 2).value();
    CHECK(orders.take("bob", 1).value());
    CHECK(orders.verify().value() == 0);

    {
        auto plain = Plain::open(store, "plain").value();
        plain.put({"ann", 1}, {.expires_in = 10s}).value();
        plain.put({"ann", 2}).value();
        plain.erase("ann", 2).value();
    }
    CHECK(Orders::open(store, "plain").value().verify().value() == 1); // the entries of old rows expire, too
    clock.advance(10s);
    CHECK(Orders::open(store, "plain").value().verify().value() == 0);
}
