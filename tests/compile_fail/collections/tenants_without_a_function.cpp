// expect: kvilt: declare_each() takes a function from a name to its declaration
#include <kvilt/map.hpp>

using namespace kvilt;

auto refused() { return declare_each("orders/*", Map<int, int>::declare("orders")); }
