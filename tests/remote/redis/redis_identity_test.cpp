// Tests a Redis store against unrelated servers, new nodes, restricted users and neighbouring stores.
#include <kvilt/redis.hpp>

#include <doctest/doctest.h>

#include "../prefix_checks.hpp"
#include "redis_servers.hpp"
#include <cerrno>
#include <string>
#include <vector>

using namespace kvilt;
using namespace std::chrono_literals;

namespace {

using Sessions = remote::Redis;
using remote::redis::IdentityCheck;

Sessions open_hurried(std::vector<std::string> endpoints, IdentityCheck check = IdentityCheck::standard) {
    return until_answered([&] {
        return Sessions::open(
            {.endpoints = endpoints, .request_timeout = 500ms, .identity_check = check, .refresh_interval = 0s});
    });
}

// Kills a node and starts an empty, unrelated server at its address: a single one, or a cluster that has all slots.
void replace_by_stranger(RedisServers& servers, std::size_t n, bool cluster) {
    const std::size_t stranger = servers.size() + cluster;
    for (const std::size_t previous : {n, servers.size()})
        if (previous == n || cluster) servers.kill(previous);
    servers.processes().start(stranger, {"redis-server", "--port", std::to_string(servers.address(n).port), "--bind",
                                         servers.address(n).host, "--dir", servers.processes().directory_of(stranger),
                                         "--protected-mode", "no", "--save", "", "--cluster-enabled",
                                         cluster ? "yes" : "no", "--cluster-port", std::to_string(free_port())});
    servers.processes().wait_for(stranger, [&] { return servers.ask(n, "PING").starts_with("PONG"); });
    if (!cluster) return;
    REQUIRE(servers.ask(n, "CLUSTER ADDSLOTSRANGE 0 16383").starts_with("OK"));
    REQUIRE(wait_until([&] { return servers.ask(n, "CLUSTER INFO").contains("cluster_state:ok"); }));
}

} // namespace

TEST_CASE("writes reach the cluster when an unrelated server takes over the address of a dead primary") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1});
    Sessions first = open_hurried(servers.endpoints());
    Sessions second = open_hurried(servers.endpoints());
    servers.kill(0);
    REQUIRE(servers.ask(1, "CLUSTER FAILOVER TAKEOVER").starts_with("OK"));
    for (const bool cluster : {false, true}) {
        replace_by_stranger(servers, 0, cluster);
        const std::string value = cluster ? "second" : "first";
        until_answered([&] { return (cluster ? second : first).put("key", value); });
        CHECK(servers.ask(1, "GET key").starts_with(value));
        CHECK(servers.ask(0, "DBSIZE").starts_with("0"));
        CHECK(Sessions::open({.endpoints = servers.endpoints(), .request_timeout = patience}).error() ==
              Errc::invalid_option);
    }
}

TEST_CASE("a single-server store reconnects after a restart but rejects an unrelated server") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    Sessions standard = open_hurried(servers.endpoints());
    Sessions strict = open_hurried(servers.endpoints(), IdentityCheck::strict);
    Sessions unchecked = open_hurried(servers.endpoints(), IdentityCheck::off);
    const auto is_refused = [](Sessions& sessions) {
        return wait_until([&] {
            const Result<void> put = sessions.put("a", "1");
            REQUIRE(!put);
            return put.error() == Errc::unavailable && put.error().subject.contains("is unrelated");
        });
    };
    servers.kill(0);
    servers.start(0);
    until_answered([&] { return standard.put("a", "1"); });
    CHECK(is_refused(strict));
    replace_by_stranger(servers, 0, false);
    CHECK(is_refused(standard));
    CHECK(!standard.get_many({"a", "b"}));
    CHECK(servers.ask(0, "DBSIZE").starts_with("0"));
    until_answered([&] { return unchecked.put("a", "1"); });
}

TEST_CASE("a store does not open on a replica outside a cluster") {
    if (!RedisServers::installed()) return;
    const RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    REQUIRE(servers.ask(0, "REPLICAOF 127.0.0.1 1").starts_with("OK"));
    CHECK(wait_until([&] {
        const Error error = Sessions::open({.endpoints = servers.endpoints(), .request_timeout = 100ms}).error();
        return error == Errc::unavailable && error.subject.contains("is a replica");
    }));
}

// Jobs were lost with a volatile policy too: https://github.com/taskforcesh/bullmq/issues/1046
TEST_CASE("a server that evicts keys is refused unless the store is a cache") {
    if (!RedisServers::installed()) return;
    for (const bool cluster : {false, true}) {
        CAPTURE(cluster);
        const RedisServers servers({.masters = cluster ? 2U : 1U, .replicas = 0, .cluster = cluster});
        const std::size_t last = servers.size() - 1; // owns the key "a"
        for (std::size_t n = 0; n <= last; ++n)
            REQUIRE(servers.ask(n, "ACL SETUSER shop on >word ~* +@all -config").starts_with("OK"));
        const auto open = [](const std::vector<std::string>& endpoints, bool is_cache) {
            return Sessions::open({.endpoints = endpoints,
                                   .credentials = {"shop", "word"},
                                   .request_timeout = patience,
                                   .refresh_interval = 0s,
                                   .allow_eviction = is_cache});
        };
        const auto is_refused = [](const auto& result) {
            return !result.ok() && result.error() == Errc::incompatible &&
                   result.error().subject.contains("allow_eviction");
        };
        Sessions earlier = open(servers.endpoints(), false).value();
        for (const std::string policy : {"allkeys-lru", "volatile-lru"}) {
            REQUIRE(servers.ask(last, "CONFIG SET maxmemory-policy " + policy).starts_with("OK"));
            CHECK(wait_until([&] { return is_refused(open({servers.address(0).text()}, false)); }));
            CHECK(wait_until([&] { return is_refused(open(servers.endpoints(), false)); }));
            CHECK(open(servers.endpoints(), true).value().put("a", "1"));
        }
        servers.ask(last, "CLIENT KILL USER shop");
        CHECK(is_refused(earlier.get("a")));
        CHECK(is_refused(earlier.get_many({"a"})));
        CHECK(is_refused(earlier.put("a", "2")));
        REQUIRE(servers.ask(last, "CONFIG SET maxmemory-policy noeviction").starts_with("OK"));
        CHECK(earlier.get("a").value() == "1");
    }
}

TEST_CASE("an idle client learns of a failover") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1});
    Sessions sessions =
        Sessions::open(
            {.endpoints = {servers.address(0).text()}, .request_timeout = patience, .refresh_interval = 20ms})
            .value();
    const auto slot_maps_from = [&](std::size_t n) {
        const std::string stats = servers.ask(n, "INFO commandstats");
        const std::string name = "cluster|slots:calls=";
        return stats.contains(name) ? std::stoi(stats.substr(stats.find(name) + name.size())) : 0;
    };
    servers.ask(0, "SET key old"); // the slot map omits a replica that has nothing
    REQUIRE(wait_until([&] { return slot_maps_from(1) > 0; }));
    servers.pause(0); // its connections stay open, so a write to it would have an unknown outcome
    REQUIRE(servers.ask(1, "CLUSTER FAILOVER TAKEOVER").starts_with("OK"));
    const int before = slot_maps_from(1);
    REQUIRE(wait_until([&] { return slot_maps_from(1) > before + 1; }));
    CHECK(sessions.put("key", "new"));
}

TEST_CASE("a Redis user needs no dangerous commands and is told which permission is missing") {
    if (!RedisServers::installed()) return;
    for (const bool cluster : {false, true}) {
        CAPTURE(cluster);
        RedisServers servers({.masters = 1, .replicas = 0, .cluster = cluster});
        const auto open_with = [&](const std::string& rights) {
            REQUIRE(servers.ask(0, "ACL SETUSER shop reset on >word ~shop* " + rights).starts_with("OK"));
            return Sessions::open({.endpoints = servers.endpoints(),
                                   .prefix = "shop",
                                   .credentials = {"shop", "word"},
                                   .request_timeout = patience});
        };
        CHECK(open_with("+@all -@dangerous").value().put("a", "1"));
        const auto without_cluster = open_with("+@read +@write -@dangerous");
        CHECK((cluster ? without_cluster.error().os_code == EACCES : without_cluster->get("a").value() == "1"));

        Sessions sessions = open_with("+@all -del").value();
        remote::TaggedBatch batch("ann");
        batch.put("written", "1");
        batch.erase("refused");
        CHECK(sessions.apply(batch).error() == Errc::outcome_unknown);
        CHECK(sessions.get("{ann}written").value() == "1");
    }
}

TEST_CASE("Redis stores with similar prefixes do not see each other's keys") {
    if (!RedisServers::installed()) return;
    const RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    PrefixChecks<Sessions>(servers.endpoints()).run();
}

TEST_CASE("a Redis user who may not list keys cannot create an overlapping store") {
    if (!RedisServers::installed()) return;
    const RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    REQUIRE(servers.ask(0, "ACL SETUSER shop on >word ~* +@all -scan").starts_with("OK"));
    const auto open = [&](const char* prefix, remote::KeyLayout layout = remote::KeyLayout::automatic) {
        remote::Redis::Options options{.endpoints = servers.endpoints(), .prefix = prefix, .request_timeout = patience};
        options.credentials = {"shop", "word"};
        options.key_layout = layout;
        return remote::Redis::open(options);
    };
    const auto inner = remote::Redis::open({.endpoints = servers.endpoints(), .prefix = "app/eu/"});
    REQUIRE(servers.ask(0, "DEL app/#kvilt:nested").starts_with("1")); // as kvilt 0.34 left it
    REQUIRE(open("app/eu/").value().put("key", "inner"));
    for (const char* prefix : {"app/", "app/eu/fr/", "shop/"})
        CHECK_THROWS_WITH(open(prefix).value(), doctest::Contains("cannot list the keys to rule out"));
    CHECK_FALSE(open("app/", remote::KeyLayout::terminated).value().get("eu/key").value());
    CHECK(open("shop/eu/", remote::KeyLayout::plain));
    CHECK(open("shop/eu/"));
    CHECK_THROWS_WITH(open("shop/eu/", remote::KeyLayout::terminated).value(), doctest::Contains("was created with"));
    CHECK_THROWS_WITH(open("app/", remote::KeyLayout::plain).value(), doctest::Contains("was created with"));
    CHECK(servers.ask(0, "EXISTS shop/#kvilt:nested").starts_with("1"));
}
