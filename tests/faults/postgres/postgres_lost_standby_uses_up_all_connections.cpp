// flags: -lpq
// The synchronous standby is away for ten request timeouts, so commits cannot finish. A store with 8 connections must
// not leave so many behind that the server, which allows 40, refuses its readers and every other program.
#include <kvilt/database.hpp>
#include <kvilt/postgres.hpp>

#include "case.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server("max_connections=40");
    const pg::Sql monitor(server.uri());
    kvilt::Database db =
        kvilt::remote::Postgres::open({.uri = server.uri(), .request_timeout = 2s, .connections_max = 8}).value();
    db.put("price", "10").value();
    server.add_synchronous_standby(0ms).stall();
    {
        std::vector<std::jthread> writers;
        for (int n = 0; n < 6; ++n)
            writers.emplace_back([&, n, end = pg::seconds() + 20] {
                for (; pg::seconds() < end; std::this_thread::sleep_for(10ms))
                    (void)db.put("order/" + to_string(n), "x");
            });
    }
    const long used =
        std::stol(monitor("select count(*) - 1 from pg_stat_activity where backend_type = 'client backend'"));
    const auto read = db.get("price");
    expect(used <= 16 && read.ok(), "at most 16 connections on the server, and a get() that works",
           to_string(used) + " connections, and " + (read.ok() ? "a value" : read.error().message()));
}
