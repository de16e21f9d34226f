// expect: open() returns a Result, so add .value()
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { Stock m = Stock::open(db, "m"); }
