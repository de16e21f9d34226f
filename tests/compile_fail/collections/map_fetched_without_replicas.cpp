// expect: kvilt: fetch() returns the concurrent values of a ring
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Map<int, int, kvilt::Store<>>& map) { return map.fetch(1); }
