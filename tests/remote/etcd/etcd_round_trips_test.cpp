// The round-trip budgets of maps, tables and transactions, on etcd.
#include <kvilt/etcd.hpp>

#include <doctest/doctest.h>

#include "../round_trips.hpp"
#include "etcd_servers.hpp"

using namespace kvilt;

TEST_CASE("work on many rows takes few requests to etcd") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const auto open = [&](const std::string& name) {
        return remote::Etcd::open({.endpoints = servers.endpoints(),
                                   .prefix = name + "/",
                                   .request_timeout = std::chrono::seconds(60)})
            .value();
    };
    check_round_trips(open, [](const auto& backend) { return backend.stats().requests; });
}
