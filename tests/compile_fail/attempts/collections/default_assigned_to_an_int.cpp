// expect: value_or() on this result replaces an error
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) { int n = m.get("tea").value_or(0); }
