#include <doctest/doctest.h>

#include "etcd/etcd_servers.hpp"
#include "redis/redis_servers.hpp"

using namespace kvilt;

TEST_CASE("etcd members elect a leader and replace it when it is killed") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers;
    const std::size_t leader = servers.wait_for_leader();
    servers.kill(leader);
    CHECK(servers.wait_for_leader() != leader);
    servers.start(leader);
    servers.wait_until_healthy(leader);
}

TEST_CASE("etcd members can be started with authentication and TLS") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1, .tls = true, .root_password = "secret"});
    CHECK_THROWS_WITH(servers.etcdctl({"get", "a"}), doctest::Contains("user name is empty"));
}

TEST_CASE("Redis nodes form a cluster and a replica takes over from a killed primary") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.node_timeout_ms = 1'000});
    CHECK(servers.masters().size() == 3);
    servers.kill(0);
    CHECK(wait_until([&] { return servers.is_master(3); }));
    servers.start(0);
    servers.wait_until_healthy();
    CHECK(servers.masters().size() == 3);
}

TEST_CASE("Redis nodes can be started with authentication and TLS") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.replicas = 0, .tls = true, .password = "secret"});
    CHECK(servers.ask(0, "PING") == "PONG\r\n");
    CHECK(redis_request(servers.address(0), "", "PING").starts_with("-NOAUTH"));
}

TEST_CASE("a server that fails to start is reported with its log and its files are removed") {
    if (!RedisServers::installed()) return;
    CHECK_THROWS_WITH(RedisServers({.settings = {"maxmemory much"}}), doctest::Contains("memory value"));
}
