// expect: kvilt: after() continues a page
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<std::string, int>& map) { return map.query().after("M"); }
