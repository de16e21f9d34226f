// Tests collections in a store that has no files and is named by its type.
#include <doctest/doctest.h>

#include "users.hpp"
#include "world.hpp"

using namespace kvilt;
using namespace user_versions;
using collections_test::InMemory;

TEST_CASE("the last template argument of a collection is its store") {
    InMemory store;
    Map<int, User, InMemory> map = ById<User>::open(store, "map").value();
    Table<User, PrimaryKey<&User::id>, Index<&User::name>, InMemory> users =
        Users<User, Index<&User::name>>::open(store, "users").value();
    map.put(1, {1, "ann"}).value();
    users.put({1, "ann"}).value();
    static_assert(std::is_same_v<ById<User>, Map<int, User, Database>>);
    CHECK(decltype(map)::open(store, "map").value().get(1).value()->name == "ann");
    CHECK(decltype(users)::open(store, "users").value().contains(1).value());
}

TEST_CASE("erasing a query with an option that the store lacks erases nothing") {
    InMemory store;
    auto users = Users<User, Index<&User::name>>::open(store, "users").value();
    users.put({1, "ann"}).value();
    CHECK(users.erase(users.by<&User::name>("ann"), {.sync = true}).error() == Errc::invalid_option);
    CHECK(users.count().value() == 1);
}

TEST_CASE("an upgrade that runs out of space releases the space it used") {
    InMemory store({.memory_bytes_max = 1_MiB});
    auto users = std::optional(Users<User>::open(store, "users").value());
    for (int id = 0; id < 80; ++id) users->put({id, std::string(4'000, 'x')}).value();
    users.reset();
    const auto before = stored_rows(store);
    SUBCASE("an index") { CHECK(Users<User, Index<&User::name>>::open(store, "users").error() == Errc::full); }
    SUBCASE("a migration") {
        CHECK(Users<TitledUser>::open(store, "users", migration<1>(to_titled)).error() == Errc::full);
    }
    CHECK(stored_rows(store).size() == before.size());
    CHECK(Users<User>::open(store, "users").value().put({80, "ann"}));
}

TEST_CASE("an upgrade that leaves no room to record its cancellation erases its keys first") {
    InMemory store({.memory_bytes_max = 1_MiB});
    auto users = std::optional(Users<User>::open(store, "users").value());
    for (int id = 0; id < 4'000; ++id) users->put({id, std::string(30, 'x')}).value(); // smaller than a catalogue entry
    users.reset();
    REQUIRE(!Users<User, Index<&User::name>>::open(store, "users").has_value());
    CHECK(detail::collections::catalogue_of(store)->find("users")->entry.upgrader.empty());
    CHECK(stored_rows(store).size() == 4'000);
    CHECK(Users<User>::open(store, "users").value().put({-1, "ann"}));
}
