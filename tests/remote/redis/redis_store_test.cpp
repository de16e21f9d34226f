#include <kvilt/codec/key_codec.hpp>
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>
#include <kvilt/redis.hpp>
#include <kvilt/table.hpp>

#include <doctest/doctest.h>

#include "redis_servers.hpp"
#include <set>

using namespace kvilt;
using namespace kvilt::ext;
using namespace std::chrono_literals;

namespace {

using Sessions = remote::Redis;

struct Order {
    std::string user{};
    std::int32_t number = 0;
    std::int32_t cents = 0;
};
using Orders = Table<Order, PrimaryKey<&Order::user, &Order::number>>;

void check_all_calls(Sessions& sessions) {
    std::vector<std::string> keys;
    for (int n = 0; n < 600; ++n) keys.push_back("user " + std::to_string(n));
    for (int n = 0; n < 300; ++n) sessions.put(keys[static_cast<std::size_t>(n)], n).value();
    CHECK(sessions.get<int>(keys[299]).value() == 299);
    const auto many = sessions.get_many<int>(keys).value();
    for (std::size_t n = 0; n < keys.size(); ++n)
        REQUIRE(many[n] == (n < 300 ? std::optional(static_cast<int>(n)) : std::nullopt));

    sessions.put("a", "1").value();
    CHECK(sessions.view("a", [](Bytes value) { CHECK(value == "1"); }).value());
    sessions.erase("a").value();
    sessions.erase("a").value();
    CHECK(!sessions.get("a").value());
    CHECK(!sessions.view("a", [](Bytes) {}).value());
    CHECK(!sessions.compare_and_set("a", "1", "2").value());
    CHECK(sessions.put_if_absent("a", "1").value());
    CHECK(!sessions.put_if_absent("a", "2").value());
    CHECK(!sessions.compare_and_set("a", "2", "3").value());
    CHECK(sessions.compare_and_set("a", "1", std::string("\0\r\n", 3)).value());
    CHECK(sessions.get("a").value() == std::string("\0\r\n", 3));
    sessions.put("", "").value();
    CHECK(sessions.get("").value() == "");
}

void check_expiry(Sessions& sessions) {
    sessions.put("e", "1", {.expires_in = 1h}).value();
    const auto left = sessions.ttl("e").value();
    CHECK(left > 50min);
    CHECK(left <= 1h);
    CHECK(sessions.compare_and_set("e", "1", "2").value());
    CHECK(sessions.ttl("e").value() <= 1h); // it stays
    CHECK(sessions.compare_and_set("e", "2", "3", {.expires_in = forever}).value());
    CHECK(sessions.ttl("e").value() == forever);
    sessions.put("e", "4", {.expires_at = std::chrono::system_clock::now() + 2h}).value();
    CHECK(sessions.ttl("e").value() > 110min);
    sessions.put("e", "5", {.expires_at = std::chrono::system_clock::now() - 1s}).value();
    CHECK(!sessions.get("e").value());
    CHECK(!sessions.ttl("e").value());
    CHECK(sessions.put_if_absent("e", "6", {.expires_in = 1ms}).value());
    CHECK(wait_until([&] { return !sessions.get("e").value(); }));
}

void check_collections(Sessions& sessions) {
    auto links = Map<std::string, std::string>::open(sessions, "links").value();
    links.put("k", "target").value();
    CHECK(links.update("k", [](std::string& target) { target += "!"; }).value());
    CHECK(links.get("k").value() == "target!");
    CHECK(links.take("k").value() == "target!");
    CHECK(!links.contains("k").value());

    auto orders = Orders::open(sessions, "orders").value();
    for (const char* user : {"ann", "{", "}", "{}", "\\}", "\\)"})
        for (int number = 0; number < 3; ++number) orders.put({user, number, number * 100}).value();
    for (const char* user : {"ann", "{", "}", "{}", "\\}", "\\)"})
        for (int number = 0; number < 3; ++number) CHECK(orders.get(user, number).value()->cents == number * 100);
    CHECK(orders.update("}", 1, [](Order& order) { order.cents = 5; }).value());
    CHECK(orders.take("}", 1).value()->cents == 5);
    CHECK(!orders.contains("}", 1).value());
    CHECK(table_names(sessions).value() == std::vector<std::string>{"orders"});
}

void check_fork(Sessions& sessions, const Sessions::Options& options) {
    auto links = Map<std::string, std::string>::open(sessions, "links").value();
    CHECK(holds_in_child([&] { // it must not write into the connections of its parent, but may open its own
        return sessions.get("a").error() == Errc::closed && links.get("a").error() == Errc::closed &&
               links.put("a", "b").error() == Errc::closed && Sessions::open(options).value().put("child", "here");
    }));
    CHECK(sessions.get("child").value() == "here");
}

// What <kvilt/copy.hpp> uses.
void check_list_of_keys(Sessions& sessions, Sessions& other) {
    for (int n = 0; n < 2000; ++n) other.put(kvilt::key<int>(n), n).value();
    auto orders = Orders::open(other, "orders").value();
    for (const char* user : {"", "{", "}", "{}", "\\}", "\\)"}) orders.put({user, 1, 2}).value();
    std::set<std::string> keys;
    const auto list = [&](Bytes key) {
        keys.emplace(key);
        return Visit::more;
    };
    detail::BackendAccess::backend(other).for_each_key(list).value();
    CHECK(keys.size() == 2000 + 6 + 2); // with the root of the catalogue and one entry
    for (const std::string& key : keys)
        CHECK(kvilt::detail::view_value(detail::BackendAccess::backend(other), key, {}, [](Bytes) {}).value());
    keys.clear();
    detail::BackendAccess::backend(sessions).for_each_key(list).value();
    CHECK(keys.size() > 300);
    CHECK(keys.contains("user 1"));
}

} // namespace

TEST_CASE("a Redis store behaves like a local store on a cluster and on a single server") {
    if (!RedisServers::installed()) return;
    for (const bool cluster : {true, false}) {
        CAPTURE(cluster);
        RedisServers servers({.masters = cluster ? 3u : 1u, .replicas = 0, .cluster = cluster});
        auto sessions =
            Sessions::open({.endpoints = {servers.address(0).text()}, .prefix = "shop/", .request_timeout = patience})
                .value();
        check_all_calls(sessions);
        check_expiry(sessions);
        check_collections(sessions);
        auto other =
            Sessions::open({.endpoints = servers.endpoints(), .prefix = "other/", .request_timeout = patience}).value();
        check_list_of_keys(sessions, other);
        check_fork(sessions, {.endpoints = servers.endpoints(), .prefix = "shop/", .request_timeout = patience});
        CHECK(sessions.stats().redirections == 0);
        CHECK(sessions.stats().errors == 0);
        sessions.close().value();
        CHECK(sessions.get("a").error() == Errc::closed);
    }
}

TEST_CASE("maps on Redis stay separate after the catalogue is evicted; older programs keep unknown fields") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    const Sessions::Options options{.endpoints = {servers.address(0).text()}, .request_timeout = patience};
    auto first = Sessions::open(options).value();
    auto second = Sessions::open(options).value();
    using Texts = Map<std::string, std::string>;
    Texts::open(first, "tokens").value().put("admin", "secret").value();
    Texts::open(first, "pages").value().put("home", "text").value();
    auto& node = kvilt::detail::BackendAccess::backend(first);
    node.write(detail::map_catalogue_key, std::nullopt, Always(), {}).value();
    for (const char* name : {"tokens", "pages"})
        node.write(detail::collections::catalogue_key(detail::collections::entry_key_prefix, name), std::nullopt,
                   Always(), {})
            .value();
    const auto pages = Texts::open(second, "pages").value();
    CHECK(!pages.get("admin").value());
    CHECK(pages.get("home").value() == "text");
    CHECK(rename_map(second, "pages", "other").error() == Errc::incompatible);

    struct NotedOrder {
        std::int32_t cents = 0;
        std::string note{};
        std::string user{};
        std::int32_t number = 0;
    };
    auto older = Map<int, Order>::open(first, "orders").value();
    auto newer = Map<int, NotedOrder>::open(second, "orders").value();
    newer.put(1, {4, "first"}).value();
    newer.put(1, {5, "note"}, {.expires_in = 1h}).value();
    CHECK(*newer.ttl(1).value() <= 1h);
    older.put(1, {"ann", 1, 6}).value();
    CHECK(newer.get(1).value()->cents == 6);
    CHECK(newer.get(1).value()->note == "note");
    CHECK(newer.ttl(1).value() == forever);
}

TEST_CASE("a BasicDatabase wraps a Redis store with its maps and TTLs") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    BasicDatabase<Capability::conditional_writes, Capability::expires, Capability::threads_many> db =
        Sessions::open({.endpoints = {servers.address(0).text()}, .request_timeout = patience}).value();
    auto links = Map<std::string, std::string>::open(db, "links").value();
    links.put("k", "target", {.expires_in = 1h}).value();
    CHECK(links.update("k", [](std::string& target) { target += "!"; }).value());
    CHECK(links.get("k").value() == "target!");
    CHECK(*links.ttl("k").value() <= 1h);
    db.put("a", "1").value();
    db.view("a", [&](Bytes) { CHECK(db.close().error() == Errc::invalid_argument); }).value();
    db.close().value();
    CHECK(links.get("k").error() == Errc::closed);
}
