// expect: this argument cannot be converted to the key type
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(People& m) { auto v = m.get("ann").value(); }
