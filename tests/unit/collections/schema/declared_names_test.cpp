// Tests renamed_from(), retire_map() and retire_table().
#include <kvilt/copy.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "moves.hpp"
#include <thread>

namespace declared_names {

using namespace moves_of_numbers;

struct User {
    int id = 0;
    int age = 0;
};
using Users = Table<User, PrimaryKey<&User::id>, AutoIncrement, kvilt::Index<&User::age>>;

TEST_CASE_ON(every_store, "a declared rename keeps rows and ids and handles") {
    Database db = site.open();
    auto people = Users::open(db, "people").value();
    for (const int age : {30, 40}) people.insert({.age = age}).value();
    people.erase(2).value();
    CHECK(Users::open_existing(db, "users", renamed_from("people")).value().contains(1).value());
    CHECK(table_names(db).value() == Names{"people"});
    for (const int id : {3, 5}) {
        auto users = Users::open(db, "users", renamed_from("people")).value();
        CHECK(users.by<&User::age>(30).first().required().id == 1);
        CHECK(users.insert({}).value() >= id);
        CHECK(users.contains(people.insert({}).value()).value());
        CHECK(table_names(db).value() == Names{"users"});
    }
}

TEST_CASE_ON(every_store, "no later release can forget a rename or use the old name") {
    for (const std::string history : {"declared", "called", "new"}) {
        INFO(history);
        Database db = site.open(history);
        if (history != "new") Numbers::open(db, "a").value();
        if (history == "called") rename_map(db, "a", "b").value();
        Numbers::open(db, "b", renamed_from("a")).value().put(1, 1).value();
        CHECK(says(Numbers::open(db, "b"), R"(renamed_from("a"))"));
        CHECK(says(Numbers::open(db, "c", renamed_from("b")), R"(renamed_from("a"))"));
        CHECK(says(Numbers::open(db, "c", renamed_from("b"), renamed_from("a")), "after older ones"));
        CHECK(says(Numbers::open(db, "a"), "renamed to b"));
        CHECK(says(Numbers::open(db, "a", renamed_from("b")), "renamed to b"));
        CHECK(says(Numbers::open(db, "c", renamed_from("a")), "renamed to b"));
        CHECK(says(rename_map(db, "b", "a"), "renamed to b"));
        CHECK(says(retire_map(db, "a"), "the name of b"));
        CHECK(Numbers::open_existing(db, "b").value().contains(1).value());
        CHECK(retire_map(db, "b").value());
        CHECK(!retire_map(db, "a").value());
    }
}

TEST_CASE_ON(every_store, "a rename fails together with its upgrade") {
    Database db = site.open();
    for (const char* name : {"a", "taken"}) Numbers::open(db, name).value().put(1, 5).value();
    const auto fail = migration<1>([](int) -> Result<int> { return failure(Errc::io, "migrate"); });
    CHECK(Numbers::open(db, "b", renamed_from("a"), fail).error() == Errc::io);
    CHECK(says(Numbers::open(db, "taken", renamed_from("a")), "has both"));
    CHECK(says(Users::open(db, "b", renamed_from("a")), "is a map"));
    CHECK(Numbers::open(db, "a").value().get(1).required() == 5);
    CHECK(Numbers::open(db, "b", migration<1>(scale), renamed_from("a")).value().get(1).required() == 500);
}

TEST_CASE_ON(every_store, "threads that declare the same rename all get the collection") {
    Database db = site.open();
    for (int round = 0; round < 10; ++round) {
        const std::string from = std::to_string(round);
        Numbers::open(db, from).value().put(1, 5).value();
        const auto start = [&] {
            auto map = Numbers::open(db, "new" + from, renamed_from(from), migration<1>(scale));
            CHECK(map.value().get(1).required() == 500);
        };
        const std::jthread other(start);
        start();
    }
}

TEST_CASE_ON(every_store, "a retired name stays reserved even in a store that never had it") {
    for (const std::string history : {"used", "dropped", "new"}) {
        INFO(history);
        Database db = site.open(history);
        if (history != "new") Users::open(db, "old").value().insert({}).value();
        if (history == "used") CHECK(says(retire_map(db, "old"), "retire_table"));
        if (history == "dropped") drop_table(db, "old").value();
        CHECK(retire_table(db, "old").value() == (history == "used"));
        CHECK(!retire_table(db, "old").value());
        CHECK(says(retire_map(db, "old"), "retire_table"));
        CHECK(!drop_table(db, "old").value());
        const auto stored = detail::collections::catalogue_of(db).value().find("old").value();
        CHECK(stored.bytes->starts_with(Bytes("flag\0\0\0\0\0\0\0\0\1", 13))); // kvilt 0.23 cannot take the name
        Database copied = Database::open_in_memory().value();
        kvilt::copy(db, copied).value();
        for (Database* store : {&db, &copied}) {
            CHECK(says(Users::open(*store, "old"), "was retired"));
            CHECK(says(Numbers::open(*store, "old"), "was retired"));
            CHECK(says(Users::open(*store, "new", renamed_from("old")), "was retired"));
            CHECK(Users::open_existing(*store, "old").error() == Errc::not_found);
            CHECK(table_names(*store).value().empty());
        }
        CHECK(
            says(upgrade(copied, Users::declare("old"), Numbers::declare("a", move_to<1>("b")), Numbers::declare("b")),
                 "was retired"));
    }
}

TEST_CASE_ON(every_store, "the retired source of a move is checked but not created again") {
    const auto a = Numbers::declare("a", move_to<1>("b"));
    const auto b = Numbers::declare("b");
    {
        Database db = site.open();
        upgrade(db, a, b).value();
        CHECK(retire_map(db, "a").value());
    }
    Database db = site.open();
    CHECK(says(retire_map(db, "a"), "drop it afterwards"));
    CHECK(says(upgrade(db, b), "migration 1 of a uses it"));
    CHECK(says(upgrade(db, Numbers::declare("a", move_to<1>("b"), move_to<2>("b")), b), "was retired"));
    CHECK(says(upgrade(db, a, b, Numbers::declare("c", move_to<2>("a"))), "was retired"));
    const auto before = db.stats().sequence;
    CHECK(std::get<0>(upgrade(db, a, b).value()).put(1, 1).error() == Errc::not_found);
    CHECK(!retire_map(db, "a").value());
    if (site.kind() != databases::mirrored) CHECK(db.stats().sequence == before);
    CHECK(map_names(db).value() == Names{"b"});
}

TEST_CASE_ON(unreplicated, "a release with new names starts on a read-only store") {
    {
        Database db = site.open();
        Numbers::open(db, "a").value().put(1, 5).value();
        Numbers::open(db, "y", renamed_from("x")).value();
    }
    Database db = site.open("store", {.read_only = true});
    CHECK(Numbers::open(db, "b", renamed_from("a"), migration<1>(scale)).value().get(1).required() == 500);
    for (const char* name : {"y", "x", "unused"}) CHECK(!retire_map(db, name).value());
}

TEST_CASE_ON(disk, "one of two releases starts however full the disk is") {
    for (std::uint64_t capacity = 4096; capacity < 64_MiB; capacity *= 2) {
        kvilt::testing::MemoryWorld world;
        {
            Database db = site.open_in(world);
            for (const char* name : {"a", "old"}) Numbers::open(db, name).value().put(1, 5).value();
        }
        world.set_capacity(capacity);
        Database db = site.open_in(world);
        const auto renamed = Numbers::open(db, "b", renamed_from("a"));
        CHECK((renamed.ok() ? *renamed : Numbers::open(db, "a").value()).get(1).required() == 5);
        const bool is_gone = retire_map(db, "old").value();
        CHECK(Numbers::open_existing(db, "old").ok() != is_gone);
    }
}

} // namespace declared_names
