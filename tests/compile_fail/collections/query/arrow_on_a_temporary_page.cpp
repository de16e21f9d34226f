// expect: kvilt: a loop over page()->rows
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<int, int>& map) { return map.query().page()->rows; }
