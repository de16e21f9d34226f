// expect: open() takes a store and the name of the map
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    auto s = db.snapshot();
    auto m = Stock::open(s, "m").value();
}
