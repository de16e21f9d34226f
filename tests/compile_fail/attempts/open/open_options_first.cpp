// expect: Database::open() takes a directory
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() {
    kvilt::DatabaseOptions o;
    auto db = Database::open(o, "d").value();
}
