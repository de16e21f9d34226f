// Tests releases that edit or delete what an applied migration refers to.
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"

namespace later_edits {

using namespace kvilt;
using Numbers = Map<int, int>;

struct Old {
    int price = 0;
};
struct WithNote {
    int cents = 0;
    int note = 0;
};
struct WithStock {
    int cents = 0;
    int stock = 0;
};
struct Seat {
    int id = 0;
    int place = 0;
};
using Seats = Table<Seat, PrimaryKey<&Seat::id>>;
using UniqueSeats = Table<Seat, PrimaryKey<&Seat::id>, UniqueIndex<&Seat::place>>;

template <class Current>
Current to_cents(const Old& old) {
    return {100 * old.price};
}

template <class Used>
auto guests() {
    const auto seat = [](int id, Transaction<>& t) {
        t.in(Used::declare("seats")).put({id, 0}).value();
        return id;
    };
    return Numbers::declare("guests", migration<1>(seat).uses(Used::declare("seats")));
}

TEST_CASE_ON(disk, "a migration to the current struct stays the same whichever release applied it") {
    struct Cents {
        int cents = 0;
    };
    Database db = site.open();
    for (const std::string name : {"stepwise", "skipping"}) {
        INFO(name);
        Map<int, Old>::open(db, name).value().put(1, {5}).value();
        if (name == "stepwise") Map<int, Cents>::open(db, name, migration<1>(to_cents<Cents>)).value();
        Map<int, WithNote>::open(db, name, migration<1>(to_cents<WithNote>)).value();
        const auto last =
            Map<int, WithStock>::open(db, name, migration<1>(to_cents<WithStock>), migration<2>(dropped("note")));
        CHECK(last.value().get(1).value()->cents == 500);
    }
}

TEST_CASE_ON(disk, "the migration of a dropped collection cannot be forgotten") {
    const auto seats = Seats::declare("seats");
    {
        Database db = site.open();
        Numbers::open(db, "guests").value().put(1, 1).value();
        upgrade(db, guests<Seats>(), seats).value();
        drop_map(db, "guests").value();
    }
    Database db = site.open();
    CHECK(!Seats::open(db, "seats").ok());
    CHECK(!upgrade(db, seats).ok());
    CHECK(!upgrade(db, Numbers::declare("guests"), seats).ok());
    CHECK(Seats::open_existing(db, "seats").ok());
    CHECK(upgrade(db, guests<Seats>(), seats).ok());
    drop_map(db, "guests").value();
    CHECK(upgrade(db, Numbers::declare("guests", migration<1>()), seats).ok());
    CHECK(Seats::open(db, "seats").ok());
}

TEST_CASE_ON(local, "a move cannot be forgotten by abandoning its source") {
    for (const std::string name : {"applied", "created later"}) {
        INFO(name);
        {
            Database db = site.open(name);
            if (name == "applied") Numbers::open(db, "guests").value().put(1, 1).value();
            upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
        }
        Database db = site.open(name);
        CHECK(Seats::open(db, "seats").error().subject.contains("migration 1 of guests uses it"));
        CHECK(Seats::open_existing(db, "seats").ok());
        CHECK(Seats::open(db, "seats").error().subject.contains("migration 1 of guests uses it"));
        CHECK(upgrade(db, guests<Seats>(), Seats::declare("seats")).ok());
        CHECK(Seats::open(db, "seats").ok());
    }
}

TEST_CASE_ON(postgres, "linked collections can still migrate after they are copied to a server") {
    Database source = Database::open_in_memory().value();
    Numbers::open(source, "guests").value().put(1, 1).value();
    upgrade(source, guests<Seats>(), Seats::declare("seats")).value();
    Database db = site.open();
    kvilt::copy(source, db).value();
    const auto seats = Seats::open(db, "seats", migration<2>([](Seat one) { return Seat{one.id, 7}; })).value();
    CHECK(seats.get(1).required().place == 7);
    CHECK(Numbers::open(db, "guests", migration<1>()).ok());
}

TEST_CASE_ON(every_store, "a vacated name accepts only the types that stores which skipped the call accept") {
    struct Both {
        int cents = 0;
        int note = 0;
        int stock = 0;
    };
    using Open = bool (*)(Database&, const std::string&);
    const std::vector<Open> later_releases{
        [](auto& db, auto& name) { return Map<int, WithNote>::open(db, name).ok(); },
        [](auto& db, auto& name) { return Map<int, Both>::open(db, name).ok(); },
        [](auto& db, auto& name) { return Map<int, WithStock>::open(db, name, migration<1>(dropped("note"))).ok(); },
        [](auto& db, auto& name) { return Map<int, WithStock>::open(db, name).ok(); },
        [](auto& db, auto& name) { return Map<int, Both>::open(db, name, migration<1>(to_cents<Both>)).ok(); },
        [](auto& db, auto& name) { return Map<std::string, WithNote>::open(db, name).ok(); },
        [](auto& db, auto& name) { return Numbers::open(db, name).ok(); },
        [](auto& db, auto& name) { return Seats::open(db, name).ok(); }};
    const auto start = [&](const auto& release) {
        Database db = site.open();
        for (std::size_t n = 0; n < later_releases.size(); ++n) release(db, std::to_string(n), n);
    };
    start([](Database& db, const std::string& suffix, std::size_t) {
        for (const char* name : {"skipped", "dropped", "renamed", "scratch"})
            Map<int, WithNote>::open(db, name + suffix).value().put(1, {}).value();
        drop_map(db, "scratch" + suffix).value();
    });
    start([](Database& db, const std::string& suffix, std::size_t) {
        drop_map(db, "dropped" + suffix).value();
        rename_map(db, "renamed" + suffix, "archive" + suffix).value();
    });
    start([&](Database& db, const std::string& suffix, std::size_t n) {
        INFO(n);
        const Open open = later_releases[n];
        for (const char* name : {"skipped", "dropped", "renamed"}) CHECK(open(db, name + suffix) == (n < 3));
        drop_map(db, "dropped" + suffix).value();
        CHECK(!rename_map(db, "renamed" + suffix, "archive" + suffix).ok());
        for (const char* name : {"dropped", "renamed", "scratch"}) CHECK(open(db, name + suffix));
    });
}

TEST_CASE_ON(disk, "a collection can be renamed after its migration has used another") {
    Database db = site.open();
    Numbers::open(db, "guests").value();
    upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
    rename_map(db, "guests", "people").value();
    CHECK(upgrade(db, Numbers::declare("people", migration<1>()), Seats::declare("seats")).ok());
}

TEST_CASE_ON(disk, "an applied migration cannot use a unique index that relies on a later one") {
    const auto seats = UniqueSeats::declare("seats", migration<2>([](Seat one) { return Seat{one.id, one.id}; }));
    for (const std::string name : {"stepwise", "skipping"}) {
        INFO(name);
        Database db = site.open(name);
        for (const int id : {1, 2}) Numbers::open(db, "guests").value().put(id, id).value();
        if (name == "stepwise") upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
        CHECK_THROWS((void)upgrade(db, guests<UniqueSeats>(), seats).value());
        CHECK(upgrade(db, guests<Seats>(), seats).ok());
    }
}

} // namespace later_edits
