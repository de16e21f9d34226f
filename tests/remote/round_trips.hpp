// Checks how many requests maps, tables and transactions send to a remote store with transactions. These budgets belong
// to the code above the backend, so every such store must meet them.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include <functional>
#include <future>
#include <numeric>
#include <set>
#include <string>
#include <vector>

namespace round_trips {

using namespace kvilt;
using namespace kvilt::ext;

struct User {
    std::int32_t id = 0;
    std::string email{};
    std::int32_t city = 0;
    std::int64_t cents = 0;
};
template <class... More>
using Users = Table<User, PrimaryKey<&User::id>, More...>;
using IndexedUsers = Users<UniqueIndex<&User::email>, Index<&User::city>>;
using NumberedUsers = Users<AutoIncrement, UniqueIndex<&User::email>, Index<&User::city>>;

inline User user(int id) { return {id, "user" + std::to_string(id) + "@example.com", id % 2, id}; }

// `store` and `other` are two clients of one empty store, and requests() counts the requests of the first.
template <class S>
class Budgets {
public:
    Budgets(S& store, S& other, std::function<std::uint64_t()> requests)
        : store_(store), other_(other), requests_(std::move(requests)) {}

    // Returns the figures.
    std::string check() {
        single_rows();
        many_rows();
        migration();
        transactions();
        batched_reads_are_validated();
        ids();
        return figures_;
    }

private:
    void expect(const std::string& what, std::uint64_t budget, const std::function<void()>& work) {
        const std::uint64_t before = requests_();
        work();
        const std::uint64_t sent = requests_() - before;
        CHECK_MESSAGE(sent <= budget, what);
        figures_ += "\n" + what + ": " + std::to_string(sent) + " of " + std::to_string(budget);
    }

    void fill(const char* name, int rows) {
        auto users = Users<>::open(store_, name).value();
        for (int first = 1; first <= rows; first += 1'000) {
            Batch batch;
            for (int id = first; id < first + 1'000; ++id) batch.in(users).put(user(id)).value();
            store_.apply(batch).value();
        }
    }

    void single_rows() {
        auto users = IndexedUsers::open(store_, "single").value();
        expect("insert", 2, [&] { users.put(user(1)).value(); });
        expect("put_if_absent", 2, [&] { CHECK(users.put_if_absent(user(2)).value()); });
        expect("get", 1, [&] { CHECK(users.get(1).value()->cents == 1); });
        expect("update", 2, [&] { CHECK(users.update(1, [](User& row) { ++row.cents; }).value()); });
        expect("update of a unique field", 2,
               [&] { CHECK(users.update(1, [](User& row) { row.email = ""; }).value()); });
        CHECK(users.put({3, user(2).email}).error() == Errc::exists);
        expect("erase", 2, [&] { users.erase(2).value(); });
        CHECK(users.verify().value() == 1);
    }

    void many_rows() {
        fill("many", 2'000);
        expect("index build, 2,000 rows", 100, [&] { IndexedUsers::open(store_, "many").value(); });
        auto users = IndexedUsers::open(store_, "many").value();
        expect("verify(), 2,000 rows", 100, [&] { CHECK(users.verify().value() == 2'000); });
        const auto query = users.by(Index<&User::city>(), 1);
        expect("index query, 1,000 rows", 20, [&] {
            int cities = 0;
            for (const User& row : query) cities += row.city;
            CHECK(cities == 1'000);
        });
        expect("count() of an index query, 1,000 rows", 20, [&] { CHECK(query.count().value() == 1'000); });
        expect("erasing a query, 1,000 rows", 50, [&] { users.erase(query).value(); });
        CHECK(users.verify().value() == 1'000);
        expect("erasing a query in a transaction, 1,000 rows", 50, [&] {
            transact(store_, [&](Transaction<S>& t) { return t.in(users).erase(t.in(users).query()); }).value();
        });
        CHECK(users.verify().value() == 0);
    }

    void migration() {
        fill("migrated", 20'000);
        IndexedUsers::open(store_, "migrated").value();
        const auto to_cents = kvilt::migration<1>([](User row) { return row.cents *= 100, row; });
        expect("migration, 20,000 rows", 1'000, [&] { IndexedUsers::open(store_, "migrated", to_cents).value(); });
        const auto users = IndexedUsers::open(store_, "migrated", kvilt::migration<1>()).value();
        CHECK(users.verify().value() == 20'000);
        CHECK(users.get(20'000).value()->cents == 2'000'000);
    }

    void transactions() {
        auto users = IndexedUsers::open(store_, "transactions").value();
        expect("1,000 inserts in a transaction", 1'001, [&] {
            transact(store_, [&](Transaction<S>& t) {
                for (int id = 1; id <= 1'000; ++id) t.in(users).put(user(id));
            }).value();
        });
        transact(store_, [&](Transaction<S>& t) {
            CHECK(t.in(users).put_if_absent({1'001, user(1).email}).error() == Errc::exists);
        }).value();
        CHECK(users.verify().value() == 1'000);
        std::vector<std::int32_t> ids(100);
        std::iota(ids.begin(), ids.end(), 902); // the last one is absent
        expect("get_many of 100 in a transaction", 1, [&] {
            const auto rows = transact(store_, [&](Transaction<S>& t) { return t.in(users).get_many(ids); }).value();
            CHECK((rows[98]->id == 1'000 && !rows[99]));
        });
    }

    // A backend's read_many() must pin the transaction's snapshot and add to its read set, as read() does.
    void batched_reads_are_validated() {
        const std::vector<Bytes> keys{"present", "absent", "own"};
        store_.put("present", "1").value();
        for (const Bytes changed : {"unread", "present", "absent"}) {
            auto t = begin_transaction(store_).value();
            t.put("own", "written");
            const auto values = t.get_many(keys).value();
            CHECK((values[0] && !values[1] && values[2] == "written"));
            other_.put(changed, "2").value();
            other_.put(std::string(changed) + " too", "2").value();
            if (changed != "unread") CHECK(!t.contains(std::string(changed) + " too").value());
            CHECK(t.get_many(keys).value() == values);
            CHECK(t.commit().has_value() == (changed == "unread"));
        }
        other_.erase("absent").value();
        auto t = begin_transaction(store_).value();
        t.put("own", t.get_many(keys).value()[0].value());
        other_.erase("present").value();
        CHECK(t.commit().error() == Errc::conflict);
    }

    void ids() {
        auto users = NumberedUsers::open(store_, "numbered").value();
        const auto insert = [](auto& table, int n) { return table.insert({0, user(n).email}); };
        expect("100 AutoIncrement inserts", 3 * 64 + 2 * 36 + 8, [&] {
            for (int n = 1; n <= 100; ++n) CHECK(insert(users, n).value() == n);
        });
        CHECK(insert(users, 1).error() == Errc::exists);
        std::set<int> ids;
        expect("400 AutoIncrement inserts in 8 threads", 4 * 400, [&] {
            std::vector<std::future<std::vector<int>>> threads;
            for (int thread = 1; thread <= 8; ++thread)
                threads.push_back(std::async(std::launch::async, [&, thread] {
                    std::vector<int> own;
                    for (int n = 0; n < 50; ++n) own.push_back(insert(users, 1'000 * thread + n).value());
                    return own;
                }));
            for (auto& thread : threads)
                for (const int id : thread.get()) ids.insert(id);
        });
        CHECK((ids.size() == 400 && *ids.begin() > 100));
        auto same = NumberedUsers::open(other_, "numbered").value();
        auto rival = std::async(std::launch::async, [&] {
            for (int n = 0; n < 50; ++n) insert(same, 10'000 + n).value();
        });
        for (int n = 0; n < 50; ++n) insert(users, 20'000 + n).value();
        rival.get();
        CHECK(users.verify().value() == 600);
        fill("imported", 1'000);
        auto imported = NumberedUsers::open(store_, "imported").value();
        CHECK(insert(imported, 0).value() == 1'001);
    }

    S& store_;
    S& other_;
    std::function<std::uint64_t()> requests_;
    std::string figures_{};
};

} // namespace round_trips

// Checks every budget, through the store's own type and through a Database.
//
// open(name) returns a new client of the shared store `name`, which is empty at first. requests(backend) returns the
// number of round trips that a client has made. It takes the client's backend, because a Database hides stats().
template <class Open, class Requests>
void check_round_trips(Open open, Requests requests) {
    const auto counter_of = [&](auto& client) {
        return [&backend = kvilt::detail::BackendAccess::backend(client), &requests] { return requests(backend); };
    };
    auto store = open(std::string("own_type"));
    auto other = open(std::string("own_type"));
    MESSAGE("through the store's type:", round_trips::Budgets(store, other, counter_of(store)).check());

    auto wrapped = open(std::string("database"));
    const auto counter = counter_of(wrapped);
    kvilt::Database database(std::move(wrapped));
    kvilt::Database second(open(std::string("database")));
    MESSAGE("through a Database:", round_trips::Budgets(database, second, counter).check());
}
