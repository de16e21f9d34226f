// expect: open() takes a store and the name of the map
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { auto m = Stock::open(db).value(); }
