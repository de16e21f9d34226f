// Lost connections, failovers and TLS. URLs name public reports of the same fault in other clients.
#include <kvilt/postgres.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../late_snapshots.hpp"
#include "faulty_proxy.hpp"
#include "postgres_servers.hpp"
#include <future>

using namespace kvilt;
using remote::Postgres;
using Fate = FaultyProxy::Fate;

namespace {

Postgres::Options store_at(const std::vector<ServerAddress>& hosts, const std::string& table = new_table()) {
    return {.uri = PostgresServers::uri_of(hosts), .table = table, .request_timeout = patience, .sweep_interval = 0s};
}

Result<void> append(Postgres& store, const char* text) {
    return transact(store, [&](auto& t) { t.put("log", t.get("log").value().value_or("") + text); });
}

} // namespace

TEST_CASE("a PostgreSQL snapshot is consistent if a value expires while it is being taken") {
    if (!PostgresServers::installed()) return;
    FaultyProxy proxy(shared_postgres().address());
    proxy.start();
    const Postgres::Options options = store_at({proxy.address()});
    Postgres reader = Postgres::open(options).value();
    Postgres writer = Postgres::open(store_at({shared_postgres().address()}, options.table)).value();
    check_late_snapshots(reader, proxy, writer);
}

TEST_CASE("a PostgreSQL commit whose connection is cut") {
    if (!PostgresServers::installed()) return;
    FaultyProxy proxy(shared_postgres().address());
    proxy.start();
    Postgres::Options options = store_at({proxy.address()});
    Postgres store = Postgres::open(options).value();
    append(store, "first").value();

    SUBCASE("is not repeated if only its reply was lost") {
        proxy.fail_once(false, "CALL", Fate::cut);
        append(store, ", second").value();
        CHECK(store.get("log").value() == "first, second");
        proxy.fail_once(false, "CALL", Fate::cut);
        CHECK(store.put_if_absent("new", "").value()); // a repetition would return false
        CHECK(proxy.faults() == 2);
    }
    SUBCASE("is applied once while its session moves to a new ID") {
        for (int n = 0; n < 70; ++n) {
            proxy.fail_once(n >= 35, n >= 35 ? "value" : "CALL", Fate::cut);
            CHECK(store.put_if_absent(std::to_string(n), "value").value());
        }
        CHECK(proxy.faults() == 70);
    }
    SUBCASE("is applied once, even if the lost request arrives later") {
        proxy.fail_once(true, "delayed", Fate::hold);
        store.put("log", "delayed").value();
        Postgres::open(options).value().put("log", "newer").value();
        SUBCASE("and its session has been deleted") {
            shared_postgres().sql("DELETE FROM " + options.table + "$commits WHERE id > 0");
        }
        proxy.deliver_held();
        CHECK(store.get("log").value() == "newer");
        CHECK(proxy.faults() == 1);
    }
    SUBCASE("is never applied once it has been reported as failed") {
        Postgres direct = Postgres::open(store_at({shared_postgres().address()}, options.table)).value();
        proxy.set_filter([&](bool, std::string& bytes) {
            if (proxy.faults() != 0 || !bytes.contains("delayed")) return Fate::pass;
            direct.put("lock", "other").value();
            return Fate::hold;
        });
        CHECK(!store.put_if_absent("lock", "delayed").value());
        direct.erase("lock").value();
        proxy.deliver_held();
        CHECK(!store.get("lock").value());
    }
    SUBCASE("has an unknown outcome if the server stays away, and can land after a read has missed it") {
        options.request_timeout = 2s;
        Postgres hurried = until_answered([&] { return Postgres::open(options); });
        until_answered([&] { return hurried.put("other", ""); });
        proxy.set_filter([&](bool, std::string& bytes) {
            return proxy.faults() != 0 ? Fate::cut : bytes.contains("delayed") ? Fate::hold : Fate::pass;
        });
        CHECK(hurried.put("log", "delayed").error() == Errc::outcome_unknown);
        CHECK(hurried.put("log", "not sent").error() == Errc::unavailable);
        proxy.set_filter({});
        CHECK(store.get("log").value() == "first");
        proxy.deliver_held();
        CHECK(store.get("log").value() == "delayed");
    }
    SUBCASE("can be repeated after an unknown outcome if it records an id, as docs/reference/errors.md advises") {
        const auto once = [](auto& t) {
            if (t.put_if_absent("request 7", "").value()) t.put("log", t.get("log").value().value() + ", delayed");
        };
        options.request_timeout = 2s;
        Postgres hurried = until_answered([&] { return Postgres::open(options); });
        proxy.set_filter([&](bool, std::string& bytes) {
            return proxy.faults() != 0 ? Fate::cut : bytes.contains("delayed") ? Fate::hold : Fate::pass;
        });
        CHECK(wait_until([&] { return transact(hurried, once).error() == Errc::outcome_unknown; }));
        proxy.set_filter({});
        transact(store, once).value();
        proxy.deliver_held();
        transact(store, once).value();
        CHECK(store.get("log").value() == "first, delayed");
    }
}

TEST_CASE("a PostgreSQL snapshot whose connection is cut fails instead of moving on in time") {
    if (!PostgresServers::installed()) return;
    FaultyProxy proxy(shared_postgres().address());
    proxy.start();
    Postgres store = Postgres::open(store_at({proxy.address()})).value();
    const auto snapshot = store.snapshot();
    store.put("wanted", "later").value();
    proxy.fail_once(true, "wanted", Fate::cut);
    for (int n = 0; n < 2; ++n) CHECK(snapshot.get("wanted").error() == Errc::unavailable);
    proxy.fail_once(true, "wanted", Fate::cut);
    CHECK(store.get("wanted").value() == "later");
    CHECK(store.stats().retries == 1);
    proxy.fail_once(true, "wanted", Fate::cut);
    CHECK(transact(store, [](auto& t) { return t.contains("a").value() || t.contains("wanted").value(); }).value());
    CHECK(proxy.faults() == 3);
}

TEST_CASE("calls on a PostgreSQL connection that has gone silent time out, and the store recovers") {
    if (!PostgresServers::installed()) return;
    FaultyProxy proxy(shared_postgres().address());
    proxy.start();
    Postgres::Options options = store_at({proxy.address()});
    options.request_timeout = 500ms;
    Postgres store = until_answered([&] { return Postgres::open(options); });
    until_answered([&] { return store.put("a", "1"); });
    proxy.set_filter([](bool, std::string& bytes) { return bytes.clear(), Fate::pass; });
    const Error error = store.get("a").error();
    CHECK(error == Errc::unavailable);
    CHECK(error.subject.contains("did not answer"));
    proxy.set_filter({});
    CHECK(until_answered([&] { return store.get("a"); }) == "1");
}

TEST_CASE("open() refuses an old PostgreSQL") {
    if (!PostgresServers::installed()) return;
    FaultyProxy proxy(shared_postgres().address());
    proxy.set_filter([](bool, std::string& bytes) {
        const std::string name("server_version\0", 15);
        if (const std::size_t at = bytes.find(name); at != std::string::npos) bytes.replace(at + name.size(), 2, "12");
        return Fate::pass;
    });
    proxy.start();
    const Error error = Postgres::open(store_at({proxy.address()})).error();
    CHECK(error == Errc::incompatible);
    CHECK(error.subject.contains("PostgreSQL 12"));
}

// https://github.com/ged/ruby-pg/issues/618, https://github.com/MagicStack/asyncpg/issues/1155
TEST_CASE("a PostgreSQL host that never answers does not hide the next one") {
    if (!PostgresServers::installed()) return;
    const FaultyProxy silent(shared_postgres().address());
    const Postgres store = Postgres::open(store_at({silent.address(), shared_postgres().address()})).value();
    CHECK(store.stats().endpoint == shared_postgres().address().text());
    Postgres::Options alone = store_at({silent.address()});
    alone.request_timeout = 100ms;
    CHECK(Postgres::open(alone).error() == Errc::unavailable);
}

// https://github.com/porsager/postgres/issues/815, https://github.com/patroni/patroni/issues/1412
TEST_CASE("a store follows the PostgreSQL primary, and acknowledges only what the standby has") {
    if (!PostgresServers::installed()) return;
    PostgresServers servers({.standby = true});
    CHECK(Postgres::open(servers.uri(1)).error() == Errc::read_only);
    Postgres::Options options = store_at({servers.address(1), servers.address(0)});
    Postgres store = Postgres::open(options).value();
    append(store, "first").value();
    CHECK(store.stats().endpoint == servers.address(0).text());

    options.read_only = true;
    {
        Postgres reader = until_answered([&] { return Postgres::open(options); });
        CHECK(reader.stats().endpoint == servers.address(1).text());
        CHECK(wait_until([&] { return reader.snapshot().get("log").value() == "first"; }));
        CHECK(reader.put("log", "").error() == Errc::read_only);
    }

    // Each of these ends the wait for the standby, and leaves the commit visible on the primary alone.
    servers.kill(1);
    auto appended = std::async(std::launch::async, [&] { return append(store, ", second"); });
    const std::string waiting = " FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    for (const std::string interrupt : {"pg_cancel_backend", "pg_terminate_backend"}) {
        const std::uint64_t before = std::stoull(servers.sql("SELECT pg_current_wal_insert_lsn() - '0/0'"));
        CHECK(wait_until([&] { return servers.sql("SELECT " + interrupt + "(pid)" + waiting) == "t"; }));
        CHECK(wait_until([&] { // the client commits again, and waits again
            return std::stoull(servers.sql("SELECT pg_current_wal_insert_lsn() - '0/0'")) > before &&
                   servers.sql("SELECT count(*)" + waiting) == "1";
        }));
        CHECK(appended.wait_for(50ms) == std::future_status::timeout);
    }
    servers.kill(0);
    servers.start(1);
    servers.promote(1);
    appended.get().value();
    CHECK(store.get("log").value() == "first, second");
    CHECK(store.stats().endpoint == servers.address(1).text());
}

// https://github.com/cloudnative-pg/cloudnative-pg/issues/1254
TEST_CASE("a store reads from a PostgreSQL server that has become read-only, and never turns to another cluster") {
    if (!PostgresServers::installed()) return;
    PostgresServers own;
    Postgres::Options options = store_at({own.address(), shared_postgres().address()});
    Postgres other = Postgres::open(store_at({shared_postgres().address()}, options.table)).value();
    Postgres store = Postgres::open(options).value();
    store.put("a", "1").value();
    own.sql("ALTER SYSTEM SET default_transaction_read_only = on");
    own.sql("SELECT pg_reload_conf()");
    Result<void> written;
    CHECK(wait_until([&] { return !(written = store.put("a", "2")); }));
    CHECK(written.error() == Errc::read_only);
    CHECK(store.get("a").value());
    CHECK(Postgres::open(store_at({own.address()}, options.table)).value().get("a").value());
    own.configure("default_transaction_read_only", "off");
    store.put("a", "3").value();
    CHECK(!own.log().contains("ERROR"));
    own.kill(0);
    CHECK(store.put("a", "4").error() == Errc::incompatible);
    CHECK(!other.get("a").value());
}

TEST_CASE("a store on PostgreSQL verifies the server's certificate, and survives a restart") {
    if (!PostgresServers::installed()) return;
    PostgresServers server({.tls = true});
    ServerProcesses elsewhere;
    const TestCertificate stranger(elsewhere);
    const std::string uri = server.uri() + "?sslmode=verify-full&sslrootcert=";
    CHECK(Postgres::open(uri + stranger.certificate_file).error().subject.contains("certificate"));
    CHECK(Postgres::open(shared_postgres().uri() + "?sslmode=require").error().subject.contains("SSL"));

    server.sql("ALTER DATABASE postgres SET synchronous_commit = off"); // the store must override this
    Postgres store =
        Postgres::open({.uri = uri + server.certificate().certificate_file, .request_timeout = patience}).value();
    CHECK(server.sql(
              "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = 'kvilt'") == "t");
    const std::string large(3_MiB, 'v');
    store.put("large", large).value();
    store.put("last", "1").value();
    server.kill(0);
    server.start(0);
    CHECK(store.compare_and_set("last", "1", "2").value());
    CHECK(store.get("large").value() == large);
}

TEST_CASE("a client that is suspended at any byte of a commit holds no lock on PostgreSQL") {
    if (!PostgresServers::installed()) return;
    FaultyProxy proxy(shared_postgres().address());
    proxy.start();
    const Postgres::Options options = store_at({proxy.address()});
    Postgres suspended = Postgres::open(options).value();
    Postgres other = Postgres::open(store_at({shared_postgres().address()}, options.table)).value();
    for (const std::size_t unsent : {1U, 5U, 6U, 15U, 22U, 100U, 300U}) { // around the last three messages
        std::atomic<bool> is_suspended = false;
        proxy.set_filter([&](bool, std::string& bytes) {
            if (bytes.contains("suspended") && !is_suspended.exchange(true)) bytes.resize(bytes.size() - unsent);
            return Fate::pass;
        });
        auto writer = std::async(std::launch::async, [&] { return suspended.put("key", "suspended"); });
        CHECK(wait_until([&] { return is_suspended.load(); }));
        for (int n = 0; n < 20; ++n) other.put("key", "other").value();
        shared_postgres().sql(
            "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name = 'kvilt'");
        writer.get().value();
        proxy.set_filter({});
    }
}
