// expect: kvilt: a bound of several fields cannot skip
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<std::pair<int, std::optional<int>>, int>& map) { return map.query().less_than({1, 2}); }
