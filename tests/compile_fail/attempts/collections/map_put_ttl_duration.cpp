// expect: put() needs a map that is not const
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) { m.put("tea", 1, 10s).value(); }
