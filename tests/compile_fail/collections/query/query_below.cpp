// expect: kvilt: a query compares values as SQL does
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<int, int>& map) { return map.query().below(7); }
