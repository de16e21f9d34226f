// expect: open() takes a store and the name of the map
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    kvilt::transact(db, [](auto& t) { auto m = Stock::open(t, "m").value(); }).value();
}
