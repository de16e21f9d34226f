// Tests tables on rings. Rows with the same partition key share their replicas, and a query contacts only those
// replicas.
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/table.hpp>

#include "orders.hpp"
#include "ring.hpp"
#include <map>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

template <class Rows>
std::string days_in(Rows rows) {
    std::string text;
    for (const Order& order : rows) text += std::to_string(order.day) + ' ';
    return text;
}

// Counts the messages that a node gets.
struct CountingEndpoint final : Endpoint {
    void receive(const Message& request, ReplySink& sink) override {
        ++messages;
        node->receive(request, sink);
    }
    Endpoint* node = nullptr;
    int messages = 0;
};

} // namespace

TEST_CASE("the query for January finds two orders and contacts only one partition's replicas") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(), world.environment()).value();
    auto orders = Orders::open(store, "orders").value();
    orders.put({"1001", 20240115, 1}).value();
    orders.put({"1001", 20240131, 2}).value();
    orders.put({"1001", 20240201, 3}).value();
    for (int user = 0; user < 50; ++user) orders.put({std::to_string(user), 20240115, 4}).value();

    auto& cluster = detail::BackendAccess::backend(store);
    std::string key;
    for (auto row = cluster.cursor(prefix(detail::table_marker), {}, KeySpace::all); row.next();)
        if (const auto order = decode_value<Order>(row.value()); order && order->user == "1001") key = row.key();
    const std::vector<NodeId> replicas = store.cluster().owners(key);
    REQUIRE(replicas.size() == 3);

    std::vector<CountingEndpoint> endpoints(5);
    for (std::uint32_t node = 0; node < 5; ++node) {
        endpoints[node].node = &cluster.node_slot({node});
        cluster.network().attach({node}, endpoints[node]);
    }
    CHECK(days_in(orders.query("1001").between(20240101, 20240131)) == "20240115 20240131 ");
    int messages = 0;
    for (std::uint32_t node = 0; node < 5; ++node) {
        const bool is_replica = std::find(replicas.begin(), replicas.end(), NodeId{node}) != replicas.end();
        CHECK((is_replica || endpoints[node].messages == 0));
        messages += endpoints[node].messages;
    }
    CHECK(messages == 2); // as many as a read needs
}

TEST_CASE_TEMPLATE("a table on a ring matches std::map and is hidden from the store's own keys", S, Strict, Ranged,
                   Slotted, Leaders) {
    MemoryWorld world;
    auto options = small<S>();
    if constexpr (std::same_as<S, Ranged>)
        options.partition.splits = {"key-5", std::string("\xffkvilt:m\0\xf8", 10), "\xffz"};
    auto store = S::open("ring", options, world.environment()).value();
    auto orders = Orders::open(store, "orders").value();
    auto others = Orders::open(store, "others").value();
    std::map<std::pair<std::string, std::int64_t>, Order> model;
    for (int n = 0; n < 600; ++n) {
        const Order order{key(n * 7919 % 7), n * 104'729 % 100, n};
        if (n % 4 == 3) {
            orders.erase(order.user, order.day).value();
            model.erase({order.user, order.day});
        } else {
            orders.put(order).value();
            model[{order.user, order.day}] = order;
        }
        others.put(order).value();
        store.put(key(n), value(n)).value();
    }
    for (const char* behind : {"\xffkvilt:n", "\xff\xff"}) store.put(behind, "text").value();
    for (int user = 0; user < 8; ++user)
        for (const bool reverse : {false, true}) {
            std::vector<Order> expected;
            for (const auto& [name, order] : model)
                if (order.user == key(user) && order.day >= 20 && order.day < 70) expected.push_back(order);
            if (reverse) std::reverse(expected.begin(), expected.end());
            const auto query = [&] {
                auto range = orders.query(key(user)).at_least(20).less_than(70);
                return reverse ? std::move(range).reverse() : std::move(range);
            };
            std::vector<Order> found;
            for (const Order& order : query()) found.push_back(order);
            CHECK(found == expected);
            found.clear();
            PageToken token;
            do {
                const auto page = query().after(token).limit(7).page().value();
                found.insert(found.end(), page.rows.begin(), page.rows.end());
                token = page.next;
            } while (!token.empty());
            CHECK(found == expected);
        }
    for (const auto& [name, order] : model) REQUIRE(orders.get(order.user, order.day).value() == order);
    CHECK(!orders.contains("nobody", 1).value());
    CHECK(table_names(store).value() == std::vector<std::string>{"orders", "others"});
    CHECK(Table<Order, PrimaryKey<&Order::day>>::open(store, "orders").error() == Errc::incompatible);

    if constexpr (detail::collections::ordered<S>) {
        auto expected = model.begin();
        for (const Order& order : orders.scan()) REQUIRE(order == (expected++)->second);
        CHECK(expected == model.end());
        for (const bool reverse : {false, true}) {
            std::size_t keys = 0;
            auto scan = store.scan(all());
            if (reverse) scan = std::move(scan).reverse();
            for (auto at = scan.begin(); at != scan.end(); ++at) ++keys;
            CHECK(keys == 602);
        }
    }
}

TEST_CASE("a table on a ring reads at the consistency level passed to at()") {
    MemoryWorld world;
    auto store = Leaders::open("ring", small<Leaders>(3), world.environment()).value();
    auto orders = Orders::open(store, "orders").value();
    for (int day = 1; day <= 3; ++day) orders.put({"ann", day, day}).value();
    const auto eventual = orders.at(level::one);
    CHECK(eventual.get("ann", 2).value() == Order{"ann", 2, 2});
    CHECK(eventual.contains("ann", 3).value());
    CHECK(days_in(eventual.query("ann").reverse()) == "3 2 1 ");

    for (std::uint32_t node = 1; node < 3; ++node) store.cluster().stop(NodeId{node}).value();
    CHECK(orders.get("ann", 2).error() == Errc::unavailable);
    CHECK(orders.query("ann").count().error() == Errc::unavailable);
    CHECK(eventual.get("ann", 2).value() == Order{"ann", 2, 2});
    CHECK(eventual.query("ann").count().value() == 3);
    CHECK(orders.get("ann", 2).error() == Errc::unavailable); // at() has not changed the table itself
}

TEST_CASE("a table on a ring reads rows of an older type") {
    struct OldOrder {
        std::string user{};
        std::int64_t day = 0;
    };
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(), world.environment()).value();
    using OldOrders = Table<OldOrder, PrimaryKey<&OldOrder::user, &OldOrder::day>>;
    OldOrders::open(store, "orders").value().put({"ann", 1}).value();
    auto orders = Orders::open(store, "orders").value();
    orders.put({"ann", 2, 7}).value();
    CHECK(orders.get("ann", 1).value() == Order{"ann", 1, 0});
    CHECK(days_in(Orders::open(store, "orders").value().query("ann")) == "1 2 ");
}

TEST_CASE("a table on a ring reads rows of an older struct") {
    struct RatedOrder {
        std::string user{};
        std::int64_t day = 0;
        double stars = 2.5;
        double cents = 0;
    };
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(), world.environment()).value();
    struct OldOrder {
        std::string user{};
        std::int64_t day = 0;
        std::int32_t cents = 0;
    };
    Table<OldOrder, PrimaryKey<&OldOrder::user, &OldOrder::day>>::open(store, "orders")
        .value()
        .put({"ann", 1, 5})
        .value();
    using Rated = Table<RatedOrder, PrimaryKey<&RatedOrder::user, &RatedOrder::day>>;
    auto orders = Rated::open(store, "orders").value();
    orders.put({"ann", 2, 5, 7}).value();
    CHECK(orders.get("ann", 1).value()->stars == 2.5);
    double cents = 0;
    for (const RatedOrder& order : orders.query("ann")) cents += order.cents;
    CHECK(cents == 12);
}

TEST_CASE("a table on a ring keeps unknown fields and migrates rows on read") {
    struct Noted {
        std::string user{};
        std::int64_t day = 0;
        std::int64_t cents = 0;
        std::string note{};
    };
    using NotedOrders = Table<Noted, PrimaryKey<&Noted::user, &Noted::day>>;
    MemoryWorld world;
    auto store = Slotted::open("ring", small<Slotted>(), world.environment()).value();
    const std::string key = detail::collections::catalogue_key(detail::collections::ring_entry_key_prefix, "old");
    detail::BackendAccess::backend(store).write(key, Bytes("an entry of kvilt 0.6"), Always(), {}).value();
    CHECK(Orders::open(store, "old").error() == Errc::incompatible);
    auto older = Orders::open(store, "orders").value();
    auto newer = NotedOrders::open(store, "orders").value();
    newer.put({"ann", 1, 5, "note"}).value();
    older.put({"ann", 1, 6}).value();

    const auto to_cents = migration<1>([](Noted order) { return order.cents *= 100, order; });
    auto newest = NotedOrders::open(store, "orders", to_cents).value();
    CHECK(newer.put({"bob", 1}).error() == Errc::incompatible);
    newest.put(*newest.get("ann", 1).value()).value();
    CHECK(newest.get("ann", 1).value()->cents == 600);
    CHECK(newest.get("ann", 1).value()->note == "note");
    CHECK(table_names(store).value() == std::vector<std::string>{"orders"});
}
