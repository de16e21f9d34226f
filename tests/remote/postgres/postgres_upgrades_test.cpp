// The round-trip budgets on PostgreSQL, and two versions of a program that share a table there.
#include <kvilt/postgres.hpp>

#include <doctest/doctest.h>

#include "../joint_upgrades.hpp"
#include "../round_trips.hpp"
#include "../shared_upgrades.hpp"
#include "postgres_servers.hpp"

using namespace kvilt;

namespace {

auto new_clients() {
    return [prefix = new_table()](const std::string& name) {
        return remote::Postgres::open(
                   {.uri = postgres_uri(), .table = prefix + "_" + name, .request_timeout = patience})
            .value();
    };
}

} // namespace

TEST_CASE("work on many rows takes few requests to PostgreSQL") {
    if (!has_postgres_uri()) return;
    check_round_trips(new_clients(), [](const auto& backend) { return backend.stats().requests; });
}

TEST_CASE("an upgrade on PostgreSQL survives older programs, writers and the death of its owner") {
    if (has_postgres_uri()) check_shared_upgrades(new_clients());
}

TEST_CASE("two program versions sharing one PostgreSQL lose no field and corrupt no index") {
    if (has_postgres_uri()) check_shared_upgrade_stories(new_clients());
}

TEST_CASE("upgrade() changes several collections on PostgreSQL at once, with two connections") {
    if (!has_postgres_uri()) return;
    check_joint_upgrades([prefix = new_table()](const std::string& name) {
        remote::postgres::Options options{.uri = postgres_uri(), .table = prefix + "_" + name};
        options.connections_max = 2;
        options.request_timeout = patience;
        return remote::Postgres::open(options).value();
    });
}

TEST_CASE("upgrade() on PostgreSQL outlasts the server's limit on idle transactions") {
    if (!PostgresServers::installed()) return;
    const PostgresServers server;
    Database db = remote::Postgres::open({.uri = server.uri(), .request_timeout = patience}).value();
    using Numbers = Map<int, int>;
    Numbers::open(db, "numbers").value().put(1, 1).value();
    server.configure("idle_in_transaction_session_timeout", "2s");
    const auto slowly = migration<1>([&](int number, Transaction<>& t) {
        t.put_if_absent("migrated", "").value();
        const SqlSession idle(server.uri()); // reaches the limit later than the upgrade's transaction
        idle.run("BEGIN");
        wait_until([&] { return PQconsumeInput(idle.get()) == 0; });
        return number + 1;
    });
    const auto upgraded = upgrade(db, Numbers::declare("numbers", slowly.uses(plain_keys)));
    REQUIRE(upgraded);
    CHECK(std::get<0>(*upgraded).get(1) == 2);
}
