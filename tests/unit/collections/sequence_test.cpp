// Tests AutoIncrement and insert(), and update_and_get().
#include <kvilt/bulk_load.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <boost/hana/define_struct.hpp>
#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../error_of.hpp"
#include <algorithm>
#include <atomic>
#include <thread>
#include <vector>

namespace sequence_test {

using namespace kvilt;
using namespace kvilt::testing;

struct Ticket {
    std::int8_t id = 0;
    std::string code{};
};
using Plain = Table<Ticket, PrimaryKey<&Ticket::id>>;
using Tickets = Table<Ticket, PrimaryKey<&Ticket::id>, AutoIncrement>;
using Coded = Table<Ticket, PrimaryKey<&Ticket::id>, UniqueIndex<&Ticket::code>, AutoIncrement>;

// https://github.com/tursodatabase/turso/issues/3284: ids restarted after all rows were deleted.
// https://github.com/litedb-org/LiteDB/issues/1691: the last id was reused after a delete and a restart.
TEST_CASE_ON(every_store, "an id is not reused after an erase or a clear or a restart or a rename") {
    {
        Database store = site.open();
        auto tickets = Tickets::open(store, "tickets").value();
        CHECK(tickets.insert({}).value() == 1);
        CHECK(tickets.insert({.code = "b"}).value() == 2);
        CHECK(tickets.get(2).value()->id == 2);
        tickets.erase(2).value();
        CHECK(tickets.insert({}).value() == 3);
        tickets.clear().value();
    }
    Database store = site.open();
    rename_table(store, "tickets", "renamed").value();
    CHECK(Tickets::open(store, "renamed").value().insert({}).value() == 4);
    CHECK(Tickets::open(store, "tickets").value().insert({}).value() == 1);
}

// https://github.com/asdine/storm/issues/283: an insert after an import overwrote an imported row.
// https://github.com/balderdashy/sails/issues/4943: the counter did not keep ahead of explicit ids.
TEST_CASE_ON(unreplicated, "the sequence passes ids that were chosen explicitly even if their rows are gone") {
    Database store = site.open();
    auto plain = Plain::open(store, "tickets").value();
    auto tickets = Tickets::open(store, "tickets").value();
    plain.put({-5}).value();
    CHECK(tickets.insert({}).value() == 1);
    tickets.put({10}).value();
    plain.erase(10).value();
    CHECK(tickets.insert({}).value() == 11);

    const auto load_row = [&](std::int8_t id) {
        BulkLoad load(store);
        load.in(tickets).put({id});
        return error_of(load.commit());
    };
    CHECK(load_row(0) == Errc::invalid_argument);
    CHECK(!load_row(20));
    CHECK(tickets.insert({}).value() == 21);
    CHECK(!load_row(30));
    CHECK(tickets.take(30).value());
    CHECK(tickets.insert({}).value() == 31);
    CHECK(!load_row(40));
    tickets.erase(tickets.query().at_least(35)).value();
    CHECK(tickets.insert({}).value() == 41);
    CHECK(!load_row(50));
    tickets.clear().value();
    CHECK(tickets.insert({}).value() == 51);
}

TEST_CASE_ON(unreplicated, "a program without AutoIncrement maintains the sequence") {
    Database store = site.open();
    auto plain = Plain::open(store, "tickets").value();
    plain.put({5}).value();
    auto tickets = Tickets::open(store, "tickets").value();
    plain.clear().value();
    CHECK(tickets.insert({}).value() == 6);
    plain.put({10}).value();
    plain.erase(10).value();
    CHECK(tickets.insert({}).value() == 11);
    transact(store, [&](auto& t) {
        t.in(plain).put({20});
        t.in(plain).clear().value();
    }).value();
    CHECK(tickets.insert({}).value() == 21);
    Batch batch;
    batch.in(plain).put({30});
    CHECK(error_of(store.apply(batch)) == Errc::incompatible);
    BulkLoad load(store);
    load.in(plain).put({30});
    CHECK(error_of(load.commit()) == Errc::incompatible);
}

TEST_CASE_ON(every_store, "the sequence outlives rows that expire") {
    using namespace std::chrono_literals;
    ManualClock& clock = site.simulate().clock();
    Database store = site.open();
    auto tickets = Tickets::open(store, "tickets").value();
    CHECK(tickets.insert({}, {.expires_in = 1s}).value() == 1);
    clock.advance(2s);
    CHECK(tickets.insert({}).value() == 2);
    Plain::open(store, "tickets").value().put({9}).value();
    tickets.put({9}, {.expires_in = 1s}).value();
    clock.advance(2s);
    CHECK(tickets.count().value() == 1);
    CHECK(tickets.insert({}).value() == 10);
}

TEST_CASE_ON(every_store, "a sequence ends at the largest id instead of wrapping around") {
    Database store = site.open();
    auto tickets = Tickets::open(store, "tickets").value();
    tickets.put({126}).value();
    CHECK(tickets.insert({}).value() == 127);
    tickets.clear().value();
    CHECK(error_of(tickets.insert({})) == Errc::full);
    CHECK(tickets.count().value() == 0);
}

TEST_CASE_ON(every_store, "confusing insert() with put() is an error") {
    Database store = site.open();
    auto tickets = Tickets::open(store, "tickets").value();
    CHECK(error_of(tickets.insert({7})) == Errc::invalid_argument);
    CHECK(error_of(tickets.put({.code = "a"})) == Errc::invalid_argument);
    CHECK(error_of<bool>(tickets.put_if_absent({.code = "a"})) == Errc::invalid_argument);
    CHECK(error_of(transact(store, [&](auto& t) { t.in(tickets).put({}); })) == Errc::invalid_argument);
    CHECK(tickets.count().value() == 0);
}

TEST_CASE_ON(every_store, "an insert in a transaction uses up its id even if it does not commit") {
    Database store = site.open();
    auto tickets = Coded::open(store, "tickets").value();
    const auto rolled_back = transact(store, [&](auto& t) -> Result<void> {
        CHECK(t.in(tickets).insert({.code = "a"}).value() == 1);
        return failure(Errc::not_found, "test");
    });
    CHECK(error_of(rolled_back) == Errc::not_found);
    transact(store, [&](auto& t) {
        CHECK(t.in(tickets).insert({.code = "a"}).value() == 2);
        CHECK(error_of(t.in(tickets).insert({.code = "a"})) == Errc::exists);
        t.in(tickets).clear().value();
        CHECK(t.in(tickets).insert({.code = "a"}).value() == 4);
    }).value();
    CHECK(error_of(tickets.insert({.code = "a"})) == Errc::exists);
    CHECK(tickets.insert({.code = "b"}).value() == 5);
}

TEST_CASE_ON(every_store, "transactions that insert and erase rows do not conflict with other inserts") {
    Database store = site.open();
    auto tickets = Coded::open(store, "tickets").value();
    auto first = begin_transaction(store).value();
    auto second = begin_transaction(store).value();
    CHECK(first.in(tickets).insert({.code = "a"}).value() == 1);
    CHECK(tickets.insert({.code = "b"}).value() == 2);
    second.in(tickets).erase(2).value();
    CHECK(second.in(tickets).insert({.code = "c"}).value() == 3);
    CHECK(tickets.insert({.code = "d"}).value() == 4);
    CHECK(second.commit());
    CHECK(first.commit());
    CHECK(tickets.verify().value() == 3);
}

TEST_CASE_ON(every_store, "a transaction can mix assigned and chosen ids in either order") {
    Database store = site.open();
    auto tickets = Tickets::open(store, "tickets").value();
    const auto run = [&](bool commits, auto use) {
        auto t = begin_transaction(store).value();
        auto own = t.in(tickets);
        use(own);
        if (commits) CHECK(t.commit());
    };
    run(true, [](auto& own) {
        CHECK(own.insert({}).value() == 1);
        own.put({10}).value();
        CHECK(own.insert({}).value() == 11);
    });
    run(true, [](auto& own) {
        own.put({20}).value();
        CHECK(own.insert({}).value() == 21);
    });
    run(false, [](auto& own) {
        own.put({127}).value();
        own.put({126}).value();
    });
    for (int id = 22; id < 60; ++id) run(true, [&](auto& own) { CHECK(own.insert({}).value() == id); });
}

TEST_CASE_ON(every_store, "ids that were reserved in advance leave no gap and are never used twice") {
    std::int8_t last = 0;
    const auto insert_in_transaction = [&](auto& store, auto& tickets) {
        return transact(store, [&](auto& t) { return t.in(tickets).insert({}); });
    };
    {
        Database store = site.open();
        auto tickets = Tickets::open(store, "tickets").value();
        for (int n = 0; n < 30; ++n) {
            CHECK(insert_in_transaction(store, tickets).value() == ++last);
            CHECK(tickets.insert({}).value() == ++last);
            if (n % 4 == 0) tickets.put({++last}).value();
            tickets.erase(last).value();
        }
        tickets.clear().value();
    }
    Database store = site.open();
    auto tickets = Tickets::open(store, "tickets").value();
    for (std::int8_t id = insert_in_transaction(store, tickets).value(); id != 127;) {
        REQUIRE(id > std::exchange(last, id));
        id = insert_in_transaction(store, tickets).value();
    }
    CHECK(error_of(insert_in_transaction(store, tickets)) == Errc::full);
}

// Runs `intrusion` when it is first copied, which insert() does after it has chosen an id.
struct Intruder {
    static inline std::function<void()> intrusion;

    Intruder() = default;
    Intruder(const Intruder&) {
        if (intrusion) std::exchange(intrusion, nullptr)();
    }
    Intruder(Intruder&&) = default;
    Intruder& operator=(const Intruder&) = default;
};
struct Contested {
    BOOST_HANA_DEFINE_STRUCT(Contested, (int, id));
    Intruder intruder{}; // not stored
};

TEST_CASE_ON(every_store, "insert() does not take an id that another writer has used and erased in the meantime") {
    Database store = site.open();
    auto rows = Table<Contested, PrimaryKey<&Contested::id>, AutoIncrement>::open(store, "rows").value();
    Intruder::intrusion = [&] { rows.erase(rows.insert({}).value()).value(); };
    CHECK(rows.insert({}).value() == 2);
    CHECK(rows.count().value() == 1);
}

TEST_CASE_ON(every_store, "insert() does not take a reserved id that another writer has put and erased") {
    Database store = site.open();
    auto rows = Table<Contested, PrimaryKey<&Contested::id>, AutoIncrement>::open(store, "rows").value();
    const auto put_and_erase = [](auto own, int id) { own.put({id, {}}).value(), own.erase(id).value(); };
    for (const bool in_transaction : {false, true}) {
        int next = 0;
        for (int n = 0; n < 17; ++n) // the last of these leaves ids in reserve
            next = transact(store, [&](auto& t) { return t.in(rows).insert({}); }).value() + 1;
        Intruder::intrusion = [&] {
            if (!in_transaction) return put_and_erase(rows, next);
            transact(store, [&](auto& t) { put_and_erase(t.in(rows), next); }).value();
        };
        CHECK(rows.insert({}).value() > next);
    }
}

// No user code runs between the reservation and the transaction's first read, so this takes a race.
TEST_CASE_ON(disk, "a transaction that begins with insert() does not take an id that has been put and erased") {
    Database store = site.open();
    auto rows = Table<Contested, PrimaryKey<&Contested::id>, AutoIncrement>::open(store, "rows").value();
    std::atomic<int> last = 0;
    std::vector<int> erased;
    std::jthread intruder([&](std::stop_token stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::microseconds(200)))
            if (const int id = last + 1; rows.put_if_absent({id, {}}).value()) {
                rows.erase(id).value();
                erased.push_back(id);
            }
    });
    for (int n = 0; n < 3'000; ++n) last = transact(store, [&](auto& t) { return t.in(rows).insert({}); }).value();
    intruder = {};
    CHECK(std::ranges::count_if(erased, [&](int id) { return rows.contains(id).value(); }) == 0);
}

TEST_CASE_ON(every_store, "dropping a table erases its sequence") {
    Database store = site.open();
    Tickets::open(store, "tickets").value().insert({}).value();
    const auto has_sequence = [&] {
        return detail::collections::scan_all(detail::BackendAccess::backend(store), prefix(detail::sequence_key_prefix))
            .next();
    };
    CHECK(has_sequence());
    CHECK(drop_table(store, "tickets").value());
    CHECK(!has_sequence());
    CHECK(Tickets::open(store, "tickets").value().insert({}).value() == 1);
}

TEST_CASE_ON(every_store, "update_and_get() returns only what it has written") {
    Database store = site.open();
    auto counts = Map<int, int>::open(store, "counts").value();
    CHECK(counts.update_and_get(1, [](int& n) { ++n; }).value() == std::nullopt);
    CHECK(counts.update_and_get(1, [](std::optional<int>& n) { n = 5; }).value() == 5);
    CHECK(counts.update_and_get(1, [](int& n) { return ++n < 0; }).value() == std::nullopt);
    bool is_first = true;
    const auto loses_a_race = [&](int& n) {
        if (std::exchange(is_first, false)) counts.put(1, 10).value();
        return ++n < 10;
    };
    CHECK(counts.update_and_get(1, loses_a_race).value() == std::nullopt);
    CHECK(counts.update_and_get(1, [](std::optional<int>& n) { n.reset(); }).value() == std::nullopt);
    CHECK(counts.count().value() == 0);

    auto tickets = Coded::open(store, "tickets").value();
    for (const char* code : {"a", "b"}) tickets.insert({.code = code}).value();
    CHECK(tickets.update_and_get(1, [](Ticket& ticket) { ticket.code += "x"; }).value()->code == "ax");
    CHECK(tickets.update_and_get(1, [](Ticket& ticket) { ticket.code = "b"; }).error() == Errc::exists);
}

} // namespace sequence_test
