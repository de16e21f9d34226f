// flags: -lpq
// As in the TTL guide, a leader's workers check the lease in each transaction, and another thread renews it. Commits
// wait for a synchronous standby. A renewal may wait for the commits in progress, but not for all that start after it.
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
    auto leaders = kvilt::Map<std::string, std::string>::open(db, "leaders").value();
    leaders.put("reports", "ann", {.expires_in = 10min}).value();
    server.add_synchronous_standby(40ms);

    std::atomic<long> commits = 0;
    std::vector<std::jthread> workers;
    for (int n = 0; n < 10; ++n)
        workers.emplace_back([&, n](std::stop_token stop) {
            while (!stop.stop_requested()) {
                commits += kvilt::transact(db, [&](auto& t) {
                               if (t.in(leaders).get("reports").value() == "ann")
                                   t.put("report/" + to_string(n), "text");
                           }).ok();
                std::this_thread::sleep_for(2ms * n);
            }
        });
    for (int renewal = 0; renewal < 10; ++renewal) {
        std::this_thread::sleep_for(1s);
        const long before = commits;
        const double start = pg::seconds();
        const auto renewed = leaders.update("reports", [](std::string&) {}, {.expires_in = 10min});
        const long overtaken = commits - before;
        expect(renewed.ok() && overtaken <= 300, "a renewal that at most 300 commits of 10 workers overtake",
               to_string(overtaken) + " commits in " + to_string(int(pg::seconds() - start)) + " s, and then " +
                   (renewed.ok() ? "success" : renewed.error().message()));
    }
}
