// The life of a store on PostgreSQL: large erases, backups, restores, schemas and the upgrade from format 1.
#include <kvilt/map.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "postgres_servers.hpp"
#include <future>
#include <map>
#include <random>

using namespace kvilt;
using remote::Postgres;

namespace {

Postgres::Options store_in(const std::string& database, const std::string& table = "kvilt") {
    return {.uri = shared_postgres().uri() + "?dbname=" + database, .table = table, .request_timeout = patience};
}

SqlSession new_database(const std::string& name) {
    shared_postgres().sql("CREATE DATABASE " + name);
    return SqlSession(store_in(name).uri);
}

// Makes the procedure's time for a step pass after one chunk, as if the table were huge.
void shorten_steps(const SqlSession& sql, const std::string& procedure) {
    sql.run(sql.run("SELECT replace(pg_get_functiondef('" + procedure + "'::regproc), 'step_ms *', '-1 *')"));
}

const std::string confirm = "COMMENT ON TYPE kvilt IS 'restored'";

// Returns the statement that the error of open() asks for, or nothing.
std::string confirmation_for(const Postgres::Options& options) {
    const auto opened = Postgres::open(options);
    if (opened || opened.error() != Errc::unavailable) return {};
    const std::string& advice = opened.error().subject;
    return advice.substr(std::min(advice.find("COMMENT"), advice.size()));
}

} // namespace

TEST_CASE("large range erases on PostgreSQL take effect at once, and any client resumes their deletion") {
    if (!PostgresServers::installed()) return;
    const SqlSession sql = new_database("erases");
    Postgres::Options options = store_in("erases");
    options.sweep_interval = 0s;
    Postgres store = Postgres::open(options).value();
    for (const char* procedure : {"kvilt$apply", "kvilt$sweep"}) shorten_steps(sql, procedure);
    const std::string stop_sweeps = "BEGIN; SELECT 1 FROM kvilt$commits WHERE id = -1 FOR UPDATE";
    sql.run(stop_sweeps);
    std::map<std::string, std::string> model;
    std::mt19937_64 random(test_seed());
    const auto any_key = [&] { return std::to_string(1'000 + random() % 3'000); };
    int with_tombstones = 0;
    for (int step = 0; step < 150; ++step) {
        const auto [low, high] = std::minmax({any_key(), any_key()});
        Batch batch;
        if (step % 3 == 0)
            detail::collections::add_range_tombstone(batch, range(low, high)),
                model.erase(model.lower_bound(low), model.lower_bound(high));
        for (int n = step % 6 == 1 ? 1'500 : 3; n > 0; --n) {
            const std::string key = any_key();
            batch.put(key, model[key] = std::to_string(step));
        }
        store.apply(batch).value();
        REQUIRE(store.contains(low).value() == model.contains(low));
        REQUIRE(store.put_if_absent(high, "").value() == model.emplace(high, "").second);
        if (!model.contains(low)) REQUIRE(!store.compare_and_set(low, std::to_string(step / 6 * 6 + 1), "").value());
        auto t = begin_transaction(store).value();
        std::map<std::string, std::string> found;
        for (const auto& [key, value] : t.scan()) found.emplace(key, value);
        REQUIRE(found == model);
        t.put(low, model[low]);
        t.commit().value();
        with_tombstones += sql.run("SELECT gens FROM kvilt WHERE v IS NULL") != "";
        options.sweep_interval = 1h;
        sql.run("ROLLBACK");
        if (step % 20 == 0) sql.run("ALTER TABLE kvilt ALTER ver TYPE int8 USING ver + 0"); // needs the watermark
        if (step % 4 == 0) Postgres::open(options).value().close().value();
        sql.run(stop_sweeps);
    }
    CHECK(with_tombstones > 50);
    sql.run("ROLLBACK");
    const Postgres sweeping = Postgres::open(options).value();
    CHECK(wait_until([&] { return sql.run("SELECT gens FROM kvilt WHERE v IS NULL") == ""; }));
    CHECK(sql.run("SELECT count(v) FROM kvilt") == std::to_string(model.size()));
    store.erase_range(all()).value();
    CHECK(sql.run("SELECT count(v) FROM kvilt") == "0");

    sql.run("ALTER TABLE kvilt ALTER v SET STORAGE EXTERNAL"); // without compression
    for (const char* key : {"a", "b", "c"}) store.put(key, std::string(9_MiB, 'v')).value();
    sql.run(stop_sweeps);
    store.erase_range(all()).value();
    CHECK(sql.run("SELECT count(v) FROM kvilt") == "1"); // a step is also limited in bytes
}

TEST_CASE("a PostgreSQL commit that has seen a range tombstone respects the rows written after its removal") {
    if (!PostgresServers::installed()) return;
    const SqlSession sql = new_database("stale");
    Postgres::Options options = store_in("stale");
    options.sweep_interval = 10ms;
    Postgres store = Postgres::open(options).value();
    shorten_steps(sql, "kvilt$apply");
    store.put("a", "").value();
    Batch batch;
    for (int n = 0; n < 600; ++n) batch.put("k" + std::to_string(n), "");
    store.apply(batch).value();
    const SqlSession roadblock(options.uri);
    roadblock.run("BEGIN; SELECT 1 FROM kvilt WHERE k = 'a' FOR UPDATE");
    sql.run("BEGIN; SELECT 1 FROM kvilt$commits WHERE id = -1 FOR UPDATE");
    store.erase_range(prefix("k")).value();

    auto slow = begin_transaction(store).value();
    slow.put("a", "");
    for (char last = 'A'; last <= 'z'; ++last) CHECK(slow.put_if_absent(std::string{'k', last}, "slow").value());
    auto commit = std::async(std::launch::async, [&] { return slow.commit(); });
    CHECK(wait_until([&] { return sql.run("SELECT count(*) FROM pg_locks WHERE NOT granted") == "1"; }));
    sql.run("ROLLBACK");
    CHECK(wait_until([&] { return sql.run("SELECT gens FROM kvilt WHERE v IS NULL") == ""; }));
    CHECK(store.put_if_absent("kz", "fast").value());
    roadblock.run("ROLLBACK");
    CHECK(!commit.get().ok());
    CHECK(store.get("kz").value() == "fast");
}

TEST_CASE("a store does not take PostgreSQL tables that pg_restore has yet to fill for empty") {
    if (!PostgresServers::installed()) return;
    new_database("filling");
    Postgres connected = Postgres::open(store_in("filling")).value();
    connected.erase("a").value();
    CHECK(!connected.get("a").value());
    const SqlSession restore(store_in("filling").uri + "&application_name=pg_restore");
    CHECK(Postgres::open(store_in("filling")).ok()); // its header proves that it is really empty
    CHECK(Postgres::open(store_in("filling", "missing")).error() == Errc::unavailable);
    restore.run("ALTER TABLE kvilt DROP CONSTRAINT kvilt_pkey"); // the first step of --clean
    CHECK(connected.get("a").error().subject.contains("restored"));
    CHECK(connected.erase("a").error().subject.contains("restored"));
    restore.run("DROP TABLE kvilt, kvilt$commits; SET application_name = psql");
    CHECK(Postgres::open(store_in("filling")).error() == Errc::unavailable);
}

TEST_CASE("no PostgreSQL client reads or writes while a data-only restore has yet to load a table") {
    if (!PostgresServers::installed()) return;
    const SqlSession sql = new_database("reloaded");
    Postgres::Options options = store_in("reloaded");
    Postgres::open(options).value().put("a", "1").value();
    sql.run("CREATE TABLE rows AS TABLE kvilt; CREATE TABLE commits AS TABLE kvilt$commits");
    options.request_timeout = 2s;
    const std::function<bool(Postgres&)> calls[]{
        [](Postgres& store) { return store.get("a").ok(); },
        [](Postgres& store) { return store.get_many(std::array{"a", "b"}).ok(); },
        [](Postgres& store) { return store.scan(all(), [](Bytes, Bytes) {}).ok(); },
        [](Postgres& store) { return store.put_if_absent("a", "2").ok(); },
        [](Postgres& store) { return store.erase("b").ok(); },
        [&](Postgres&) { return Postgres::open(options).ok(); }};
    const std::string rows = "INSERT INTO kvilt SELECT * FROM rows",
                      commits = "INSERT INTO kvilt$commits TABLE commits;";
    const std::string header = rows + " WHERE v IS NULL;", others = rows + " WHERE v IS NOT NULL;";
    const std::string empty = "DELETE FROM kvilt$commits;";
    const std::pair<std::string, std::string> halves[]{{empty + commits, rows},
                                                       {empty + rows, commits},
                                                       {empty + header, commits + others},
                                                       {empty + commits + header, others},
                                                       {empty + header + commits, others},
                                                       {header, others}};
    for (const auto& [first, second] : halves) {
        CAPTURE(first);
        std::deque<Postgres> clients;
        for (const auto& call : calls) {
            clients.push_back(until_answered([&] { return Postgres::open(options); }));
            CHECK(wait_until([&] { return call(clients.back()); }));
        }
        sql.run("DELETE FROM kvilt;" + first);
        std::vector<std::future<bool>> answers;
        for (Postgres& client : clients)
            answers.push_back(std::async(std::launch::async, calls[answers.size()], std::ref(client)));
        for (auto& answer : answers) CHECK(!answer.get());
        sql.run(second + ";" + confirm);
        for (Postgres& client : clients) CHECK(until_answered([&] { return client.get("a"); }) == "1");
    }
}

TEST_CASE("PostgreSQL clients wait for a parallel data-only restore that commits each row") {
    if (!PostgresServers::installed()) return;
    PostgresServers& server = shared_postgres();
    const SqlSession sql = new_database("inserts");
    const Postgres::Options options = store_in("inserts");
    Postgres store = Postgres::open(options).value();
    sql.run("INSERT INTO kvilt (k, v, ver) SELECT n::text::bytea, '', n FROM generate_series(1, 5000) n");
    store.put("last", "1").value(); // so the dump has a row of this client in $commits
    const std::string dump = server.processes().directory() + "/inserts";
    server.run({"pg_dump", "-Fc", "--inserts", "-f" + dump, options.uri});
    sql.run("TRUNCATE kvilt, kvilt$commits");
    auto read = std::async(std::launch::async, [&] { return store.get("last").value(); });
    auto written = std::async(std::launch::async, [&] { return store.put_if_absent("last", "2").value(); });
    server.run({"pg_restore", "--data-only", "--jobs=2", "-d" + options.uri, dump});
    sql.run(confirmation_for(options));
    CHECK(read.get() == "1");
    CHECK(!written.get());

    const SqlSession unrelated(options.uri + "&application_name=pg_restore");
    for (const char* procedure : {"kvilt$apply", "kvilt$sweep"}) shorten_steps(sql, procedure);
    store.erase_range(range("0", "a")).value(); // rewrites the header
    CHECK(Postgres::open(options).value().compare_and_set("last", "1", "3").value());
}

TEST_CASE("no maintenance makes an aborted restore on PostgreSQL look complete") {
    if (!PostgresServers::installed()) return;
    const SqlSession sql = new_database("aborted");
    const Postgres::Options options = store_in("aborted");
    Postgres::open(options).value().put("a", "1").value();
    sql.run(confirm);
    PostgresServers& server = shared_postgres();
    const std::string dump = server.processes().directory() + "/aborted";
    server.run({"pg_dump", "-Fc", "-f" + dump, options.uri});
    server.run({"pg_restore", "--schema-only", "-f" + dump + ".sql", dump});
    sql.run("CREATE TABLE rows AS SELECT (r::text::kvilt).* FROM kvilt r; TRUNCATE kvilt;"
            "INSERT INTO kvilt SELECT * FROM rows WHERE v IS NULL;"
            "ALTER TABLE kvilt ALTER ver TYPE int8 USING ver + 0");
    CHECK(confirmation_for(options) != "");
    sql.run("TRUNCATE kvilt, kvilt$commits");
    server.run({"pg_restore", "--data-only", "-tkvilt$commits", "-d" + options.uri, dump});
    sql.run(confirm + "; INSERT INTO kvilt SELECT * FROM rows WHERE v IS NULL");
    CHECK(confirmation_for(options) != "");
    server.run({"psql", "-Xq", "-f" + dump + ".sql", options.uri}); // the start of a second attempt
    for (const char* statement :
         {"VACUUM (FREEZE, ANALYZE) kvilt, kvilt$commits", "VACUUM FULL kvilt, kvilt$commits, pg_depend",
          "REINDEX SCHEMA public", "REINDEX SCHEMA CONCURRENTLY public",
          "CLUSTER kvilt USING kvilt_pkey; CLUSTER kvilt$commits USING kvilt$commits_pkey",
          "GRANT ALL ON kvilt, kvilt$commits TO public", "COMMENT ON TYPE kvilt IS 'ours'",
          "ALTER TABLE kvilt ADD UNIQUE (k); ALTER TABLE kvilt$commits ADD UNIQUE (id)",
          "ALTER TABLE kvilt ALTER ver TYPE int8 USING ver + 0",
          "ALTER TABLE kvilt$commits ALTER n TYPE int8 USING n + 0",
          "UPDATE pg_attribute SET attnum = attnum WHERE attname = 'ctid'; UPDATE pg_depend SET objid "
          "= objid",                                               // pg_upgrade
          "UPDATE kvilt$commits SET n = 3 WHERE id = -1",          // as in a data-only dump of kvilt 0.32
          "UPDATE kvilt SET stamp = pg_current_xact_id()::xid"}) { // one stamp can match by chance
        CAPTURE(std::string(statement));
        sql.run(statement);
        CHECK(confirmation_for(options) != "");
    }
    sql.run("INSERT INTO kvilt SELECT * FROM rows WHERE v IS NOT NULL;" + confirmation_for(options));
    CHECK(Postgres::open(options).value().compare_and_set("a", "1", "2").value());
}

TEST_CASE("a PostgreSQL client does not stamp a restore that began after it had checked the last one") {
    if (!PostgresServers::installed()) return;
    const SqlSession sql = new_database("overtaken");
    Postgres::open(store_in("overtaken")).value().close().value();
    sql.run("UPDATE kvilt SET ver = ver;" + confirm);
    sql.run(R"(SELECT pg_advisory_lock(hashtextextended('"public"."kvilt"', 0)))");
    auto opened = std::async(std::launch::async, [&] { return Postgres::open(store_in("overtaken")); });
    CHECK(wait_until([&] { return sql.run("SELECT count(*) FROM pg_locks WHERE NOT granted") == "1"; }));
    sql.run("UPDATE kvilt SET ver = ver; COMMIT; SELECT pg_advisory_unlock_all()");
    CHECK(!opened.get().ok());
    CHECK(confirmation_for(store_in("overtaken")) != "");
}

TEST_CASE("full restores and rewrites on PostgreSQL need no confirmation") {
    if (!PostgresServers::installed()) return;
    PostgresServers& server = shared_postgres();
    const SqlSession sql = new_database("rewritten");
    const std::string uri = store_in("rewritten").uri, dump = server.processes().directory() + "/rewritten";
    Postgres store = Postgres::open(store_in("rewritten")).value();
    store.put("a", "1").value();
    sql.run("SET application_name = pg_restore"); // of other tables
    sql.run("ALTER TABLE kvilt ALTER ver TYPE int8 USING ver + 0");
    REQUIRE(confirmation_for(store_in("rewritten")) == "");
    for (const char* style : {"--no-owner", "--inserts"}) {
        server.run({"pg_dump", "-Fc", style, "-f" + dump, uri});
        for (const char* flags : {"-c", "-cj2", "-c1"}) {
            server.run({"pg_restore", flags, "-d" + uri, dump});
            CHECK(store.compare_and_set("a", "1", "1").value());
        }
    }
    sql.run("UPDATE kvilt SET stamp = pg_current_xact_id()::xid, bounds = NULL WHERE v IS NULL;" // as in kvilt 0.33
            "UPDATE kvilt$commits SET n = 4 WHERE id = -1;" +
            sql.run("SELECT replace(pg_get_functiondef('kvilt$sweep'::regproc), '/* format 5 */', '')"));
    CHECK(Postgres::open(store_in("rewritten")).ok());
    CHECK(sql.run("SELECT count(*) FROM pg_proc WHERE prosrc LIKE '/* format 5%'") == "2");
    const std::string rows = "ALTER TABLE kvilt ALTER ver TYPE int8 USING ver + 0;",
                      commits = "ALTER TABLE kvilt$commits ALTER n TYPE int8 USING n + 0;";
    for (const std::string& rewrite : {rows, commits, commits + rows}) {
        sql.run(rewrite);
        REQUIRE(Postgres::open(store_in("rewritten")).ok());
        CHECK(store.compare_and_set("a", "1", "1").value());
    }
}

TEST_CASE("readers of a reloaded PostgreSQL store need no writer, not even on a standby") {
    if (!PostgresServers::installed()) return;
    const PostgresServers servers({.standby = true});
    Postgres::Options options{.uri = servers.uri(), .request_timeout = patience};
    Postgres::open(options).value().put("a", "1").value();
    options.read_only = true;
    Postgres reader = Postgres::open(options).value();
    const std::string replicated = "SET synchronous_commit = remote_apply;";
    servers.sql(replicated + "CREATE TABLE rows AS TABLE kvilt; DELETE FROM kvilt; INSERT INTO kvilt TABLE rows");
    options.uri = servers.uri(1);
    CHECK(!Postgres::open(options).ok());
    servers.sql(replicated + confirmation_for(options));
    CHECK(reader.scan(all(), [](Bytes, Bytes) {}).ok());
    CHECK(reader.get("a").value() == "1");
    CHECK(Postgres::open(options).value().get("a").value() == "1");

    options.read_only = false;
    options.table = new_table();
    options.create = false;
    options.uri = PostgresServers::uri_of({servers.address(1), shared_postgres().address()});
    CHECK(wait_until([&] { return Postgres::open(options).error().subject.contains("another cluster"); }));
}

TEST_CASE("a PostgreSQL client does not fail over to a copy of its store in another cluster") {
    if (!PostgresServers::installed()) return;
    PostgresServers own;
    Postgres::Options options{.uri = PostgresServers::uri_of({own.address(), shared_postgres().address()}),
                              .table = new_table(),
                              .request_timeout = patience};
    Postgres::open({.uri = own.uri(), .table = options.table}).value().put("a", "1").value();
    options.create = false;
    std::optional<Postgres> opened;
    REQUIRE(wait_until([&] { // under load, the first host may time out
        if (auto attempt = Postgres::open(options)) opened.emplace(std::move(*attempt));
        return opened.has_value();
    }));
    Postgres& store = *opened;
    const std::string dump = own.processes().directory() + "/copy";
    own.run({"pg_dump", "-Fc", "-f" + dump, own.uri()});
    own.run({"pg_restore", "-d" + shared_postgres().uri(), dump});
    own.sql("TRUNCATE " + options.table);
    CHECK(store.put("a", "2").error().subject.contains("another cluster"));
    own.kill(0);
    CHECK(store.get("a").error().subject.contains("another cluster"));
}

TEST_CASE("scans, guards and erases of all keys pass over the header of a PostgreSQL store") {
    if (!PostgresServers::installed()) return;
    using Driver = remote::postgres::detail::Driver;
    const auto driver = Driver::open(store_in("postgres", new_table())).value();
    CHECK(driver->commit({}, {{{"a", "1"}, {"\xff\xff", "2"}}}, nullptr).value());
    remote::ext::Guards guards{.ranges = {{all()}}};
    for (const bool reverse : {true, false}) {
        Driver::Snapshot at;
        const auto page =
            driver
                ->scan_page(
                    {.range = reverse ? range("", "\xff\xff") : from("b"), .reverse = reverse, .entries_max = 1}, at)
                .value();
        REQUIRE(page.entries.size() == 1);
        guards.ranges[0].entries.push_back({.version = page.entries[0].version});
    }
    CHECK(driver->commit(guards, {.erased_ranges = {all()}}, nullptr).value());
    CHECK(driver->commit({.ranges = {{all()}}}, {}, nullptr).value());
}

TEST_CASE("a PostgreSQL table may have the name of a variable, column or alias in kvilt's SQL") {
    if (!PostgresServers::installed()) return;
    new_database("names");
    for (const char* table :
         {"keys", "version", "steps", "session", "status", "head", "gone", "gen", "claim", "h", "i", "k", "r"}) {
        CAPTURE(std::string(table));
        Postgres store = Postgres::open(store_in("names", table)).value();
        Batch batch;
        for (char key = 'a'; key <= 'z'; ++key) batch.put(std::string(1, key), "");
        batch.erase("absent");
        store.apply(batch).value();
        store.erase_range(from("b")).value();
        CHECK((store.get("a").value() && !store.get("b").value()));
    }
}

TEST_CASE("open() leaves a running pg_restore alone, and two tables are a complete backup") {
    if (!PostgresServers::installed()) return;
    PostgresServers& server = shared_postgres();
    new_database("dumped");
    Postgres::open(store_in("dumped")).value().put("a", "1").value();
    const std::string dump = server.processes().directory() + "/dump";
    for (const std::string target : {"whole", "tables"}) {
        server.run({"pg_dump", "-Fc", "-f" + dump, target == "whole" ? "-O" : "-tkvilt*", store_in("dumped").uri});
        new_database(target);
        Postgres::Options options = store_in(target);
        options.create = false;
        CHECK(Postgres::open(options).error() == Errc::not_found);
        for (const std::string section : {"pre-data", "data", "post-data"}) {
            server.run({"pg_restore", "--section=" + section, "-d" + options.uri, dump});
            if (section != "post-data") CHECK(Postgres::open(store_in(target)).error() == Errc::unavailable);
        }
        const SqlSession restores_other_tables(options.uri + "&application_name=pg_restore");
        CHECK(Postgres::open(options).value().compare_and_set("a", "1", "2").value());
    }

    const SqlSession sql = new_database("unindexed");
    server.run({"pg_restore", "-tkvilt", "-tkvilt$commits", "-d" + store_in("unindexed").uri, dump});
    const std::string advice = Postgres::open(store_in("unindexed")).error().subject;
    sql.run(advice.substr(advice.find("ALTER")));
    CHECK(Postgres::open(store_in("unindexed")).value().get("a").value() == "1");
}

TEST_CASE("neither the search_path, row-level security nor a replaced table makes PostgreSQL keys read as absent") {
    if (!PostgresServers::installed()) return;
    const SqlSession sql = new_database("hidden");
    sql.run("CREATE SCHEMA shop; CREATE USER guest PASSWORD 'word'");
    Postgres::open(store_in("hidden", "shop.kvilt")).value().put("a", "1").value();
    CHECK(Postgres::open(store_in("hidden")).error().subject.contains("search_path"));
    const std::string odd = R"("it's {a} \ $$")";
    sql.run("ALTER SCHEMA shop RENAME TO " + odd + "; ALTER DATABASE hidden SET search_path = public, " + odd);
    CHECK(Postgres::open(store_in("hidden")).value().compare_and_set("a", "1", "2").value());

    Postgres::Options options = store_in("hidden", "public.kvilt");
    Postgres owner = Postgres::open(options).value();
    sql.run("GRANT ALL ON kvilt, kvilt$commits TO guest");
    options.credentials = {"guest", "word"};
    Postgres guest = Postgres::open(options).value();
    sql.run("GRANT CREATE ON SCHEMA public TO guest; DROP PROCEDURE public.kvilt$apply, public.kvilt$sweep");
    CHECK(guest.put("a", "1").error().subject.contains("does not own"));
    owner.put("a", "").value();
    guest.put("a", "1").value();
    sql.run("ALTER TABLE kvilt ENABLE ROW LEVEL SECURITY");
    CHECK(guest.get("a").error().subject.contains("row-level security"));
    CHECK(Postgres::open(options).error().subject.contains("row-level security"));

    sql.run("ALTER TABLE kvilt RENAME TO kept; ALTER TABLE kvilt$commits RENAME TO kept$commits");
    CHECK(Postgres::open(store_in("hidden", "kept")).value().compare_and_set("a", "1", "2").value());
    Postgres::open(store_in("hidden", "public.kvilt")).value().close().value();
    CHECK(owner.get("a").error() == Errc::incompatible);
    CHECK(owner.put("a", "").error() == Errc::incompatible);
}

TEST_CASE("PostgreSQL tables of kvilt 0.21 to 0.30 open, and their upgrade locks those releases out") {
    if (!PostgresServers::installed()) return;
    const SqlSession old = new_database("format_1");
    old.run("CREATE TABLE kvilt (k bytea, v bytea NOT NULL, d int8, w int8 NOT NULL, PRIMARY KEY (k));"
            "CREATE INDEX kvilt$deadlines ON kvilt (d) WHERE d IS NOT NULL;"
            "CREATE TABLE kvilt$commits (id int8 PRIMARY KEY, n int8 NOT NULL, t timestamptz NOT NULL);"
            "INSERT INTO kvilt$commits VALUES (-1, 1, now()), (0, 77, now()), (5, 2, now());"
            "INSERT INTO kvilt VALUES ('a', '1', NULL, 8), ('expired', '', 1000, 9);"
            "CREATE ROLE landlord; ALTER TABLE kvilt OWNER TO landlord;"
            "CREATE USER tenant PASSWORD 'word'; GRANT ALL ON kvilt, kvilt$commits TO tenant;"
            "PREPARE get AS SELECT k, v, d, w FROM kvilt; PREPARE claim AS UPDATE kvilt$commits SET t = now() WHERE id "
            "= 5");
    Postgres::Options options = store_in("format_1");
    options.credentials = {"tenant", "word"};
    Postgres tenant = Postgres::open(options).value();
    CHECK(tenant.put("a", "").error().subject.contains("owner"));
    options.credentials = {};
    options.read_only = true;
    Postgres reader = Postgres::open(options).value();
    CHECK((tenant.get("a").value() == "1" && reader.get("a").value() == "1" && !reader.get("expired").value()));
    old.run("BEGIN; EXECUTE get; EXECUTE claim");
    CHECK(Postgres::open(store_in("format_1")).error().subject.contains("brief lock"));
    old.run("COMMIT");

    Postgres owner = Postgres::open(store_in("format_1")).value();
    Map<int, int>::open(owner, "numbers").value().put(1, 2).value();
    CHECK(old.run("SELECT proowner::regrole FROM pg_proc WHERE proname = 'kvilt$apply'") == "landlord");
    CHECK(tenant.compare_and_set("a", "1", "2").value());
    CHECK(reader.get("a").value() == "2");
    CHECK(Map<int, int>::open(reader, "numbers").value().get(1).value() == 2);
    CHECK(Map<int, int>::open(reader, "others").error() == Errc::read_only);
    for (const char* statement : {"EXECUTE get", "EXECUTE claim"}) CHECK_THROWS(old.run(statement));
}

TEST_CASE("PostgreSQL tables of kvilt 0.31 keep their range tombstones and expiry markers") {
    if (!PostgresServers::installed()) return;
    const SqlSession old = new_database("format_2");
    const std::string dump =
        "CREATE TABLE kvilt (k bytea PRIMARY KEY, v bytea NOT NULL, d int8, ver int8 NOT NULL, gen int8);"
        "CREATE TABLE kvilt$commits (id int8 PRIMARY KEY, n int8 NOT NULL, used timestamptz NOT NULL,"
        "gen int8, bounds bytea[], gens int8[]);"
        "INSERT INTO kvilt$commits VALUES (-1, 2, now()), (~9000000000000000, 0, now());"
        "INSERT INTO kvilt$commits VALUES (0, 77, now(), 1, '{b, d}', '{1, 0}');"
        "INSERT INTO kvilt VALUES ('a', '', 9000000000000000, 7, 0), ('b', '', NULL, 8, 0), ('c', '', NULL, 9, 1);"
        "CREATE PROCEDURE kvilt$apply() LANGUAGE sql AS ''; CREATE PROCEDURE kvilt$sweep() LANGUAGE sql AS '';";
    old.run(dump + "PREPARE get AS SELECT gens FROM kvilt$commits");
    Postgres::Options options = store_in("format_2");
    options.sweep_interval = 0s;
    old.run("SET application_name = pg_restore; CREATE TABLE rows AS TABLE kvilt; TRUNCATE kvilt");
    CHECK(Postgres::open(options).error() == Errc::unavailable);
    old.run("INSERT INTO kvilt TABLE rows");
    CHECK(Postgres::open(options).error().subject.contains("pg_restore"));
    old.run(confirm);
    options.read_only = true;
    CHECK(Postgres::open(options).ok());
    old.run("RESET application_name; UPDATE kvilt$commits SET n = n"); // a copy, or a later tombstone
    CHECK(confirmation_for(options) != "");
    old.run("SELECT 1 FROM kvilt$commits WHERE id = -1 FOR UPDATE"); // its sweep
    std::deque<Postgres> clients;
    for (const bool read_only : {true, false}) {
        options.read_only = read_only;
        clients.push_back(Postgres::open(options).value());
        for (Postgres& client : clients)
            for (const Bytes key : {"a", "b", "c"}) CHECK(client.contains(key).value() == (key == "c"));
    }
    CHECK(clients.back().put_if_absent("b", "new").value());
    CHECK(clients.front().get("b").value() == "new");
    for (const char* statement : {"EXECUTE get", "CALL kvilt$apply()"}) CHECK_THROWS(old.run(statement));

    old.run("DROP TABLE kvilt, kvilt$commits; DROP PROCEDURE kvilt$apply, kvilt$sweep;" + dump);
    CHECK(clients.back().put("b", "").error() == Errc::incompatible);
    CHECK((!clients.back().get("b").value() && clients.front().get("c").value()));
    old.run("EXECUTE get");
}

TEST_CASE("PostgreSQL tables of kvilt 0.32 are read and upgraded, but not while they are being loaded") {
    if (!PostgresServers::installed()) return;
    const SqlSession old = new_database("format_3");
    Postgres::Options options = store_in("format_3");
    Postgres::open(options).value().put("a", "1").value();
    old.run("ALTER TABLE kvilt DROP stamp; UPDATE kvilt$commits SET n = 3 WHERE id = -1;"
            "UPDATE kvilt$commits SET gen = NULL; UPDATE kvilt SET gen = NULL;"
            "DROP PROCEDURE kvilt$apply; CREATE PROCEDURE kvilt$apply() LANGUAGE sql AS ''");
    options.read_only = true;
    options.request_timeout = 2s;
    Postgres reader = until_answered([&] { return Postgres::open(options); });
    CHECK(until_answered([&] { return reader.get("a"); }) == "1");
    old.run("CREATE TABLE rows AS TABLE kvilt; DELETE FROM kvilt;"
            "INSERT INTO kvilt SELECT * FROM rows WHERE v IS NULL");
    CHECK(!reader.get("a").ok());
    CHECK(Postgres::open(store_in("format_3")).error() == Errc::unavailable);
    old.run("INSERT INTO kvilt SELECT * FROM rows WHERE v IS NOT NULL;" + confirm);
    old.run("UPDATE kvilt SET gen = 1 WHERE v IS NULL"); // a later tombstone
    CHECK(Postgres::open(store_in("format_3")).value().compare_and_set("a", "1", "2").value());
    CHECK(until_answered([&] { return reader.get("a"); }) == "2");
}
