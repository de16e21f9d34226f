// flags: -lpq
// A service keeps restarting while pg_restore fills a new database. Its open() may fail, but must not write anything
// that makes the restore fail or the restored store unusable.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    const auto service = [&](const std::string& database) -> std::string {
        try {
            auto db = open_postgres(server.uri("postgres", database)).value();
            auto visits = kvilt::Map<int, int>::open(db, "visits").value();
            visits.put(1, 1).value();
            return "ok";
        } catch (const kvilt::Exception& error) {
            return error.what();
        }
    };
    service("postgres");
    if (!server.run("pg_dump -Fc -f dump postgres && createdb new && pg_restore --section=pre-data -d new dump"))
        pg::cannot("dump");
    service("new");
    const bool is_restored = server.run("pg_restore --section=data --section=post-data -d new dump");
    const std::string output = server.log("output"), afterwards = service("new");
    expect(is_restored && afterwards == "ok", "a complete restore and a store that works",
           output.substr(0, output.find('\n')) + "; then " + afterwards);
}
