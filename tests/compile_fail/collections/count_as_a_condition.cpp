// expect: kvilt: testing this result is ambiguous
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

bool refused(kvilt::Map<int, int, kvilt::Store<>>& map) { return map.query().at_least(7).count() ? true : false; }
