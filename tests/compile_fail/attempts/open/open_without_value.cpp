// expect: open() returns a Result, so add .value()
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { Database db = Database::open("d"); }
