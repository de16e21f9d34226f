// expect: call open(directory).value()
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { kvilt::DefaultStore s("d"); }
