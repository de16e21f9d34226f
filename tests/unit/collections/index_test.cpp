// Tests secondary indexes: queries, building and dropping, and verify().
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "orders.hpp"
#include "world.hpp"
#include <functional>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace collections_test;

namespace {

using Plain = OrdersWith<>;
using Orders = OrdersWith<kvilt::Index<&Order::status>>;
using MoreOrders = OrdersWith<UniqueIndex<&Order::cents>, kvilt::Index<&Order::status, &Order::cents>>;

template <class Rows>
std::string ids_in(Rows rows) {
    std::string text;
    for (const Order& order : rows) text += order.user + std::to_string(order.id) + ' ';
    return text;
}

template <class S>
std::size_t pairs_in(S& store) {
    const auto& node = detail::BackendAccess::backend(store);
    std::size_t pairs = 0;
    for (std::size_t shard = 0; shard < detail::collections::shard_count(node); ++shard)
        for (auto scan = detail::collections::shard_cursor(node, shard, all()); scan.next();)
            pairs += !detail::collections::is_catalogue_key(scan.key());
    return pairs;
}

// An engine in which another thread acts before and after the first look at a key.
struct InterruptedNode {
    using Node = detail::collections::BackendOf<InMemory>;
    using ReadPoint = Node::ReadPoint;
    static constexpr Capabilities provides = Node::provides;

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

    Node& node;
    std::string key;
    mutable std::function<void()> before;
    mutable std::function<void()> after;
};

} // namespace

TEST_CASE("an index returns matching rows in key order and tracks every change") {
    InMemory store;
    auto orders = Orders::open(store, "orders").value();
    for (int id = 1; id <= 4; ++id)
        for (const char* user : {"bob", "ann"}) orders.put({user, id, id % 2 == 0 ? "open" : "paid"}).value();
    CHECK(ids_in(orders.by<&Order::status>("open")) == "ann2 ann4 bob2 bob4 ");
    CHECK(ids_in(orders.by<&Order::status>("open").reverse().limit(2)) == "bob4 bob2 ");
    CHECK(ids_in(orders.by<&Order::status>("open").from("b")) == "bob2 bob4 ");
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

TEST_CASE("a unique index rejects a duplicate and names the existing row") {
    InMemory store;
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
    CHECK(ids_in(orders.by<&Order::status>("paid").from(6)) == "ann1 ");
    CHECK(ids_in(orders.by<&Order::status, &Order::cents>("paid", 5)) == "bob1 ");
    CHECK(orders.verify().value() == 2);
    orders.put({std::string(1'000, 'x'), -1, "open", 8}).value();
    CHECK(orders.put({"bob", 2, "open", 8}).error().subject ==
          "table orders: another row has the same cents, which has a unique index");
}

TEST_CASE("a row gets its unique index entry while another thread writes and erases the same row") {
    using Unique = UniqueIndex<&Order::cents>;
    InMemory store;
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

TEST_CASE("while another process builds a unique index a writer erases only the entries of its own row") {
    InMemory store;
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

TEST_CASE("an index query without a value returns rows in index order and accepts a range") {
    const auto check = [](auto store) {
        auto orders = MoreOrders::open(store, "orders").value();
        int cents = 0;
        for (const char* status : {"sent", "open", "paid", "opened"})
            for (const char* user : {"bob", "ann"}) orders.put({user, ++cents, status, cents}).value();
        using ByStatus = kvilt::Index<&Order::status, &Order::cents>;
        CHECK(ids_in(orders.by(ByStatus())) == "bob3 ann4 bob7 ann8 bob5 ann6 bob1 ann2 ");
        CHECK(ids_in(orders.by(ByStatus()).prefix("open").reverse()) == "ann8 bob7 ann4 bob3 ");
        CHECK(ids_in(orders.by(ByStatus()).between("opened", "paid")) == "bob7 ann8 bob5 ann6 ");
        CHECK(ids_in(orders.by(kvilt::Index<&Order::status>(), "paid").from(6)) == "ann6 ");
        CHECK(ids_in(orders.by(UniqueIndex<&Order::cents>()).below(3)) == "bob1 ann2 ");
        CHECK(ids_in(orders.query().from("b")) == "bob1 bob3 bob5 bob7 ");
        const auto page = orders.by(ByStatus()).limit(3).page().value();
        CHECK(ids_in(orders.by(ByStatus()).after(page.next).limit(2)) == "ann8 bob5 ");
        CHECK(orders.by(ByStatus()).count().value() == 8);
        CHECK(orders.by(ByStatus(), "open").count().value() == 2);
        CHECK(orders.query("ann").limit(3).count().value() == 3);
        CHECK(transact(store, [&](auto& t) {
                  t.in(orders).put({"carl", 1, "paid", 0});
                  return ids_in(t.in(orders).by(ByStatus()).from("p").limit(3));
              }).value() == "carl1 bob5 ann6 ");
    };
    check(InMemory());
    World world;
    check(world.open<MergedTrees>({.partition = {.shards = 3}}));
}

TEST_CASE("a unique index allows many rows without a value") {
    struct User {
        std::int8_t id = 0;
        std::optional<std::string> email{};
        std::optional<int> phone{};
    };
    using Users = Table<User, PrimaryKey<&User::id>, UniqueIndex<&User::email>, UniqueIndex<&User::phone, &User::id>>;
    InMemory store;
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
    CHECK(ids(users.by<&User::phone>(std::nullopt).from(2)) == "2 4 ");
    users.erase(4).value();
    CHECK(ids(users.by<&User::email>(std::nullopt).reverse()) == "-3 ");
    CHECK(users.verify().value() == 3);
}

TEST_CASE_TEMPLATE("an index is built for existing rows and persists until it is dropped", S, SharedTree, HashedTrees) {
    World world;
    auto store = world.open<S>({.memory_bytes_max = 64_MiB});
    {
        auto plain = Plain::open(store, "orders").value();
        for (int n = 0; n < 2'500; ++n)
            plain.put({std::to_string(n % 50), n, n % 10 == 0 ? "open" : "paid", n}).value();
    }
    CHECK(pairs_in(store) == 2'500);
    {
        auto orders = Orders::open(store, "orders").value();
        CHECK(ids_in(orders.template by<&Order::status>("open").limit(3)) == "00 050 0100 ");
        CHECK(orders.verify().value() == 2'500);
    }
    CHECK(pairs_in(store) == 5'000);
    {
        auto orders = MoreOrders::open(store, "orders").value();
        CHECK(orders.template by<&Order::cents>(77).first().value()->id == 77);
        CHECK(orders.verify().value() == 2'500);
    }
    CHECK(pairs_in(store) == 10'000);
    {
        auto plain = Plain::open(store, "orders").value();
        CHECK(plain.put({"new", 1, "open", 77}).error() == Errc::exists);
        CHECK(plain.drop_index({"status"}).value());
        CHECK(plain.drop_index({"cents"}).value());
        CHECK(plain.drop_index({"status", "cents"}).value());
        CHECK(!plain.drop_index({"cents"}).value());
        plain.put({"new", 1, "open", 77}).value();
    }
    CHECK(pairs_in(store) == 2'501);
    CHECK(MoreOrders::open(store, "orders").error() == Errc::exists);
    Plain::open(store, "orders").value().erase("new", 1).value();
    CHECK(MoreOrders::open(store, "orders").value().verify().value() == 2'500);
    CHECK(drop_table(store, "orders").value());
    CHECK(pairs_in(store) == 0);
}

TEST_CASE_TEMPLATE("an index stays consistent when threads create it and change rows concurrently", S, SharedTree,
                   HashedTrees) {
    World world;
    auto store = world.open<S>({.memory_bytes_max = 64_MiB});
    constexpr int rows = 400;
    {
        auto plain = Plain::open(store, "orders").value();
        for (int n = 0; n < rows; ++n) plain.put({std::to_string(n % 7), n, "open", n}).value();
    }
    std::vector<std::thread> threads;
    for (int thread = 0; thread < 4; ++thread)
        threads.emplace_back([&, thread] {
            auto orders = MoreOrders::open(store, "orders").value();
            for (int n = thread % 2; n < rows; n += 2) { // two threads for each row
                const auto change = [&](Order& order) { order.status += static_cast<char>('a' + thread); };
                REQUIRE(orders.update(std::to_string(n % 7), n, change).value());
                const auto moved = orders.put({"moved", thread, "open", -(n % 10)}); // often refused
                REQUIRE((moved || moved.error() == Errc::exists));
            }
        });
    for (std::thread& thread : threads) thread.join();
    auto orders = MoreOrders::open(store, "orders").value();
    CHECK(orders.verify().value() >= rows);
    for (int n = 0; n < rows; ++n) CHECK(orders.get(std::to_string(n % 7), n).value()->status.size() == 6);
}

TEST_CASE_TEMPLATE("erasing the rows of a query writes one record regardless of their number", S, SharedTree,
                   HashedTrees) {
    World world;
    auto store = world.open<S>({.memory_bytes_max = 64_MiB});
    auto plain = Plain::open(store, "plain").value();
    auto orders = Orders::open(store, "orders").value();
    for (int n = 0; n < 300; ++n) {
        for (const char* user : {"ann", "bob", "carl"}) plain.put({user, n, "open", n}).value();
        orders.put({"ann", n, "open", n}).value();
    }
    const auto records_of = [&](auto erase) {
        const std::uint64_t before = store.stats().sequence;
        erase().value();
        return store.stats().sequence - before;
    };
    CHECK(records_of([&] { return plain.erase(plain.query("bob").from(100), {.sync = true}); }) == 1);
    CHECK(plain.query("bob").count().value() == 100);
    transact(store, [&](auto& t) {
        const auto own = t.in(orders);
        auto rows = t.in(plain);
        rows.erase(rows.query("ann")).value();
        rows.put({"ann", 1'000}).value();
        CHECK(rows.query("ann").count().value() == 1);
        CHECK(own.query("ann").count().value() == 300);
    }).value();
    CHECK(plain.verify().value() == 1 + 100 + 300);
    CHECK(records_of([&] { return plain.clear(); }) <= 2 * store.stats().shards);
    CHECK(records_of([&] { return orders.clear(); }) <= 3 * store.stats().shards);
    CHECK(orders.verify().value() + plain.verify().value() == 0);

    orders.put({"ann", 1, "open"}).value();
    CHECK(Orders::open(store, "others").value().erase(orders.query("ann")).error() == Errc::invalid_argument);
    World other;
    S elsewhere = other.open<S>();
    CHECK(Orders::open(elsewhere, "orders").value().erase(orders.query("ann")).error() == Errc::invalid_argument);
    CHECK(orders.verify().value() == 1);
}

TEST_CASE_TEMPLATE("a concurrently changed row is erased only if it still matches the query", S, SharedTree,
                   HashedTrees) {
    World world;
    auto store = world.open<S>({.memory_bytes_max = 64_MiB});
    auto orders = Orders::open(store, "orders").value();
    for (int n = 0; n < 1'000; ++n) orders.put({"ann", n, "open", n}).value();
    std::uint64_t paid = 0;
    std::thread payer([&, own = orders]() mutable {
        for (int n = 1'000; n-- > 0;) paid += own.update("ann", n, [](Order& order) { order.status = "paid"; }).value();
    });
    orders.erase(orders.template by<&Order::status>("open")).value();
    payer.join();
    CHECK(orders.template by<&Order::status>("paid").count().value() == paid);
    CHECK(orders.verify().value() == paid);
}

TEST_CASE("in a transaction indexes show its own writes and a loop sees the state at its start") {
    const auto check = [](auto store) {
        auto orders = MoreOrders::open(store, "orders").value();
        for (int id = 1; id <= 6; ++id) orders.put({"ann", id, "open", id}).value();
        int runs = 0;
        transact(store, [&](auto& t) {
            auto own = t.in(orders);
            own.erase("ann", 6).value();
            own.put({"ann", 7, "open", 6}).value();
            std::string seen;
            for (const Order& order : own.template by<&Order::status>("open")) {
                seen += std::to_string(order.id) + order.status + ' ';
                own.erase("ann", 7).value();
                for (int id = 1; id <= 5; ++id)
                    CHECK(own.update("ann", id, [](Order& each) { each.status = "paid"; }).value());
            }
            CHECK(seen == (runs == 0 ? "1open 2open 3open 4open 5open 7open " : "2open 3open 4open 5open 7open "));
            CHECK(ids_in(own.template by<&Order::status>("open")) == "");
            const auto change = [&] { orders.update("ann", 1, [](Order& order) { order.status = "lost"; }).value(); };
            if (++runs == 1) std::thread(change).join();
        }).value();
        CHECK(runs == 2);
        const auto clash = [&](auto& t) {
            t.in(orders).put({"ann", 8, "open", 8});
            t.in(orders).put({"ann", 9, "open", 8});
        };
        CHECK(transact(store, clash).error() == Errc::exists);
        CHECK(ids_in(orders.template by<&Order::status>("paid")) == "ann1 ann2 ann3 ann4 ann5 ");
        CHECK(orders.verify().value() == 5);
    };
    check(InMemory());
    World world;
    check(world.open<HashedTrees>({.partition = {.shards = 3}}));
}

TEST_CASE("verify() detects missing and dangling index entries") {
    InMemory store;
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
        node.write(key, std::nullopt, Always(), {}).value();
        CHECK(orders.verify().error() == Errc::corruption);
        if (number == listed.number)
            CHECK(orders.by<&Order::status>("open").page().error() == Errc::corruption);
        else
            CHECK(ids_in(orders.by<&Order::status>("open").limit(1)) == "ann1 ");
        node.write(key, value, Always(), {}).value();
        CHECK(orders.verify().value() == 10);
    }
}

TEST_CASE("a read-only store has the indexes it was last written with") {
    World world;
    {
        auto store = world.open<SharedTree>();
        auto orders = Orders::open(store, "orders").value();
        orders.put({"ann", 1, "open"}).value();
    }
    auto store = world.open<SharedTree>({.read_only = true});
    CHECK(ids_in(Orders::open(store, "orders").value().by<&Order::status>("open")) == "ann1 ");
    CHECK(Plain::open(store, "orders").value().contains("ann", 1).value());
    CHECK(MoreOrders::open(store, "orders").error() == Errc::read_only);
}

TEST_CASE("a row and its index entries expire together") {
    using namespace std::chrono_literals;
    ManualClock clock;
    Expiring store({.conflict = {.clock = &clock}});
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
