// Tests declare_each().
#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "moves.hpp"

namespace tenants {

using namespace moves_of_numbers;

template <class... Migrations>
auto each_with(Migrations... migrations) {
    return declare_each("t/*", [=](const std::string& name) { return Numbers::declare(name, migrations...); });
}

inline void add_tenants(Database& db) {
    for (const int n : {1, 2, 3}) Numbers::open(db, "t/" + std::to_string(n)).value().put(1, n).value();
}

TEST_CASE_ON(local, "tenants with a shared target are refused one by one and then upgraded together") {
    const auto move = move_to<1>("all");
    for (const bool is_old : {true, false}) {
        Database db = site.open(is_old ? "old" : "new");
        if (is_old) add_tenants(db);
        upgrade(db, Numbers::declare("t/2", move), Numbers::declare("all")).value();
        CHECK(says(upgrade(db, Numbers::declare("t/1", move), Numbers::declare("all")), "declare_each"));
        const auto [names, sums] = upgrade(db, each_with(move), Numbers::declare("all", migration<2>(scale))).value();
        CHECK(names == (is_old ? Names{"t/1", "t/2", "t/3"} : Names{"t/2"}));
        CHECK(sums.get(1).value().value_or(0) == (is_old ? 600 : 0));
    }
}

TEST_CASE_ON(local, "tenants come and go after the upgrade") {
    const auto move = move_to<1>("all");
    for (const std::size_t start : {0U, 1U, 2U}) {
        Database db = site.open();
        CHECK(says(Numbers::open(db, "t/early", move), "the same kvilt::upgrade()"));
        const auto [names, sums] = upgrade(db, each_with(move), Numbers::declare("all")).value();
        CHECK(names.size() == start);
        for (const std::string& name : names) CHECK(Numbers::open(db, name, move).value().contains(1).value());
        Numbers::open(db, "t/" + std::to_string(start), move).value().put(1, 1).value();
        upgrade(db, Numbers::declare("t/guest", move), Numbers::declare("all")).value();
        CHECK(drop_map(db, "t/guest").value());
        if (start != 0) CHECK(says(upgrade(db, Numbers::declare("x", move), Numbers::declare("all")), "matches"));
        CHECK(sums.count().value() == 0);
    }
}

TEST_CASE_ON(disk, "the move of tenants cannot be forgotten when they are all gone") {
    const auto move = move_to<1>("all");
    const auto sums = Numbers::declare("all");
    {
        Database db = site.open();
        add_tenants(db);
        const Names names = std::get<0>(upgrade(db, each_with(move), sums).value());
        for (const std::string& name : names) retire_map(db, name).value();
    }
    Database db = site.open();
    const auto narrower = declare_each("t/1*", [=](const std::string& name) { return Numbers::declare(name, move); });
    CHECK(says(upgrade(db, sums), "migration 1 of t/*"));
    CHECK(says(upgrade(db, narrower, sums), "migration 1 of t/*"));
    CHECK(says(upgrade(db, Numbers::declare("t/1", move), sums), "migration 1 of t/*"));
    CHECK(says(upgrade(db, each_with(), sums), "applied migration 1"));
    CHECK(says(upgrade(db, each_with(move, move_to<2>("all")), sums), "was retired"));
    CHECK(std::get<0>(upgrade(db, each_with(migration<1>()), sums).value()).empty());
}

TEST_CASE_ON(disk, "a malformed declaration of tenants changes nothing") {
    Database db = site.open();
    add_tenants(db);
    const auto before = db.stats().sequence;
    const auto other = [](const std::string&) { return Numbers::declare("other"); };
    for (const char* pattern : {"", "t/", "*/*", "t/*"})
        CHECK(upgrade(db, declare_each(pattern, other)).error() == Errc::invalid_argument);
    CHECK(upgrade(db, each_with(renamed_from("other"))).error() == Errc::invalid_argument);
    CHECK(says(upgrade(db, each_with(move_to<1>("t/all"))), "one of its tenants"));
    CHECK(db.stats().sequence == before);
    CHECK(std::get<1>(upgrade(db, each_with(move_to<1>("t/all")), Numbers::declare("t/all")).value()).get(1) == 6);
}

} // namespace tenants
