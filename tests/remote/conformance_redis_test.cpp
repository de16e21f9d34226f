#include <kvilt/redis.hpp>

#include "../conformance/conformance.hpp"
#include "../conformance/features.hpp"
#include "redis/redis_servers.hpp"

using namespace kvilt;
using namespace conformance;

TEST_CASE("a store on a Redis Cluster passes the conformance suite") {
    if (!RedisServers::installed()) return;
    const RedisServers servers;
    int number = 0;
    using Store = remote::Redis;
    const auto open = [&] {
        return Store::open({.endpoints = servers.endpoints(),
                            .prefix = std::to_string(++number) + "/",
                            .request_timeout = patience})
            .value();
    };
    test_all(Suite<OfStore<Store>>("`remote::Redis`", open,
                                   {{Operation::scan, hashed_servers},
                                    {Operation::snapshot, hashed_servers},
                                    {Operation::apply, hashed_servers},
                                    {Operation::erase_range, hashed_servers},
                                    {Operation::sync, volatile_servers},
                                    {Operation::transact, hashed_servers}}));
}

static_assert(std::same_as<assemble<remote::Redis>, remote::Redis>); // the spelling of kvilt 0.17

TEST_CASE("the presets page lists the capabilities of remote::Redis") {
    conformance::check_presets_page({conformance::features_of<remote::Redis>("`remote::Redis`")});
}
