// flags: -lpq
// Twelve threads each look up their own user and update that row. They share no data, so their commits should wait for
// the (slow) synchronous standby together, whether they find the user by id or through an index.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

struct User {
    long id = 0;
    long team = 0;
    long logins = 0;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::team>>;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    auto db = expect(open_postgres(server.uri()), "a store");
    auto users = Users::open(db, "users").value();
    for (long n = 1; n <= 1300; ++n) users.put({n, n}).value();
    server.add_synchronous_standby(100ms);
    const auto commits_in_five_seconds = [&](auto work) {
        std::atomic<long> commits = 0;
        std::vector<std::jthread> threads;
        for (int n = 1; n <= 12; ++n)
            threads.emplace_back([&, n, end = pg::seconds() + 5] {
                while (pg::seconds() < end)
                    commits += kvilt::transact(db, [&](kvilt::Transaction<>& t) { work(t, n); }).ok();
            });
        threads.clear();
        return commits.load();
    };
    const auto log_in = [&](kvilt::Transaction<>& t, User user) { ++user.logins, t.in(users).put(user); };
    const long by_id =
        commits_in_five_seconds([&](kvilt::Transaction<>& t, long n) { log_in(t, *t.in(users).get(100 * n).value()); });
    const long by_index = commits_in_five_seconds(
        [&](kvilt::Transaction<>& t, long n) { log_in(t, *t.in(users).by<&User::team>(100 * n).first().value()); });
    expect(by_index >= by_id * 0.6, "at least 0.6 of the " + to_string(by_id) + " commits by id",
           to_string(by_index) + " by index");
}
