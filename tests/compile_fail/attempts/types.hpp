// The types that the attempts in these folders share. Each attempt is a newcomer's guess at the API, written from the
// README and the tutorial alone. Those that compile are in tests/unit/database/first_attempts_test.cpp.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <string>

using kvilt::Database;
using namespace std::chrono_literals;

struct User {
    int id = 0;
    std::string name;
    std::string city;
    int age = 0;
};

using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::city>>;
using People = kvilt::Map<int, User>;
using Stock = kvilt::Map<std::string, int>;
