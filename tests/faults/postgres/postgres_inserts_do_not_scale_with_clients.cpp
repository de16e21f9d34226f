// flags: -lpq
// Twelve instances of a service insert rows with AutoIncrement. As with a serial column in SQL, their commits should
// wait for the (slow) synchronous standby together.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

struct Order {
    long id = 0;
    int cents = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::id>, kvilt::AutoIncrement>;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    std::deque<kvilt::Database> clients;
    while (clients.size() < 12) clients.push_back(expect(open_postgres(server.uri()), "a store"));
    for (auto& db : clients) Orders::open(db, "orders").value().insert({}).value();
    const auto calls_in_five_seconds = [&](int count) {
        std::atomic<long> calls = 0;
        std::vector<std::jthread> threads;
        for (int n = 0; n < count; ++n)
            threads.emplace_back([&, n, end = pg::seconds() + 5] {
                auto own = Orders::open(clients[n], "orders").value();
                while (pg::seconds() < end) calls += own.insert({}).ok() && pg::seconds() < end;
            });
        threads.clear();
        return calls.load();
    };
    server.add_synchronous_standby(100ms);
    const long one = calls_in_five_seconds(1), twelve = calls_in_five_seconds(12);
    expect(twelve >= 3 * one, "12 clients to make at least 3 times the " + to_string(one) + " inserts of one",
           to_string(twelve));
}
