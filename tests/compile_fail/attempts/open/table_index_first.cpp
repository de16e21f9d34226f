// expect: the second argument of a table is its key
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    auto t = kvilt::Table<User, kvilt::Index<&User::city>, kvilt::PrimaryKey<&User::id>>::open(db, "t").value();
}
