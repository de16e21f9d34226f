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

TEST_CASE("a fast clock does not expire the values of another store on etcd") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const expiries::SkewedClock right(0h), ahead(2h);
    const auto open = [&](const char* prefix, const Clock& clock) {
        return remote::Etcd::open(
                   {.endpoints = servers.endpoints(), .prefix = prefix, .request_timeout = patience, .clock = &clock})
            .value();
    };
    remote::Etcd other = open("shops", right), slow = open("shop", right), fast = open("shop", ahead);
    auto holds = expiries::Holds::open(slow, "holds").value();
    const remote::Etcd::PutOptions at_closing_time{.expires_at = right.wall_time() + 1h};
    other.put("lock", "held", at_closing_time).value();
    for (const unsigned count : {1U, 100U}) {
        for (unsigned id = 0; id < count; ++id) holds.put({id, id, id}, at_closing_time).value();
        expiries::Holds::open(fast, "holds").value().put({count, 0, 0}).value();
        CHECK(holds.verify().value() == 1);
        holds.clear().value();
    }
    auto expiring = std::async(std::launch::async, [&] {
        auto same = expiries::Holds::open(fast, "holds").value();
        for (unsigned n = 0; n < 60; ++n) same.put({n % 4, n % 4, 0}).value();
    });
    for (unsigned n = 4; expiring.wait_for(1ms * (n % 8)) != std::future_status::ready; ++n) {
        holds.put({n % 4, n, n}, at_closing_time).value();
        (void)holds.verify().value();
    }
    expiring.get();
    CHECK(other.get("lock").value() == "held");
}
