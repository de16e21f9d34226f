// Two versions of a program. The new one migrates two collections and creates a third in one upgrade().
#pragma once

#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include <functional>

namespace two_versions {

using namespace kvilt;

struct OldUser {
    int id = 0;
    int age = 0;
    std::string city{};
};
struct User {
    int id = 0;
    int age = 0;
    int city_id = 0;
};
struct City {
    int id = 0;
    std::string name{};
};
using OldUsers = Table<OldUser, PrimaryKey<&OldUser::id>, kvilt::Index<&OldUser::age>>;
using Users = Table<User, PrimaryKey<&User::id>, kvilt::Index<&User::age>, kvilt::Index<&User::city_id>>;
using Cities = Table<City, PrimaryKey<&City::id>, AutoIncrement, UniqueIndex<&City::name>>;
using Numbers = Map<int, int>;

inline constexpr int user_count = 6;
inline std::string city_of(int user) { return "city " + std::to_string(user % 3); }

template <class S>
auto old_version(S& store) {
    return upgrade(store, OldUsers::declare("users"), Numbers::declare("balances"));
}

template <class S>
void fill(S& store, int count = user_count) {
    auto opened = old_version(store).value();
    const auto add = [&](Transaction<S>& t) {
        for (int id = 0; id < count; ++id) {
            t.in(std::get<0>(opened)).put({id, 20 + id, city_of(id)});
            t.in(std::get<1>(opened)).put(id, id);
        }
    };
    transact(store, add, {.sync = true}).value();
}

// Converts the balances to cents, moves the cities to a table of their own, and gives each user one more cent.
template <class S>
auto new_version(S& store, std::function<Result<void>(Transaction<S>&)> at_last_user = {}) {
    const auto split = migration<2>([at_last_user](const OldUser& old, Transaction<S>& t) -> Result<User> {
        auto cities = t.in(Cities::declare("cities"));
        KVILT_TRY_ASSIGN(known, cities.template by<&City::name>(old.city).first());
        KVILT_TRY_ASSIGN(city_id, known ? Result<int>(known->id) : cities.insert({.name = old.city}));
        KVILT_TRY(t.in(Numbers::declare("balances")).update(old.id, [](int& cents) { ++cents; }));
        t.put("last user", old.id);
        if (at_last_user && old.id == user_count - 1) KVILT_TRY(at_last_user(t));
        return User{old.id, old.age, city_id};
    });
    return upgrade(
        store, Users::declare("users", split.uses(Cities::declare("cities"), Numbers::declare("balances"), plain_keys)),
        Cities::declare("cities"), Numbers::declare("balances", migration<1>([](int units) { return 100 * units; })));
}

// Returns false if the old version cannot start.
template <class S>
bool check_old_version(S& store) {
    const auto opened = old_version(store);
    if (!opened) return false;
    const auto& [users, balances] = *opened;
    CHECK(users.verify().value() == user_count);
    for (int id = 0; id < user_count; ++id) {
        CHECK(users.get(id).value()->city == city_of(id));
        CHECK(balances.get(id).value() == id);
    }
    CHECK(table_names(store).value().size() == 1);
    CHECK(!store.contains("last user").value());
    return true;
}

template <class S>
void check_new_version(S& store) {
    const auto [users, cities, balances] = new_version(store).value();
    CHECK(users.verify().value() == user_count);
    CHECK(cities.verify().value() == 3);
    for (int id = 0; id < user_count; ++id) {
        const int city_id = users.get(id).value()->city_id;
        CHECK(cities.get(city_id).value()->name == city_of(id));
        CHECK(users.template by<&User::age>(20 + id).first().value()->city_id == city_id);
        CHECK(balances.get(id).value() == 100 * id + 1);
    }
    CHECK(store.contains("last user").value());
}

} // namespace two_versions
