#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>

#include <doctest/doctest.h>

#include "etcd_servers.hpp"
#include <array>
#include <charconv>
#include <functional>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Config = remote::Etcd;

struct Order {
    int id = 0;
    std::string user{};
    int cents = 0;
    bool operator==(const Order&) const = default;
};
using Orders = Table<Order, PrimaryKey<&Order::id>, Index<&Order::user>, UniqueIndex<&Order::cents>>;

} // namespace

TEST_CASE("an address that lacks a port or is a URL is rejected immediately") {
    for (const char* address : {"", "10.0.0.1", "http://10.0.0.1:2379"})
        CHECK(Config::open({.endpoints = {address}}).error() == Errc::invalid_option);
}

TEST_CASE("etcd options that cannot work are rejected immediately") {
    const std::vector<std::string> endpoints{"127.0.0.1:1"};
    CHECK(Config::open({.endpoints = {}}).error() == Errc::invalid_option);
    CHECK(Config::open({.endpoints = endpoints, .request_timeout = std::chrono::seconds(0)}).error() ==
          Errc::invalid_option);
    const Error unreadable =
        Config::open({.endpoints = endpoints, .tls = {.enabled = true, .ca_file = "/nowhere"}}).error();
    CHECK(unreadable == Errc::invalid_option);
    CHECK(unreadable.os_code == ENOENT);
}

TEST_CASE("an unfamiliar etcd error is a rejection only if its status rules out that the request ran") {
    using namespace kvilt::remote::etcd::detail;
    for (const auto status : {GRPC_STATUS_INVALID_ARGUMENT, GRPC_STATUS_PERMISSION_DENIED, GRPC_STATUS_UNIMPLEMENTED})
        CHECK(outcome_of(status, "unfamiliar") == Outcome::refused);
    for (const auto status : {GRPC_STATUS_UNAVAILABLE, GRPC_STATUS_DEADLINE_EXCEEDED, GRPC_STATUS_INTERNAL})
        CHECK(outcome_of(status, "unfamiliar") == Outcome::unknown);
    CHECK(rejection("put", "unfamiliar").error().subject == "the server rejected the request: unfamiliar");
}

TEST_CASE("a store on etcd") {
    if (!EtcdServers::installed()) return;
    using namespace std::chrono_literals;
    EtcdServers servers({.members = 1});
    const auto open = [&](std::string prefix) {
        return Config::open(
                   {.endpoints = servers.endpoints(), .prefix = std::move(prefix), .request_timeout = patience})
            .value();
    };
    Config config = open("shop/");

    SUBCASE("keeps the last write when a batch contains a key twice") {
        Batch batch;
        batch.put("a", "1");
        batch.put("b", "1");
        batch.erase("a");
        batch.put("b", "2");
        config.apply(batch).value();
        CHECK(!config.get("a").value());
        CHECK(config.get("b").value() == "2");
    }

    SUBCASE("keeps the keys that a batch writes after erasing their range") {
        for (const char* key : {"a", "b", "c", "d", "e", "f"}) config.put(key, "old").value();
        Batch batch;
        batch.put("c", "erased");
        batch.add({.key = "b", .cell = {.kind = RecordKind::range_tombstone, .value = "f"}});
        for (const char* key : {"b", "d"}) batch.put(key, "new");
        detail::BackendAccess::backend(config).commit(batch, Always(), WriteOptions()).value();
        std::string found;
        for (const auto& [key, value] : config.scan(all())) found.append(key).append("=").append(value).append(" ");
        CHECK(found == "a=old b=new d=new f=old ");
    }

    SUBCASE("accepts an empty key only when it has a prefix") {
        config.put("", "1").value();
        CHECK(config.get("").value() == "1");
        CHECK(open("").put("", "1").error() == Errc::invalid_argument);
    }

    SUBCASE("finds its plain keys behind thousands of another store's keys") {
        Batch batch;
        for (int n = 0; n < 8'200; ++n) batch.put(std::to_string(n), ""); // more than one page of names
        open("big2").apply(batch).value();
        open("").put("bigz", "1").value(); // as kvilt 0.6.0 wrote it
        CHECK(open("big").get("z").value() == "1");
    }

    SUBCASE("accepts batches of thousands of writes and reports those that are too large") {
        for (const int count : {129, 10'000}) {
            Batch batch;
            for (int n = 0; n < count; ++n) batch.put(kvilt::key<int>(n), count);
            config.apply(batch).value();
            CHECK(config.get<int>(kvilt::key<int>(0)).value() == count);
            CHECK(config.get<int>(kvilt::key<int>(count - 1)).value() == count);
        }
        for (const std::size_t bytes : {1'600'000U, 3'000'000U}) {
            const auto refused = config.put("large", std::string(bytes, 'x'));
            REQUIRE(!refused);
            CHECK(refused.error() == Errc::invalid_argument);
            CHECK(refused.error().message().find("1.5 MiB") != std::string::npos);
        }
        config.put("large", std::string(1'500'000, 'x')).value();
        CHECK(config.get("large").value().value().size() == 1'500'000);
    }

    SUBCASE("returns nothing below the smallest key when it has no prefix") {
        Config everything = open("");
        everything.put("a", "1").value();
        const std::string zero(1, '\0');
        CHECK(everything.scan(range("", zero)).begin() == everything.scan(range("", zero)).end());
        everything.erase_range(range("", zero)).value();
        CHECK(everything.get("a").value() == "1");
    }

    SUBCASE("applies none of a batch of hundreds of writes when a condition fails") {
        auto& node = detail::BackendAccess::backend(config);
        Batch batch;
        for (int n = 0; n < 200; ++n) batch.put(kvilt::key<int>(n), n);
        const auto commit_if = [&](Bytes value) {
            const std::array<ExpectedValue, 1> expected{{{"a", value}}};
            return node.commit(batch, AllEqual{expected}, WriteOptions()).value();
        };
        CHECK(!commit_if("1"));
        config.put("a", "2").value();
        CHECK(!commit_if("1"));
        CHECK(!config.get(kvilt::key<int>(7)).value());
        CHECK(commit_if("2"));
        CHECK(config.get<int>(kvilt::key<int>(7)).value() == 7);
    }

    SUBCASE("gets a new lease if one expires before the value is written") {
        struct Hooked : Clock {
            std::chrono::microseconds monotonic_time() const override { return {}; }
            WallTime wall_time() const override {
                if (meanwhile) meanwhile();
                return WallTime(1'900'000'000s);
            }
            void sleep_for(Duration) override {}
            std::function<void()> meanwhile{};
        } clock;
        Config leased =
            Config::open(
                {.endpoints = servers.endpoints(), .prefix = "leased/", .request_timeout = patience, .clock = &clock})
                .value();
        Batch batch;
        batch.in(leased).put("a", "1", {.expires_in = 1h}).value();
        batch.in(leased).put("b", "2", {.expires_in = 2h}).value(); // reads the clock while the first lease exists
        char lease[20];
        const auto number = remote::etcd::detail::lease_of(kvilt::detail::to_us(clock.wall_time()) + 3'600'000'000);
        *std::to_chars(lease, std::end(lease), number, 16).ptr = '\0';
        int calls = 0;
        clock.meanwhile = [&] {
            if (++calls == 3) servers.etcdctl({"lease", "revoke", lease}); // the first two come before it exists
            REQUIRE(calls < 100);
        };
        leased.apply(batch).value();
        CHECK(calls > 3);
        CHECK(leased.get("a").value() == "1");
    }

    SUBCASE("erases a key range without touching map rows or other stores") {
        Config other = open("shop2/");
        other.put("b", "other").value();
        auto map = Map<std::string, int>::open(config, "counts").value();
        map.put("x", 1).value();
        for (const char* key : {"a", "b", "c", "\xff\xff"}) config.put(key, key).value();
        config.erase_range(range("b", "c")).value();
        CHECK(!config.get("b").value());
        CHECK(config.get("c").value() == "c");
        config.erase_range(all()).value();
        for (const auto& [key, value] : config.scan(all())) FAIL(key << " is still there");
        CHECK(map.get("x").value() == 1);
        CHECK(other.get("b").value() == "other");
    }

    SUBCASE("scans pages in both directions from a consistent snapshot") {
        constexpr int pairs = 7'000; // from 4000 on, a scan backwards divides the range
        Batch batch;
        for (int n = 0; n < pairs; ++n) batch.put(kvilt::key<int>(n), std::to_string(n));
        config.apply(batch).value();
        auto forward = config.scan<int, std::string>(from(kvilt::key<int>(0)));
        auto backward = config.scan<int, std::string>(from(kvilt::key<int>(0))).reverse();
        config.erase_range(all()).value();
        int next = 0;
        for (const auto& [key, value] : forward)
            if (key != next++ || value != std::to_string(key)) FAIL("the scan has " << key << " -> " << value);
        CHECK(next == pairs);
        for (const auto& [key, value] : backward)
            if (key != --next) FAIL("the scan has " << key);
        CHECK(next == 0);
        CHECK(config.scan(all()).begin() == std::default_sentinel);
    }

    SUBCASE("has cursors that satisfy the laws") { CHECK(laws::check_scans(config, {.cursors = 8}) == ""); }

    SUBCASE("has maps and tables with indexes") {
        auto links = Map<std::string, int>::open(config, "links").value();
        links.put("k", 1).value();
        CHECK(links.update("k", [](int& hits) { ++hits; }).value());
        CHECK(links.get("k").value() == 2);
        CHECK(links.take("k").value() == 2);

        auto orders = Orders::open(config, "orders").value();
        for (int id = 0; id < 20; ++id) orders.put({id, id % 2 == 0 ? "ann" : "bob", 100 + id}).value();
        CHECK(orders.put({50, "eve", 100}).error() == Errc::exists);
        CHECK(orders.update(0, [](Order& order) { order.cents = 7; }).value());
        orders.put({50, "eve", 100}).value();
        for (int id = 100; id < 150; ++id) orders.put({id, "joe", 1'000 + id}).value();
        int last = 150;
        for (const Order& order : orders.by<&Order::user>("joe").reverse())
            CHECK(order == Order{--last, "joe", 1'000 + last});
        CHECK(last == 100);
        CHECK(orders.by<&Order::user>("ann").count().value() == 10);
        CHECK(orders.by<&Order::cents>(7).first().value() == Order{0, "ann", 7});
        CHECK(orders.verify().value() == 71);
        orders.clear().value();
        CHECK(orders.verify().value() == 0);
        Config other = open("shop/");
        CHECK(Orders::open(other, "orders")); // another client has the same table
    }

    SUBCASE("hides expired values that etcd still holds") {
        ManualClock clock; // hours, because the servers have clocks of their own
        Config timed =
            Config::open(
                {.endpoints = servers.endpoints(), .prefix = "timed/", .request_timeout = patience, .clock = &clock})
                .value();
        timed.put("a", "1", {.expires_in = 10h}).value();
        timed.put("b", "1").value();
        CHECK(timed.ttl("a").value() == 10h);
        CHECK(timed.ttl("b").value() == forever);
        CHECK(timed.compare_and_set("a", "1", "2").value()); // the deadline stays
        clock.advance(10h - 1us);
        CHECK(timed.get("a").value() == "2");
        CHECK(timed.ttl("a").value() == 1us);
        const auto before = timed.snapshot();
        clock.advance(1us);
        CHECK(!timed.get("a").value());
        CHECK(!timed.compare_and_set("a", "2", "3").value());
        for (const auto& [key, value] : timed.scan(all())) CHECK(key == "b");
        CHECK(before.get("a").value() == "2");
        CHECK(timed.put_if_absent("a", "4").value());
        CHECK(timed.ttl("a").value() == forever);
        Batch batch;
        batch.in(timed).put("c", "1", {.expires_in = 1h}).value();
        timed.apply(batch).value();
        CHECK(timed.ttl("c").value() == 1h);
    }
}
