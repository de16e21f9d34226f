// flags: -lpq
// The migration guide tells a program with several collections to call upgrade() at every start, and the PostgreSQL
// guide says that only the line that opens the store changes.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    auto db = expect(open_postgres(server.uri()), "a store");
    using Names = kvilt::Map<int, std::string>;
    expect(kvilt::upgrade(db, Names::declare("users"), Names::declare("teams")), "upgrade() to open two new maps");
}
