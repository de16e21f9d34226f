#include <kvilt/change_feed.hpp>
#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "etcd_servers.hpp"
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;

TEST_CASE("a change feed subscriber on etcd") {
    if (!EtcdServers::installed()) return;
    using namespace std::chrono_literals;
    using Config = remote::Etcd;
    EtcdServers servers({.members = 1});
    const auto open = [&](std::string prefix) {
        return Config::open(
                   {.endpoints = servers.endpoints(), .prefix = std::move(prefix), .request_timeout = patience})
            .value();
    };
    Config config = open("shop/");
    Config other = open("other/");
    auto feed = subscribe(config).value();

    SUBCASE("sees each commit once and knows when it has caught up") {
        CHECK(!feed.next().value());
        config.put("a", "1").value();
        Batch batch;
        batch.put("b", "2");
        batch.erase("a");
        config.apply(batch).value();
        other.put("a", "other").value();
        auto first = feed.next().value();
        REQUIRE(first);
        CHECK(first->begin()->value == "1");
        auto second = feed.next().value();
        REQUIRE(second);
        CHECK(second->end() - second->begin() == 2);
        CHECK(!feed.next().value());
        other.put("a", "other 2").value();
        CHECK(!feed.next().value());
        CHECK(!feed.next(1ms).value());
        config.put("c", "3").value();
        CHECK(feed.next(patience).value()->begin()->key == "c");
        for (const auto& [key, value] : config.scan(from("\xff"))) FAIL("the feed has left the key " << key);

        auto resumed = subscribe(config, first->position()).value();
        CHECK(resumed.next().value()->end() - second->begin() != 0);
        CHECK(resumed.next().value()->begin()->key == "c");
        CHECK(!resumed.next().value());
        CHECK(resumed.position() >= feed.position());
    }

    SUBCASE("replicates maps and TTLs starting from a copy of the existing data") {
        Config copy = open("copy/");
        auto counts = Map<std::string, int>::open(config, "counts").value();
        for (int n = 0; n < 100; ++n) counts.put(std::to_string(n), n).value();
        config.put("short", "1", {.expires_in = 1h}).value();
        auto rest =
            copy_and_subscribe(config, [&](const Commit& part) { return apply(copy, part, "position"); }).value();
        counts.put("7", 700).value();
        counts.erase(counts.query().at_least("8").less_than("9")).value();
        while (auto commit = rest.next().value()) apply(copy, *commit, "position").value();
        auto copied = Map<std::string, int>::open(copy, "counts").value();
        CHECK(copied.get("7").value() == 700);
        CHECK(!copied.get("8").value());
        CHECK(copied.get("9").value() == 9);
        CHECK(copy.ttl("short").value().value() > 59min);
    }

    SUBCASE("sees the TTLs of a map, and that another process has renamed and dropped it") {
        auto counts = Map<std::string, int>::open(config, "counts").value();
        counts.put("a", 1).value();
        counts.update("a", [](int&) {}, {.expires_in = 1h}).value();
        Config process = open("shop/");
        rename_map(process, "counts", "old").value();
        drop_map(process, "old").value();
        std::string seen;
        struct {
            std::string& text;
            void operator()(const std::string&, std::optional<int> value,
                            std::optional<std::chrono::system_clock::time_point> expires_at) const {
                text += expires_at ? "expiring " : value ? "permanent " : "erased ";
            }
            void operator()(const RenamedCollection& renamed) const { text += "renamed:" + renamed.to + " "; }
            void operator()(const DroppedCollection& dropped) const { text += "dropped:" + dropped.name + " "; }
        } visitor{seen};
        while (const auto commit = feed.next().value()) counts.visit_changes(*commit, visitor).value();
        CHECK(seen == "permanent expiring renamed:old dropped:old erased ");
    }

    SUBCASE("gets a gap error for a position from another cluster or from the future") {
        using remote::etcd::detail::ChangeFeed;
        auto foreign = ChangeFeed::decode(feed.position()).value();
        auto future = foreign;
        foreign.cluster += 1;
        future.revision += 100;
        for (const auto& position : {foreign, future}) {
            const Error refused = subscribe(config, ChangeFeed::encode(position)).error();
            CHECK(refused == Errc::history_unavailable);
            CHECK(refused.subject.starts_with("the position belongs to another cluster"));
        }
    }

    SUBCASE("does not miss an erased key that etcd has just compacted") {
        config.put("a", "1").value();
        const std::string position = subscribe(config).value().position();
        config.erase("a").value();
        config.put("b", "1").value();
        const auto seen = remote::etcd::detail::ChangeFeed::decode(position).value().revision;
        servers.etcdctl({"compact", std::to_string(seen + 1)});
        CHECK(subscribe(config, position).error() == Errc::history_unavailable);
    }

    SUBCASE("gets a gap error when etcd has compacted the next changes") {
        const std::string position = feed.position();
        for (const char* value : {"1", "2", "3"}) config.put("a", value).value();
        const auto old = config.snapshot();
        for (const char* value : {"4", "5", "6"}) config.put("a", value).value();
        CHECK(old.get("a").value() == "3");
        servers.etcdctl(
            {"compact", std::to_string(remote::etcd::detail::ChangeFeed::decode(position).value().revision + 5)});
        CHECK(subscribe(config, position).error() == Errc::history_unavailable);
        CHECK(old.get("a").error() == Errc::history_unavailable);
        CHECK(config.get("a").value() == "6");
        CHECK(subscribe(config, "nonsense").error() == Errc::invalid_argument);
    }
}
