// expect: To look up a key, call get(key)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) { auto v = m.at("tea"); }
