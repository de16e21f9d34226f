// expect: call Database::open(directory).value()
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { Database db("d"); }
