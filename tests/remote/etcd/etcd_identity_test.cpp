// Tests an etcd store against restored and unrelated clusters, forks and neighbouring stores.
#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../prefix_checks.hpp"
#include "etcd_servers.hpp"
#include <cerrno>
#include <string>
#include <vector>

using namespace kvilt;
using namespace std::chrono_literals;

namespace {

using Config = remote::Etcd;
using Feed = remote::Subscription<remote::etcd::detail::Driver>;

Config::Options options_for(std::vector<std::string> endpoints, std::string prefix = "app/") {
    return {.endpoints = std::move(endpoints), .prefix = std::move(prefix), .request_timeout = patience};
}

// Returns the error that ends a feed, or nothing if it delivers a commit.
std::optional<Errc> fate_of(Feed& feed) {
    const auto next = feed.next(patience);
    return next.ok() ? std::nullopt : std::optional(next.error().code);
}

} // namespace

TEST_CASE("after a restore with the same cluster ID only subscribers that saw lost commits get a gap") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    // Each store loses other writes. The restored cluster then reaches the same revisions with the same last writes.
    const char* const prefixes[] = {"value/", "erase/", "quiet/", "kept/"};
    std::vector<Config> stores;
    std::vector<Feed> feeds;
    for (const char* prefix : prefixes) {
        Config& store = stores.emplace_back(Config::open(options_for(servers.endpoints(), prefix)).value());
        for (const char* key : {"a", "b"}) store.put(key, "0").value();
        feeds.push_back(subscribe(store).value());
    }
    servers.save_backup();
    const auto write = [&](bool restored) {
        stores[0].put("a", restored ? "new" : "lost").value();
        stores[1].erase(restored ? "a" : "b").value();
        stores[restored ? 2 : 0].put("c", "1").value();
        for (const std::size_t n : {0U, 1U}) stores[n].put("last", "same").value();
    };
    write(false);
    for (const std::size_t n : {0U, 1U})
        while (feeds[n].next(patience).value()->begin()->key != "last") {
        }
    const std::string positions[] = {feeds[0].position(), feeds[1].position(), subscribe(stores[2]).value().position(),
                                     subscribe(stores[3]).value().position()};
    servers.restore_backup();
    for (Config& store : stores) until_answered([&] { return store.get("a"); });
    write(true);
    for (Config& store : stores) store.put("later", "1").value();

    for (const std::size_t n : {0U, 1U, 2U})
        CHECK(subscribe(stores[n], positions[n]).error() == Errc::history_unavailable);
    for (const std::size_t n : {0U, 1U, 0U}) CHECK(fate_of(feeds[n]) == Errc::history_unavailable);
    CHECK(subscribe(stores[3], positions[3]).value().next(patience).value()->begin()->key == "later");
    CHECK(feeds[3].next(patience).value()->begin()->key == "later");

    auto of_0_6 = remote::etcd::detail::ChangeFeed::decode(positions[3]).value();
    of_0_6.digest.reset();
    CHECK(subscribe(stores[3], remote::etcd::detail::ChangeFeed::encode(of_0_6)).value().position() == positions[3]);
}

TEST_CASE("the feed position after each kind of commit matches the store's contents") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    Config store = Config::open(options_for(servers.endpoints())).value();
    store.put("old", "1", {.expires_in = 1h}).value();
    auto feed = copy_and_subscribe(store, [](const Commit&) {}).value();
    Batch batch;
    batch.put("a", "");
    batch.erase("old");
    store.apply(batch).value();
    for (const char* value : {"1", "1", "2"}) store.put("a", value).value();
    store.erase_range(all()).value();
    store.put("a", "3").value();
    int commits = 0;
    for (; const auto commit = feed.next().value(); ++commits) CHECK(subscribe(store, commit->position()));
    CHECK(commits == 6);
}

TEST_CASE("a store never writes to another etcd cluster") {
    if (!EtcdServers::installed()) return;
    EtcdServers ours({.members = 1});
    EtcdServers theirs({.members = 1});
    const std::vector<std::string> both{ours.address(0).text(), theirs.address(0).text()};
    const auto is_empty = [](const EtcdServers& servers) {
        Config everything = Config::open(options_for(servers.endpoints(), "")).value();
        return PrefixChecks<Config>::keys_of(everything).empty();
    };
    CHECK(Config::open(options_for(both)).error() == Errc::invalid_option);
    CHECK(is_empty(ours));

    theirs.kill(0); // so open() cannot notice it
    Config::Options options = options_for(both);
    options.request_timeout = 1s;
    Config hurried = until_answered([&] { return Config::open(options); });
    Config store = Config::open(options_for(ours.endpoints())).value();
    auto feed = subscribe(store).value();
    ours.save_backup();
    theirs.start(0);
    theirs.wait_until_healthy();
    ours.kill(0);
    CHECK(
        wait_until([&] { return hurried.put_if_absent("lock", "mine").error().subject.contains("another cluster"); }));
    CHECK(!hurried.put("a", "1"));
    CHECK(is_empty(theirs));

    ours.restore_backup("another token"); // a new cluster at the same address
    CHECK(wait_until([&] { return store.put("a", "1").error() == Errc::incompatible; }));
    CHECK(fate_of(feed) == Errc::history_unavailable);
    CHECK(!Config::open(options_for(ours.endpoints())).value().get("a").value());
}

TEST_CASE("a member list yields only addresses that can lead to other voting members") {
    using namespace kvilt::remote::etcd;
    using namespace kvilt::remote::etcd::detail;
    const MemberList list{.header = {.member = 1},
                          .members = {{1, {"http://a:1"}},
                                      {2, {"http://b:1/", "https://b:2", "unix://b:3", "http://0.0.0.0:4", "http://"}},
                                      {3, {"http://localhost:1"}},
                                      {4, {"http://d:1"}, true}}};
    CHECK(other_members(list, "proxy:1", false) == std::vector<std::string>{"b:1"});
    CHECK(other_members(list, "proxy:1", true) == std::vector<std::string>{"b:2"});
    CHECK(other_members(list, "127.0.0.1:1", false) == std::vector<std::string>{"b:1", "localhost:1"});
    CHECK(!are_twins(list, list));
    CHECK(are_twins(list, {.header = {.member = 1}, .members = {{1, {"http://elsewhere:1"}}}}));
}

TEST_CASE("a forked child fails immediately without affecting its parent and can follow the error's advice") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const Config::Options options = options_for(servers.endpoints());
    {
        Config store = Config::open(options).value();
        auto counts = Map<std::string, int>::open(store, "counts").value();
        std::optional feed = subscribe(store).value();
        CHECK(holds_in_child([&] {
            const bool refused = store.put("a", "child").error() == Errc::closed &&
                                 counts.put("a", 1).error() == Errc::closed && feed->next().error() == Errc::closed &&
                                 Config::open(options).error().os_code == ENOTSUP;
            feed.reset();
            return refused && holds_in_child([&] { return Config::open(options).error().os_code == ENOTSUP; });
        }));
        store.put("a", "parent").value();
        CHECK(feed->next(patience).value()->begin()->value == "parent");
        CHECK(store.stats().retries == 0);
    }
    REQUIRE(wait_until([] { return grpc_is_initialized() == 0; })); // as before the first store was opened
    CHECK(holds_in_child([&] { return Config::open(options).value().put("a", "child").has_value(); }));
    CHECK(Config::open(options).value().get("a").value() == "child");
}

TEST_CASE("etcd stores with similar prefixes do not see or erase each other's keys") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const PrefixChecks<Config> checks(servers.endpoints());
    checks.run();

    for (const std::string prefix : {"shop", "old"}) { // terminated, and plain
        Config shorter = checks.open(prefix);
        Config longer = checks.open(prefix + "2");
        auto feed = subscribe(shorter).value();
        longer.put("kept", "1").value();
        for (const char* key : {"1", "2", "2z", "3"}) shorter.put(key, "1").value();
        CHECK(feed.next(patience).value()->begin()->key == "1");
        shorter.erase_range(all()).value();
        CHECK(checks.keys_of(shorter).empty());
        CHECK(checks.open(prefix + "2").get("kept").value() == "1");
    }

    Config outer = checks.open("app/");
    Config inner = checks.open("app/eu/", remote::KeyLayout::plain);
    inner.put("a", "1").value();
    CHECK(outer.erase_range(all()).error() == Errc::incompatible); // both are plain, so "eu/a" may belong to either
    CHECK(inner.get("a").value() == "1");
    checks.open("app/", remote::KeyLayout::plain).erase_range(all()).value();
    CHECK(!inner.get("a").value());
}
