// expect: is opened with open(directory, options)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { auto s = kvilt::DefaultStore::open().value(); }
