// flags: -lpq
// The guide says that rows may be updated while a loop iterates over them. The server's work per row must not grow with
// the number of rows. It is counted in pages read.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server("autovacuum=off");
    const auto pages_per_row = [&](int rows) {
        const long before = server.pages_read();
        {
            auto db = expect(open_postgres(server.uri()), "a store");
            auto prices = kvilt::Map<int, int>::open(db, "prices" + to_string(rows)).value();
            kvilt::Batch batch;
            for (int n = 0; n < rows; ++n) batch.in(prices).put(n, 100).value();
            db.apply(batch).value();
            for (const auto& [item, cents] : prices.scan()) prices.put(item, cents + 1).value();
        }
        return (server.pages_read() - before) / rows;
    };
    const long few = pages_per_row(1'000), many = pages_per_row(16'000);
    expect(many <= 2 * few, "at most twice the " + to_string(few) + " pages per row of 1,000 rows",
           to_string(many) + " with 16,000 rows");
}
