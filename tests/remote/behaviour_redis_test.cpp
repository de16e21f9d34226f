#include <kvilt/redis.hpp>

#include "behaviour_collections.hpp"
#include "redis/redis_servers.hpp"

using namespace kvilt;
using namespace behaviour;

TEST_CASE("a store on a Redis Cluster behaves as every store does") {
    if (!RedisServers::installed()) return;
    const RedisServers servers;
    int number = 0;
    test_all("Redis Cluster", [&] {
        using Store = assemble<remote::Redis>;
        return Store::open({.endpoints = servers.endpoints(),
                            .prefix = std::to_string(++number) + "/",
                            .call_time_max = patience})
            .value();
    });
}
