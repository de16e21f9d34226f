#include <kvilt/codec/value_codec.hpp>
#include <kvilt/etcd.hpp>

#include <doctest/doctest.h>

#include "etcd_servers.hpp"
#include <cerrno>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace std::chrono_literals;
using Config = remote::Etcd;

TEST_CASE("a store on a three-member etcd cluster") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers;
    const auto open = [&](std::chrono::milliseconds request_timeout) {
        return Config::open({.endpoints = servers.endpoints(), .prefix = "a/", .request_timeout = request_timeout})
            .value();
    };
    Config config = open(patience);
    until_answered([&] { return config.put("a", "1"); });
    const auto member_of = [&](const Config& one) {
        const std::vector<std::string> endpoints = servers.endpoints();
        return static_cast<std::size_t>(std::ranges::find(endpoints, one.stats().endpoint) - endpoints.begin());
    };

    SUBCASE("fails over when the member it is connected to is killed") {
        const std::size_t killed = member_of(config);
        servers.kill(killed);
        const auto written = config.put("a", "2");
        // The client may not have noticed yet that its connection is closed, or this was the leader.
        CHECK((written || written.error() == Errc::outcome_unknown));
        until_answered([&] { return config.put("a", "3"); });
        CHECK(config.get("a").value() == "3");
        CHECK(member_of(config) != killed);
    }

    SUBCASE("discovers the other members and continues when its only endpoint is killed") {
        remote::etcd::Options options{
            .endpoints = {servers.address(0).text()}, .prefix = "a/", .request_timeout = patience};
        Config discovering = Config::open(options).value();
        options.discover_members = false;
        options.request_timeout = 2s;
        Config pinned = until_answered([&] { return Config::open(options); });
        servers.kill(0);
        CHECK(discovering.get("a").value() == "1");
        CHECK(member_of(discovering) != 0);
        CHECK(pinned.get("a").error() == Errc::unavailable);
    }

    SUBCASE("continues when the leader is killed and reports unknown outcomes") {
        servers.kill(servers.wait_for_leader());
        const auto written = config.put("a", "2");
        CHECK((written || written.error() == Errc::outcome_unknown)); // until they notice, the others send writes to it
        until_answered([&] { return config.put("a", "3"); });
        CHECK(config.get("a").value() == "3");
    }

    SUBCASE("delivers every change once and in order while members are killed") {
        auto feed = subscribe(config).value();
        int next = 0;
        for (int written = 0; written < 30; ++written) {
            if (written % 10 == 5) {
                const std::size_t killed = member_of(config);
                servers.kill(killed);
                servers.start(killed);
                servers.wait_until_healthy(killed);
            }
            // A write whose outcome is unknown is repeated, and may then be there twice.
            until_answered([&] { return config.put("n", written); });
            if (written % 3 != 0) continue;
            CHECK(wait_until([&] {
                const auto commit = feed.next(100ms);
                if (!commit.ok() || !*commit) return false;
                const int seen = ValueCodec<int>::decode(*(*commit)->begin()->value).value();
                CHECK((seen == next || seen == next - 1)); // the latter if a write was repeated
                next = seen + 1;
                return next > written;
            }));
        }
        CHECK(next == 28);
    }

    SUBCASE("serves reads while its member hangs and reports the outcome of a write as unknown") {
        const std::size_t paused = member_of(config);
        servers.pause(paused);
        CHECK(config.get("a").value() == "1");
        CHECK(member_of(config) != paused);
        until_answered([&] { return config.put("a", "2"); });
        servers.resume(paused);
        Config hurried = open(2s);
        until_answered([&] { return hurried.get("a"); });
        servers.pause(member_of(hurried));
        CHECK(hurried.put("a", "3").error() == Errc::outcome_unknown);
        const auto value = config.get("a").value();
        CHECK((value == "2" || value == "3"));
    }

    SUBCASE("reports a write as not applied without a quorum and can still read from one member") {
        Config hurried = open(2s);
        until_answered([&] { return hurried.get("a"); });
        const std::size_t left = member_of(hurried);
        for (std::size_t n = 0; n < 3; ++n)
            if (n != left) servers.kill(n);
        // Until the last member notices that it is alone, it takes writes and cannot commit them.
        CHECK(wait_until([&] { return hurried.put("a", "2").error() == Errc::unavailable; }));
        CHECK(hurried.get("a").error() == Errc::unavailable);
        CHECK(config.get("a", level::one).value() == "1");
        servers.kill(left);
        CHECK(hurried.get("a", level::one).error() == Errc::unavailable);
        CHECK(hurried.put("a", "3").error() == Errc::unavailable);
        const auto not_taken = hurried.snapshot();
        for (std::size_t n = 0; n < 3; ++n) servers.start(n);
        const auto value = config.get("a").value();
        CHECK((value == "1" || value == "2"));
        CHECK(not_taken.get("a").error().subject == "no server was reachable when the snapshot was taken");
    }
}

TEST_CASE("etcd rejects a wrong password and an unencrypted connection; no error leaks a secret") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1, .tls = true, .client_certificates = true, .root_password = "sesame"});
    const std::string& file = servers.certificate().certificate_file;
    remote::etcd::Options options{
        .endpoints = servers.endpoints(), .credentials = {"root", "sesame"}, .request_timeout = 1s};
    CHECK(Config::open(options).error() == Errc::unavailable);
    options.tls = {.enabled = true, .ca_file = file};
    CHECK(Config::open(options).error() == Errc::unavailable);
    options.tls.certificate_file = file;
    CHECK(Config::open(options).error() == Errc::invalid_option);
    options.tls.key_file = servers.certificate().key_file;
    options.request_timeout = patience;
    Config config = Config::open(options).value();
    config.put("a", "1").value();
    CHECK(config.get("a").value() == "1");

    remote::etcd::Options named = options;
    named.tls.server_name = "localhost";
    CHECK(Config::open(named).value().get("a").value() == "1");
    named.tls.server_name = "elsewhere.example.org";
    named.request_timeout = 1s;
    CHECK(Config::open(named).error() == Errc::unavailable);

    options.credentials.password = "secret";
    const Error refused = Config::open(options).error();
    CHECK(refused == Errc::io);
    CHECK(refused.os_code == EACCES);
    CHECK(refused.message().find("secret") == std::string::npos);
    options.credentials = {};
    CHECK(Config::open(options).error().os_code == EACCES);

    // The member forgets all tokens when it starts again.
    servers.kill(0);
    servers.start(0);
    servers.wait_until_healthy(0);
    until_answered([&] { return config.put("a", "2"); });
}

TEST_CASE("a store may be given a password before etcd requires one") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    Config config =
        Config::open({.endpoints = servers.endpoints(), .credentials = {"root", "sesame"}, .request_timeout = patience})
            .value();
    config.put("a", "1").value();
    servers.etcdctl({"user", "add", "root:sesame"});
    servers.etcdctl({"user", "grant-role", "root", "root"});
    servers.etcdctl({"auth", "enable"});
    CHECK(config.get("a").value() == "1");
    CHECK(config.put("a", "2"));
}

TEST_CASE("a full etcd returns Errc::full only for writes it did not apply and still serves reads") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1, .quota_bytes = 4 << 20});
    Config config = Config::open({.endpoints = servers.endpoints(), .request_timeout = patience}).value();
    const std::string value(50'000, 'x');
    config.put("key 0", value).value();
    // etcd executes the writes that are under way when it reaches its quota, and then reports that they have failed.
    const auto fill = [&](int thread) {
        for (int n = 0; n < 2'000; ++n) {
            const std::string key = std::to_string(thread) + " " + std::to_string(n);
            const Result<void> put = config.put(key, value);
            if (put) continue;
            CHECK((put.error() == Errc::outcome_unknown || (put.error() == Errc::full && !config.get(key).value())));
            CHECK(put.error().message().find("--quota-backend-bytes") != std::string::npos);
            return;
        }
    };
    std::vector<std::thread> threads;
    for (int thread = 0; thread < 16; ++thread) threads.emplace_back(fill, thread);
    for (std::thread& thread : threads) thread.join();
    const Result<void> written = config.put("one more", value);
    REQUIRE(!written);
    CHECK(written.error() == Errc::full);
    CHECK(written.error().message().find("--quota-backend-bytes") != std::string::npos);
    CHECK(config.get("key 0").value() == value);
    CHECK(config.erase("key 0"));
    CHECK(!config.get("key 0").value());
}
