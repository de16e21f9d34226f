// Stops a commit on PostgreSQL after it has checked its guards, and shows what other clients can do meanwhile.
#include <kvilt/map.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../expiries.hpp"
#include "postgres_servers.hpp"
#include <cmath>
#include <future>

using namespace kvilt;
using remote::Postgres;

namespace {

// Holds the row of the key "\xff\xff", which a commit writes last.
class Roadblock {
public:
    explicit Roadblock(const std::string& table) {
        session_.run("BEGIN; SELECT 1 FROM " + table + " WHERE k = '\\xffff' FOR UPDATE");
    }
    static bool wait_for(int waiters) {
        return wait_until([&] {
            return shared_postgres().sql("SELECT count(*) FROM pg_locks WHERE NOT granted") == std::to_string(waiters);
        });
    }
    void lift() const { session_.run("ROLLBACK"); }

private:
    SqlSession session_{shared_postgres().uri()};
};

template <class Run>
auto in_background(Run run) {
    return std::async(std::launch::async, run);
}

} // namespace

// At SERIALIZABLE, PostgreSQL lets the second write commit first, and a snapshot taken then sees it without the first.
// This is the read-only anomaly of https://wiki.postgresql.org/wiki/SSI#Read_Only_Transactions
TEST_CASE("on PostgreSQL, a write waits for a commit that has read its key or range") {
    if (!PostgresServers::installed()) return;
    const Postgres::Options options{.uri = shared_postgres().uri(), .table = new_table(), .request_timeout = patience};
    Postgres store = Postgres::open(options).value();
    auto read = Map<int, int>::open(store, "read").value();
    auto other = Map<int, int>::open(store, "other").value();
    store.put("\xff\xff", "").value();
    read.put(1, 0).value();

    std::function<void(Transaction<Postgres>&)> look;
    std::function<Result<void>()> change = [&] { return read.put(2, 1); };
    SUBCASE("a present key") {
        look = [&](auto& t) { (void)t.in(read).get(1).value(); };
        change = [&] { return read.put(1, 1); };
    }
    SUBCASE("an absent key") {
        look = [&](auto& t) { (void)t.in(read).get(2).value(); };
    }
    SUBCASE("a range") {
        look = [&](auto& t) { (void)t.in(read).count().value(); };
    }
    SUBCASE("a key that a range erase covers") {
        look = [&](auto& t) { (void)t.in(read).get(1).value(); };
        change = [&] { return read.clear(); };
    }
    SUBCASE("more absent keys than there are gates") {
        look = [&](auto& t) {
            for (int key = -500; key <= 2; ++key) (void)t.in(read).get(key).value();
        };
    }
    SUBCASE("a schema_check") {
        look = [&](auto& t) { t.in(read).put(3, 0).value(); };
        change = [&]() -> Result<void> {
            Postgres second = Postgres::open(options).value();
            KVILT_TRY(drop_map(second, "read"));
            return {};
        };
    }

    const Roadblock block(options.table);
    auto first = in_background([&] { return transact(store, [&](auto& t) { look(t), t.put("\xff\xff", "done"); }); });
    CHECK(Roadblock::wait_for(1));
    other.put(2, 1).value();
    auto second = in_background([&] { return change().has_value() && store.get("\xff\xff").value() == "done"; });
    CHECK(Roadblock::wait_for(2));
    block.lift();
    first.get().value();
    CHECK(second.get());
}

TEST_CASE("a commit that is stuck behind another program's lock in PostgreSQL fails with a known outcome") {
    if (!PostgresServers::installed()) return;
    Postgres::Options options{.uri = shared_postgres().uri(), .table = new_table(), .request_timeout = patience};
    Postgres::open(options).value().put("\xff\xff", "old").value();
    options.request_timeout = 6s;
    Postgres store = Postgres::open(options).value();
    const Roadblock block(options.table);
    const Error error = store.put("\xff\xff", "new").error();
    CHECK(error == Errc::unavailable);
    CHECK(error.subject.contains("lock"));
    block.lift();
    CHECK(store.get("\xff\xff").value() == "old");
}

TEST_CASE("PostgreSQL rejects a commit that has waited beyond a deadline on which it relies") {
    if (!PostgresServers::installed()) return;
    const Postgres::Options options{.uri = shared_postgres().uri(), .table = new_table(), .request_timeout = patience};
    Postgres store = Postgres::open(options).value();
    store.put("\xff\xff", "").value();
    const Roadblock block(options.table);
    store.put("lease", "", {.expires_in = 1s}).value();
    auto leader = in_background([&] {
        return transact(store, [](auto& t) {
            if (t.contains("lease").value()) t.put("\xff\xff", "late");
        });
    });
    CHECK(wait_until([&] { return !store.contains("lease").value(); }));
    block.lift();
    leader.get().value();
    CHECK(store.get("\xff\xff").value() == "");
}

TEST_CASE("clients with skewed clocks break no invariant on PostgreSQL") {
    if (!has_postgres_uri()) return;
    check_skewed_clocks([table = new_table()](const Clock& clock) {
        return Postgres::open({.uri = postgres_uri(),
                               .table = table,
                               .request_timeout = patience,
                               .sweep_interval = 5ms,
                               .clock = &clock})
            .value();
    });
}

TEST_CASE("the clock of a store on PostgreSQL follows the server's, and ignores slow replies") {
    remote::postgres::detail::StoreClock clock(nullptr);
    constexpr Deadline hour = 3'600'000'000;
    constexpr Deadline year_2000 = 946'684'800'000'000;
    const auto hours_ahead = [&] {
        return std::lround((static_cast<double>(clock.now()) - static_cast<double>(clock.local_time())) / hour);
    };
    clock.adjust(clock.local_time(), clock.local_time() + 5 * hour - year_2000);
    CHECK(hours_ahead() == 5);
    clock.adjust(clock.local_time() - 3 * hour, clock.local_time() + 3 * hour - year_2000);
    CHECK(hours_ahead() == 5);
    clock.adjust(clock.local_time(), clock.local_time() - 2 * hour - year_2000);
    CHECK(hours_ahead() == -2);
}
