// Many clients, slow commits and poolers. A stalled standby keeps every commit in progress, so the tests count the
// commits that wait for it together instead of measuring time.
#include <kvilt/map.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "slow_standby.hpp"
#include <future>
#include <random>

using namespace kvilt;
using remote::Postgres;

namespace {

struct Member {
    long id = 0;
    long team = 0;
    std::string office{};
};
using Members =
    Table<Member, PrimaryKey<&Member::id>, AutoIncrement, Index<&Member::team>, Index<&Member::office>, Postgres>;

std::string office_of(long n) { return "north-western-office-" + std::to_string(n); }

struct App {
    explicit App(const std::string& uri) : store(Postgres::open({.uri = uri, .request_timeout = patience}).value()) {}

    Postgres store;
    Members members = Members::open(store, "members").value();
    Map<long, long, Postgres> numbers = Map<long, long>::open(store, "numbers").value();
};
using Work = std::function<void(App&, long)>;

Work in_transaction(std::function<void(App&, Transaction<Postgres>&, long)> work) {
    return [work](App& app, long n) { transact(app.store, [&](auto& t) { work(app, t, n); }).value(); };
}

// Calls for client n, from 1 to 9, that write nothing which another client reads or writes.
std::vector<std::pair<std::string, Work>> independent_work() {
    return {
        {"pop", [](App& app, long) { app.numbers.pop_first().value().value(); }},
        {"absent key", in_transaction([](App& app, auto& t, long n) {
             t.in(app.numbers).put(1'000 + n, t.in(app.numbers).contains(1'000).value());
         })},
        {"absent keys among own keys", in_transaction([](App&, auto& t, long n) {
             for (long key = 0; key < 20; ++key)
                 t.put("flag/" + std::to_string(key * 10 + n), t.contains("flag/" + std::to_string(key * 10)).value());
         })},
        {"own prefix", in_transaction([](App&, auto& t, long n) {
             const std::string cart = "cart:1001" + std::to_string(n);
             for (const auto& [key, value] : t.scan(prefix(cart))) t.erase(key);
             t.put(cart + "item", "");
         })},
        {"shared range",
         in_transaction([](App& app, auto& t, long n) { t.put(office_of(n), t.in(app.numbers).count().value()); })},
        {"own range", in_transaction([](App& app, auto& t, long n) {
             t.in(app.numbers)
                 .put(260 + 10 * n, t.in(app.numbers).query().between(260 + 10 * n, 269 + 10 * n).count().value() != 0);
         })},
        {"own team", in_transaction([](App& app, auto& t, long n) {
             t.in(app.members)
                 .put({n, n, std::to_string(t.in(app.members).by(Index<&Member::team>(), n).count().value())});
         })},
        {"own office", in_transaction([](App& app, auto& t, long n) {
             if (!t.in(app.members).by(Index<&Member::office>(), office_of(n)).first().value())
                 t.in(app.members).put({n, n, office_of(n)});
         })},
        {"own erase", [](App& app, long n) { app.store.erase_range(prefix(office_of(n) + '/')).value(); }},
        {"many keys", in_transaction([](App& app, auto& t, long n) {
             for (long key = 100; key < 200; ++key)
                 t.in(app.numbers).put(key * 1'000 + n, *t.in(app.numbers).get(key).value());
         })}};
}

std::deque<App> connect_apps(const std::string& uri, long count) {
    std::deque<App> apps;
    for (long n = 1; n <= count; ++n) apps.emplace_back(uri).members.put({n, n}).value();
    for (long key = 0; key < 200; ++key) apps[0].numbers.put(key, key).value();
    return apps;
}

std::vector<std::future<void>> start_all(std::deque<App>& apps, const Work& work) {
    std::vector<std::future<void>> calls;
    for (App& app : apps) calls.push_back(std::async(std::launch::async, work, std::ref(app), std::ssize(calls) + 1));
    return calls;
}

bool are_waiting(const PostgresServers& server, int count, const std::string& event) {
    return wait_until([&] {
        return std::stoi(server.sql("SELECT count(*) FROM pg_stat_activity WHERE '" + event +
                                    "' IN (wait_event, wait_event_type)")) == count;
    });
}

} // namespace

TEST_CASE("commits that share no data wait for PostgreSQL's standby together") {
    if (!PostgresServers::installed()) return;
    const PostgresServers server;
    SlowStandby standby(server);
    std::deque<App> apps = connect_apps(server.uri(), 8);
    for (const auto& work : independent_work()) {
        standby.stall();
        auto calls = start_all(apps, work.second);
        CHECK_MESSAGE(are_waiting(server, 8, "SyncRep"), work.first);
        standby.set_delay({});
        for (auto& call : calls) call.get();
    }
    CHECK(apps[0].numbers.pop_first().value()->first == 8);
    CHECK(!apps[0].numbers.put_if_absent(9, 0).value());
    CHECK(!apps[0].store.compare_and_set("secret", "old", "new").value());
    CHECK_MESSAGE((!server.log().contains("ERROR") && !server.log().contains("WARNING")), server.log());
}

TEST_CASE("each consumer of a queue on PostgreSQL gets its entries in order") {
    if (!Pooler::installed()) return;
    const PostgresServers server;
    server.sql("ALTER DATABASE postgres SET default_transaction_isolation = serializable");
    const Pooler pooler(server);
    for (const std::string& uri : {server.uri(), pooler.uri()}) {
        std::deque<App> apps = connect_apps(uri, 8);
        std::atomic<long> count = 0;
        const Work drain = [&](App& app, long) {
            for (long last = -1; const auto job = app.numbers.pop_first().value(); ++count)
                CHECK(std::exchange(last, job->first) < job->first);
        };
        for (int round = 0; round < 30; ++round) {
            for (long key = 0; key < 30; ++key) apps[0].numbers.put(key, key).value();
            for (auto& call : start_all(apps, drain)) call.get();
        }
        CHECK(count == 200 + 29 * 30);
        CHECK(server.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'") == "0");
    }
}

TEST_CASE("a pop on PostgreSQL passes over an entry whose commit is in progress") {
    if (!PostgresServers::installed()) return;
    const PostgresServers server;
    std::deque<App> apps = connect_apps(server.uri(), 1);
    const SqlSession roadblock(server.uri());
    roadblock.run("BEGIN; SELECT 1 FROM kvilt$commits WHERE id > 0 FOR UPDATE"); // the sessions so far
    auto slow = std::async(std::launch::async, [&] { return apps[0].numbers.pop_first().value()->first; });
    CHECK(are_waiting(server, 1, "Lock"));
    CHECK(App(server.uri()).numbers.pop_first().value()->first == 1);
    roadblock.run("ROLLBACK");
    CHECK(slow.get() == 0);
}

TEST_CASE("a claim on PostgreSQL lasts until its commit, but neither hides an entry for good nor outlives an error") {
    if (!Pooler::installed()) return;
    using Driver = remote::postgres::detail::Driver;
    const PostgresServers server;
    const Pooler pooler(server);
    for (const std::string& uri : {server.uri(), pooler.uri()}) {
        App app(uri);
        const auto driver = Driver::open({.uri = uri, .request_timeout = patience}).value();
        const Range rows = from(std::string(detail::row_marker) + '\1');
        for (const std::string story : {"slow", "frozen", "restore", "error"}) {
            CAPTURE(story);
            app.numbers.put(1, 1).value();
            Driver::Snapshot at;
            const std::string key = driver->claim_first(rows, at).value().at(0).key;
            std::future<bool> rival;
            if (story == "slow") {
                const auto before = app.store.stats().requests;
                rival = std::async(std::launch::async, [&] { return !app.numbers.pop_first().value(); });
                CHECK(wait_until([&] { return app.store.stats().requests >= before + 4; }));
            } else if (story == "frozen") {
                Postgres hasty = Postgres::open({.uri = uri, .request_timeout = 16s}).value();
                CHECK(Map<long, long>::open(hasty, "numbers").value().pop_first().value());
            } else if (story == "restore") {
                server.sql("ALTER INDEX kvilt_pkey RENAME TO away");
            } else {
                server.sql("DROP PROCEDURE kvilt$apply");
            }
            CHECK(driver->commit({}, {{{key}}}, &at).value());
            server.sql("ALTER INDEX IF EXISTS away RENAME TO kvilt_pkey");
            if (rival.valid()) CHECK(rival.get());
            CHECK(wait_until(
                [&] { return server.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'") == "0"; }));
        }
        app.numbers.put(1, 1).value();
        CHECK(app.numbers.pop_first().value()); // with new procedures
    }
    CHECK_MESSAGE(!server.log().contains("WARNING"), server.log());
}

TEST_CASE("on PostgreSQL, a commit that reads does not overtake a waiting writer") {
    if (!PostgresServers::installed()) return;
    const PostgresServers server;
    SlowStandby standby(server);
    std::deque<App> apps = connect_apps(server.uri(), 3);
    for (long key = -20; key < 0; ++key) apps[0].numbers.put(key, 0).value();
    for (const bool scans : {false, true})
        for (const long written : {1, 100, 0}) {
            const Work read = in_transaction([&](App& app, auto& t, long n) {
                for (long key = -20; key < 0; ++key) (void)t.in(app.numbers).get(key).value();
                t.put(office_of(n), scans ? t.in(app.numbers).count().value() : t.in(app.numbers).contains(0).value());
            });
            const auto write = [&] {
                Batch batch;
                for (long key = 0; key < written; ++key) batch.in(apps[1].numbers).put(key, 0).value();
                (written == 0 ? apps[1].numbers.clear() : apps[1].store.apply(batch)).value();
            };
            standby.stall();
            auto first = std::async(std::launch::async, read, std::ref(apps[0]), 1);
            CHECK(are_waiting(server, 1, "SyncRep"));
            auto writer = std::async(std::launch::async, write);
            CHECK(are_waiting(server, 1, "Lock"));
            auto second = std::async(std::launch::async, read, std::ref(apps[2]), 2);
            CHECK(are_waiting(server, 2, "Lock"));
            standby.set_delay({});
            for (auto* call : {&first, &writer, &second}) call->get();
        }
}

TEST_CASE("commits that time out leave no process or lock behind on PostgreSQL, and reads go on") {
    if (!Pooler::installed()) return;
    const PostgresServers server;
    SlowStandby standby(server);
    const Pooler pooler(server);
    for (const std::string& uri : {server.uri(), pooler.uri()}) {
        standby.set_delay({});
        Postgres store =
            until_answered([&] { return Postgres::open({.uri = uri, .request_timeout = 2s, .connections_max = 4}); });
        until_answered([&] { return store.put("price", "10"); });
        standby.stall();
        std::vector<std::future<Result<void>>> writers;
        for (int n = 0; n < 3; ++n)
            writers.push_back(std::async(std::launch::async, [&] { return store.put("order", ""); }));
        CHECK(until_answered([&] { return store.get("price"); }) == "10");
        for (auto& writer : writers) CHECK(!writer.get().ok());
        CHECK(are_waiting(server, 0, "SyncRep"));
        CHECK(
            wait_until([&] { return server.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'") == "0"; }));
    }
}

// https://github.com/rust-postgres/rust-postgres/issues/959, https://github.com/malthe/pq/issues/30
TEST_CASE("clients share a single pooled PostgreSQL session, and leave no state in it") {
    if (!Pooler::installed()) return;
    const PostgresServers server;
    server.sql("ALTER DATABASE postgres SET default_transaction_isolation = serializable");
    const Pooler pooler(server, 1);
    const SqlSession neighbour(pooler.uri() + "?application_name=neighbour");
    const std::string state =
        "SELECT concat((SELECT md5(string_agg(setting, ',')) FROM pg_settings), ' ', (SELECT count(*) "
        "FROM pg_prepared_statements), ' ', count(*)) FROM pg_locks WHERE locktype = 'advisory'";
    neighbour.run("LOAD 'plpgsql'"); // which has settings of its own
    const std::string before = neighbour.run(state);
    std::deque<App> apps = connect_apps(pooler.uri(), 4);
    auto all = independent_work();
    all.emplace_back("insert", in_transaction([](App& app, auto& t, long) {
                         t.in(app.members).insert({0, t.in(app.numbers).contains(5).value()}).value();
                     }));
    all.emplace_back("scan",
                     [](App& app, long) { CHECK(app.members.count().value() == app.members.verify().value()); });
    for (const auto& work : all)
        for (auto& call : start_all(apps, work.second)) call.get();
    CHECK(neighbour.run(state) == before);
    CHECK_MESSAGE(!server.log().contains("ERROR"), server.log());
}

TEST_CASE("the gates of a PostgreSQL commit conflict with every commit that writes what it reads") {
    using remote::postgres::detail::Gates;
    std::mt19937_64 random(1);
    const auto any_key = [&] {
        const std::string heads[]{"", "", "word", std::string(detail::row_marker) + '\x01',
                                  std::string(detail::sequence_key_prefix)};
        std::string key = heads[random() % 5];
        for (auto length = random() % 7; length > 0; --length) key += "\0\1ab/\xff"[random() % 6];
        return key;
    };
    const auto conflict = [](const std::vector<std::uint64_t>& read, const std::vector<std::uint64_t>& written) {
        return std::ranges::find_first_of(read, written, [](std::uint64_t a, std::uint64_t b) {
                   return (a ^ b) <= Gates::mode_bits && std::max(a, b) % 8 <= Gates::both_sides &&
                          (a != b || a % 8 == Gates::exclusive || a % 8 == Gates::both_sides);
               }) != read.end();
    };
    for (int round = 0; round < 20'000; ++round) {
        const std::string key = any_key();
        const auto around = [&] {
            const std::string start = key.substr(0, key.size() - random() % std::min<std::size_t>(key.size() + 1, 5));
            return random() % 2 == 0 ? prefix(start)
                                     : range(std::min(key, start + any_key()), std::max(key + '\0', start + any_key()));
        };
        const Range read = around();
        const Range erased = around();
        std::vector<std::string> others(random() % 4 == 0 ? 60 : 2);
        std::ranges::generate(others, any_key);
        Gates reader(1), writer(1);
        round % 3 == 0 ? writer.erase_range(erased) : writer.write_key(key);
        for (const std::string& other : others)
            if (other != key && !read.contains(other)) writer.write_key(other);
        writer.end_writes();
        if (round % 2 == 0) reader.read_range(read);
        const bool locks_row = round % 2 != 0 && !reader.read_key(key, random() % 2 == 0);
        REQUIRE(((locks_row && round % 3 != 0) || conflict(reader.finish().usual, writer.finish().usual)));
    }
}
