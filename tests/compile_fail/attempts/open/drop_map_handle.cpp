// expect: a store is needed here
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) { kvilt::drop_map(m, "stock").value(); }
