// The declarations that the rest of the program uses. They mention neither a policy nor a store type.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include <cstdint>
#include <string>

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

struct Bank {
    kvilt::Database db;
    kvilt::Map<int, Account> accounts = kvilt::Map<int, Account>::open(db, "accounts").value();
};

Bank open_bank(const std::string& directory);
