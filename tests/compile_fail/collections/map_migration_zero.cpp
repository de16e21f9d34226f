// expect: kvilt: migrations are numbered from 1
#include <kvilt/map.hpp>

auto refused() { return kvilt::migration<0>(); }
