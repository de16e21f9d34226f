// expect: put() needs a map that is not const
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(const Stock& m) { m.put("a", 1).value(); }
