// Conditional writes, and commits and indexes within one partition key, on partitioned rings with leaders.
#include <kvilt/copy.hpp>
#include <kvilt/map.hpp>
#include <kvilt/ring/presets.hpp>

#include "../../error_of.hpp"
#include "../ring.hpp"
#include "faulty_links.hpp"

namespace partition_commits {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using presets::DynamoDb;

struct Order {
    int customer = 0;
    int number = 0;
    int total = 0;
};
using Key = PrimaryKey<&Order::customer, &Order::number>;
using Orders = Table<Order, Key>;
using IndexedOrders = Table<Order, Key, Index<&Order::customer, &Order::total>>;

struct Fixture {
    DynamoDb open(const char* directory) {
        return DynamoDb::open(directory, {.partition = {.nodes = 4}}, world.environment()).value();
    }

    // Returns another customer whose rows are in the same slot as those of customer 0.
    int neighbor() {
        const std::string rows =
            detail::collections::rows_of(detail::collections::catalogue_of(store)->find("orders")->entry);
        const auto slot_of = [&](int customer) {
            std::string key = rows;
            detail::codec::append_key_part(key, customer);
            detail::append_placed_bytes(key, key.size());
            return detail::BackendAccess::backend(store).shard_index(key);
        };
        int customer = 1;
        while (slot_of(customer) != slot_of(0)) ++customer;
        return customer;
    }

    MemoryWorld world{};
    DynamoDb store = open("shop");
};

bool spans(const auto& result) {
    return !result.ok() && result.error() == Errc::invalid_argument &&
           result.error().message().contains("more than one partition key");
}

TEST_CASE("a ring with leaders has conditional writes, which keep a TTL") {
    Fixture f;
    CHECK(f.store.put_if_absent("lock", "ann", {.expires_in = 1min}).value());
    CHECK(!f.store.put_if_absent("lock", "bob").value());
    CHECK(!f.store.compare_and_set("lock", "bob", "eve").value());
    CHECK(f.store.compare_and_set("lock", "ann", "eve").value());
    CHECK(f.store.ttl("lock").value() == 1min);
    f.world.clock().advance(1min);
    CHECK(f.store.put_if_absent("lock", "bob").value());
    CHECK(error_of(f.store.put_if_absent("other", "bob", {.context = "x"})) == Errc::invalid_argument);

    auto counters = Map<std::string, int>::open(f.store, "counters").value();
    CHECK(counters.put_if_absent("visits", 1).value());
    CHECK(counters.update("visits", [](int& visits) { ++visits; }).value());
    CHECK(counters.take("visits").value() == 2);
}

// https://github.com/redis/redis/issues/5118
TEST_CASE("a commit that spans partition keys fails and writes nothing, even if they share a slot") {
    Fixture f;
    auto orders = Orders::open(f.store, "orders").value();
    for (const int other : {1, f.neighbor()}) {
        Batch batch;
        batch.in(orders).put({0, 1, 10}).value();
        batch.in(orders).put({other, 1, 10}).value();
        CHECK(spans(f.store.apply(batch)));
        CHECK(error_of(batch.in(orders).put({0, 1, 10}, {.level = ConsistencyLevel::all})) == Errc::invalid_argument);
        const auto after = [&](auto use_other) {
            return transact(f.store, [&](auto& t) {
                use_other(t.in(orders));
                t.in(orders).put({0, 1, 10});
            });
        };
        CHECK(spans(after([&](auto rows) { rows.put({other, 1, 10}); })));
        CHECK(spans(after([&](auto rows) { rows.get(other, 1).value(); })));
        CHECK(spans(after([&](auto rows) { rows.query(other).count().value(); })));
        CHECK(spans(transact(f.store, [&](auto& t) {
            return t.in(orders).query(0).count().value() + t.in(orders).query(other).count().value();
        })));
    }
    CHECK(spans(transact(f.store, [](auto& t) {
        t.put("a", "1");
        t.put("b", "1");
    })));
    CHECK(orders.count().value() == 0);
    CHECK(!f.store.get("a").value());
}

TEST_CASE("keys with one hash tag commit together on a ring with Redis slots") {
    MemoryWorld world;
    auto store = presets::RedisCluster::open("cache", {}, world.environment()).value();
    Batch batch;
    batch.put("{ann}.cart", "tea");
    batch.put("{ann}.total", "3");
    store.apply(batch).value();
    batch.put("{bob}.cart", "tea");
    CHECK(spans(store.apply(batch)));
}

// https://github.com/redis/redis/issues/2515
TEST_CASE("a transaction stays serializable while its partition moves to other nodes") {
    Fixture f;
    auto orders = IndexedOrders::open(f.store, "orders").value();
    orders.put({1, 1, 10}).value();
    auto stale = begin_transaction(f.store).value();
    auto fresh = begin_transaction(f.store).value();
    CHECK(stale.in(orders).query(1).count().value() == 1);
    stale.in(orders).put({1, 3, 30}).value();
    CHECK(fresh.in(orders).update(1, 1, [](Order& order) { ++order.total; }).value());
    f.store.cluster().leave(NodeId{0}).value();
    fresh.commit().value();
    CHECK(error_of(stale.commit()) == Errc::conflict);
    CHECK(orders.verify().value() == 1);
}

TEST_CASE("a local index is built, queried, rebuilt by a migration, copied and dropped") {
    Fixture f;
    {
        auto orders = Orders::open(f.store, "orders").value();
        for (int n = 0; n < 60; ++n) orders.put({n % 6, n, n % 5}).value();
    }
    {
        auto orders = IndexedOrders::open(f.store, "orders").value();
        CHECK(orders.by<&Order::customer, &Order::total>(2, 3).count().value() == 2);
        CHECK(orders.put({2, 100, 3}, {.level = ConsistencyLevel::all}).value().replicas == 3);
        orders.erase(orders.query(5)).value();
        CHECK(orders.verify().value() == 51);
    }
    const auto in_cents = migration<1>([](Order order) { return order.total *= 100, order; });
    auto orders = IndexedOrders::open(f.store, "orders", in_cents).value();
    CHECK(orders.by<&Order::customer, &Order::total>(2, 300).count().value() == 3);
    const auto unaware = [&] { return Orders::open(f.store, "orders", in_cents).value(); };
    CHECK(error_of(unaware().erase(2, 2)) == Errc::incompatible); // it cannot tell which entry the row has
    CHECK(orders.migrate().value() == 51);
    unaware().put({2, 2, 7}).value();

    DynamoDb other = f.open("other");
    copy(f.store, other).value();
    CHECK(IndexedOrders::open(other, "orders", in_cents).value().verify().value() == 51);

    orders.clear().value();
    CHECK(orders.verify().value() == 0);
    CHECK(drop_table(other, "orders").value());
    CHECK(!detail::collections::scan_all(detail::BackendAccess::backend(other), prefix(detail::local_index_marker))
               .next());
}

TEST_CASE("a table that had AutoIncrement elsewhere takes new rows") {
    using Numbered = Table<Order, PrimaryKey<&Order::number>, AutoIncrement>;
    Fixture f;
    auto source = presets::Mirrored::open("source", {}, f.world.environment()).value();
    Numbered::open(source, "orders").value().insert({1, 0, 10}).value();
    copy(source, f.store).value();
    CHECK(Table<Order, PrimaryKey<&Order::number>>::open(f.store, "orders").value().put({1, 2, 10}));
}

TEST_CASE("a transaction sees its own writes while a range splits") {
    MemoryWorld world;
    auto store = ring::RangedLeaders::open("shop", ring::small<ring::RangedLeaders>(3), world.environment()).value();
    auto orders = Orders::open(store, "orders").value();
    for (const int number : {1, 2, 4}) orders.put({3, number, 0}).value();
    auto transaction = begin_transaction(store).value();
    transaction.in(orders).put({3, 3, 0}).value();
    transaction.in(orders).erase(3, 4).value();
    std::string seen;
    for (const Order& order : transaction.in(orders).query(3)) {
        if (seen.empty()) store.cluster().split("x").value();
        seen += std::to_string(order.number);
    }
    CHECK(seen == "123");
    transaction.commit().value();
    CHECK(orders.verify().value() == 3);
}

TEST_CASE("a write that is overtaken by a schema change on its way to the leader keeps the new field") {
    struct NotedOrder {
        int customer = 0;
        int number = 0;
        int total = 0;
        std::string note{};
    };
    using NotedOrders = Table<NotedOrder, PrimaryKey<&NotedOrder::customer, &NotedOrder::number>>;
    sim::detail::DeterministicRandom random(1);
    commits::FaultyLinks links(random);
    Fixture f;
    auto orders = Orders::open(f.store, "orders").value();
    links.install(detail::BackendAccess::backend(f.store));
    links.before = [&, is_first = true](detail::ring::OwnedMessage& sent) mutable {
        if (sent.message().kind == MessageKind::update && std::exchange(is_first, false))
            NotedOrders::open(f.store, "orders").value().put({1, 1, 10, "fragile"}).value();
    };
    orders.put({1, 1, 20}).value();
    const NotedOrder order = *NotedOrders::open(f.store, "orders").value().get(1, 1).value();
    CHECK(order.total == 20);
    CHECK(order.note == "fragile");
}

} // namespace partition_commits
