// Tests begin_transaction(), commit() and rollback(), and the ways to misuse them.
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../error_of.hpp"
#include <functional>
#include <thread>

#ifndef _WIN32
#include <sys/wait.h>
#include <unistd.h>
#endif

using namespace kvilt;

namespace {

struct Till {
    explicit Till(Database opened) : store(std::move(opened)) { cents.put(1, "100").value(); }
    Transaction<> begin() { return begin_transaction(store).value(); }

    Database store;
    Map<int, std::string> cents = Map<int, std::string>::open(store, "cents").value();
};

} // namespace

TEST_CASE_ON(every_store, "an explicit transaction writes only if it is committed") {
    Till till(site.open());
    auto t = till.begin();
    t.in(till.cents).put(1, "80");
    t.put("log", "paid");
    CHECK(t.in(till.cents).get(1).value() == "80");
    CHECK(till.cents.get(1).value() == "100");

    bool commits = false;
    SUBCASE("commit") {
        commits = true;
        t.commit().value();
    }
    SUBCASE("rollback") { CHECK(t.rollback().has_value()); }
    SUBCASE("destruction") { const auto destroyed = std::move(t); }
    SUBCASE("assignment") { t = {}; }
    SUBCASE("a failed write") {
        t.put(std::string(100'000, 'k'), "too long");
        CHECK(error_of(t.commit()) == Errc::invalid_argument);
    }
    CHECK(!t.is_open());
    CHECK(till.cents.get(1).value() == (commits ? "80" : "100"));
    CHECK(till.store.contains("log").value() == commits);

    CHECK(error_of(t.commit()) == Errc::closed);
    CHECK(error_of(t.rollback()) == Errc::closed);
    CHECK(error_of(t.put("late", "write")) == Errc::closed);
    CHECK(error_of(t.erase_range(all())) == Errc::closed);
    CHECK(error_of(t.apply(Batch())) == Errc::closed);
    CHECK(error_of(t.get("log")) == Errc::closed);
    CHECK(thrown_by([&] { static_cast<void>(t.scan()); }) == Errc::closed);
    CHECK(thrown_by([&] { static_cast<void>(t.in(till.cents)); }) == Errc::closed);
}

// In bbolt, beginning the second transaction deadlocks: https://github.com/etcd-io/bbolt/issues/69
TEST_CASE_ON(every_store, "of two transactions that are open on one thread, the second to commit gets a conflict") {
    Till till(site.open());
    auto first = till.begin();
    auto second = till.begin();
    for (auto* t : {&first, &second}) t->in(till.cents).update(1, [](std::string& cents) { cents += '0'; }).value();
    second.commit().value();
    const Result<void> lost = first.commit();
    REQUIRE(error_of(lost) == Errc::conflict);
    CHECK(lost.error().message().contains("begin a new transaction"));
    CHECK(!first.is_open());
    CHECK(till.cents.get(1).value() == "1000");
}

// In Bolt, a write that grows the file waits for the open transaction: https://github.com/boltdb/bolt/issues/378
TEST_CASE_ON(every_store, "the thread of an open transaction can write to the store, flush it and compact it") {
    Till till(site.open());
    auto t = till.begin();
    t.in(till.cents).put(2, t.in(till.cents).get(1).value().value());
    for (int n = 10; n < 200; ++n) till.cents.put(n, std::string(1'000, 'x')).value();
    transact(till.store, [](Transaction<>& other) { other.put("other", "write"); }).value();
    bool conflicts = false;
    SUBCASE("unrelated writes") {}
    SUBCASE("a write to a key that it read") { conflicts = till.cents.put(1, "0").has_value(); }
    till.store.compact().value();
    CHECK(t.in(till.cents).get(1).value() == "100");
    CHECK(error_of(t.commit({.sync = true})) == (conflicts ? std::optional(Errc::conflict) : std::nullopt));
    CHECK(till.cents.contains(2).value() == !conflicts);
}

// A cursor that outlives its transaction crashed Ruby's LMDB binding: https://github.com/minad/lmdb/issues/11
// Closing a database with an open transaction crashed upscaledb: https://github.com/cruppstahl/upscaledb/issues/66
TEST_CASE_ON(every_store, "the handles of a transaction survive moves, and fail once it has ended") {
    auto till = std::make_unique<Till>(site.open());
    auto first = till->begin();
    auto view = first.in(till->cents);
    auto rows = view.scan();
    auto row = rows.begin();
    const auto snapshot = first.snapshot();
    auto t = std::move(first);
    auto store = std::move(till->store);
    view.put(2, "5");
    CHECK(t.in(till->cents).get(2).value() == "5");

    bool commits = false;
    SUBCASE("commit") {
        commits = true;
        t.commit().value();
    }
    SUBCASE("rollback") { t.rollback().value(); }
    SUBCASE("closing the store") { store.close().value(); }
    SUBCASE("destroying the store") { const auto destroyed = std::move(store); }
    CHECK(error_of(t.commit()) == Errc::closed);
    CHECK(error_of(view.put(3, "6")) == Errc::closed);
    CHECK(error_of(view.get(1)) == Errc::closed);
    CHECK(error_of(snapshot.get("key")) == Errc::closed);
    CHECK(thrown_by([&] { ++row; }) == Errc::closed);

    static_cast<void>(store.close());
    CHECK(error_of(begin_transaction(store)) == Errc::closed);
    till = std::make_unique<Till>(site.open());
    CHECK(till->cents.contains(2).value() == commits);
}

TEST_CASE_ON(every_store, "a transaction can move between threads") {
    Till till(site.open());
    Transaction<> t;
    std::thread([&] {
        t = till.begin();
        t.in(till.cents).put(2, t.in(till.cents).get(1).value().value());
    }).join();
    auto rows = t.in(till.cents).scan();
    CHECK((*rows.begin()).first == 1);
    std::thread([&] { CHECK(t.commit().has_value()); }).join();
    CHECK(till.cents.get(2).value() == "100");
}

TEST_CASE_ON(every_store, "the function of transact() cannot begin or end transactions") {
    Till till(site.open());
    auto outer = till.begin();
    outer.put("outer", "write");
    const auto run = [&](const std::function<void(Transaction<>&)>& misuse) {
        return error_of(transact(till.store, [&](Transaction<>& t) {
            t.put("inner", "write");
            misuse(t);
        }));
    };
    CHECK(run([](auto& t) { t.rollback(); }) == Errc::invalid_argument);
    CHECK(run([](auto& t) { static_cast<void>(t.commit()); }) == Errc::invalid_argument);
    CHECK(run([&](auto&) { CHECK(!begin_transaction(till.store)); }) == Errc::invalid_argument);
    CHECK(run([&](auto&) { CHECK(!outer.commit()); }) == Errc::invalid_argument);
    CHECK(!till.store.contains("inner").value());

    Transaction<> stolen;
    CHECK(!run([&](auto& t) { stolen = std::move(t); }));
    CHECK(error_of(stolen.put("late", "write")) == Errc::closed);
    CHECK(till.store.contains("inner").value());
    CHECK(outer.commit().has_value());
}

TEST_CASE_ON(every_store, "the callbacks of a transaction cannot free the data that they are reading") {
    Till till(site.open());
    auto t = till.begin();
    const std::string own(100, 'v');
    t.put("own", own);
    const auto in_view = [&](const std::function<void()>& act) {
        t.view("own", [&](Bytes bytes) {
             act();
             CHECK(bytes == own);
         }).value();
    };
    SUBCASE("commit and close are refused in view()") {
        in_view([&] { CHECK(error_of(t.commit()) == Errc::invalid_argument); });
        in_view([&] { CHECK(error_of(till.store.close()) == Errc::invalid_argument); });
        CHECK(t.commit().has_value());
    }
    SUBCASE("a refused rollback prevents the commit") {
        in_view([&] { t.rollback(); });
        CHECK(error_of(t.commit()) == Errc::invalid_argument);
    }
    SUBCASE("destruction in view() rolls back") {
        auto view = t.in(till.cents);
        in_view([&] { t = {}; });
        CHECK(error_of(view.get(1)) == Errc::closed);
    }
    SUBCASE("update() and scans stop") {
        CHECK(error_of(t.in(till.cents).update(1, [&](std::string&) { t.rollback(); })) == Errc::closed);
        t = till.begin();
        CHECK(error_of(t.in(till.cents).scan().for_each([&](int, const std::string&) { t = {}; })) == Errc::closed);
    }
}

#ifndef _WIN32
TEST_CASE_ON(every_store, "a forked child cannot commit the transaction of its parent") {
    Till till(site.open());
    auto t = till.begin();
    t.in(till.cents).put(2, t.in(till.cents).get(1).value().value());
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(600);
        const bool refused = !t.is_open() && error_of(t.get("key")) == Errc::closed &&
                             error_of(t.commit()) == Errc::closed && error_of(t.rollback()) == Errc::closed &&
                             error_of(begin_transaction(till.store)) == Errc::closed;
        t = {};
        ::_exit(refused ? 0 : 1);
    }
    int status = -1;
    ::waitpid(child, &status, 0);
    CHECK(status == 0);
    CHECK(t.commit().has_value());
}
#endif
