#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "pooled_driver.hpp"
#include <future>
#include <set>
#include <thread>

using namespace kvilt;

namespace {

struct Ticket {
    std::int64_t id = 0;
};
template <class... More>
using Tickets = Table<Ticket, PrimaryKey<&Ticket::id>, More...>;

template <class S>
struct Seller : PooledClient<S> {
    using PooledClient<S>::PooledClient;

    std::int64_t insert() { return tickets.insert({}).value(); }
    std::int64_t insert_in_transaction() {
        return transact(this->store,
                        [&](Transaction<S>& t) {
                            t.get("pins the snapshot").value();
                            return t.in(tickets).insert({});
                        })
            .value();
    }
    // Leaves this client with a relaxed block.
    std::int64_t lose_race_to(Seller& rival) {
        this->before_commit = [&] { rival.insert(); };
        return insert();
    }

    Tickets<AutoIncrement, S> tickets = Tickets<AutoIncrement>::open(this->store, "tickets").value();
};

} // namespace

TEST_CASE_TEMPLATE("remote ids increase until clients race for the sequence", S, PooledStore, Database) {
    const MemoryDriver::Options server;
    Seller<S> ann(server), bob(server);
    SUBCASE("clients that take turns leave no gaps") {
        for (int id = 1; id < 200; id += 2) REQUIRE((ann.insert() == id && bob.insert_in_transaction() == id + 1));
    }
    SUBCASE("a short loop leaves no gap, but some of its commits leave the mark to rivals") {
        ann.commits = 0;
        for (int id = 1; id <= 20; ++id) REQUIRE(ann.insert() == id);
        CHECK(ann.commits == 22);
        CHECK(bob.insert() == 21);
    }
    SUBCASE("a loop of inserts rarely writes the mark") {
        const auto writes_before = server.server->last_version;
        for (int id = 1; id <= 400; ++id) REQUIRE(ann.insert() == id);
        CHECK(server.server->last_version - writes_before <= 400 + 70);
        const auto next = bob.insert();
        CHECK((next > 400 && next <= 600));
        CHECK(ann.insert() == next + 1);
        CHECK(bob.insert() == next + 2);
    }
    SUBCASE("the loser of a race keeps its block") {
        CHECK(ann.lose_race_to(bob) == 2);
        ann.commits = 0;
        for (int id = 3; id < 20; ++id) {
            ann.before_commit = [&] { bob.insert(); };
            CHECK((id % 2 == 0 ? ann.insert() : ann.insert_in_transaction()) == id);
        }
        CHECK(ann.commits == 17);
        ann.tickets.erase(bob.insert()).value();
        CHECK(ann.insert() == 20);
    }
    CHECK(ann.second_connections + bob.second_connections == 0);
}

TEST_CASE_TEMPLATE("an id in a client's block is not reused", S, PooledStore, Database) {
    const MemoryDriver::Options server;
    Seller<S> ann(server), bob(server);
    const auto backup = server.server->entries;
    REQUIRE(ann.lose_race_to(bob) == 2);
    const auto put_and_erase = [](auto&& tickets) { tickets.put({3}).value(), tickets.erase(3).value(); };
    SUBCASE("after a put") { put_and_erase(bob.tickets); }
    SUBCASE("after a put without AutoIncrement") { put_and_erase(Tickets<>::open(bob.store, "tickets").value()); }
    SUBCASE("after a put in a transaction") {
        transact(bob.store, [&](Transaction<S>& t) { put_and_erase(t.in(bob.tickets)); }).value();
        CHECK(bob.second_connections == 0);
    }
    SUBCASE("after a put in the same transaction") {
        auto t = begin_transaction(ann.store).value();
        put_and_erase(t.in(ann.tickets));
        CHECK(t.in(ann.tickets).insert({}).value() > 3);
        CHECK(t.commit().ok());
    }
    SUBCASE("after a put that was first rolled back") {
        {
            auto t = begin_transaction(bob.store).value();
            put_and_erase(t.in(bob.tickets));
        }
        put_and_erase(bob.tickets);
    }
    SUBCASE("after a restore") {
        server.server->entries = backup;
        put_and_erase(bob.tickets);
    }
    SUBCASE("after a restore, if another client has the same block") {
        server.server->entries = backup;
        Seller<S> eve(server);
        REQUIRE((eve.lose_race_to(bob) == 2 && eve.insert() == 3));
        CHECK(ann.insert() > 129);
    }
    CHECK(ann.insert() > 3);
    PooledClient<S> admin(server);
    drop_table(admin.store, "tickets").value();
    for (const auto& [key, entry] : *server.server->entries) CHECK(!key.starts_with(detail::sequence_key_prefix));
}

TEST_CASE_TEMPLATE("an id that another client uses up during an insert is not reused", S, PooledStore, Database) {
    for (const bool has_block : {false, true})
        for (const bool in_transaction : {false, true})
            for (const int commits_before : {0, 1}) { // the first one may reserve the id
                const MemoryDriver::Options server;
                Seller<S> ann(server), bob(server);
                std::int64_t next = 1 + (has_block ? ann.lose_race_to(bob) : 0);
                while (next < 4) next = ann.insert() + 1; // the fourth single id is reserved too
                ann.before_commit = [&] { bob.tickets.put({next}).value(), bob.tickets.erase(next).value(); };
                if (commits_before == 1 && !has_block)
                    ann.before_commit = [&, then = ann.before_commit] { ann.before_commit = then; };
                CHECK((in_transaction ? ann.insert_in_transaction() : ann.insert()) > next);
                CHECK(ann.second_connections == 0);
            }
}

TEST_CASE("rows with chosen ids do not starve a transaction that inserts") {
    const MemoryDriver::Options server;
    Seller<Database> ann(server), bob(server);
    bob.tickets.put({1'000'000}).value();
    int runs = 0;
    transact(ann.store, [&](Transaction<>& t) {
        t.in(ann.tickets).insert({}).value();
        if (++runs == 10) return;
        bob.tickets.put({1'000 * runs}).value();
        const std::int64_t newest = bob.insert();
        bob.tickets.erase(newest).value();
        bob.tickets.put({newest}).value();
    }).value();
    CHECK(runs == 2);
}

TEST_CASE_TEMPLATE("a transaction validates its reads after it has reserved ids", S, PooledStore, Database) {
    const MemoryDriver::Options server;
    Seller<S> ann(server), bob(server);
    for (const bool is_pooled : {true, false})
        for (const Bytes changed : {"unread", "key", "range/new"}) {
            ann.is_pooled = is_pooled;
            int runs = 0;
            const auto function = [&](Transaction<S>& t) {
                bob.insert(); // ends any block
                const auto value = t.get("key").value();
                for (const auto entry : t.scan(prefix("range/"))) static_cast<void>(entry);
                if (++runs <= 10) bob.store.put(changed, std::to_string(runs)).value();
                t.in(ann.tickets).insert({}).value();
                CHECK(t.get("key").value() == value);
            };
            CHECK(transact(ann.store, function).ok());
            CHECK(runs == (changed == "unread" ? 1 : 11));
            CHECK((ann.second_connections == 0) == is_pooled);
        }
}

TEST_CASE("a remote transaction conflicts on a sequence only if it writes to it") {
    const MemoryDriver::Options server;
    Seller<Database> ann(server), bob(server);
    ann.insert();
    auto t = begin_transaction(ann.store).value();
    auto tickets = t.in(ann.tickets);
    bool commits = true;
    SUBCASE("erase") { tickets.erase(1).value(); }
    SUBCASE("put after an insert") { tickets.put({tickets.insert({}).value() + 5}).value(); }
    SUBCASE("insert with an open cursor") {
        for (const Ticket& ticket : tickets.query(1)) CHECK(tickets.insert({}).value() > ticket.id);
    }
    SUBCASE("put beyond the mark") {
        tickets.put({5}).value();
        commits = false;
    }
    bob.tickets.put({100}).value();
    CHECK(t.commit().ok() == commits);
    CHECK(ann.insert() == 101);
}

TEST_CASE("threads of several clients get distinct ids") {
    const MemoryDriver::Options server;
    Seller<Database> ann(server), bob(server);
    std::vector<std::future<void>> threads;
    std::int64_t ids[8 * 100];
    for (int thread = 0; thread < 8; ++thread)
        threads.push_back(std::async(std::launch::async, [&, thread] {
            Seller<Database>& seller = thread % 2 == 0 ? ann : bob;
            for (int n = 100 * thread; n < 100 * (thread + 1); ++n) {
                ids[n] = thread < 4 ? seller.insert() : seller.insert_in_transaction();
                seller.tickets.erase(ids[n]).value();
            }
        }));
    for (auto& thread : threads) thread.get();
    CHECK(std::set(std::begin(ids), std::end(ids)).size() == std::size(ids));
}

TEST_CASE("blocks of remote ids") {
    using detail::collections::RemoteIds;
    using Reserved = Result<RemoteIds::Block>;
    RemoteIds ids;
    const auto reserve_after_losses = [&](std::uint64_t id_max) {
        ids.refill([&] { return Reserved(ids.plan(0, id_max, 3, true, 0)); }).value();
        return ids.end();
    };
    SUBCASE("waste no narrow ids on races") { CHECK(reserve_after_losses(UINT16_MAX) == 0); }
    SUBCASE("are relaxed for a minute") {
        CHECK(reserve_after_losses(INT32_MAX) == 24);
        CHECK(ids.take(100, 0, 59'000'000) == 2);
        CHECK(ids.take(100, 0, 61'000'000) == 0);
    }
    SUBCASE("fail all waiting threads at once") {
        std::future<Result<std::uint64_t>> waiter;
        const auto fail = [&]() -> Reserved {
            waiter = std::async(std::launch::async, [&] { return ids.refill([] { return Reserved(); }); });
            while (ids.plan(0, 100, 0, true, 0).last != 2) std::this_thread::yield();
            return failure(Errc::unavailable, "reserve", "injected");
        };
        CHECK(ids.refill(fail).error() == Errc::unavailable);
        CHECK(waiter.get().error() == Errc::unavailable);
    }
}
