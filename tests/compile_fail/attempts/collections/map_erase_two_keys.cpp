// expect: takes one key or a query
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(People& m) { m.erase(1, 10).value(); }
