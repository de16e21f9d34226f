// expect: the second argument of a table is its key
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { auto t = kvilt::Table<int, User>::open(db, "t").value(); }
