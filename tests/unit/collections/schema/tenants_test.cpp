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

TEST_CASE_ON(every_store, "tenants with a shared target are refused one by one and then upgraded together") {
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

TEST_CASE_ON(disk, "no rows are lost when a loop over tenants stops after several migrations") {
    const auto first = move_to<1>("all");
    Database db = site.open();
    add_tenants(db);
    SUBCASE("of the tenants") {
        const auto second = move_to<2>("all");
        upgrade(db, Numbers::declare("t/1", first, second), Numbers::declare("all")).value();
        CHECK(std::get<1>(upgrade(db, each_with(first, second), Numbers::declare("all")).value()).get(1) == 12);
    }
    SUBCASE("of the shared collection") {
        const auto scaled = Numbers::declare("all", migration<2>(scale));
        auto sums = std::get<1>(upgrade(db, Numbers::declare("t/1", first), scaled).value());
        CHECK(says(upgrade(db, each_with(first), scaled), "has been applied"));
        for (const char* name : {"t/2", "t/3"}) {
            const int n = Numbers::open(db, name).value().get(1).required();
            sums.update(1, [&](int& sum) { sum += scale(n); }).value();
            drop_map(db, name).value();
        }
        CHECK(std::get<1>(upgrade(db, each_with(first), scaled).value()).get(1) == 600);
    }
}

TEST_CASE_ON(every_store, "tenants come and go after the upgrade") {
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
        CHECK(says(Numbers::open(db, "t/unmigrated"), "the same type and migrations"));
        CHECK(says(Numbers::open(db, "t/*", move), "another name"));
        Numbers::open(db, "scratch").value();
        CHECK(says(rename_map(db, "scratch", "t/unmigrated"), "the same type and migrations"));
        CHECK(says(upgrade(db, Numbers::declare("x", move), Numbers::declare("all")), "matches"));
        CHECK(sums.count().value() == 0);
    }
}

TEST_CASE_ON(every_store, "a release that was rolled back creates no tenant that would lock the newer one out") {
    for (const bool is_first : {true, false}) {
        {
            Database db = site.open();
            if (is_first) add_tenants(db);
            const auto sums = Numbers::declare("all", migration<2>(scale));
            CHECK(std::get<1>(upgrade(db, each_with(move_to<1>("all")), sums).value()).get(1) == 600);
        }
        Database db = site.open();
        CHECK(says(Numbers::open(db, "t/4"), "the same type and migrations"));
        CHECK(says(upgrade(db, Numbers::declare("t/5"), Numbers::declare("scratch")), "the same type and migrations"));
        Numbers::open(db, "scratch").value();
        CHECK(says(rename_map(db, "scratch", "t/6"), "the same type and migrations"));
    }
}

TEST_CASE_ON(disk, "the move of tenants cannot be forgotten when they are all gone") {
    const auto move = move_to<1>("all");
    const auto sums = Numbers::declare("all");
    {
        Database db = site.open();
        add_tenants(db);
        upgrade(db, each_with(move), sums, Numbers::declare("t/kept")).value();
        CHECK(says(retire_table(db, "t/*"), "retire_map"));
        CHECK(retire_map(db, "t/*").value());
        CHECK(map_names(db).value() == Names{"all", "t/kept"});
        CHECK(says(Numbers::open(db, "t/4", move), "was retired"));
        drop_map(db, "t/kept").value();
    }
    Database db = site.open();
    const auto narrower = declare_each("t/1*", [=](const std::string& name) { return Numbers::declare(name, move); });
    CHECK(says(upgrade(db, sums), "migration 1 of t/*"));
    CHECK(says(upgrade(db, narrower, sums), "was retired"));
    CHECK(says(upgrade(db, Numbers::declare("t/1", move), sums), "was retired"));
    CHECK(says(upgrade(db, each_with(), sums), "applied migration 1"));
    CHECK(says(upgrade(db, each_with(move, move_to<2>("all")), sums), "was retired"));
    CHECK(std::get<0>(upgrade(db, each_with(migration<1>()), sums).value()).empty());
}

TEST_CASE_ON(every_store, "a retired pattern drops only its own tenants and reserves their names") {
    const auto kept = declare_each("t/k*", [](const std::string& name) { return Numbers::declare(name); });
    const auto renamed = declare_each("t/*", [](const std::string& name) {
        const std::string old = name.substr(0, 3);
        return Numbers::declare(old + ".v2", renamed_from(old));
    });
    const auto meta = Numbers::declare("t/meta");
    for (const bool is_first : {true, false}) {
        Database db = site.open();
        if (is_first) add_tenants(db);
        CHECK(says(retire_map(db, "t/*"), "first pass"));
        CHECK(upgrade(db, renamed, kept).error() == Errc::invalid_argument);
        if (!is_first) {
            CHECK(says(Numbers::open(db, "t/7"), "was retired"));
            CHECK(says(Numbers::open(db, "x", renamed_from("t/7")), "was retired"));
            CHECK(says(upgrade(db, kept, each_with()), "would drop t/meta"));
            CHECK(says(upgrade(db, kept, renamed, meta, Numbers::declare("t/7")), "was retired"));
        }
        upgrade(db, kept, renamed, meta).value();
        Numbers::open(db, is_first ? "t/k1" : "t/k2").value();
        CHECK(retire_map(db, "t/*").value() == is_first);
        CHECK(map_names(db).value() == (is_first ? Names{"t/k1", "t/meta"} : Names{"t/k1", "t/k2", "t/meta"}));
    }
}

TEST_CASE_ON(disk, "a store without tenants checks their migrations") {
    const auto move = move_to<2>("all");
    for (const bool is_first : {true, false}) {
        Database db = site.open();
        CHECK(says(upgrade(db, each_with(move), Numbers::declare("all", migration<2>(scale))), "the same number"));
        if (!is_first) CHECK(!upgrade(db, each_with(), Numbers::declare("all")).ok());
        upgrade(db, each_with(move), Numbers::declare("all")).value();
        CHECK(says(upgrade(db, each_with(migration<1>(scale), move), Numbers::declare("all")), "is new"));
        CHECK(retire_map(db, "all").value() == is_first);
        CHECK(says(upgrade(db, each_with(move, move_to<3>("all")), Numbers::declare("all")), "was retired"));
        const auto wider = declare_each("t*", [](const std::string& name) { return Numbers::declare(name); });
        CHECK(says(upgrade(db, wider), "applied migration 2"));
    }
}

TEST_CASE_ON(disk, "a release that has retired one tenant must keep it out of the pattern") {
    const auto moved = each_with(move_to<1>("all"));
    const auto sums = Numbers::declare("all");
    {
        Database db = site.open();
        add_tenants(db);
        retire_map(db, "t/2").value();
    }
    for (const bool retires_first : {true, false}) {
        Database db = site.open();
        CHECK(says(upgrade(db, moved, sums), "take it for a tenant"));
        if (!retires_first) upgrade(db, moved, sums, Numbers::declare("t/2")).value();
        retire_map(db, "t/2").value();
        CHECK(std::get<1>(upgrade(db, moved, sums).value()).get(1).required() == 4);
        CHECK(says(retire_map(db, "t/1"), "drop_map"));
    }
}

TEST_CASE_ON(disk, "a single collection becomes a tenant and keeps its place in the order") {
    const auto sums = Numbers::declare("all");
    const auto first = move_to<1>("all");
    const auto last_wins = migration<2>([=](int n, Transaction<>& t) { return t.in(sums).put(2, n), n; }).uses(sums);
    const auto start = [&](Database& db, const auto&... migrations) {
        const auto single = Numbers::declare("t/9", renamed_from("a"), migrations...);
        return std::get<2>(upgrade(db, single, each_with(migrations...), sums).value());
    };
    {
        Database db = site.open();
        std::get<0>(upgrade(db, Numbers::declare("a", first), sums).value()).put(1, 9).value();
        start(db, first);
        std::get<0>(upgrade(db, Numbers::declare("t/5", first), sums).value()).put(1, 5).value();
    }
    Database db = site.open();
    CHECK(start(db, first, last_wins).get(2).required() == 5);
    CHECK(Numbers::open(db, "t/9", first, last_wins).value().get(1).required() == 9);
}

TEST_CASE_ON(disk, "tenants that share nothing can be at different stages") {
    const auto source = [](const std::string& name) {
        const std::string own = "sum/" + name;
        return Numbers::declare(name, move_to<1>(own), move_to<2>(own));
    };
    const auto target = [](const std::string& name) { return Numbers::declare(name); };
    Database db = site.open();
    add_tenants(db);
    upgrade(db, source("t/1"), target("sum/t/1")).value();
    upgrade(db, declare_each("t/*", source), declare_each("sum/*", target)).value();
    for (const int n : {1, 2, 3}) CHECK(Numbers::open(db, "sum/t/" + std::to_string(n)).value().get(1) == 2 * n);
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
