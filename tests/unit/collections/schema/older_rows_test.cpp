// Tests maps whose rows were written with older schemas.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include <atomic>
#include <chrono>
#include <thread>
#include <utility>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

namespace first {
struct Link {
    std::string url;
    std::int32_t hits = 0;
    bool operator==(const Link&) const = default;
};
struct Place {
    std::string city;
};
struct Shop {
    std::int32_t id = 0;
    Place office;
    std::vector<Place> places;
};
} // namespace first

template <int initializer>
struct ZipPlace {
    std::string city;
    std::int32_t zip = initializer;
};
template <int initializer>
struct ZipShop {
    std::int32_t id = 0;
    ZipPlace<initializer> office;
    std::vector<ZipPlace<initializer>> places;
};

namespace second { // a member more
struct Link {
    std::string owner = "nobody";
    std::string url;
    std::int32_t hits = -1;
    bool operator==(const Link&) const = default;
};
} // namespace second

namespace third {
struct Link {
    std::uint64_t created = 7;
    std::string url;
    std::optional<std::string> owner;
    std::int64_t hits = -1;
    bool operator==(const Link&) const = default;
};
} // namespace third

struct Order {
    std::string user;
    std::int32_t id = 0;
    std::int32_t cents = 0;
};
struct RatedOrder {
    std::string user;
    std::int32_t id = 0;
    std::int64_t cents = 0;
    std::optional<int> stars;
};

struct Renamed { // url is target now
    std::string target;
    std::int64_t hits = 0;
    bool operator==(const Renamed&) const = default;
};

struct Json {
    std::variant<std::monostate, bool, double, std::string, std::vector<Json>, std::map<std::string, Json>> value;
    bool operator==(const Json&) const = default;
};

template <class Value, class S, class... Functions>
auto links_of(S& store, Functions... functions) {
    return Map<std::string, Value>::open(store, "links", functions...);
}

template <class S>
detail::collections::StoredEntry entry_of(S& store) {
    return detail::collections::catalogue_of(store)->find("links").value();
}

template <class T>
std::string message_of(const Result<T>& result) {
    return result.ok() ? "no error" : result.error().message();
}

} // namespace

TEST_CASE_ON(every_store, "a map reads rows of several schema versions as the current struct") {
    Database store = site.open();
    links_of<first::Link>(store).value().put("a", {"https://a", 1}).value();
    links_of<second::Link>(store).value().put("b", {"bob", "https://b"}).value();
    auto links = links_of<third::Link>(store).value();
    links.put("c", {1, "https://c", "carl", 3}).value();

    const std::map<std::string, third::Link> expected{
        {"a", {7, "https://a", "nobody", 1}}, {"b", {7, "https://b", "bob", -1}}, {"c", {1, "https://c", "carl", 3}}};
    std::map<std::string, third::Link> scanned;
    for (const auto& [name, link] : links.scan()) scanned.emplace(name, link);
    CHECK(scanned == expected);
    for (const auto& [name, link] : expected) CHECK(links.get(name).value() == link);
    CHECK((*links.scan().reverse().begin()).second == expected.at("c"));

    CHECK(links.update("a", [](third::Link& link) { ++link.hits; }).value());
    CHECK(links.get("a").value()->hits == 2);
    CHECK(links.take("b").value() == expected.at("b"));
    CHECK(links.pop_first().value()->second.hits == 2);
}

TEST_CASE_ON(every_store, "an older program reads a newer program's rows without the new fields") {
    Database store = site.open();
    struct Rated {
        std::string url;
        std::int32_t hits = 0;
        double stars = 0;
    };
    const auto before = links_of<first::Link>(store).value();
    links_of<Rated>(store).value().put("a", {"https://a", 1, 2.5}).value();
    CHECK(links_of<first::Link>(store).value().get("a").value() == first::Link{"https://a", 1});
    CHECK(before.get("a").value() == first::Link{"https://a", 1});
}

TEST_CASE_ON(every_store, "an unreadable schema change is rejected by name and nothing is recorded") {
    Database store = site.open();
    links_of<first::Link>(store).value().put("a", {"https://a", 1}).value();
    struct Number {
        std::int64_t url = 0;
    };
    struct Narrow {
        std::string url;
        std::int16_t hits = 0;
    };
    CHECK(message_of(links_of<Number>(store)) ==
          "open map: incompatible: links: field `url` was a string and is now an int64_t: open it with a migration "
          "function from the old type, which is {url:string,hits:i32,}");
    CHECK(
        message_of(links_of<Narrow>(store)) ==
        "open map: incompatible: links: field `hits` was an int32_t and is now an int16_t, which cannot represent all "
        "of the old values: open it with a migration function from the old type, which is {url:string,hits:i32,}");
    CHECK(message_of(links_of<Json>(store)) ==
          "open map: incompatible: links: the value was a struct, but none of its fields remain, so it appears to be a "
          "different type: open it with a migration function from the old type, which is {url:string,hits:i32,}");
    CHECK(message_of(links_of<std::string>(store)) ==
          "open map: incompatible: links: the value type changed from {url:string,hits:i32,} to string, but one of "
          "these is stored without a schema tag, so old and new rows could not be told apart: copy the rows into a new "
          "collection");
    CHECK(links_of<first::Link>(store).value().get("a").value() == first::Link{"https://a", 1});
    CHECK(entry_of(store).entry.schemas.size() == 1);
}

TEST_CASE_ON(every_store, "a corrupt stored schema is rejected") {
    Database store = site.open();
    links_of<first::Link>(store).value().put("a", {"https://a", 1}).value();
    auto stored = entry_of(store);
    auto damaged = stored.entry;
    damaged.schemas.push_back({"{url:strong,}"});
    CHECK(detail::collections::catalogue_of(store)->replace(stored, damaged).value());
    const auto links = links_of<first::Link>(store);
    CHECK(links.error() == Errc::corruption);
    CHECK(links.error().message().starts_with("open map: corruption: links: the stored schema is corrupt at byte 5"));
}

TEST_CASE_ON(unreplicated, "migrate() rewrites the rows of older schemas and retires those") {
    Database store = site.open();
    const auto name = [](int n) { return std::to_string(n); };
    {
        auto old = links_of<first::Link>(store).value();
        Batch batch;
        for (int n = 0; n < 25'000; ++n) batch.in(old).put(name(n), {"https://" + name(n), n});
        store.apply(batch).value();
    }
    auto links = links_of<third::Link>(store).value();
    links.put("7", {1, "https://new", "ann"}).value();
    CHECK(links.migrate().value() == 24'999);
    CHECK(links.migrate().value() == 0);

    CHECK(links.get("7").value()->url == "https://new");
    CHECK(links.get("24999").value()->hits == 24'999);
    CHECK(entry_of(store).entry.schemas[0].state == detail::collections::SchemaState::retired);
}

TEST_CASE_ON(shards, "a sharded checkpoint taken during a conversion can read its rows") {
    MemoryWorld& world = site.simulate();
    Database store = site.open("store");
    for (int n = 0; n < 20; ++n) links_of<first::Link>(store).value().put(std::to_string(n), {"old", n}).value();
    auto links = links_of<third::Link>(store).value();
    std::atomic<bool> converted = false;
    std::thread other;
    bool begun = false;
    world.on_call([&](const Call& call) { // begins when the content of one shard's copy is fixed, but not the other's
        if (!call.path.contains("copy/shard-") || std::exchange(begun, true)) return;
        other = std::thread([&] {
            links.migrate().value();
            converted = true;
        });
        for (int ms = 0; ms < 200 && !converted; ++ms) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    });
    store.checkpoint("copy").value();
    other.join();
    world.on_call({});
    Database copy = site.open("copy");
    const auto copied = links_of<third::Link>(copy).value();
    for (int n = 0; n < 20; ++n) CHECK(copied.get(std::to_string(n)).value()->hits == n);
}

TEST_CASE_ON(every_store, "a converted row keeps its TTL") {
    using namespace std::chrono_literals;
    Database store = site.open();
    links_of<first::Link>(store).value().put("a", {"https://a", 1}, {.expires_in = 1h}).value();
    auto links = links_of<third::Link>(store).value();
    CHECK(links.migrate().value() == 1);
    const auto left = links.ttl("a").value();
    CHECK((left > 30min && left <= 1h));
}

TEST_CASE_ON(unreplicated, "reading a row that a lazy migration rejects returns the function's error") {
    {
        Database store = site.open();
        links_of<first::Link>(store).value().put("a", {"ftp://a", 1}).value();
    }
    Database store = site.open("store", {.read_only = true});
    const auto refuse = [](const first::Link& old) -> Result<Renamed> {
        return failure(Errc::invalid_argument, "convert link", old.url);
    };
    auto links = links_of<Renamed>(store, migration<1>(refuse)).value();
    CHECK(message_of(links.get("a")) == "convert link: invalid argument: ftp://a");
    CHECK(links.scan().for_each([](auto&&, auto&&) {}).error() == Errc::invalid_argument);
    CHECK_THROWS_AS((void)links.scan().begin(), Exception);
}

TEST_CASE_ON(unreplicated, "a read-only store reads its rows as a newer struct") {
    {
        Database store = site.open();
        links_of<first::Link>(store).value().put("a", {"https://a", 1}).value();
    }
    Database store = site.open("store", {.read_only = true});
    CHECK(links_of<third::Link>(store).value().get("a").value() == third::Link{7, "https://a", std::nullopt, 1});
}

TEST_CASE_ON(unreplicated, "every surviving row is readable after any crash") {
    struct Fourth { // unlike a third::Link, it does not record the type of the rows
        std::int64_t hits = 0;
    };
    for (std::uint64_t seed = 0; seed < 30; ++seed) {
        MemoryWorld world;
        {
            Database store = site.open_in(world);
            auto old = links_of<first::Link>(store).value();
            for (int n = 0; n < 10; ++n) old.put(std::to_string(n), {"old", n}).value();
            store.sync().value();
            auto links = links_of<third::Link>(store).value();
            for (int n = 5; n < 20; ++n) links.put(std::to_string(n), {1, "new", "ann", n}).value();
            const auto after = world.crash(CrashChoice::seeded(seed, 50));
            Database recovered = site.open_in(*after);
            int rows = 0;
            for (const auto& [name, link] : links_of<Fourth>(recovered).value().scan()) {
                CHECK(std::to_string(link.hits) == name);
                ++rows;
            }
            CHECK(rows >= 10);
        }
    }
}

TEST_CASE_ON(every_store, "a recursive document can be stored and evolved") {
    struct Page {
        std::string title;
        Json body;
    };
    struct Rated {
        Json body;
        std::string title;
        double stars = 2.5;
    };
    const Json body{std::map<std::string, Json>{{"name", {std::string("tea")}},
                                                {"tags", {std::vector<Json>{{true}, {1.5}, {std::monostate()}}}}}};
    Database store = site.open();
    Map<int, Page>::open(store, "pages").value().put(1, {"one", body}).value();
    const auto page = Map<int, Rated>::open(store, "pages").value().get(1).value();
    CHECK(page->body == body);
    CHECK(page->stars == 2.5);
}

TEST_CASE_ON(every_store, "a table holds rows of several schema versions") {
    Database store = site.open();
    auto old = Table<Order, PrimaryKey<&Order::user, &Order::id>>::open(store, "orders").value();
    for (int id = 0; id < 4; ++id) old.put({"ann", id, id * 100}).value();
    using Orders = Table<RatedOrder, PrimaryKey<&RatedOrder::user, &RatedOrder::id>>;
    auto orders = Orders::open(store, "orders").value();
    CHECK(orders.update("ann", 1, [](RatedOrder& order) { order.stars = 5; }).value());
    std::int64_t cents = 0;
    for (const RatedOrder& order : orders.query("ann").at_least(1)) cents += order.cents + order.stars.value_or(0);
    for (const RatedOrder& order : orders.scan().reverse()) cents += order.cents;
    CHECK(cents == 1205);
    CHECK(orders.get("ann", 3).value()->cents == 300);
    CHECK(orders.query("ann").limit(2).page().value().rows.back().cents == 100);

    struct Other {
        std::string user;
        std::int64_t id = 0;
    };
    CHECK(message_of(Table<Other, PrimaryKey<&Other::user, &Other::id>>::open(store, "orders")) ==
          "open table: incompatible: orders has keys of type {user:string,id:i32,}, not {user:string,id:i64,}: the key "
          "type cannot change, because the encoded keys determine the order of the rows");
}

TEST_CASE_ON(every_store, "indexes are correct for rows of all schema versions") {
    struct Open {
        std::string user;
        std::int32_t id = 0;
        std::string status = "open";
        std::int32_t cents = 0;
    };
    struct New {
        std::string user;
        std::int32_t id = 0;
        std::string status = "new";
        std::int64_t cents = 0;
    };
    struct Loud {
        std::string user;
        std::int32_t id = 0;
        std::string status;
        bool loud = true;
    };
    using OldOrders = Table<Order, PrimaryKey<&Order::user, &Order::id>>;
    using OpenOrders = Table<Open, PrimaryKey<&Open::user, &Open::id>, Index<&Open::status>>;
    using NewOrders = Table<New, PrimaryKey<&New::user, &New::id>, Index<&New::status>>;
    Database store = site.open();
    for (int id = 0; id < 3; ++id) OldOrders::open(store, "orders").value().put({"ann", id, id * 100}).value();
    {
        auto open = OpenOrders::open(store, "orders").value();
        open.put({"ann", 3, "paid"}).value();
        CHECK(open.by<&Open::status>("open").page().value().rows.size() == 3);
        CHECK(open.verify().value() == 4);
    }
    { // The default of an indexed field is in the catalogue, so another initializer does not change it.
        auto orders = NewOrders::open(store, "orders").value();
        CHECK(orders.by<&New::status>("open").page().value().rows.size() == 3);
        CHECK(orders.update("ann", 2, [](New& order) { order.status = "paid"; }).value());
        CHECK(orders.migrate().value() == 3);
        CHECK(orders.verify().value() == 4);
    }
    using LoudOrders = Table<Loud, PrimaryKey<&Loud::user, &Loud::id>, Index<&Loud::status>>;
    const auto shout = [](const New& quiet) { return Loud{quiet.user, quiet.id, quiet.status + "!"}; };
    const auto loud = LoudOrders::open(store, "orders", migration<1>(shout)).value();
    CHECK(loud.by<&Loud::status>("paid!").page().value().rows.size() == 2);
    CHECK(loud.verify().value() == 4);
}

TEST_CASE_ON(every_store, "an index on a struct stays correct when the initializer of a field in that struct changes") {
    using Plain = Table<first::Shop, PrimaryKey<&first::Shop::id>>;
    using Zip1 = Table<ZipShop<1>, PrimaryKey<&ZipShop<1>::id>, Index<&ZipShop<1>::places>>;
    using Zip2 = Table<ZipShop<2>, PrimaryKey<&ZipShop<2>::id>, Index<&ZipShop<2>::places>>;
    Database store = site.open();
    for (int id : {1, 2}) Plain::open(store, "shops").value().put({id, {"Rome"}, {{"Oslo"}}}).value();
    Zip1::open(store, "shops").value();
    auto shops = Zip2::open(store, "shops").value();
    const ZipShop<2> shop = shops.get(1).value().value();
    CHECK(shop.places.at(0).zip == 1);
    CHECK(shop.office.zip == 1);
    shops.erase(1).value();
    CHECK(shops.verify() == 1U);
}

TEST_CASE_ON(every_store, "a transaction reads older rows as the current type") {
    Database store = site.open();
    links_of<first::Link>(store).value().put("a", {"https://a", 1}).value();
    const auto links = links_of<third::Link>(store).value();
    const auto add = [&](auto& t) {
        CHECK(t.in(links).get("a").value()->hits == 1);
        CHECK(t.in(links).update("a", [](third::Link& link) { ++link.hits; }).value());
    };
    CHECK(transact(store, add));
    CHECK(links.get("a").value()->hits == 2);
}
