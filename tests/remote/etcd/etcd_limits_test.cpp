// Ordinary work that comes close to etcd's limits on requests, leases, space and permissions.
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../unit/env/temporary_directory.hpp"
#include "../../unit/error_of.hpp"
#include "../expiries.hpp"
#include "../postgres/faulty_proxy.hpp"
#include "etcd_servers.hpp"

using namespace kvilt;

namespace {

remote::Etcd open_client(const EtcdServers& servers, const char* prefix = "shop/", const Clock* clock = nullptr) {
    return remote::Etcd::open(
               {.endpoints = servers.endpoints(), .prefix = prefix, .request_timeout = patience, .clock = clock})
        .value();
}

std::int64_t lease_at(const EtcdServers& servers, Bytes name) {
    using remote::etcd::detail::Driver, remote::etcd::detail::lease_of;
    const auto driver = Driver::open({.endpoints = servers.endpoints(), .request_timeout = patience}).value();
    return lease_of(driver->get_many({&name, 1}, nullptr).value().at(0).deadline);
}

struct SteppedClock final : Clock {
    std::chrono::microseconds monotonic_time() const override { return {}; }
    WallTime wall_time() const override { return std::chrono::system_clock::now() + 1h * hours_ahead.load(); }
    void sleep_for(Duration) override {}

    std::atomic<int> hours_ahead = 0;
};

struct Older {
    int count;
};
struct Newer {
    int count;
    int added = 0;
};

} // namespace

TEST_CASE("etcd takes guarded batches of the sizes at which their nesting changes") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    Database db = open_client(servers);
    auto names = Map<int, std::string>::open(db, "names").value();
    for (const int size : {128, 129, 3'968, 3'969, 4'050, 4'096}) {
        Batch batch;
        for (int n = 0; n < size; ++n) batch.in(names).put(n, "").value();
        CHECK_MESSAGE(db.apply(batch), size);
    }
}

TEST_CASE("a value that etcd has accepted can also be updated") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    Database db = open_client(servers);
    auto names = Map<int, std::string>::open(db, "names").value();
    names.put(1, std::string(1_MiB, 'a')).value();
    CHECK(names.update(1, [](std::string& text) { text[0] = 'b'; }).value());
    CHECK(error_of(names.update(1, [](std::string& text) { text += text; })) == Errc::invalid_argument);
    CHECK(names.get(1).value()->starts_with("ba"));
}

TEST_CASE("a commit on etcd grants each new lease once") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    remote::Etcd client = open_client(servers);
    const auto& backend = kvilt::detail::BackendAccess::backend(client);
    Database db = std::move(client);
    {
        auto plain = Table<expiries::Hold, PrimaryKey<&expiries::Hold::id>>::open(db, "holds").value();
        for (unsigned id = 0; id < 200; ++id) plain.put({id, id, id}, {.expires_in = 1h}).value();
    }
    const std::uint64_t before = backend.stats().requests;
    auto holds = expiries::Holds::open(db, "holds").value();
    CHECK(backend.stats().requests - before < 100);
    CHECK(holds.verify().value() == 200);
}

TEST_CASE("migrate() on etcd keeps the TTLs of many rows in few requests") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    {
        Database earlier = open_client(servers);
        auto rows = Map<int, Older>::open(earlier, "rows").value();
        for (int n = 0; n < 200; ++n) rows.put(n, {n}, {.expires_in = 1h}).value();
    }
    remote::Etcd client = open_client(servers);
    const auto& backend = kvilt::detail::BackendAccess::backend(client);
    Database db = std::move(client);
    auto rows = Map<int, Newer>::open(db, "rows").value();
    const std::uint64_t before = backend.stats().requests;
    CHECK(rows.migrate().value() == 200);
    CHECK(backend.stats().requests - before < 100);
}

TEST_CASE("upgrade() on etcd takes large rows, and many rows with TTLs in few requests") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    remote::Etcd client = open_client(servers);
    const auto& backend = kvilt::detail::BackendAccess::backend(client);
    Database db = std::move(client);
    using Names = Map<int, std::vector<char>>;
    {
        auto names = Names::open(db, "names").value();
        SUBCASE("large rows") {
            for (const int n : {1, 2}) names.put(n, std::vector<char>(n == 1 ? 400_KiB : 1'400_KiB)).value();
        }
        SUBCASE("TTLs") {
            for (int n = 0; n < 200; ++n) names.put(n, {}, {.expires_in = 1h}).value();
        }
    }
    const std::uint64_t before = backend.stats().requests;
    const auto mark = migration<1>([](std::vector<char> old, Transaction<>&) { return old.push_back('!'), old; });
    const auto [names] = upgrade(db, Names::declare("names", mark.uses(plain_keys))).value();
    CHECK(backend.stats().requests - before < 200);
    CHECK(names.get(2).required().back() == '!');
}

TEST_CASE("a batch on etcd commits although granting its leases takes longer than they last") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    auto store = remote::Etcd::open({.endpoints = {proxy.address().text()}, .request_timeout = patience}).value();
    proxy.set_filter([&](bool to_server, std::string& bytes) {
        if (to_server && bytes.size() > 30 && store.stats().requests < 400) std::this_thread::sleep_for(80ms);
        return FaultyProxy::Fate::pass;
    });
    Batch batch;
    for (int n = 0; n < 40; ++n) batch.in(store).put(std::to_string(n), "", {.expires_in = 1s + 1ms * n}).value();
    CHECK(store.apply(batch));
    CHECK(store.stats().requests < 400);
    proxy.set_filter({});
}

TEST_CASE("a fast clock in another store on etcd never ends a value early") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    SteppedClock clock;
    remote::Etcd right = open_client(servers, "right/"), fast = open_client(servers, "fast/", &clock);
    const remote::Etcd::PutOptions at_closing_time{.expires_at = clock.wall_time() + 90min};
    SUBCASE("by granting too short a lease") {
        clock.hours_ahead = 1;
        fast.put("lock", "held", at_closing_time).value();
        right.put("lock", "held", at_closing_time).value();
        CHECK(lease_at(servers, "right/lock") != lease_at(servers, "fast/lock"));
    }
    SUBCASE("by granting a lease that it does not use yet") {
        fast.put("lock", "held", at_closing_time).value();
        fast.erase("lock").value();
        right.put("lock", "held", at_closing_time).value();
        fast.put("lock", "held", at_closing_time).value();
        CHECK(lease_at(servers, "right/lock") != lease_at(servers, "fast/lock"));
    }
    SUBCASE("by granting all leases of a large batch") {
        clock.hours_ahead = 1;
        auto slots = Map<int, int>::open(right, "slots").value();
        Batch batch;
        for (int hour = 0; hour < 24; ++hour) {
            const remote::Etcd::PutOptions until{.expires_at = *at_closing_time.expires_at + 1h * hour};
            fast.put(std::to_string(hour), "", until).value();
            batch.in(slots).put(hour, 0, until).value();
        }
        CHECK(right.apply(batch));
    }
    SUBCASE("by having more expired keys than fit in a request") {
        const std::string key(60'000, 'k');
        for (int n = 0; n < 15; ++n) fast.put(key + std::to_string(n), "", at_closing_time).value();
        SUBCASE("in its own lease") { right.put("lock", "held", at_closing_time).value(); }
        SUBCASE("in a lease that kvilt 0.37 has shared") {
            open_client(servers, "").put("right/lock", "held", at_closing_time).value();
        }
        clock.hours_ahead = 2;
        CHECK(fast.put_if_absent(key + "9", "").value());
        CHECK(right.contains("lock").value());
    }
}

TEST_CASE("users of etcd who may not write each other's keys can use the same expiry time") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    for (const std::string user : {"root", "ann", "bob"}) {
        servers.etcdctl({"role", "add", user});
        servers.etcdctl({"user", "add", user + ":sesame"});
        servers.etcdctl({"user", "grant-role", user, user});
        servers.etcdctl({"role", "grant-permission", user, "--prefix", "readwrite", user + "/"});
    }
    servers.etcdctl({"auth", "enable"});
    SteppedClock clock;
    const remote::Etcd::PutOptions at_closing_time{.expires_at = clock.wall_time() + 90min};
    for (const int hours : {0, 0, 2})
        for (const std::string user : {"ann", "bob", "root"}) {
            clock.hours_ahead = hours;
            auto store = remote::Etcd::open({.endpoints = servers.endpoints(),
                                             .prefix = user + "/",
                                             .credentials = {user, "sesame"},
                                             .request_timeout = patience,
                                             .clock = &clock})
                             .value();
            if (hours == 0) CHECK(store.put("lock", "held", at_closing_time));
            CHECK(store.put_if_absent("lock", "taken").value() == (hours == 2));
        }
}

TEST_CASE("the clients of a store on etcd agree on a postponed deadline") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    SteppedClock clock;
    const remote::Etcd::PutOptions at_closing_time{.expires_at = clock.wall_time() + 90min};
    SUBCASE("so a copied row expires with its index entries") {
        Database source = open_client(servers, "source/"), target = open_client(servers);
        expiries::Holds::open(source, "holds").value().put({1, 1, 1}, at_closing_time).value();
        copy(source, target).value();
        CHECK(compare(source, target).value().count == 0);
        Database other = open_client(servers, "shop/", &clock);
        auto holds = expiries::Holds::open(other, "holds").value();
        holds.update(1, [](expiries::Hold& hold) { hold.seat = 2; }).value();
        holds.put({3, 3, 3}, at_closing_time).value();
        clock.hours_ahead = 2;
        holds.put({2, 2, 2}).value();
        for (Database* db : {&source, &target})
            CHECK(expiries::Holds::open(*db, "holds").value().verify().value() == 1);
    }
    SUBCASE("even if each one erases its value") {
        std::set<std::int64_t> leases;
        for (int run = 0; run < 6; ++run) {
            remote::Etcd store = open_client(servers);
            store.put("lock", "held", at_closing_time).value();
            leases.insert(lease_at(servers, "shop/lock"));
            store.erase("lock").value();
        }
        CHECK(leases.size() <= 2);
    }
}

TEST_CASE("not every new client of etcd downloads the keys that share its expiry time") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const remote::Etcd::PutOptions at_midnight{.expires_at = SteppedClock().wall_time() + 90min};
    remote::Etcd shop = open_client(servers);
    transact(shop, [&](Transaction<remote::Etcd>& t) {
        for (int n = 0; n < 300; ++n) t.put("ticket" + std::to_string(n), "", at_midnight).value();
    }).value();
    std::atomic<bool> has_listed = false;
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    proxy.set_filter([&](bool, std::string& bytes) {
        if (bytes.contains("ticket")) has_listed = true;
        return FaultyProxy::Fate::pass;
    });
    for (const std::string prefix : {"shop/", "other/"}) {
        open_client(servers, prefix.c_str()).put("first", "", at_midnight).value();
        auto late =
            remote::Etcd::open({.endpoints = {proxy.address().text()}, .prefix = prefix, .request_timeout = patience});
        late.value().put("second", "", at_midnight).value();
        CHECK(!has_listed.exchange(false));
        CHECK(lease_at(servers, prefix + "first") == lease_at(servers, prefix + "second"));
    }
}

TEST_CASE("a value that is renewed in time stays visible to a read whose reply is late") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    SteppedClock clock;
    remote::Etcd owner = open_client(servers, "", &clock);
    FaultyProxy proxy(servers.address(0));
    proxy.start();
    const auto reader =
        remote::Etcd::open({.endpoints = {proxy.address().text()}, .request_timeout = patience, .clock = &clock})
            .value();
    owner.put("lock", "first term", {.expires_in = 30min}).value();
    proxy.set_filter([&](bool, std::string& bytes) {
        if (bytes.contains("first term") && owner.put("lock", "renewed", {.expires_in = 2h})) clock.hours_ahead = 1;
        return FaultyProxy::Fate::pass;
    });
    CHECK(reader.get("lock").value() == "renewed");
}

TEST_CASE("a client that cannot write to etcd still reads and follows changes") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    auto reader = remote::Etcd::open({.endpoints = servers.endpoints(),
                                      .prefix = "shop/",
                                      .credentials = {"reader", "sesame"},
                                      .request_timeout = patience})
                      .value();
    const std::string position = subscribe(reader).value().position();
    for (const char* key : {"a", "b"}) reader.put(key, key).value();
    open_client(servers, "other/").put("key", "").value();
    SUBCASE("because it is full") {
        servers.kill(0);
        servers.set_quota(1);
        servers.start(0);
    }
    SUBCASE("for lack of permission") {
        for (const std::string user : {"root", "reader"}) {
            servers.etcdctl({"role", "add", user});
            servers.etcdctl({"user", "add", user + ":sesame"});
            servers.etcdctl({"user", "grant-role", user, user});
        }
        servers.etcdctl({"role", "grant-permission", "reader", "--prefix", "read", "shop/"});
        servers.etcdctl({"auth", "enable"});
    }
    CHECK(reader.get_many({"a", "b"}).value()[1] == "b");
    auto feed = subscribe(reader, position).value();
    int commits = 0;
    while (feed.next().value()) ++commits;
    CHECK(commits == 2);
}

TEST_CASE("moving data to and from etcd") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    const TemporaryDirectory directory;
    auto local = Database::open(directory / "local", {.change_feed = true}).value();
    remote::Etcd client = open_client(servers);
    const auto& backend = kvilt::detail::BackendAccess::backend(client);
    Database db = std::move(client);
    SUBCASE("an offline copy notices that another process writes") {
        db.put("key", "copied").value();
        const auto overwrite = [&](const CopyProgress&) { open_client(servers).put("key", "missed").value(); };
        CHECK(error_of(copy(db, local, {.on_progress = overwrite})) == Errc::conflict);
    }
    SUBCASE("a backfill outlasts etcd's history") {
        Batch batch;
        for (int n = 0; n < 100; ++n) batch.in(db).put(std::to_string(n), "").value();
        db.apply(batch).value();
        remote::Etcd source = open_client(servers);
        auto both = write_to_both(source, local).value();
        const auto compact = [&](const CopyProgress&) {
            both.put("key", "").value();
            const auto end = remote::etcd::detail::ChangeFeed::decode(subscribe(source).value().position());
            servers.etcdctl({"compact", std::to_string(end->revision)});
        };
        CHECK(both.copy({.on_progress = compact}));
    }
    SUBCASE("a comparison reads many keys per request") {
        for (int n = 0; n < 1'000; ++n) local.put(std::to_string(n), "").value();
        copy(local, db).value();
        CHECK(compare(local, db).value().count == 0);
        CHECK(backend.stats().requests < 100);
    }
    SUBCASE("a live copy continues once an oversized value is gone") {
        LiveCopy move(local, db);
        move.catch_up().value();
        local.put("key", std::string(2_MiB, 'x')).value();
        CHECK(error_of(move.catch_up()) == Errc::invalid_argument);
        local.put("key", "small").value();
        move.finish().value();
        CHECK(db.get("key").value() == "small");
    }
    SUBCASE("dual writes do not all wait for a target that is down") {
        remote::Etcd hurried = until_answered([&] {
            return remote::Etcd::open({.endpoints = servers.endpoints(), .prefix = "new/", .request_timeout = 500ms});
        });
        const auto& counted = kvilt::detail::BackendAccess::backend(hurried);
        Database target = std::move(hurried);
        auto both = until_answered([&] { return write_to_both(local, target); });
        for (int n = 0; n < 40; ++n) local.put(std::to_string(n), "old").value();
        CHECK(!both.copy({.on_progress = [&](const CopyProgress&) { servers.kill(0); }}));
        for (int n = 0; n < 20; ++n) both.put(std::to_string(n), "new").value();
        CHECK(counted.stats().errors < 20);
        servers.start(0);
        until_answered([&] { return both.copy(); });
        until_answered([&] { return both.finish(); });
        CHECK(until_answered([&] { return compare(local, target); }).count == 0);
    }
}

TEST_CASE("a live copy of an idle store on etcd can be resumed after a compaction") {
    if (!EtcdServers::installed()) return;
    EtcdServers servers({.members = 1});
    const TemporaryDirectory directory;
    auto local = Database::open(directory / "local").value();
    remote::Etcd source = open_client(servers);
    source.put("key", "value").value();
    {
        LiveCopy move(source, local);
        move.catch_up().value();
        open_client(servers, "other/").put("key", "").value();
        const auto end = remote::etcd::detail::ChangeFeed::decode(subscribe(source).value().position());
        move.catch_up().value();
        servers.etcdctl({"compact", std::to_string(end->revision)});
    }
    CHECK(LiveCopy(source, local).finish());
}
