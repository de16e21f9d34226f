// Tests releases that edit or delete what an applied migration refers to.
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "moves.hpp"

namespace later_edits {

using namespace moves_of_numbers;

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

TEST_CASE_ON(every_store, "a move cannot be forgotten by abandoning its source") {
    for (const std::string name : {"applied", "created later"}) {
        INFO(name);
        {
            Database db = site.open(name);
            if (name == "applied") Numbers::open(db, "guests").value().put(1, 1).value();
            upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
        }
        Database db = site.open(name);
        CHECK(Seats::open(db, "seats").error().subject.contains("migration 1 of guests uses it"));
        CHECK(says(upgrade(db, Seats::declare("seats"), Numbers::declare("z", migration<2>())), "of guests uses it"));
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

TEST_CASE_ON(every_store, "the name of a dropped collection is free unless a migration links it to others") {
    {
        Database db = site.open();
        Numbers::open(db, "scratch", migration<1>(scale)).value();
    }
    {
        Database db = site.open();
        drop_map(db, "scratch").value();
    }
    Database db = site.open();
    CHECK(Seats::open(db, "scratch").ok());
}

TEST_CASE_ON(every_store, "a dropped link in a chain of moves keeps its history") {
    const auto a = Numbers::declare("a", migration<1>(scale), move_to<2>("b"));
    const auto b = Numbers::declare("b", move_to<3>("c"));
    const auto c = Numbers::declare("c");
    Database db = site.open();
    Numbers::open(db, "a").value().put(1, 5).value();
    for (int start = 0; start < 2; ++start) {
        CHECK(std::get<2>(upgrade(db, a, b, c).value()).get(1).required() == 500);
        for (const char* name : {"a", "b"}) CHECK(drop_map(db, name).value());
        CHECK(map_names(db).value() == std::vector<std::string>{"c"});
        CHECK(says(upgrade(db, b, c), "migration 2 of a uses it"));
        CHECK(says(upgrade(db, Numbers::declare("b", migration<3>()), c), "migration 2 of a uses it"));
        CHECK(says(upgrade(db, Numbers::declare("a", move_to<2>("b")), b, c), "migration 1 has been applied"));
        CHECK(says(Seats::open(db, "a"), "another name"));
        CHECK(says(upgrade(db, a, Numbers::declare("b", move_to<3>("c"), move_to<4>("c")), c), "where they are now"));
        CHECK(says(upgrade(db, a, b, Numbers::declare("c", move_to<4>("a"))), "dropped after a move"));
        CHECK(says(upgrade(db, Numbers::declare("x", move_to<4>("y")), Numbers::declare("y")), "as one of a does"));
    }
    CHECK(upgrade(db, Numbers::declare("a", migration<2>(), migration<4>(scale)), b, c).ok());
}

TEST_CASE_ON(unreplicated, "a program that drops a linked collection starts on a full or read-only store") {
    auto& world = site.simulate();
    const auto start = [](Database& db) {
        return upgrade(db, guests<UniqueSeats>(), UniqueSeats::declare("seats")).value();
    };
    {
        Database db = site.open();
        std::get<0>(start(db)).put(1, 1).value();
        drop_table(db, "seats").value();
    }
    world.set_capacity(4096);
    for (const bool read_only : {true, false}) {
        Database db = site.open("store", {.read_only = read_only});
        auto [kept, gone] = start(db);
        CHECK(kept.get(1).required() == 1);
        CHECK(!drop_table(db, "seats").value());
        CHECK(gone.get(1).error() == Errc::not_found);
        CHECK(gone.by<&Seat::place>(0).first().error() == Errc::not_found);
        if (read_only) continue;
        world.set_capacity(1_GiB);
        CHECK(gone.put({}).error() == Errc::not_found);
        CHECK(std::get<1>(start(db)).put({}).ok());
    }
}

TEST_CASE_ON(disk, "neither end of a move can be renamed by a call") {
    Database db = site.open();
    upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
    CHECK(says(rename_map(db, "guests", "people"), "keep the name"));
    CHECK(says(rename_table(db, "seats", "places"), "keep the name"));
    drop_map(db, "guests").value();
    Numbers::open(db, "people").value();
    CHECK(says(rename_map(db, "people", "guests"), "keep the name"));
}

TEST_CASE_ON(every_store, "a move cannot be forgotten by passing it under another name") {
    Database db = site.open();
    upgrade(db, Numbers::declare("a", move_to<1>("b")), Numbers::declare("b")).value();
    CHECK(says(upgrade(db, Numbers::declare("z", move_to<1>("b")), Numbers::declare("b")), "of a uses it"));
    CHECK(says(upgrade(db, Numbers::declare("z", migration<1>()), Numbers::declare("b")), "of a uses it"));
    CHECK(upgrade(db, Numbers::declare("z", renamed_from("a"), move_to<1>("b")), Numbers::declare("b")).ok());
}

TEST_CASE_ON(every_store, "a move to plain keys cannot be forgotten") {
    const auto move = migration<1>([](int n, Transaction<>& t) { return t.put("key", n), n; }).uses(plain_keys);
    for (const std::string name : {"applied", "created later"}) {
        INFO(name);
        {
            Database db = site.open(name);
            if (name == "applied") Numbers::open(db, "a").value().put(1, 1).value();
            db.close().value();
            db = site.open(name);
            Numbers::open(db, "other").value();
            const auto other = Numbers::declare("other");
            CHECK(says(Numbers::open(db, "a", move), "before the program opens"));
            CHECK(says(upgrade(db, Numbers::declare("a", move), other), "before the program opens"));
            if (name == "applied")
                CHECK(says(upgrade(db, Numbers::declare("a", move_to<1>("other")), other), "before the program opens"));
        }
        {
            Database db = site.open(name);
            Numbers::open(db, "a", move).value();
            CHECK(db.contains("key").value() == (name == "applied"));
            CHECK(says(Numbers::open(db, "b", move), "declare_each"));
            retire_map(db, "a").value();
        }
        Database db = site.open(name);
        CHECK(Numbers::open_existing(db, "other").ok());
        CHECK(says(Numbers::open(db, "other"), "migration 1 of a writes plain keys"));
        CHECK(upgrade(db, Numbers::declare("a", migration<1>())).ok());
        CHECK(Numbers::open(db, "other").ok());
        CHECK(map_names(db).value() == Names{"other"});
    }
}

TEST_CASE_ON(every_store, "a migration must declare every kind of write to plain keys") {
    Database db = site.open();
    Numbers::open(db, "a").value().put(1, 1).value();
    db.put("key", 1).value();
    const auto run = [&](std::function<void(Transaction<>&)> action) {
        const auto b = Numbers::declare("b");
        const auto step = migration<1>([=](int n, Transaction<>& t) { return action(t), n; });
        const auto done = upgrade(db, Numbers::declare("a", step.uses(b)), b);
        return done.ok() ? std::string() : done.error().subject;
    };
    Batch batch;
    batch.put("key", 2);
    CHECK(run([](Transaction<>& t) { t.erase("key"); }).contains("kvilt::plain_keys"));
    CHECK(run([](Transaction<>& t) { t.compare_and_set("key", 1, 2).value(); }).contains("kvilt::plain_keys"));
    CHECK(run([](Transaction<>& t) { t.erase_range(all()).value(); }).contains("kvilt::plain_keys"));
    CHECK(run([&](Transaction<>& t) { t.apply(batch).value(); }).contains("kvilt::plain_keys"));
    CHECK(run([](Transaction<>& t) { CHECK(t.get<int>("key").required() == 1); }).empty());
}

TEST_CASE_ON(disk, "a dropped tenant can be created again by a release with a new move") {
    Database db = site.open();
    upgrade(db, Numbers::declare("a", move_to<1>("b")), Numbers::declare("b")).value();
    for (const char* name : {"a", "b"}) drop_map(db, name).value();
    CHECK(upgrade(db, Numbers::declare("a", move_to<1>("b"), move_to<2>("b")), Numbers::declare("b")).ok());
}

TEST_CASE_ON(disk, "moves in separate calls are refused even by a new store") {
    Database db = site.open();
    upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
    CHECK(
        says(upgrade(db, Numbers::declare("a", move_to<2>("b")), Numbers::declare("b")), "the same kvilt::upgrade()"));
}

TEST_CASE_ON(disk, "the unique indexes that a migration uses cannot be edited") {
    Database db = site.open();
    upgrade(db, guests<Seats>(), Seats::declare("seats")).value();
    CHECK(says(upgrade(db, guests<UniqueSeats>(), UniqueSeats::declare("seats")), "of that time"));
    CHECK(upgrade(db, guests<Seats>(), UniqueSeats::declare("seats")).ok());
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
