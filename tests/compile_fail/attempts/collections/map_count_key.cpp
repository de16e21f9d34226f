// expect: Call contains(key)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) { auto n = m.count("tea").value(); }
