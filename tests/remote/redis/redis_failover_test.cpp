// Servers and networks that change under a client's open connections.
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/redis.hpp>

#include <doctest/doctest.h>

#include "../../unit/env/temporary_directory.hpp"
#include "../postgres/faulty_proxy.hpp"
#include "redis_servers.hpp"
#include <set>

using namespace kvilt;

TEST_CASE("a Redis primary and its replica behind one address") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 2, .replicas = 0, .cluster = false});
    const auto follow = [&](std::size_t replica, const ServerAddress& primary) {
        servers.ask(replica, "REPLICAOF " + primary.host + " " + std::to_string(primary.port));
        REQUIRE(wait_until([&] { return servers.ask(replica, "INFO replication").contains("link_status:up"); }));
    };
    servers.ask(0, "DEBUG POPULATE 5000");
    follow(1, servers.address(0));
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    auto store = remote::Redis::open({.endpoints = {proxy.address().text()}, .request_timeout = 30s}).value();
    const std::function<void(int)> fill_pool = [&](int more) {
        if (more != 0) store.view("key:1", [&](Bytes) { fill_pool(more - 1); }).value();
    };
    fill_pool(8);
    const auto promote = [&] {
        servers.ask(1, "REPLICAOF NO ONE");
        proxy.redirect(servers.address(1));
    };
    SUBCASE("writes reach the new primary although the old one keeps its connections") {
        promote();
        follow(0, servers.address(1));
        CHECK(store.put("key", "value"));
    }
    SUBCASE("connections that the network has dropped cost one write, not one each") {
        proxy.forget_connections();
        (void)store.put("key", "value");
        CHECK(store.put("key", "value"));
    }
    SUBCASE("a listing that spans a failover is complete or fails") {
        std::set<std::string> keys;
        const Result<void> listed = kvilt::detail::BackendAccess::backend(store).for_each_key([&](Bytes key) {
            if (keys.emplace(key).second && keys.size() == 1'500) promote(), servers.kill(0);
            return Visit::more;
        });
        if (listed) CHECK(keys.size() == 5'000);
    }
    SUBCASE("a copy waits for the replica once per chunk, and a range erase lists the keys once") {
        const TemporaryDirectory directory;
        auto local = Database::open(directory / "local", {.change_feed = true}).value();
        for (int n = 0; n < 10'000; ++n) local.put(std::to_string(n), "").value();
        auto target = remote::Redis::open({.endpoints = {servers.address(0).text()},
                                           .prefix = "new/",
                                           .request_timeout = patience,
                                           .replicas_min = 1,
                                           .replicas_time_max = patience})
                          .value();
        const auto calls = [&](const std::string& command) {
            const std::string stats = servers.ask(0, "INFO commandstats");
            return std::stoi(stats.substr(stats.find('=', stats.find("cmdstat_" + command + ":")) + 1));
        };
        LiveCopy move(local, target);
        move.catch_up().value();
        CHECK(calls("wait") < 20);
        CHECK(std::stoi(servers.ask(1, "DBSIZE")) > 15'000);
        local.erase_range(range("0", "a")).value();
        move.finish().value();
        CHECK(calls("scan") < 30);
        CHECK(compare(local, target).value().count == 0);
    }
}

TEST_CASE("with level::one, the primary answers what a Redis replica cannot") {
    if (!RedisServers::installed()) return;
    RedisServers servers;
    auto store = remote::Redis::open({.endpoints = servers.endpoints(), .request_timeout = 30s}).value();
    store.put("{a}", "1").value(); // on the primary 2 and its replica 5
    REQUIRE(wait_until([&] {
        return store.get("{a}", level::one).ok() && servers.ask(5, "INFO commandstats").contains("cmdstat_get:");
    }));
    SUBCASE("the key has migrated") {
        const std::string set_slot = "CLUSTER SETSLOT " + std::to_string(remote::redis::detail::slot_of("{a}"));
        servers.ask(0, set_slot + " IMPORTING " + servers.ask(2, "CLUSTER MYID").substr(0, 40));
        servers.ask(2, set_slot + " MIGRATING " + servers.ask(0, "CLUSTER MYID").substr(0, 40));
        const ServerAddress& to = servers.address(0);
        REQUIRE(servers.ask(2, "MIGRATE " + to.host + " " + std::to_string(to.port) + " {a} 0 9000").starts_with("OK"));
        servers.wait_for_copies();
    }
    SUBCASE("the replica is down") { servers.kill(5); }
    CHECK(store.get("{a}", level::one).value() == "1");
}
