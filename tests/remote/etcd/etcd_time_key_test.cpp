// The time key, by which a snapshot on etcd judges the values that expire while it is being taken.
#include <kvilt/change_feed.hpp>
#include <kvilt/etcd.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../late_snapshots.hpp"
#include "etcd_servers.hpp"
#include <functional>

using namespace kvilt;

namespace {

using remote::Etcd;

// Minutes, so that no lease ends on the server during a test.
struct SetClock final : Clock {
    std::chrono::microseconds monotonic_time() const override { return {}; }
    WallTime wall_time() const override { return WallTime(1'900'000'000s) + 1min * minutes.load() + offset; }
    void sleep_for(Duration) override {}

    std::atomic<int> minutes = 0;
    std::chrono::seconds offset{};
};

Etcd open_at(const ServerAddress& address, const Clock* clock = nullptr, const char* prefix = "shop/",
             const char* user = "") {
    return Etcd::open({.endpoints = {address.text()},
                       .prefix = prefix,
                       .credentials = {user, *user != '\0' ? "sesame" : ""},
                       .request_timeout = patience,
                       .clock = clock,
                       .discover_members = false})
        .value();
}

std::string keys_in(auto&& scan) {
    std::string keys;
    for (const auto [key, value] : scan) keys += key;
    return keys;
}

} // namespace

TEST_CASE("a snapshot on etcd is consistent if a value expires while it is being taken") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    Etcd reader = open_at(proxy.address()), writer = open_at(servers.address(0));
    check_late_snapshots(reader, proxy, writer);
}

TEST_CASE("a stalled snapshot on etcd does not show a value beside the removal of one that expired later") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    SetClock clock;
    Etcd reader = open_at(proxy.address(), &clock), writer = open_at(servers.address(0), &clock);
    int stalls = 1;
    SUBCASE("if the server recovers") {}
    SUBCASE("if it stays slow") { stalls = 1'000; }
    writer.put("a", "", {.expires_in = 10min}).value();
    writer.put("b", "", {.expires_in = 20min}).value();
    std::atomic<int> requests = 0;
    proxy.set_filter([&](bool to_server, std::string& bytes) {
        if (!to_server || !bytes.contains("shop/") || requests++ >= stalls) return FaultyProxy::Fate::pass;
        ++clock.minutes;
        if (requests == std::min(stalls, 2)) clock.minutes += 20, servers.etcdctl({"del", "shop/b"}); // as etcd would
        std::this_thread::sleep_for(1100ms);
        return FaultyProxy::Fate::pass;
    });
    const auto snapshot = reader.snapshot();
    proxy.set_filter({});
    const Result<bool> shows = snapshot.contains("a");
    if (shows.ok()) CHECK(*shows == snapshot.contains("b").value());
    if (!shows.ok()) CHECK(shows.error() == Errc::unavailable);
    if (stalls == 1) CHECK(shows.ok());
}

TEST_CASE("a snapshot on etcd hides a value that had expired before") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    SetClock clock, other_clock;
    Etcd reader = open_at(proxy.address(), &clock), writer = open_at(servers.address(0), &clock);
    Etcd other = open_at(servers.address(0), &other_clock);
    // A transaction starts over if its first read is slow, so both attempts are delayed.
    const auto shows_old_beside = [&](const std::function<void()>& write) {
        writer.put("gone", "").value();
        proxy.set_filter([&](bool to_server, std::string& bytes) {
            if (!to_server || !bytes.contains("first read")) return FaultyProxy::Fate::pass;
            writer.put("old", "", {.expires_in = 10min}).value();
            other_clock.minutes = clock.minutes += 10;
            write();
            return FaultyProxy::Fate::pass;
        });
        auto transaction = begin_transaction(reader).value();
        transaction.contains("first read").value();
        proxy.set_filter({});
        return transaction.contains("old").value();
    };
    const auto put_batch = [&](int size) {
        Batch batch;
        for (int n = 0; n < size; ++n) batch.put(std::to_string(n), "");
        other.apply(batch).value();
    };

    SUBCASE("any kind of write began") {
        CHECK(shows_old_beside([] {}));
        CHECK(!shows_old_beside([&] { other.put("new", "").value(); }));
        CHECK(!shows_old_beside([&] { other.erase("gone").value(); }));
        CHECK(!shows_old_beside([&] { other.erase_range(range("g", "h")).value(); }));
        CHECK(!shows_old_beside([&] { other.compare_and_set("new", "", "").value(); }));
    }
    SUBCASE("a batch began, in as many requests as without a time key") {
        for (const int size : {124, 125, 127, 128, 3'843, 3'844, 3'968})
            CHECK(!shows_old_beside([&] {
                const std::uint64_t before = other.stats().requests;
                put_batch(size);
                CHECK(other.stats().requests == before + 1);
            }));
    }
    SUBCASE("a write began that leaves no room for the time key") {
        const std::string value(1'536_KiB - 80, 'x');
        CHECK(!shows_old_beside([&] { other.put("new", value).value(); }));
    }
    SUBCASE("a write began, although an older one has committed last") {
        other_clock.offset = -30s;
        CHECK(!shows_old_beside([&] {
            writer.put("new", "").value();
            other.put("late", "").value();
        }));
    }
    SUBCASE("a commit made another expiry final") {
        auto& driver = kvilt::detail::BackendAccess::backend(other).driver();
        CHECK(!shows_old_beside([&] { driver.commit({.expired = {driver.now() - 1}}, {}, nullptr).value(); }));
    }
    SUBCASE("a write began, but no other value after a client's clock was far ahead") {
        other_clock.minutes = 1'000'000;
        other.put("fast", "", {.expires_in = 1h}).value();
        CHECK(shows_old_beside([] {}));
        CHECK(!shows_old_beside([&] { other.put("new", "").value(); }));
    }
}

TEST_CASE("the time key on etcd is no part of the store's contents") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    for (const char* prefix : {"", "plain/", "terminated"}) {
        CAPTURE(prefix);
        Etcd store = open_at(servers.address(0), nullptr, prefix);
        auto& backend = kvilt::detail::BackendAccess::backend(store);
        auto& driver = backend.driver();
        const auto count = [&](bool reverse) {
            remote::etcd::detail::Driver::Snapshot at;
            return driver.scan_page({all(), reverse, 100}, at).value().entries.size();
        };
        auto feed = subscribe(store).value();
        store.put("a", "", {.expires_in = 1h}).value();
        store.erase("absent").value();
        CHECK(count(false) == 1);
        CHECK(count(true) == 1);
        CHECK(feed.next().value());
        CHECK(!feed.next().value());
        CHECK(subscribe(store, feed.position()));

        remote::etcd::detail::Driver::Snapshot at;
        driver.snapshot(at).value();
        store.put("b", "").value();
        CHECK(driver.commit({.ranges = {{from("c")}}}, {{{"c", ""}}}, &at).value());

        const std::uint64_t before = store.stats().requests;
        CHECK(driver.commit({}, {.erased_ranges = {{"\xf0", "\xff\xff"}, {"a", "d"}}}, nullptr).value());
        if (*prefix == '\0') CHECK(store.stats().requests == before + 1);
        CHECK(keys_in(store.scan()).empty());
    }
}

TEST_CASE("a store on etcd has a time key only once it has TTLs") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    Etcd store = open_at(servers.address(0)), raw = open_at(servers.address(0), nullptr, "");
    const char* const name = "shop/\xffkvilt:m\xff"
                             "ftime";
    store.put("a", "").value();
    CHECK(!raw.contains(name).value());
    store.put("a", "", {.expires_in = 1h}).value();
    CHECK(raw.contains(name).value());
}

TEST_CASE("a client that has just found no time key dates its writes once the store's first TTL has run out") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    for (int round = 0; round < 10; ++round) {
        const std::string prefix = std::to_string(round) + "/";
        Etcd first = open_at(servers.address(0), nullptr, prefix.c_str());
        Etcd second = open_at(servers.address(0), nullptr, prefix.c_str());
        auto& driver = kvilt::detail::BackendAccess::backend(second).driver();
        round % 2 == 0 ? second.put("a", "").value() : second.erase("a").value();
        first.put("b", "", {.expires_in = 1ms}).value();
        wait_until([&] { return !first.contains("b").value(); });
        const Deadline began = driver.now();
        second.put("c", "").value();
        remote::etcd::detail::Driver::Snapshot at;
        driver.snapshot(at).value();
        CHECK(driver.last_commit_time(at).value() >= began);
    }
}

TEST_CASE("a full etcd cluster accepts erases, and no snapshot then guesses their time") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    SetClock clock;
    Etcd store = open_at(servers.address(0), &clock), other = open_at(servers.address(0), &clock);
    for (const int n : {1, 2, 3, 4, 5, 6})
        store.put("expires " + std::to_string(n), "", {.expires_in = 10min * n}).value();
    for (const char* key : {"a", "b", "c"}) store.put(key, "").value();
    const auto restart = [&](std::size_t quota) {
        servers.kill(0);
        servers.set_quota(quota);
        servers.start(0);
        for (const Etcd* client : {&store, &other}) client->contains("a").value(); // reconnects
    };
    // Both attempts of the first read see a value expire, and then the write.
    const auto shows_expired_beside = [&](const std::function<void()>& write) {
        Etcd reader = open_at(proxy.address(), &clock);
        int attempts = 0;
        proxy.set_filter([&](bool to_server, std::string& bytes) {
            if (!to_server || !bytes.contains("first read")) return FaultyProxy::Fate::pass;
            clock.minutes += 10;
            if (++attempts == 2) write();
            return FaultyProxy::Fate::pass;
        });
        auto transaction = begin_transaction(reader).value();
        transaction.contains("first read").value();
        proxy.set_filter({});
        return transaction.contains("expires " + std::to_string(clock.minutes / 10));
    };
    restart(1);
    CHECK(store.put("d", "").error() == Errc::full);
    Result<bool> shows = true;
    SUBCASE("of one key") {
        shows = shows_expired_beside([&] { CHECK(other.erase("a")); });
    }
    SUBCASE("of a range") {
        shows = shows_expired_beside([&] { CHECK(other.erase_range(range("a", "c"))); });
    }
    SUBCASE("where etcd refuses to raise the time key, as 3.4.16 does") {
        Etcd raw = open_at(servers.address(0), nullptr, "");
        shows = shows_expired_beside([&] {
            CHECK(raw.erase("shop/a"));
            CHECK(raw.erase("shop/\xffkvilt:m\xff"
                            "ftime"));
        });
        CHECK(!shows.ok());
    }
    CHECK((shows.ok() ? !*shows : shows.error() == Errc::unavailable));
    CHECK(!store.contains("a").value());

    restart(1_GiB);
    servers.etcdctl({"alarm", "disarm"});
    CHECK(!shows_expired_beside([&] { CHECK(other.put("d", "")); }).value());
}

TEST_CASE("a user of etcd who may not write the time key makes no undated write to a store with TTLs") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    open_at(servers.address(0)).put("a", "").value();
    for (const std::string user : {"root", "ann"}) {
        servers.etcdctl({"role", "add", user});
        servers.etcdctl({"user", "add", user + ":sesame"});
        servers.etcdctl({"user", "grant-role", user, user});
    }
    servers.etcdctl({"role", "grant-permission", "ann", "--prefix", "read", "shop/"});
    servers.etcdctl({"role", "grant-permission", "ann", "--prefix", "write", "shop/a"});
    servers.etcdctl({"auth", "enable"});
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    SUBCASE("if the server does not check nested transactions, like etcd 3.4.23") {}
    SUBCASE("if it does") {
        // Only the nested write names the end of the time key's range. Under another prefix, any etcd refuses it.
        proxy.set_filter([](bool to_server, std::string& bytes) {
            if (to_server && bytes.contains("ftime,"))
                for (std::size_t at; (at = bytes.find("shop/")) != bytes.npos;) bytes[at] = 'S';
            return FaultyProxy::Fate::pass;
        });
    }
    Etcd limited = open_at(proxy.address(), nullptr, "shop/", "ann");
    CHECK(limited.put("a1", ""));
    CHECK(limited.compare_and_set("a1", "", "1").value());
    CHECK(limited.erase("a1"));
    CHECK(limited.put("b", "").error().os_code == EACCES);
    CHECK(limited.put("a1", "", {.expires_in = 2h}).error().os_code == EACCES);

    open_at(servers.address(0), nullptr, "shop/", "root").put("b", "", {.expires_in = 1h}).value();
    auto& driver = kvilt::detail::BackendAccess::backend(limited).driver();
    const auto check_dated_or_refused = [&](auto write) {
        std::this_thread::sleep_for(30ms); // for which the client may remember that there were no TTLs
        const Deadline began = driver.now();
        const auto written = write();
        remote::etcd::detail::Driver::Snapshot at;
        driver.snapshot(at).value();
        CHECK((written.ok() ? driver.last_commit_time(at).value() >= began : written.error().os_code == EACCES));
    };
    check_dated_or_refused([&] { return limited.put("a1", ""); });
    check_dated_or_refused([&] { return limited.compare_and_set("a", "", "1"); });
    check_dated_or_refused([&] { return limited.erase("a"); });
}
