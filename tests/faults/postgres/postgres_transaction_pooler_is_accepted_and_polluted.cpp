// flags: -lpq
// The URI leads to PgBouncer in transaction mode, as at many hosting providers. The store must either work there, or be
// refused by open(). In neither case may it change the settings of the other programs that share the pool.
#include <kvilt/database.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    const std::string uri = server.add_pooler("pool_mode=transaction");
    const pg::Sql neighbour(uri);
    const std::string ask =
        "select string_agg(name || '=' || setting, ' ') from pg_settings where source = 'session' and "
        "name ~ '^enable|timeout|plan|parallel|jit'";
    auto db = open_postgres(uri);
    if (db) db->put("a", "1").value();
    const std::string changed = neighbour("begin; " + ask); // and keeps that server connection busy
    const auto put = db ? db->put("a", "2") : kvilt::Result<void>();
    expect(changed.empty() && put.ok(), "a store that works or is refused, and unchanged settings for others",
           "[" + changed + "] for another client, and a second put: " + (put ? "ok" : put.error().message()));
}
