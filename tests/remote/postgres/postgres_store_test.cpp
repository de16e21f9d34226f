// Options, limits, the pool and the sweeper of remote::Postgres. URLs name public reports of the same fault elsewhere.
#include <kvilt/backup.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/map.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../unit/error_of.hpp"
#include "postgres_servers.hpp"
#include <barrier>
#include <future>
#include <random>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using remote::Postgres;

namespace {

Postgres::Options new_store() {
    return {.uri = shared_postgres().uri(), .table = new_table(), .request_timeout = patience};
}

std::string noise(std::size_t size) {
    std::mt19937 random(1);
    std::string bytes(size, ' ');
    for (char& byte : bytes) byte = static_cast<char>('!' + random() % 90);
    return bytes;
}

template <class Run>
void on_threads(int count, Run run) {
    std::vector<std::future<void>> threads;
    for (int n = 0; n < count; ++n) threads.push_back(std::async(std::launch::async, run, n));
    for (auto& thread : threads) thread.get();
}

struct WebPage {
    int id = 0;
    std::string url{};
};
using Pages = Table<WebPage, PrimaryKey<&WebPage::id>>;
using IndexedPages = Table<WebPage, PrimaryKey<&WebPage::id>, Index<&WebPage::url>>;

} // namespace

TEST_CASE("PostgreSQL options that cannot work are rejected immediately") {
    CHECK(Postgres::open({.connections_max = 1}).error() == Errc::invalid_option);
    CHECK(Postgres::open({.request_timeout = 0s}).error() == Errc::invalid_option);
    for (const char* table : {"", "Orders", "a.b.c", ".a", "a\"; DROP TABLE b; --", "a$commits"})
        CHECK(Postgres::open({.table = table}).error() == Errc::invalid_option);
    for (const char* uri : {"localhost:5432", "postgresql://a/b?unknown=1", "host=a,b,c port=1,2"})
        CHECK(Postgres::open(uri).error() == Errc::invalid_option);
    CHECK(Postgres::open(static_cast<const char*>(nullptr)).error() == Errc::invalid_option);
    CHECK(Postgres::open("postgresql://127.0.0.1:1/shop").error() == Errc::unavailable);
}

// https://github.com/brianc/node-postgres/issues/3013, https://github.com/eduardolat/pgbackweb/issues/3
TEST_CASE("no error quotes a password, even if libpq takes it for another part of the URI") {
    for (const char* uri :
         {"postgresql://ann:p@sesame@127.0.0.1:1/shop", "postgresql://ann:sesame/@127.0.0.1:1/shop",
          "postgresql://ann:1/sesame@127.0.0.1:1/shop", "postgresql://ann:%sesame@127.0.0.1:1/shop",
          "postgresql://ann:sesame", "postgresql://ann:sesame@[::1/shop", "password=open sesame",
          "postgres//ann:sesame@127.0.0.1", "postgresql://ann:sesame@127.0.0.1:1/shop", "host= password=sesame",
          "host=127.0.0.1;Password=sesame", "host=postgresql://ann:sesame@db"}) {
        const std::string message = Postgres::open(uri).error().message();
        CHECK_MESSAGE(!message.contains("sesame"), message);
    }
}

TEST_CASE("PostgreSQL's errors about users say what is missing") {
    if (!PostgresServers::installed()) return;
    const PostgresServers& server = shared_postgres();
    server.sql("CREATE USER clerk PASSWORD 'p@ss/%word'; CREATE SCHEMA office; GRANT USAGE ON SCHEMA office TO clerk");
    const Postgres::Options owner{.uri = server.uri(), .table = "office.files", .request_timeout = patience};
    Postgres::Options options = owner;
    const auto is_denied = [](const Error& error, const char* advice) {
        return error == Errc::io && error.os_code == EACCES && error.subject.contains(advice);
    };
    options.credentials = {"clerk", ""};
    CHECK(is_denied(Postgres::open(options).error(), "password"));
    options.credentials.password = "sesame";
    CHECK(is_denied(Postgres::open(options).error(), "password"));
    CHECK(!Postgres::open(options).error().message().contains("sesame"));
    options.credentials.password = "p@ss/%word";
    CHECK(is_denied(Postgres::open(options).error(), "CREATE"));

    Postgres::open(owner).value().put("a", "1").value();
    CHECK(is_denied(Postgres::open(options).error(), "GRANT"));
    server.sql("GRANT SELECT ON ALL TABLES IN SCHEMA office TO clerk");
    Postgres store = Postgres::open(options).value();
    CHECK(store.get("a").value() == "1");
    CHECK(is_denied(store.put("a", "2").error(), "GRANT"));
    server.sql("GRANT INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA office TO clerk");
    CHECK(store.compare_and_set("a", "1", "2").value());

    CHECK(Postgres::open(server.uri() + "_of_nobody").error() == Errc::not_found);
    CHECK(Postgres::open({.uri = server.uri(), .table = "nowhere.files"}).error() == Errc::invalid_option);
}

TEST_CASE("open() refuses PostgreSQL tables that are not its own, postgres_fdw and Citus") {
    if (!PostgresServers::installed()) return;
    const PostgresServers& server = shared_postgres();
    server.sql("CREATE DATABASE others");
    const std::string uri = server.uri() + "?dbname=others";
    const SqlSession sql(uri);
    const auto refusal = [&](const char* table) {
        const Error error = Postgres::open({.uri = uri, .table = table, .request_timeout = patience}).error();
        CHECK(error == Errc::incompatible);
        return error.subject;
    };
    sql.run("CREATE TABLE invoices (k bytea PRIMARY KEY, v bytea, d int8, w int8)");
    CHECK(refusal("invoices").contains("not a kvilt store"));
    CHECK(sql.run("SELECT to_regclass('invoices$commits')") == "");

    for (const char* table : {"spread", "newer", "dropped"})
        Postgres::open({.uri = uri, .table = table, .request_timeout = patience}).value().close().value();
    sql.run("UPDATE newer$commits SET n = n + 1 WHERE id = -1; DROP TABLE dropped, spread");
    CHECK(refusal("newer").contains("format"));
    CHECK(refusal("dropped").contains("was dropped"));
    sql.run("CREATE EXTENSION postgres_fdw; CREATE SERVER shard FOREIGN DATA WRAPPER postgres_fdw;"
            "CREATE TABLE spread (LIKE invoices) PARTITION BY RANGE (k);"
            "CREATE FOREIGN TABLE part PARTITION OF spread DEFAULT SERVER shard");
    CHECK(refusal("spread").contains("postgres_fdw"));
    CHECK(refusal("part").contains("postgres_fdw"));

    sql.run("UPDATE pg_extension SET extname = 'citus' WHERE extname = 'postgres_fdw'"); // Debian lacks the real one
    CHECK(refusal("fresh").contains("Citus"));
    CHECK(sql.run("SELECT to_regclass('fresh')") == "");
}

// https://github.com/MaterializeInc/materialize/issues/12560, https://github.com/psycopg/psycopg2/issues/1036
TEST_CASE("many clients can create the same PostgreSQL store at once") {
    if (!PostgresServers::installed()) return;
    for (std::uint64_t round = 0; round < from_environment("KVILT_RACES", 10); ++round) {
        const Postgres::Options options = new_store();
        on_threads(6, [&](int n) { Postgres::open(options).value().put(std::to_string(n), "").value(); });
        CHECK(shared_postgres().sql("SELECT count(v) FROM " + options.table) == "6");
    }
}

// https://github.com/AreevAI/areev/issues/160, https://github.com/payloadcms/payload/issues/8787
TEST_CASE("the limit on keys in PostgreSQL does not depend on how well they compress") {
    if (!PostgresServers::installed()) return;
    Database db = Postgres::open(new_store()).value();
    constexpr std::size_t limit = remote::postgres::key_bytes_max;
    db.put(noise(limit), "fits").value();
    const std::string longer(limit + 1, 'x');
    CHECK(db.put(longer, "").error().subject.contains("2560"));
    CHECK(db.get(longer).error() == Errc::invalid_argument);
    Batch batch;
    batch.put("a", "");
    batch.put(longer, "");
    CHECK(db.apply(batch).error() == Errc::invalid_argument);
    CHECK(error_of(transact(db, [&](auto& t) { t.put("a", ""), t.put(longer, ""); })) == Errc::invalid_argument);
    CHECK(!db.contains("a").value());

    auto indexed = IndexedPages::open(db, "indexed").value();
    indexed.put({1, noise(limit - 40)}).value();
    CHECK(indexed.put({1, longer}).error().subject.contains("index entry"));
    CHECK(indexed.verify().value() == 1);

    Pages::open(db, "pages").value().put({1, longer}).value();
    CHECK(IndexedPages::open(db, "pages").error() == Errc::invalid_argument);
    Pages::open(db, "pages").value().put({1, "short"}).value();
    CHECK(IndexedPages::open(db, "pages").value().verify().value() == 1);
}

// https://github.com/psycopg/psycopg/issues/685, https://github.com/pgjdbc/pgjdbc/issues/194
TEST_CASE("PostgreSQL requests and replies that are larger than the socket buffers do not deadlock") {
    if (!PostgresServers::installed()) return;
    Postgres store = Postgres::open(new_store()).value();
    constexpr int count = 20'000;
    const std::string value = noise(500);
    Batch batch;
    std::vector<std::string> names;
    for (int n = 0; n < count; ++n) batch.put(names.emplace_back("k" + std::to_string(n)), value);
    store.apply(batch).value();
    transact(store, [&](auto& t) {
        const auto values = t.get_many(std::vector<Bytes>(names.begin(), names.end())).value();
        CHECK(std::ranges::count(values, value) == count);
        for (const std::string& name : names) t.put(name, value + "!");
    }).value();
    CHECK(store.get(names.back()).value() == value + "!");

    for (const char* key : {"large 1", "large 2", "large 3"}) store.put(key, std::string(5_MiB, 'v')).value();
    const auto before = store.stats().requests;
    for (const auto& [key, large] : store.scan(prefix("large"))) CHECK(large.size() == 5_MiB);
    CHECK(store.stats().requests - before == 4); // a page ends after 4 MiB
}

// https://github.com/aio-libs/aiopg/issues/113, https://github.com/pachyderm/pachyderm/pull/6600
TEST_CASE("nested scans on more threads than PostgreSQL connections do not deadlock") {
    if (!PostgresServers::installed()) return;
    Postgres::Options options = new_store();
    options.connections_max = 6;
    options.uri += "?application_name=nested";
    Postgres store = Postgres::open(options).value();
    store.put("outer", "").value();
    const std::function<void(int)> nest = [&](int depth) {
        for (const auto& entry : store.scan(prefix("outer"))) {
            std::this_thread::sleep_for(2ms); // lets the other threads take what they can
            depth == 1 ? store.put("inner", entry.second).value() : nest(depth - 1);
        }
    };
    on_threads(12, [&](int) { nest(4); });
    CHECK(std::stoi(shared_postgres().sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'nested'")) <=
          6);
}

TEST_CASE("snapshots that exhaust the PostgreSQL pool get an error, and other calls still work") {
    if (!PostgresServers::installed()) return;
    Postgres::Options options = new_store();
    options.connections_max = 2;
    options.request_timeout = 2s;
    Postgres store = until_answered([&] { return Postgres::open(options); });
    {
        const auto held = store.snapshot();
        CHECK(store.snapshot().get("a").error().subject.contains(".connections_max"));
        until_answered([&] { return store.put("a", "1"); });
        CHECK(!held.get("a").value());
    }
    CHECK(store.snapshot().get("a").value() == "1");
    CHECK(wait_until([] { // an ended snapshot does not delay vacuum
        return shared_postgres().sql("SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction'") ==
               "0";
    }));
}

TEST_CASE("insert() does not wait for the PostgreSQL connections of transactions, which may be waiting for it") {
    if (!PostgresServers::installed()) return;
    for (const std::size_t connections : {2U, 6U}) {
        Postgres::Options options = new_store();
        options.connections_max = connections;
        Postgres store = Postgres::open(options).value();
        auto pages = Table<WebPage, PrimaryKey<&WebPage::id>, AutoIncrement>::open(store, "pages").value();
        on_threads(12, [&](int) {
            transact(store, [&](Transaction<Postgres>& t) {
                t.in(pages).insert({0, "before the snapshot"}).value();
                t.in(pages).insert({0, "in the snapshot"}).value();
            }).value();
        });
        CHECK(pages.count().value() == 24);
    }
}

TEST_CASE("a call that PostgreSQL refuses another connection uses one that has become idle") {
    if (!PostgresServers::installed()) return;
    const PostgresServers& server = shared_postgres();
    server.sql("CREATE USER frugal PASSWORD 'word' CONNECTION LIMIT 1; CREATE SCHEMA AUTHORIZATION frugal");
    Postgres::Options options = new_store();
    options.credentials = {"frugal", "word"};
    Postgres store = Postgres::open(options).value();
    std::future<Result<void>> writer;
    {
        const auto held = store.snapshot();
        writer = std::async(std::launch::async, [&] { return store.put("a", "1"); });
        CHECK(wait_until([&] { return store.stats().retries != 0; }));
    }
    CHECK(writer.get().has_value());
}

TEST_CASE("expired rows and idle sessions are deleted from PostgreSQL, and nothing else is") {
    if (!PostgresServers::installed()) return;
    ManualClock clock;
    Postgres::Options options = new_store();
    options.clock = &clock;
    options.sweep_interval = 0s;
    Postgres store = Postgres::open(options).value();
    const auto count = [&](const std::string& rest) {
        return shared_postgres().sql("SELECT count(*) FROM " + options.table + rest);
    };
    Batch batch;
    for (int n = 0; n < 2'500; ++n) batch.in(store).put(std::to_string(n), "", {.expires_in = 1h}).value();
    batch.in(store).put("next century", "", {.expires_in = 24h * 365 * 100}).value();
    batch.put("forever", "");
    store.apply(batch).value();
    CHECK(store.compare_and_set("1", "", "kept its TTL").value());
    clock.advance(2h);
    CHECK(!store.get("1").value());
    CHECK(store.put_if_absent("0", "written over an expired row").value());
    CHECK(count(" WHERE v IS NOT NULL") == "2502");

    shared_postgres().sql("UPDATE " + options.table + "$commits SET used = now() - interval '2 days'");
    // The update has cost row 0 its stamp.
    shared_postgres().sql("COMMENT ON TYPE " + options.table + " IS 'restored'");
    clock.advance(24h * 365 * 200); // far ahead of the server's clock
    options.sweep_interval = 20ms;
    const Postgres sweeping = Postgres::open(options).value();
    CHECK(wait_until([&] { return count(" WHERE v IS NOT NULL") == "3"; }));
    CHECK(wait_until([&] { return count("$commits") == "2"; }));
    store.put("a", "in a new session").value();
    CHECK(count("$commits") == "3");
}

TEST_CASE("a forked child cannot use its parent's PostgreSQL connections, but can open its own") {
    if (!PostgresServers::installed()) return;
    const Postgres::Options options = new_store();
    std::optional store = Postgres::open(options).value();
    store->put("a", "parent").value();
    std::optional snapshot = store->snapshot();
    CHECK(holds_in_child([&] {
        const bool refused =
            store->put("a", "child").error() == Errc::closed && snapshot->get("a").error() == Errc::closed;
        snapshot.reset();
        store.reset();
        return refused && Postgres::open(options).value().put("a", "child").has_value();
    }));
    CHECK(snapshot->get("a").value() == "parent");
    CHECK(store->get("a").value() == "child");
    CHECK(store->stats().retries == 0);
}

TEST_CASE("a store can leave PostgreSQL again, and a copy into it stops at a key that is too long") {
    if (!PostgresServers::installed()) return;
    const std::string directory = shared_postgres().processes().directory();
    Postgres remote = Postgres::open(new_store()).value();
    IndexedPages::open(remote, "pages").value().put({1, "url"}, {.expires_in = 1h}).value();
    Database local = Database::open(directory + "/copied").value();
    copy(remote, local).value();
    CHECK(compare(remote, local).value().count == 0);
    CHECK(IndexedPages::open(local, "pages").value().verify().value() == 1);

    Database mirrored = Database::open(directory + "/mirrored").value();
    auto both = write_to_both(remote, mirrored).value();
    both.put("a", "1").value();
    both.copy().value();
    both.finish().value();
    CHECK(compare(remote, mirrored).value().count == 0);

    local.put(noise(3'000), "").value();
    Database target = Postgres::open(new_store()).value();
    CHECK(copy(local, target).error() == Errc::invalid_argument);

    Database second = Postgres::open(new_store()).value();
    auto moving = write_to_both(mirrored, second).value();
    const std::string too_long(3'000, 'k');
    moving.put(too_long, "").value();
    CHECK(moving.copy().error() == Errc::invalid_argument);
    moving.erase(too_long).value();
    CHECK(moving.copy());
}

TEST_CASE("a Database on PostgreSQL refuses feeds, backups and engine metrics") {
    if (!PostgresServers::installed()) return;
    Database db = Postgres::open(new_store()).value();
    CHECK(subscribe(db).error().subject.contains("change feed"));
    CHECK(Backups(shared_postgres().processes().directory() + "/backups").add(db).error().subject.contains("pg_dump"));
    CHECK_THROWS_WITH((void)metrics_of(db), doctest::Contains("stats()"));
}
