// expect: and a store in memory with open(options)
// An in-memory store has no directory, so its open() takes no path.
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused() { return Store<>::open("directory"); }
