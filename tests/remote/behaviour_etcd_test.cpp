#include <kvilt/etcd.hpp>

#include "behaviour_collections.hpp"
#include "etcd/etcd_servers.hpp"

using namespace kvilt;
using namespace behaviour;

TEST_CASE("a store on etcd behaves as every store does") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.election_ms = 5'000}); // no member loses its leader because it waits for the processor
    int number = 0;
    test_all("etcd", [&] {
        using Store = assemble<remote::Etcd>;
        return Store::open({.endpoints = servers.endpoints(),
                            .prefix = std::to_string(++number) + "/",
                            .call_time_max = patience})
            .value();
    });
}
