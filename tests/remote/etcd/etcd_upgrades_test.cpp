// Two versions of a program share a table or map on etcd, as during a rolling update, or clients whose clocks differ.
#include <kvilt/etcd.hpp>

#include <doctest/doctest.h>

#include "../expiries.hpp"
#include "../joint_upgrades.hpp"
#include "../shared_upgrades.hpp"
#include "etcd_servers.hpp"

using namespace kvilt;

namespace {

auto clients_of(const EtcdServers& servers) {
    return [&servers](const std::string& name) {
        return remote::Etcd::open({.endpoints = servers.endpoints(),
                                   .prefix = name + "/",
                                   .request_timeout = std::chrono::seconds(60)})
            .value();
    };
}

} // namespace

TEST_CASE("an upgrade on etcd survives older programs, writers and the death of its owner") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    check_shared_upgrades(clients_of(servers));
}

TEST_CASE("two program versions sharing one etcd lose no field and corrupt no index") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    check_shared_upgrade_stories(clients_of(servers));
}

TEST_CASE("upgrade() changes several collections on etcd at once") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    check_joint_upgrades(clients_of(servers));
}

TEST_CASE("clients with skewed clocks break no invariant on etcd") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    check_skewed_clocks([&](const Clock& clock) {
        return remote::Etcd::open({.endpoints = servers.endpoints(), .request_timeout = patience, .clock = &clock})
            .value();
    });
}
