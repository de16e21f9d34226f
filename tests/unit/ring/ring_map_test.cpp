// Tests siblings and merge functions for maps and tables on rings with vector clocks.
#include <kvilt/map.hpp>
#include <kvilt/ring/session.hpp>
#include <kvilt/table.hpp>

#include "ring.hpp"
#include <algorithm>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

using Carts = Map<int, std::string>;
using Strings = std::vector<std::string>;

struct Item {
    int id = 0;
    int count = 0;
};
struct NotedItem {
    int id = 0;
    int count = 0;
    std::string note{};
};
using Items = Table<Item, PrimaryKey<&Item::id>>;
using NotedItems = Table<NotedItem, PrimaryKey<&NotedItem::id>>;

template <class T>
std::vector<T> sorted(std::vector<T> values) {
    std::sort(values.begin(), values.end());
    return values;
}

// Makes everything in `other` a concurrent write in `store`, as if both had been the sides of a network partition.
template <class S>
void join(S& other, S& store) {
    auto rows = kvilt::detail::BackendAccess::backend(other).cursor(all(), {}, KeySpace::all);
    while (rows.next())
        kvilt::detail::BackendAccess::backend(store)
            .write(rows.key(), rows.value(), Always(), detail::RingWriteOptions())
            .value();
    rows.status().value();
}

Siblings open_ring(MemoryWorld& world, const char* directory = "ring") {
    return Siblings::open(directory, small<Siblings>(3), world.environment()).value();
}

} // namespace

TEST_CASE("a map on a ring with vector clocks returns siblings and a write with their context resolves them") {
    MemoryWorld world;
    auto store = open_ring(world);
    auto carts = Carts::open(store, "carts").value();
    carts.put(1, "eggs").value();
    CHECK(carts.put(1, "jam").value().replicas >= 2);
    CHECK(carts.get(1).error() == Errc::siblings);
    CHECK(carts.get_many({2, 1}).error() == Errc::siblings);
    CHECK(carts.contains(1).value());

    const auto both = carts.at(level::all).fetch(1).value();
    CHECK(sorted(both.values) == Strings{"eggs", "jam"});
    CHECK(both.replies == 3);
    CHECK(carts.at(level::all).put(1, "tea").error() == Errc::invalid_argument);
    CHECK(carts.at(level::all).erase(1).error() == Errc::invalid_argument);
    CHECK(carts.put(2, "tea", {.level = ConsistencyLevel::all}).value().replicas == 3);
    carts.erase(2, {.context = carts.fetch(2).value().context}).value();
    carts.put(1, "milk").value();
    carts.put(1, "eggs, jam", {.context = both.context}).value();
    const auto again = carts.fetch(1).value();
    CHECK(sorted(again.values) == Strings{"eggs, jam", "milk"});

    carts.put(1, "tea").value();
    carts.erase(1, {.context = again.context}).value();
    CHECK(carts.get(1).value() == "tea");
    carts.erase(1).value();
    CHECK(carts.fetch(1).value().values.empty());
    CHECK(!carts.contains(1).value());
    store.close().value();
    CHECK(carts.fetch(1).error() == Errc::closed);
}

TEST_CASE("a write with the context of another key is rejected and replaces nothing") {
    MemoryWorld world;
    auto store = open_ring(world);
    const auto check = [](auto&& client, const std::string& ann, const std::string& bob) {
        for (const char* item : {"eggs", "milk"}) client.put(bob, item).value();
        for (int n = 0; n < 5; ++n) client.put(ann, "jam", {.context = client.fetch(ann).value().context}).value();
        const std::string own = client.fetch(bob).value().context;
        const std::string without_checksum = own.substr(0, own.size() - 8); // as version 0.7 returned it
        for (const std::string& wrong : {client.fetch(ann).value().context, without_checksum, std::string("x")}) {
            CHECK(client.put(bob, "tea", {.context = wrong}).error() == Errc::invalid_argument);
            CHECK(client.erase(bob, {.context = wrong}).error() == Errc::invalid_argument);
        }
        CHECK(sorted(client.fetch(bob).value().values) == Strings{"eggs", "milk"});
        client.put(bob, "tea", {.context = own}).value();
        CHECK(client.fetch(bob).value().values == Strings{"tea"});
        client.erase(bob).value();
        CHECK(client.fetch(bob).value().values.empty());
    };
    check(store, "a", "b");
    check(store.via(NodeId{0}), "c", "d");
    check(Session(store), "e", "f");
    check(Map<std::string, std::string>::open(store, "names").value(), "a", "b");

    auto carts = Carts::open(store, "carts").value();
    auto other = Carts::open(store, "other").value();
    carts.put(1, "eggs").value();
    const std::string scanned = carts.query().fetch().value().rows.at(0).second.context;
    CHECK(carts.put(2, "tea", {.context = scanned}).error() == Errc::invalid_argument);
    CHECK(other.put(1, "tea", {.context = scanned}).error() == Errc::invalid_argument);
    carts.put(1, "tea", {.context = scanned}).value();
    CHECK(carts.get(1).value() == "tea");
}

TEST_CASE("siblings fail only the scans that reach them and a query's fetch() returns them") {
    MemoryWorld world;
    auto store = open_ring(world);
    auto carts = Carts::open(store, "carts").value();
    auto other = Carts::open(store, "other").value();
    for (int n = 0; n < 40; ++n) {
        carts.put(n, "a").value();
        if (n >= 20) carts.put(n, "b").value();
        other.put(n, "c").value();
        store.put(key(n), "d").value();
    }
    carts.erase(39).value();
    CHECK(carts.query().page().error() == Errc::siblings);
    CHECK(carts.query().count().value() == 39);
    CHECK(carts.query().less_than(20).count().value() == 20);
    CHECK(other.query().count().value() == 40);
    CHECK(other.query().reverse().count().value() == 40);
    CHECK(store.scan(all(), [](Bytes, Bytes) {}));

    int next = 38;
    PageToken token;
    do {
        const auto page = carts.query().reverse().limit(7).after(token).fetch().value();
        for (const auto& [number, cart] : page.rows) {
            CHECK(number == next--);
            CHECK(sorted(cart.values) == (number >= 20 ? Strings{"a", "b"} : Strings{"a"}));
            carts.put(number, "resolved", {.context = cart.context}).value();
        }
        token = page.next;
    } while (!token.empty());
    CHECK(carts.query().count().value() == 39);
}

TEST_CASE("concurrently created collections keep their names as well as their schemas and rows") {
    MemoryWorld world;
    auto store = open_ring(world);
    auto other = open_ring(world, "other");
    auto items = Items::open(store, "items").value();
    items.put({1, 10}).value();
    Carts::open(store, "here").value();
    NotedItems::open(other, "items").value().put({1, 20, "fragile"}).value();
    Carts::open(other, "there").value();
    join(other, store);

    CHECK(map_names(store).value() == Strings{"here", "there"});
    const auto both = items.query(1).fetch().value().rows.at(0);
    REQUIRE(both.values.size() == 2);
    CHECK(both.values[0].count + both.values[1].count == 30);
    items.put({1, 30}, {.context = both.context}).value();
    auto noted = NotedItems::open(store, "items").value();
    CHECK(noted.get(1).value().value().count == 30);
    CHECK(noted.get(1).value().value().note == "fragile");

    noted.put({1, 40, "heavy"}).value();
    CHECK(items.put({1, 70}, {.context = items.fetch(1).value().context}).error() == Errc::incompatible);
    CHECK(noted.fetch(1).value().values.size() == 2);
}

TEST_CASE("a map that was created concurrently with different types does not open until it is dropped") {
    using Labels = Map<std::string, std::string>;
    using Counts = Map<int, int>;
    MemoryWorld world;
    auto store = open_ring(world);
    auto other = open_ring(world, "other");
    Carts::open(store, "keys").value().put(1, "eggs").value();
    Labels::open(other, "keys").value().put("abcd", "jam").value();
    Carts::open(store, "values").value().put(1, "eggs").value();
    Counts::open(other, "values").value().put(2, 3).value();
    join(other, store);

    const auto is_mixed = [](const auto& opened) { return !opened && opened.error() == Errc::corruption; };
    CHECK(is_mixed(Carts::open(store, "keys")));
    CHECK(is_mixed(Labels::open(store, "keys")));
    CHECK(is_mixed(Carts::open(store, "values")));
    CHECK(is_mixed(Counts::open(store, "values")));
    store.close().value();
    store = open_ring(world);
    CHECK(is_mixed(Carts::open_existing(store, "keys")));
    CHECK(is_mixed(Labels::open_existing(store, "keys")));
    CHECK(is_mixed(Carts::open(store, "keys")));
    if (auto carts = Carts::open_existing(store, "keys"))
        CHECK(carts->get(1).value() == "eggs");
    else
        CHECK(Labels::open_existing(store, "keys").value().get("abcd").value() == "jam");

    CHECK(drop_map(store, "keys").value());
    join(other, store); // a late replica
    CHECK_FALSE(Carts::open(store, "keys").value().contains(1).value());
}

TEST_CASE("a map whose enumerators were numbered differently on two sides does not open") {
    enum class Light { red, green };
    enum class Longer { red, green, amber };
    enum class Swapped { green, red };
    MemoryWorld world;
    auto store = open_ring(world);
    auto other = open_ring(world, "other");
    for (const char* name : {"clash", "fits"}) {
        Map<Light, int>::open(store, std::string("keys ") + name).value();
        Map<int, Light>::open(store, std::string("values ") + name).value();
    }
    Map<Swapped, int>::open(other, "keys clash").value();
    Map<int, Swapped>::open(other, "values clash").value();
    Map<Longer, int>::open(other, "keys fits").value();
    Map<int, Longer>::open(other, "values fits").value();
    join(other, store);

    const auto message = doctest::Contains("could not reach each other");
    CHECK_THROWS_WITH((Map<Light, int>::open(store, "keys clash").value()), message);
    CHECK_THROWS_WITH((Map<Swapped, int>::open(store, "keys clash").value()), message);
    CHECK_THROWS_WITH((Map<int, Light>::open(store, "values clash").value()), message);
    CHECK_THROWS_WITH((Map<int, Swapped>::open(store, "values clash").value()), message);
    CHECK(Map<Longer, int>::open(store, "keys fits"));
    CHECK(Map<int, Longer>::open(store, "values fits"));
}

TEST_CASE("a sloppy ring does not create a map that absent nodes may have defined differently") {
    using Labels = Map<std::string, std::string>;
    using namespace detail::collections;
    MemoryWorld world;
    auto store = Sloppy::open("ring", small<Sloppy>(4), world.environment()).value();
    auto other = Sloppy::open("other", small<Sloppy>(4), world.environment()).value();
    auto cluster = store.cluster();
    const auto owners = cluster.owners(detail::map_catalogue_key);
    const auto has_same_owners = [&](Bytes space, const std::string& name) {
        return std::ranges::is_permutation(cluster.owners(catalogue_key(space, name)), owners);
    };
    std::string name = "m";
    while (!has_same_owners(entry_key_prefix, name) || !has_same_owners(ring_entry_key_prefix, name)) name += 'm';
    // Every change of the catalogue also reads this key.
    const auto readers = cluster.owners(catalogue_key(replica_key_prefix, ""));
    std::vector<NodeId> stale, away;
    for (NodeId node{0}; node.number < 4; ++node.number) {
        const bool has_all = std::ranges::count(owners, node) != 0 && std::ranges::count(readers, node) != 0;
        (has_all && stale.size() < 2 ? stale : away).push_back(node);
    }

    Carts::open(other, name).value().put(1, "eggs").value();
    for (const NodeId node : stale) cluster.stop(node).value();
    join(other, store); // as if they had stopped between the reads and the writes of open()
    for (const NodeId node : away) cluster.stop(node).value();
    for (const NodeId node : stale) cluster.start(node).value();
    CHECK_THROWS_WITH(Labels::open(store, name).value(), doctest::Contains("may have the only copy"));
    cluster.start(away[0]).value();
    cluster.start(away[1]).value();
    CHECK(Carts::open(store, name).value().get(1).value() == "eggs");

    for (const NodeId node : owners) { // one absent node is no obstacle
        cluster.repair().value();
        cluster.stop(node).value();
        for (int n = 0; n < 20; ++n) store.put(key(n), "v").value();
        CHECK(Carts::open(store, key(static_cast<int>(node.number))));
        cluster.start(node).value();
    }
}

TEST_CASE("creating a map while a node is down does not reconcile the ring's other keys") {
    MemoryWorld world;
    auto options = small<Sloppy>(5);
    options.replication.hint_bytes_max = 0;
    auto store = Sloppy::open("ring", options, world.environment()).value();
    store.cluster().stop(NodeId{0}).value();
    for (int n = 0; n < 100; ++n) store.put(key(n), "v").value();
    store.close().value();

    store = Sloppy::open("ring", options, world.environment()).value();
    const std::uint64_t differences = store.cluster().differences().value();
    REQUIRE(differences > 0);
    store.cluster().stop(NodeId{1}).value();
    Carts::open(store, "carts").value();
    store.cluster().start(NodeId{1}).value();
    CHECK(store.cluster().differences().value() >= differences);
}

TEST_CASE("a merge function merges the values of a map and never the catalogue") {
    auto store = InMemory::open(small<InMemory>(3)).value();
    auto other = InMemory::open(small<InMemory>(3)).value();
    auto carts = Carts::open(store, "carts").value();
    carts.put(1, "ac").value();
    Carts::open(other, "carts").value().put(1, "b").value();
    Carts::open(other, "more").value();
    join(other, store);

    const auto read_root = [&] {
        return kvilt::detail::view_value(kvilt::detail::BackendAccess::backend(store), detail::map_catalogue_key, {},
                                         [](Bytes) {});
    };
    CHECK(read_root().error() == Errc::siblings);
    CHECK(map_names(store).value() == Strings{"carts", "more"});
    CHECK(read_root().value());
    CHECK(carts.get(1).value() == "abc");
    CHECK(carts.fetch(1).value().values == Strings{"abc"});
    CHECK(carts.query().first().value().value().second == "abc");
}
