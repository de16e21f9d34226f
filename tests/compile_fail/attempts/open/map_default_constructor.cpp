// expect: use a std::optional until then
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { Stock m; }
