// expect: the function passed to update() modifies the value in place
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) { m.update("tea", 5).value(); }
