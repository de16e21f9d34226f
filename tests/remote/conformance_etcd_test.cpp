#include <kvilt/etcd.hpp>
#include <kvilt/testing/laws/driver.hpp>

#include "../conformance/conformance.hpp"
#include "../conformance/features.hpp"
#include "../from_environment.hpp"
#include "etcd/etcd_servers.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace conformance;

TEST_CASE("a store on etcd passes the conformance suite") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.election_ms = 5'000}); // no member loses its leader because it waits for the processor
    int number = 0;
    using Store = remote::Etcd;
    const auto open = [&] {
        return Store::open({.endpoints = servers.endpoints(),
                            .prefix = std::to_string(++number) + "/",
                            .request_timeout = patience})
            .value();
    };
    test_all(Suite<OfStore<Store>>("`remote::Etcd`", open));
}

static_assert(std::same_as<assemble<remote::Etcd>, remote::Etcd>); // the spelling of kvilt 0.17

TEST_CASE("the driver for etcd keeps its promises") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    int number = 0;
    const auto new_store = [&] {
        return remote::Etcd::Options{
            .endpoints = servers.endpoints(), .prefix = std::to_string(++number) + "/", .request_timeout = patience};
    };
    CHECK(laws::check_driver<remote::etcd::detail::Driver>(new_store, {.races = from_environment("KVILT_RACES", 12)}) ==
          "");
}

TEST_CASE("the presets page lists the capabilities of remote::Etcd") {
    conformance::check_presets_page({conformance::features_of<remote::Etcd>("`remote::Etcd`")});
}
