// flags: -lpq
// A map is too large to delete within one request timeout. Dropping it must make progress nevertheless, and must not
// keep other maps from being dropped.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/postgres.hpp>

#include "case.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    kvilt::Database db = kvilt::remote::Postgres::open({.uri = server.uri(), .request_timeout = 8s}).value();
    for (const auto& [name, rows] : {std::pair("logs", 12'000), std::pair("tiny", 1)}) {
        auto map = kvilt::Map<int, int>::open(db, name).value();
        kvilt::Batch batch;
        for (int n = 0; n < rows; ++n) batch.in(map).put(n, n).value();
        db.apply(batch).value();
    }
    // Stands for a table that is thousands of times larger: deleting a row takes a millisecond or more.
    server.sql(
        "create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(0.001); return old; end';"
        "create trigger slow before delete on kvilt for each row execute function slow()");
    int failures = 0;
    while (failures < 3 && !kvilt::drop_map(db, "logs").ok()) ++failures;
    const auto tiny = kvilt::drop_map(db, "tiny");
    expect(failures < 3 && tiny.ok(), "both maps to be dropped",
           to_string(failures) + " failures that left " + server.sql("select count(*) from kvilt") +
               " rows, and for the map with one row: " + (tiny.ok() ? "success" : tiny.error().message()));
}
