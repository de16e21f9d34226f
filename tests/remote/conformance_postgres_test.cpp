// The tests that every server with PostgreSQL's protocol must pass. KVILT_POSTGRES_URI selects the server, and
// KVILT_RACES the number of races of each kind.
#include <kvilt/database.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/testing/laws/driver.hpp>

#include <doctest/doctest.h>

#include "../compositions/collections/transactions_of_threads.hpp"
#include "../conformance/conformance.hpp"
#include "../conformance/features.hpp"
#include "../from_environment.hpp"
#include "postgres/postgres_servers.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace conformance;

namespace {

remote::Postgres::Options new_store() {
    return {.uri = postgres_uri(), .table = new_table(), .request_timeout = patience};
}

} // namespace

TEST_CASE("a store on PostgreSQL passes the conformance suite") {
    if (!has_postgres_uri()) return;
    Suite<OfStore<remote::Postgres>> suite("`remote::Postgres`",
                                           [] { return remote::Postgres::open(new_store()).value(); });
    suite.key_bytes_max = remote::postgres::key_bytes_max;
    test_all(suite);
}

TEST_CASE("the driver for PostgreSQL has no write skew or phantom, and keeps its other promises") {
    if (!has_postgres_uri()) return;
    CHECK(laws::check_driver<remote::postgres::detail::Driver>(new_store,
                                                               {.races = from_environment("KVILT_RACES", 50)}) == "");
}

TEST_CASE("concurrent transactions on PostgreSQL are serializable") {
    if (!has_postgres_uri()) return;
    CHECK(transactions::play(remote::Postgres::open(new_store()).value(), transactions::run_count(5)) == "");
}

TEST_CASE("the presets page lists the capabilities of remote::Postgres") {
    conformance::check_presets_page({conformance::features_of<remote::Postgres>("`remote::Postgres`")});
}
