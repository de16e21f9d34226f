#include <kvilt/etcd.hpp>

#include "../conformance/conformance.hpp"
#include "etcd/etcd_servers.hpp"

using namespace kvilt;
using namespace conformance;

TEST_CASE("a store on etcd passes the conformance suite") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.election_ms = 5'000}); // no member loses its leader because it waits for the processor
    int number = 0;
    using Store = assemble<remote::Etcd>;
    const auto open = [&] {
        return Store::open({.endpoints = servers.endpoints(),
                            .prefix = std::to_string(++number) + "/",
                            .call_time_max = patience})
            .value();
    };
    test_all(Suite<OfStore<Store>>("`RemoteStore`: etcd", open));
}
