// expect: open() takes a store and the name of the map
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() {
    auto db = Database::open("d");
    auto m = Stock::open(db, "m").value();
}
